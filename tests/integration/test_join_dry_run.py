"""`peerd join` with the real helm and kubectl, on an API server that has an admission policy."""

import os

from peerd.kube.resources import SECRET
from peerd.operate.clusters import open_clusters
from peerd.operate.plan.executor import dry_run
from peerd.operate.plan.steps import Step, Write, delete, patch
from tests.support.apiserver.client import ApiFailure
from tests.support.fakes.running_istio import SYSTEM, recorded, root_pem, self_signed, tree_of
from tests.support.helm import helm
from tests.support.helm.build import built
from tests.support.rigs.operated import peerd, write_kubeconfig
from tests.support.waiting import until

JOIN = "join", "--context=east", "--image=peerd:1", "--set-istiod-flags", "--yes", "--wait=0"
ADMISSION = "admissionregistration.k8s.io/v1"
_ANYTHING = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
PROXY_CONFIGS = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": "proxyconfigs.networking.istio.io"},
    "spec": {
        "group": "networking.istio.io",
        "names": {"kind": "ProxyConfig", "plural": "proxyconfigs"},
        "scope": "Namespaced",
        "versions": [{"name": "v1beta1", "served": True, "storage": True, "schema": _ANYTHING}],
    },
}


def add_istio(api_server, tmp_path):
    """Create the objects of a default Istio, and return a kubeconfig."""
    roots = tree_of("v1", "ConfigMap", "istio-ca-root-cert") | {
        "data": {"root-cert.pem": root_pem("east").decode()}
    }
    for kind in ("Namespace", "ConfigMap", "Secret", "Deployment", "DaemonSet"):
        for tree in (*recorded("default"), self_signed("east"), roots):
            if tree["kind"] == kind and tree["metadata"].get("namespace", SYSTEM) == SYSTEM:
                api_server.admin.create(tree)
    return write_kubeconfig(tmp_path / "config", {"east": api_server})


def forbid(admin, *resources):
    rule = {"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["CREATE"], "resources": resources}
    policy = {
        "matchConstraints": {"resourceRules": [rule]},
        "validations": [{"expression": "false", "message": "needs a cost center"}],
    }
    binding = {"policyName": "costs", "validationActions": ["Deny"]}
    for kind, spec in (("ValidatingAdmissionPolicy", policy), ("ValidatingAdmissionPolicyBinding", binding)):
        admin.create({"apiVersion": ADMISSION, "kind": kind, "metadata": {"name": "costs"}, "spec": spec})


async def test_a_refusal_of_a_late_step_comes_before_the_first_change(new_api_server, tmp_path, monkeypatch):
    helm("version")  # skips the test if there is none
    monkeypatch.setenv("PATH", str(built()), prepend=os.pathsep)
    monkeypatch.setenv("HOME", str(tmp_path))
    api_server = new_api_server(with_policies=True)
    config = add_istio(api_server, tmp_path)
    admin = api_server.admin

    def state():
        return admin.items("v1", "Secret", SYSTEM), admin.items("apps/v1", "Deployment", SYSTEM)

    def is_enforced():
        tree = tree_of("policy/v1", "PodDisruptionBudget", "any")
        try:
            admin.request("POST", f"{admin.path(tree, collection=True)}?dryRun=All", tree)
        except ApiFailure as error:
            return "cost center" in str(error)

    admin.create(PROXY_CONFIGS)
    await until(lambda: "InitialNamesAccepted" in str(admin.get(PROXY_CONFIGS)))
    before = state()
    await peerd(*JOIN, "--dry-run", config=config)
    forbid(admin, "proxyconfigs", "poddisruptionbudgets")
    await until(is_enforced, pause=0.2)
    errors = (await peerd(*JOIN, config=config, code=1)).stderr
    assert "apply ProxyConfig istio-system/peerd-join" in errors
    assert "refuses release peerd" in errors
    assert state() == before


async def test_no_kind_of_write_is_stored_by_a_dry_run(api_server, tmp_path):
    config = add_istio(api_server, tmp_path)
    (ca,) = api_server.admin.items("v1", "Secret", SYSTEM)
    async with open_clusters(str(config), ["east"]) as (east,):
        writes = [
            *(Write(east, verb, SECRET, tree_of("v1", "Secret", "new")) for verb in ("create", "apply")),
            patch(east, SECRET, ca, {"data": None}),
            Write(east, "delete", SECRET, ca),
            delete(east, SECRET, SYSTEM, ca["metadata"]["name"]),
        ]
        assert await dry_run([Step("", writes)]) == []
    assert api_server.admin.items("v1", "Secret", SYSTEM) == [ca]
