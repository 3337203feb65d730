"""Defaults that depend on what the cluster has, on a real API server and with the chart's rights."""

import asyncio
from contextlib import asynccontextmanager
from random import Random

import pytest

from peerd.app.kube import connect
from peerd.app.parts import SystemClock
from peerd.cli.config import resolve
from peerd.derive.imports.network_gateways import untrusted
from peerd.kube.resources import EAST_WEST_CONFIG_MAP
from peerd.model.mesh import Settings
from peerd.status.conditions import CONNECTED
from tests.support.builders.kube_objects import SYSTEM, kube_object, remote_gateway
from tests.support.helm import template
from tests.support.oracles import rbac
from tests.support.rigs.mirroring import grant
from tests.support.waiting import background, until

THEIRS = "istio-eastwest"


@pytest.fixture
def kubeconfig(api_server):
    path = rbac.install(api_server)
    grant(api_server)
    return path


@asynccontextmanager
async def started(kubeconfig, **values):
    """Connect as a peerd that the chart in mode addon starts. Such a rendering cannot see the cluster."""
    trees = template("peerd", {"mode": "addon", **values}, namespace=SYSTEM)
    (deployment,) = (tree for tree in trees if tree["kind"] == "Deployment")
    container = deployment["spec"]["template"]["spec"]["containers"][0]
    pairs = (word.removeprefix("--").split("=", 1) for word in container["args"][1:])
    flags = {name.replace("-", "_"): text for name, text in pairs} | {"source": f"kube:{kubeconfig}"}
    config = resolve(flags, {each["name"]: each.get("value", "") for each in container["env"]}, None)
    kube = await connect(config, SystemClock(), Random(1))
    try:
        yield kube, config
    finally:
        await kube.transport.close()


async def names(kubeconfig, **values):
    async with started(kubeconfig, **values) as (kube, _):
        return kube.global_names


LEASE = {
    "apiVersion": "coordination.k8s.io/v1",
    "kind": "Lease",
    "metadata": {"name": "peerd", "namespace": SYSTEM},
}


async def test_a_new_installation_gets_asked_and_keeps_it(api_server, kubeconfig):
    assert await names(kubeconfig) == "asked"
    api_server.admin.create(LEASE)
    assert await names(kubeconfig) == "asked"
    assert await names(kubeconfig, settings={"global-names": "on"}) == "on"


@pytest.mark.parametrize("trace", [LEASE, kube_object("ConfigMap", "peerd-imports", SYSTEM)])
async def test_an_installation_that_has_run_keeps_all_its_names(api_server, kubeconfig, trace):
    api_server.admin.create(trace)
    assert await names(kubeconfig) == "on"
    api_server.admin.delete(trace)
    assert await names(kubeconfig) == "on"


class Verdicts:
    """A sink that notes the problem of each Gateway, as derivation would see it."""

    def __init__(self):
        self.seen, self.at_sync = [], None

    def apply(self, changes):
        gateways = (each.object for each in changes if each.kind == "Gateway" and each.object)
        self.seen += (getattr(untrusted(each, Settings()), "code", "trusted") for each in gateways)

    def synced(self):
        self.at_sync = list(self.seen)

    def apply_generated(self, _changes):
        pass

    def report(self, _where, _diagnostics):
        pass


@pytest.mark.parametrize(
    ("reason", "first"), [("", "NamespaceLacksRole"), ("NamespaceLacksRole",) * 2, ("Unreachable", "trusted")]
)
async def test_istio_eastwest_counts_with_an_approval_or_a_link_that_was_dialled(
    api_server, kubeconfig, reason, first
):
    link = remote_gateway("west", "west-net", "127.0.0.1")
    link["metadata"]["namespace"] = THEIRS
    api_server.admin.apply(kube_object("Namespace", THEIRS))
    api_server.admin.create(link)
    if reason:
        condition = {"type": CONNECTED, "status": "False", "reason": reason, "message": ""}
        api_server.admin.set_status(
            link, {"conditions": [condition | {"lastTransitionTime": "2026-01-01T00:00:00Z"}]}
        )
    sink = Verdicts()
    async with started(kubeconfig) as (kube, config), background(kube.source(config, Random(1)).run(sink)):
        await until(lambda: sink.at_sync)
        assert sink.at_sync == [first]
        await asyncio.to_thread(grant, api_server, gateways={"namespaces": [THEIRS]})
        await asyncio.sleep(2.5)  # peerd has asked again, and a tenant could have written that Role
        assert sink.seen[-1] == first
        api_server.admin.create(kube_object("ConfigMap", EAST_WEST_CONFIG_MAP, SYSTEM))
        await until(lambda: sink.seen[-1] == "trusted")


async def test_a_gateway_that_peerd_has_run_in_istio_eastwest_needs_no_config_map(api_server, kubeconfig):
    gateway = remote_gateway("west", "west-net", "127.0.0.1")
    gateway["metadata"]["namespace"], gateway["spec"]["gatewayClassName"] = THEIRS, "istio-eastwest"
    api_server.admin.apply(kube_object("Namespace", THEIRS))
    api_server.admin.create(gateway)
    condition = {"type": "Accepted", "status": "True", "reason": "Accepted", "message": ""}
    api_server.admin.set_status(
        gateway, {"conditions": [condition | {"lastTransitionTime": "2026-01-01T00:00:00Z"}]}
    )
    await asyncio.to_thread(grant, api_server, gateways={"namespaces": [THEIRS]})
    sink = Verdicts()
    async with started(kubeconfig) as (kube, config), background(kube.source(config, Random(1)).run(sink)):
        await until(lambda: sink.at_sync)
        assert sink.at_sync == ["trusted"]
