"""Releases of the charts with helm: installed, changed, rolled back and deleted on a real API server.

The test cluster has no controllers, so the uninstall Job cannot run here. test_uninstall.py tests that Job.
"""

import random
from pathlib import Path

import pytest
import yaml

from tests.support.builders.kube_objects import SYSTEM, kube_object
from tests.support.helm import CHARTS, HelmError, helm, template
from tests.support.helm.made import dry_run
from tests.support.helm.values import OTHER, with_values

GATEWAY = Path(__file__).parents[1] / "unit" / "gateway" / "gateway_workloads" / "defaults.yaml"
THEIR_CLASS = kube_object(
    "GatewayClass", "istio-remote", spec={"controllerName": "istio.io/unmanaged-gateway"}
)


class Releases:
    """Runs helm against one cluster, with a separate home directory."""

    def __init__(self, api, home):
        self._home = home
        self._flags = ("--kubeconfig", str(api.kubeconfig()))

    def run(self, *arguments, values=None, namespace=SYSTEM):
        """Run helm in a namespace; *values* are passed as a file."""
        given = () if values is None else ("--values", "-")
        command = (*arguments, *given, "--namespace", namespace, *self._flags)
        return helm(*command, stdin=yaml.safe_dump(values), home=self._home)

    def upgrade(self, values, *flags):
        self.run("upgrade", "peerd", str(CHARTS / "peerd"), *flags, values=values)


@pytest.fixture
def releases(api_server, tmp_path):
    api_server.admin.apply(kube_object("Namespace", SYSTEM))
    return Releases(api_server, tmp_path)


def _objects(api):
    """Return all objects, except those that helm and the API server create for their own use."""
    by_path = {}
    passing = ("/secrets/sh.helm.release", "/leases/", "/ipaddresses/", "/events/")
    for path, tree in api.admin.everything():
        meta = {key: value for key, value in tree["metadata"].items() if key in {"labels", "annotations"}}
        if not any(part in path for part in passing):
            by_path[path] = (meta, tree.get("spec"), tree.get("data"), tree.get("rules"))
    return by_path


def _arguments(api, name="peerd"):
    where = kube_object("Deployment", name, SYSTEM)
    deployment = api.admin.get(where)
    arguments: list[str] = deployment["spec"]["template"]["spec"]["containers"][0]["args"]
    return arguments


def test_a_release_goes_through_both_modes_and_leaves_nothing(api_server, releases):
    """The upgrades use each of helm's flags for reusing values."""
    before = _objects(api_server)
    releases.run("install", "peerd", str(CHARTS / "peerd"), values={"clusterId": "east", "size": "medium"})
    first, arguments = _objects(api_server).keys(), _arguments(api_server)
    releases.upgrade({"mode": "addon"}, "--reuse-values")
    releases.upgrade({"replicas": 1}, "--reset-then-reuse-values")
    assert {"--mode=addon", "--cluster-id=east"} <= set(_arguments(api_server)), "the given values apply"
    releases.upgrade({"revision": "canary", "mode": "standalone"}, "--reuse-values")
    assert "--revision=canary" in _arguments(api_server, "peerd-canary")
    releases.run("rollback", "peerd", "1")
    assert _objects(api_server).keys() == first
    assert _arguments(api_server) == arguments
    releases.run("uninstall", "peerd", "--no-hooks")
    assert _objects(api_server) == before


def test_an_istiods_class_is_neither_taken_nor_deleted(api_server, releases):
    theirs = api_server.admin.create(THEIR_CLASS)
    releases.run("install", "peerd", str(CHARTS / "peerd"), values={"clusterId": "east"})
    releases.upgrade({"size": "large"}, "--reuse-values")
    releases.run("uninstall", "peerd", "--no-hooks")
    gateway_class = api_server.admin.get(THEIR_CLASS)
    assert gateway_class["metadata"]["uid"] == theirs["metadata"]["uid"]
    assert "labels" not in gateway_class["metadata"]


def test_a_second_release_is_refused_by_name(api_server, releases):
    """helm's error names an object that belongs to the first release. The cluster stays unchanged."""
    releases.run("install", "peerd", str(CHARTS / "peerd"), values={"clusterId": "east"})
    api_server.admin.create(kube_object("Namespace", "second"))
    before = _objects(api_server)
    for namespace, values, named in (
        (SYSTEM, {"revision": "two"}, 'ServiceAccount "peerd"'),
        ("second", {}, 'GatewayClass "istio-eastwest"'),
    ):
        with pytest.raises(HelmError, match=named):
            releases.run("install", "other", str(CHARTS / "peerd"), values=values, namespace=namespace)
    assert _objects(api_server) == before


@pytest.mark.parametrize("seed", range(8))
def test_values_may_be_combined(charts_cluster, seed):
    """With random combinations of values from OTHER, every object is rendered once and is accepted."""
    drawn = random.Random(seed)
    changes = {name: value for name, value in OTHER.items() if drawn.random() < 0.5}
    changes["mode"] = drawn.choice(["standalone", "addon"])
    rendered = template("peerd", with_values(changes), namespace=SYSTEM)
    named = [(each["kind"], each["metadata"].get("namespace"), each["metadata"]["name"]) for each in rendered]
    assert len(set(named)) == len(named)
    dry_run(charts_cluster, rendered)


@pytest.mark.parametrize("mode", ["standalone", "addon"])
def test_every_pod_may_run_where_pods_are_restricted(api_server, mode):
    """All Pods (control plane, uninstall Job and gateways) meet the `restricted` Pod Security level."""
    tight = {"pod-security.kubernetes.io/enforce": "restricted"}
    space = kube_object("Namespace", "tight", labels=tight)
    api_server.admin.create(space)
    rendered = [*template("peerd", with_values({"mode": mode}), namespace=SYSTEM), *_gateway()]
    kinds = set()
    for each in rendered:
        if each["kind"] in {"Deployment", "Job"}:
            inner = each["spec"]["template"]
            kinds.add(each["metadata"]["name"])
            meta = {**inner["metadata"], "name": "pod", "namespace": "tight"}
            pod = {"apiVersion": "v1", "kind": "Pod", "metadata": meta, "spec": inner["spec"]}
            api_server.admin.request("POST", "/api/v1/namespaces/tight/pods?dryRun=All", pod)
    assert kinds == {"peerd", "peerd-uninstall", "istio-eastwest"}


def _gateway():
    return [tree for tree in yaml.safe_load_all(GATEWAY.read_text()) if tree]
