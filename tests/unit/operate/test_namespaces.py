"""The commands take nothing that a tenant has labelled for a part of the mesh."""

from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest
from click.testing import CliRunner
from msgspec.structs import replace

from peerd.cli.main import main
from peerd.kube.client import KubeClient
from peerd.model.diagnostic import Level
from peerd.model.keys import MACHINE
from peerd.operate import proxy_status
from peerd.operate.check import components, control_planes
from peerd.operate.check.gather import without_tenants
from peerd.operate.control_plane import find_replicas, running_replicas
from peerd.operate.errors import NotDoneError
from peerd.operate.machines import work
from peerd.operate.namespaces import component_namespaces
from tests.support.builders import checked_facts as facts
from tests.support.builders.cards import overview
from tests.support.builders.kube_objects import kube_object
from tests.support.fakes.fake_apiserver import kinds
from tests.support.fakes.fake_apiserver.server import Definition
from tests.support.wording import says

PEERD = {"app.kubernetes.io/name": "peerd"}


@pytest.fixture
def cluster():
    """Three namespaces have a Pod with peerd's label, and one with ztunnel's."""
    server = kinds.cluster()
    server.define(
        Definition(
            "rbac.authorization.k8s.io", "v1", "clusterrolebindings", "ClusterRoleBinding", namespaced=False
        )
    )
    for namespace in ("a-team", "istio-system", "mesh"):
        server.put(kinds.namespace(namespace))
        for name, labels in (("peerd", PEERD), ("ztunnel", {"app": "ztunnel"})):
            spec, status = {"containers": [{"name": "main"}]}, {"phase": "Running"}
            server.put(kube_object("Pod", name, namespace, labels=labels, spec=spec, status=status))
    return SimpleNamespace(
        server=server, client=KubeClient(server.transport()), context="east", system_namespaces=()
    )


def bind(cluster, name, namespace, labels=None):
    subjects = [{"kind": "ServiceAccount", "name": "peerd", "namespace": namespace}]
    cluster.server.put(kube_object("ClusterRoleBinding", name, labels=labels, subjects=subjects))


async def found(cluster):
    return [replica.namespace for replica in await find_replicas(cluster)]


async def test_peerd_is_in_istio_system_unless_an_administrator_says_otherwise(cluster):
    bind(cluster, "a-team-reads-nodes", "a-team")
    assert await found(cluster) == ["istio-system"]
    cluster.system_namespaces = ("mesh",)
    assert await found(cluster) == ["mesh"]
    cluster.system_namespaces = ("empty",)
    with pytest.raises(NotDoneError, match="in namespace empty; --system-namespace names another"):
        await running_replicas(cluster)


@pytest.mark.parametrize(("name", "labels"), [("peerd-blue-mesh", PEERD), ("peerd", None)])
async def test_the_binding_of_the_chart_or_of_kustomize_names_the_namespace(cluster, name, labels):
    bind(cluster, name, "mesh", labels)
    assert await found(cluster) == ["mesh"]


async def test_ztunnels_count_where_peerd_trusts_their_account(cluster):
    namespaces = await component_namespaces(cluster, ["mesh/ztunnel"])
    assert await proxy_status.expected_ztunnels(cluster, namespaces) == [
        "ztunnel.istio-system",
        "ztunnel.mesh",
    ]


async def test_only_a_namespace_that_allows_machines_has_any(cluster, monkeypatch):
    async def nothing(*_):
        return ()

    monkeypatch.setattr(work, "read_overview", AsyncMock(return_value=overview()))
    monkeypatch.setattr(work, "find_replicas", nothing)
    cluster.server.put(kube_object("Namespace", "shop", labels={"peerd.io/machines": "true"}))
    for namespace in ("shop", "a-team"):
        spec = {"address": "203.0.113.5", "network": "vm-net"}
        cluster.server.put(kube_object("WorkloadEntry", "m", namespace, labels={MACHINE: "m"}, spec=spec))
    assert [row[0] for row in (await work.table(cluster))[1:]] == ["shop/m"]


def of_tenant(tree):
    return {**tree, "metadata": {**tree["metadata"], "namespace": "a-team"}}


def test_checks_leave_out_a_tenants_copy_of_anything_that_they_find_by_label_or_name():
    honest = facts.cluster("east", "west")
    kept = {"namespaces", "services", "policies", "generated workload entries"}
    both = {
        name: trees if name in kept else (*map(of_tenant, trees), *trees)
        for name, trees in honest.objects.items()
    }
    checked = without_tenants(replace(honest, objects=both), frozenset({"istio-system"}))
    assert checked.objects == honest.objects
    warnings = facts.problems(control_planes.stale(checked, facts.mesh(checked)))
    assert [(each.severity, each.field) for each in warnings] == [(Level.WARNING, "metadata.namespace")] * 2


def test_a_ztunnel_in_an_unknown_namespace_is_reported_with_the_option_that_admits_it():
    moved = facts.cluster("east", ztunnel_pods=(of_tenant(facts.pod("ztunnel-a")),))
    checked = without_tenants(moved, frozenset({"istio-system"}))
    _, finding = facts.one(components.pods(checked, facts.mesh(checked)))
    assert says(finding.fix, "check.foreign-ztunnel", "a-team")


@pytest.mark.parametrize(
    "command",
    [
        "dashboard",
        "proxy-status",
        "machine list",
        "multicluster card",
        "multicluster check",
        "multicluster drain west --weight=1",
    ],
)
def test_the_option_reaches_the_clusters(monkeypatch, command):
    def open_clusters(_kubeconfig, _contexts, system_namespaces):
        raise SystemExit(",".join(system_namespaces))

    monkeypatch.setattr("peerd.cli.contexts.open_clusters", open_clusters)
    result = CliRunner().invoke(main, [*command.split(), "--context=east", "--system-namespace=mesh,nodes"])
    assert result.output.strip() == "mesh,nodes"
