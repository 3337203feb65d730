"""`peerd join` with the real helm and kubectl, on a real API server: its dry run, and its printed script."""

import json
import os
import re

import pytest

from peerd.kube.resources import SECRET
from peerd.operate.clusters import open_clusters
from peerd.operate.manifests import east_west_gateway
from peerd.operate.plan.executor import dry_run
from peerd.operate.plan.steps import Step, Write, delete, patch
from tests.support.apiserver.client import ApiFailure
from tests.support.apiserver.webhook import adding_keys
from tests.support.fakes.running_istio import PROXY_CONFIGS, SYSTEM, recorded, root_pem, self_signed, tree_of
from tests.support.helm import CHARTS, helm
from tests.support.helm.build import built
from tests.support.rigs.documented import run_in_bash
from tests.support.rigs.newcomer import again
from tests.support.rigs.operated import paste, peerd, write_kubeconfig
from tests.support.waiting import until

JOIN = "join", "--context=east", "--image=peerd:1", "--set-istiod-flags", "--yes", "--wait=0"
DESCRIPTION = "cluster: east\nnetwork: east-net\nversion: 1.31.6\n"
ADMISSION = "admissionregistration.k8s.io/v1"


@pytest.fixture(autouse=True)
def _tools(tmp_path, monkeypatch):
    helm("version")  # skips the test if there is none
    monkeypatch.setenv("PATH", str(built()), prepend=os.pathsep)
    monkeypatch.setenv("HOME", str(tmp_path))


async def add_istio(api_server, tmp_path):
    """Create the objects of a default Istio, and return a kubeconfig."""
    roots = tree_of("v1", "ConfigMap", "istio-ca-root-cert") | {
        "data": {"root-cert.pem": root_pem("east").decode()}
    }
    for kind in ("Namespace", "ConfigMap", "Secret", "Deployment", "DaemonSet"):
        for tree in (*recorded("default"), self_signed("east"), roots):
            if tree["kind"] == kind and tree["metadata"].get("namespace", SYSTEM) == SYSTEM:
                api_server.admin.create(tree)
    api_server.admin.create(PROXY_CONFIGS)
    await until(lambda: "InitialNamesAccepted" in str(api_server.admin.get(PROXY_CONFIGS)))
    return write_kubeconfig(tmp_path / "config", {"east": api_server})


def forbid(admin, *resources, unless="false"):
    rule = {"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["CREATE"], "resources": resources}
    policy = {
        "matchConstraints": {"resourceRules": [rule]},
        "validations": [{"expression": unless, "message": "needs a cost center"}],
    }
    binding = {"policyName": "costs", "validationActions": ["Deny"]}
    for kind, spec in (("ValidatingAdmissionPolicy", policy), ("ValidatingAdmissionPolicyBinding", binding)):
        admin.create({"apiVersion": ADMISSION, "kind": kind, "metadata": {"name": "costs"}, "spec": spec})


async def test_a_refusal_of_a_late_step_comes_before_the_first_change(new_api_server, tmp_path):
    api_server = new_api_server(with_policies=True)
    config = await add_istio(api_server, tmp_path)
    admin = api_server.admin

    def state():
        return admin.items("v1", "Secret", SYSTEM), admin.items("apps/v1", "Deployment", SYSTEM)

    def is_enforced():
        tree = tree_of("policy/v1", "PodDisruptionBudget", "any")
        try:
            admin.request("POST", f"{admin.path(tree, collection=True)}?dryRun=All", tree)
        except ApiFailure as error:
            return "cost center" in str(error)

    before = state()
    await peerd(*JOIN, "--dry-run", config=config)
    forbid(admin, "proxyconfigs", "poddisruptionbudgets")
    await until(is_enforced, pause=0.2)
    errors = (await peerd(*JOIN, config=config, code=1)).stderr
    assert "apply ProxyConfig istio-system/peerd-join" in errors
    assert "refuses release peerd" in errors
    assert state() == before


async def test_what_follows_from_the_releases_is_tried_too(new_api_server, tmp_path):
    """No chart has the Pods, the gateway's objects, or the Secret and the ConfigMap that peerd writes."""
    api_server = new_api_server(with_policies=True)
    config, admin = await add_istio(api_server, tmp_path), api_server.admin
    strict = {"pod-security.kubernetes.io/enforce": "restricted"}
    admin.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": SYSTEM, "labels": strict}})
    added = {"labels": {"cost-center": "42"}}
    with adding_keys(admin, tmp_path, added):
        await peerd(*JOIN, "--dry-run", config=config)
        added["labels"]["istio.io/rev"] = "default"
        errors = (await peerd(*JOIN, config=config, code=1)).stderr
        assert "a webhook adds the label istio.io/rev to Secret istio-system/peerd-mirrors" in errors

    def is_enforced():
        tree = tree_of("v1", "ConfigMap", "peerd-imports")
        try:
            admin.request("POST", f"{admin.path(tree, collection=True)}?dryRun=All", tree)
        except ApiFailure as error:
            return "cost center" in str(error)

    later = "^(peerd-mirrors|peerd-imports|istio-eastwest)$"
    unless = f"request.kind.kind != 'Pod' && !object.metadata.name.matches('{later}')"
    forbid(admin, "pods", "services", "secrets", "configmaps", unless=unless)
    await until(is_enforced, pause=0.2)
    before = admin.items("v1", "Secret", SYSTEM)
    errors = (await peerd(*JOIN, config=config, code=1)).stderr
    precheck = (await peerd("check", "--precheck", "--context=east", config=config, code=1)).stdout
    for what in (
        "the Pods of Deployment istio-system/peerd;",
        "the Pods of Deployment istio-system/istio-eastwest;",
        "Service istio-system/istio-eastwest,",
        "Secret istio-system/peerd-mirrors,",
        "ConfigMap istio-system/peerd-imports,",
    ):
        assert (f"would refuse {what}" in errors, f"would refuse {what}" in precheck) == (True, True), what
    assert admin.items("v1", "Secret", SYSTEM) == before


async def test_the_precheck_passes_with_rules_about_registries_and_the_default_account(
    new_api_server, tmp_path
):
    api_server = new_api_server(with_policies=True)
    config, admin = await add_istio(api_server, tmp_path), api_server.admin
    for account in ("default", "istiod"):
        admin.apply(tree_of("v1", "ServiceAccount", account))
    ours = "object.spec.containers.all(c, c.image.startsWith('example.com/'))"
    forbid(admin, "pods", unless=f"{ours} && object.spec.serviceAccountName != 'default'")
    precheck = "check", "--precheck", "--only=join", "--context=east", "--image=example.com/peerd:1"
    refused = await until(lambda: peerd(*precheck, config=config, code=1), retry=AssertionError)
    assert "peerd.settings.envoy-image" in refused.stdout
    (tmp_path / "own").write_text("peerd: {settings: {envoy-image: 'example.com/envoy:v1.40.0'}}")
    passed = await peerd(*precheck, f"--values={tmp_path}/own", config=config)
    command = re.search("next: (.*)", passed.stdout)[1]
    await paste(f"{command.replace(',OTHER', '')} --dry-run", config)


async def test_the_printed_command_gives_a_second_gateway_the_source_ranges(new_api_server, tmp_path):
    """At first the gateway has no parameters. Then it has some, which must stay."""
    api_server, name = new_api_server(), "istio-eastwest"
    config, admin = await add_istio(api_server, tmp_path), api_server.admin
    await paste(
        f"helm install peerd {CHARTS}/peerd --namespace {SYSTEM} --set mode=addon,clusterId=east", config
    )
    admin.apply(tree_of("v1", "Namespace", name, ""))
    gateway = east_west_gateway(
        name, name, cluster="east", network="net", region="", zone="", service_type="loadbalancer"
    )
    admin.create(gateway)
    service = tree_of("v1", "Service", name, name)
    admin.create(service | {"spec": {"type": "LoadBalancer", "ports": [{"port": 15008}]}})
    join, own = (*JOIN, "--generate", f"--values={tmp_path}/own"), {}
    for ranges in (["10.0.0.0/8"], ["10.1.0.0/16"]):
        spec = {"loadBalancerSourceRanges": ranges}
        (tmp_path / "own").write_text(json.dumps({"peering": {"eastwest": {"service": {"spec": spec}}}}))
        errors = (await peerd(*join, config=config, code=1)).stderr
        await paste(re.search("first run `(.*)`", errors)[1], config)
        named = admin.get(gateway)["spec"]["infrastructure"]["parametersRef"]["name"]
        parameters = tree_of("v1", "ConfigMap", named, name)
        assert json.loads(admin.get(parameters)["data"]["service"]) == {"spec": own | spec}
        admin.patch(service, {"spec": spec})  # as peerd does
        assert "STAYS OPEN" not in (await peerd(*join, config=config)).stderr
        own = {"externalTrafficPolicy": "Local"}
        admin.patch(parameters, {"data": {"service": json.dumps({"spec": own | spec})}})


async def test_a_quota_without_load_balancers_leads_to_node_ports(new_api_server, tmp_path):
    api_server = new_api_server()
    config, admin = await add_istio(api_server, tmp_path), api_server.admin
    none = {"services.loadbalancers": "0"}
    quota = admin.create(tree_of("v1", "ResourceQuota", "none") | {"spec": {"hard": none}})
    status = {"status": {"hard": none, "used": none}}
    admin.request("PUT", admin.path(quota, subresource="status"), quota | status)
    errors = (await peerd(*JOIN, config=config, code=1)).stderr
    assert again("join", errors) == "join --node-ports east"
    precheck = await peerd("check", "--precheck", "--only=join", "--context=east", config=config)
    assert re.search("next: peerd join .* --node-ports east\n", precheck.stdout)


async def test_no_kind_of_write_is_stored_by_a_dry_run(api_server, tmp_path):
    config = write_kubeconfig(tmp_path / "config", {"east": api_server})
    api_server.admin.create(tree_of("v1", "Namespace", SYSTEM))
    api_server.admin.create(self_signed("east"))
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


async def test_the_printed_script_installs_peerd_and_leaves_istio_alone(api_server, tmp_path):
    config, admin = await add_istio(api_server, tmp_path), api_server.admin
    (istiod,) = admin.items("apps/v1", "Deployment", SYSTEM)
    script = (await peerd(*JOIN, "--generate", config=config)).stdout
    without_waits = re.sub(".* --timeout 5m", "", script)  # no Pod starts here
    done = run_in_bash(
        without_waits, tmp_path, os.environ | {"KUBECONFIG": str(config), "charts": str(CHARTS)}
    )
    assert done.returncode == 0, done.stdout
    same, ours = admin.items("apps/v1", "Deployment", SYSTEM)
    assert (same, ours["metadata"]["name"]) == (istiod, "peerd")
    assert admin.get(tree_of("networking.istio.io/v1beta1", "ProxyConfig", "peerd-join"))
    assert (await peerd(*JOIN, "--generate", config=config)).stdout.count("--filename - <<") == 1


async def test_no_file_is_generated_with_values_that_a_chart_refuses(new_api_server, tmp_path, monkeypatch):
    config, file = await add_istio(new_api_server(), tmp_path), tmp_path / "values"
    join = *JOIN, f"--values={file}", "--generate", "-o", "flux", "--charts=oci://registry.example.com/charts"
    for text, key in {
        "peerd: {replica: 1}": "replica",
        "peering: {eastwest: {sidecars: 3}}": "sidecars",
    }.items():
        for content, words in (
            (f"{DESCRIPTION}values: {{{text}}}", ("install", str(file), "--generate")),
            (text, join),
        ):
            file.write_text(content)
            done = await peerd(*words, config=config, code=1)
            assert (done.stdout, key in done.stderr.partition("the chart refuses")[2]) == ("", True)
    (tmp_path / "sh").symlink_to("/bin/sh")
    monkeypatch.setenv("PATH", str(tmp_path))
    assert "the values were not checked" in (await peerd(*join, config=config)).stderr
