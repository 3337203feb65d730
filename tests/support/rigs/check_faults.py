"""Faults of a `CheckedPair`. Each is a context manager that injects the fault and then undoes it."""

import asyncio
import base64
import time
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager
from typing import Any, NamedTuple

from peerd.identity import ca_create
from peerd.identity.x509_builder import Issuer
from peerd.model.diagnostic import Diagnostic, Level
from peerd.model.keys import IMPORTERS
from peerd.operate.check.report import Report
from tests.support.builders.kube_objects import SYSTEM, kube_object, pod
from tests.support.fakes.istiod_stand_in import Istiod
from tests.support.oracles import rbac
from tests.support.rigs.checked_pair import CheckedPair, cni_configuration, own_gateway, ztunnel_daemon_set
from tests.support.rigs.kube_cluster import ZTUNNEL, KubeCluster, Tree
from tests.support.rigs.mirroring import grant
from tests.support.rigs.ports import unused_ports

NETWORK = "topology.istio.io/network"
Making = Callable[[CheckedPair], AbstractAsyncContextManager[None]]


class Fault(NamedTuple):
    """A fault, and the finding that must report it."""

    inject: Making
    check: str
    object: str
    fix: str
    level: Level = Level.ERROR

    def named_in(self, report: Report) -> Diagnostic | None:
        for section in report.sections:
            for result in section.results:
                for finding in result.line.findings:
                    if (
                        result.check.id == self.check
                        and finding.severity is self.level
                        and finding.object == self.object
                        and self.fix in finding.fix
                    ):
                        return finding
        return None


@asynccontextmanager
async def patched(cluster: KubeCluster, tree: Tree, patch: Tree, undo: Tree) -> AsyncIterator[None]:
    admin = cluster.api.admin
    await asyncio.to_thread(admin.patch, tree, patch)
    try:
        yield
    finally:
        await asyncio.to_thread(admin.patch, tree, undo)


def _labelled(name: str, value: str | None) -> Tree:
    return {"metadata": {"labels": {name: value}}}


def _link(pair: CheckedPair, change: Callable[[Tree], Any]) -> AbstractAsyncContextManager[None]:
    """Change east's link to west for the duration of the `with` block."""
    before = pair.east.gateway(pair.west)
    after = pair.east.gateway(pair.west)
    change(after)
    patch = {part: after[part] for part in ("metadata", "spec")}
    undo = {part: before[part] for part in ("metadata", "spec")}
    undo["metadata"]["annotations"] = dict.fromkeys(after["metadata"].get("annotations", {}))
    return patched(pair.east, before, patch, undo)


@asynccontextmanager
async def no_control_port(pair: CheckedPair) -> AsyncIterator[None]:
    """A firewall refuses new connections to west's control plane. Open connections continue."""
    await pair.west._balancer.pause()
    yield
    await pair.west._balancer.start()


@asynccontextmanager
async def no_data_port(pair: CheckedPair) -> AsyncIterator[None]:
    """Nobody answers on west's HBONE port."""
    await pair.west.stop_gateway()
    yield
    await pair.west.start_gateway()


def unknown_host(pair: CheckedPair) -> AbstractAsyncContextManager[None]:
    def change(tree: Tree) -> None:
        tree["spec"]["addresses"] = [{"type": "Hostname", "value": "gone.invalid"}]

    return _link(pair, change)


def wrong_trust_domain(pair: CheckedPair) -> AbstractAsyncContextManager[None]:
    def change(tree: Tree) -> None:
        tree["metadata"]["annotations"] = {"gateway.istio.io/trust-domain": "west.local"}

    return _link(pair, change)


def wrong_network_of_link(pair: CheckedPair) -> AbstractAsyncContextManager[None]:
    """The link names a network that is not west's."""
    return _link(pair, lambda tree: tree["metadata"]["labels"].update({NETWORK: "other"}))


def no_network(pair: CheckedPair) -> AbstractAsyncContextManager[None]:
    tree = kube_object("Namespace", SYSTEM)
    return patched(pair.east, tree, _labelled(NETWORK, None), _labelled(NETWORK, "east-net"))


def wrong_network_of_gateway(pair: CheckedPair) -> AbstractAsyncContextManager[None]:
    tree = own_gateway(pair.east)
    return patched(pair.east, tree, _labelled(NETWORK, "other"), _labelled(NETWORK, "east-net"))


def wrong_network_of_ztunnel(pair: CheckedPair) -> AbstractAsyncContextManager[None]:
    right, wrong = ztunnel_daemon_set("east-net"), ztunnel_daemon_set("other")
    return patched(pair.east, right, {"spec": wrong["spec"]}, {"spec": right["spec"]})


def no_dns_capture(pair: CheckedPair) -> AbstractAsyncContextManager[None]:
    """istio-cni has the settings that its chart writes with `ambient.dnsCapture=false`."""
    return patched(pair.east, cni_configuration(), cni_configuration("false"), cni_configuration())


@asynccontextmanager
async def unready_ztunnel(pair: CheckedPair) -> AsyncIterator[None]:
    """The status of ztunnel's Pod says that the Pod has been unready for ten minutes."""
    admin = pair.east.api.admin
    since = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() - 600))
    condition = {
        "type": "Ready",
        "status": "False",
        "reason": "ContainersNotReady",
        "lastTransitionTime": since,
    }
    await asyncio.to_thread(admin.set_status, ZTUNNEL, {"startTime": since, "conditions": [condition]})
    yield
    await asyncio.to_thread(admin.set_status, ZTUNNEL, ZTUNNEL["status"])


def pod_outside_the_mesh(pair: CheckedPair) -> AbstractAsyncContextManager[None]:
    """The Pod of a global service is not captured by ztunnel."""
    tree = pod("both-1", "both", "10.244.11.1")
    name = "ambient.istio.io/redirection"
    out, back = ({"metadata": {"annotations": {name: value}}} for value in (None, "enabled"))
    return patched(pair.east, tree, out, back)


def other_ports(pair: CheckedPair) -> AbstractAsyncContextManager[None]:
    tree = kube_object("Service", "both", "shop")
    ports = [
        {"spec": {"ports": [{"name": "http", "port": number, "targetPort": 8080}]}} for number in (81, 80)
    ]
    return patched(pair.west, tree, *ports)


def _secret(issuer: Issuer, cluster: str, days: int) -> Tree:
    files = ca_create.make_cluster_ca(issuer, cluster, time.time() - 86_400 * 60, days=days)
    return {"data": {file: base64.b64encode(text).decode() for file, text in files.items()}}


@asynccontextmanager
async def other_ca(pair: CheckedPair, issuer: Issuer, days: int) -> AsyncIterator[None]:
    """West gets another CA in its Secret."""
    tree = kube_object("Secret", "cacerts", SYSTEM)
    before = await asyncio.to_thread(pair.west.api.admin.get, tree)
    assert before is not None
    async with patched(pair.west, tree, _secret(issuer, "west", days), {"data": before["data"]}):
        yield


def other_root(pair: CheckedPair) -> AbstractAsyncContextManager[None]:
    """West's CA has a root that east does not trust."""
    return other_ca(pair, ca_create.make_root("other", time.time() - 86_400 * 60), 730)


def ending_ca(pair: CheckedPair) -> AbstractAsyncContextManager[None]:
    return other_ca(pair, pair.issuer, 62)


@asynccontextmanager
async def no_lease(pair: CheckedPair) -> AsyncIterator[None]:
    role = next(
        tree for tree in rbac.manifests() if tree["kind"] == "Role" and tree["metadata"]["name"] == "peerd"
    )
    rules = [rule for rule in role["rules"] if "leases" not in rule["resources"]]
    async with patched(pair.east, role, {"rules": rules}, {"rules": role["rules"]}):
        yield


@asynccontextmanager
async def one_way(pair: CheckedPair) -> AsyncIterator[None]:
    """West has no link to east, although east links to west and shares a service."""
    tree = pair.west.gateway(pair.east)

    def admit(importers: str | None) -> None:
        changes = {"metadata": {"annotations": {IMPORTERS.name: importers}}}
        pair.west.api.admin.patch(kube_object("Namespace", SYSTEM), changes)

    await asyncio.to_thread(admit, "*")
    await asyncio.to_thread(pair.west.api.admin.delete, tree)
    yield
    advised = kube_object("Gateway", "istio-remote-peer-east", SYSTEM)
    if pair.west.api.admin.get(advised):
        await asyncio.to_thread(pair.west.api.admin.delete, advised)
    await asyncio.to_thread(pair.west.api.admin.create, tree)
    await asyncio.to_thread(admit, None)


def host_names(pair: CheckedPair) -> AbstractAsyncContextManager[None]:
    """Not a fault: the link has a host name instead of an IP address."""

    def change(tree: Tree) -> None:
        tree["spec"]["addresses"] = [{"type": "Hostname", "value": "localhost"}]

    return _link(pair, change)


@asynccontextmanager
async def flat_network(pair: CheckedPair) -> AsyncIterator[None]:
    """Not a fault: both clusters have the same network, and all settings agree."""
    async with AsyncExitStack() as stack:
        for here, other in ((pair.east, pair.west), (pair.west, pair.east)):
            own = f"{here.name}-net"
            space = kube_object("Namespace", SYSTEM)
            for tree, name in (
                (space, own),
                (own_gateway(here), own),
                (here.gateway(other), f"{other.name}-net"),
            ):
                patches = _labelled(NETWORK, "flat"), _labelled(NETWORK, name)
                await stack.enter_async_context(patched(here, tree, *patches))
            there, back = ({"spec": ztunnel_daemon_set(name)["spec"]} for name in ("flat", own))
            await stack.enter_async_context(patched(here, ztunnel_daemon_set(own), there, back))
        yield


@asynccontextmanager
async def restarted(pair: CheckedPair) -> AsyncIterator[None]:
    """Inject four faults that peerd notices when it starts, and restart both peerds.

    Istiod lacks a required setting. An old remote Secret is left over. Both clusters have the same id. A
    policy admits only callers of east's trust domain, although a link names another trust domain.
    """
    admin = pair.east.api.admin
    await asyncio.to_thread(admin.create, POLICY)
    domain = {"metadata": {"annotations": {"gateway.istio.io/trust-domain": "west.local"}}}
    await asyncio.to_thread(admin.patch, pair.east.gateway(pair.west), domain)
    await asyncio.to_thread(grant, pair.east.api, rights={"listSecrets": True})
    istiod = Istiod(pair.east.api, pair.east.root / "istiod", pair.east.issuer, "east")
    await istiod.start({})
    addon = "--mode=addon", f"--mirror-addr=127.0.0.1:{unused_ports(1)[0]}", *istiod.arguments()
    await asyncio.to_thread(admin.create, REMOTE_SECRET)
    for cluster, flags in ((pair.east, addon), (pair.west, ("--cluster-id=east",))):
        (replica,) = cluster.replicas.values()
        await replica.stop()
        cluster.flags = flags
    try:
        await asyncio.gather(pair.east.start("east-0"), pair.west.start("west-0"))
        yield
    finally:
        await istiod.stop()


REMOTE_SECRET = kube_object(
    "Secret", "istio-remote-secret-west", SYSTEM, labels={"istio/multiCluster": "true"}
)

POLICY = kube_object(
    "AuthorizationPolicy",
    "own-mesh",
    "shop",
    spec={"rules": [{"from": [{"source": {"principals": ["cluster.local/*"]}}]}]},
)

LINK = f"Gateway/{SYSTEM}/peer-west"
RELINK = "peerd multicluster link --from east --to west"

FAULTS = (
    Fault(no_control_port, "control", LINK, "kubectl --context west describe service"),
    Fault(no_data_port, "data", LINK, "kubectl --context west describe service"),
    Fault(unknown_host, "control", LINK, RELINK),
    Fault(wrong_trust_domain, "trust", LINK, "gateway.istio.io/trust-domain=cluster.local"),
    Fault(no_network, "network", f"Namespace/{SYSTEM}", f"{NETWORK}=east-net"),
    Fault(wrong_network_of_link, "network", LINK, f"{NETWORK}=west-net"),
    Fault(other_root, "certs", f"Secret/{SYSTEM}/cacerts", "peerd certs cluster"),
    Fault(no_lease, "writer", f"Lease/{SYSTEM}/peerd", "grant it to ServiceAccount"),
    Fault(
        one_way,
        "peers",
        f"Gateway/{SYSTEM}/peer-west",
        "peerd multicluster link --from west --to east",
        Level.WARNING,
    ),
)

TOGETHER = (
    Fault(wrong_network_of_gateway, "network", f"Gateway/{SYSTEM}/istio-eastwest", f"{NETWORK}=east-net"),
    Fault(wrong_network_of_ztunnel, "network", f"DaemonSet/{SYSTEM}/ztunnel", "set network=east-net"),
    Fault(no_dns_capture, "dns", f"ConfigMap/{SYSTEM}/istio-cni-config", "ambient.dnsCapture=true"),
    Fault(unready_ztunnel, "pods", f"Pod/{SYSTEM}/ztunnel-1", "logs ztunnel-1"),
    Fault(pod_outside_the_mesh, "services", "Service/shop/both", "istio.io/dataplane-mode=ambient"),
    Fault(other_ports, "services", "Service/shop/both", "the same value in all clusters"),
    Fault(ending_ca, "certs", f"Secret/{SYSTEM}/cacerts", "peerd certs rotate"),
)
"""These faults can be combined: each is in a different object, and both clusters stay connected."""

AFTER_RESTART = (
    Fault(restarted, "env", f"Deployment/{SYSTEM}/istiod", "AMBIENT_ENABLE_MULTI_NETWORK=true"),
    Fault(
        restarted,
        "stale",
        f"Secret/{SYSTEM}/istio-remote-secret-west",
        "delete secret istio-remote-secret-west",
        Level.WARNING,
    ),
    Fault(
        restarted,
        "policy",
        "AuthorizationPolicy/shop/own-mesh",
        "west.local/ns/NAMESPACE/sa/ACCOUNT",
        Level.WARNING,
    ),
    Fault(restarted, "network", f"Deployment/{SYSTEM}/peerd", "clusterId="),
)
