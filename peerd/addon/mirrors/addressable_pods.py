"""Lists all Pods of peers on our network whose addresses ztunnels must know, even if no Service calls them.

The members of a database dial each other's addresses, even of a Pod that is not ready or that stands by.
ztunnel calls an unknown address in plain text, which STRICT mutual TLS refuses.
"""

from collections.abc import Iterable
from typing import NamedTuple

from msgspec.structs import replace

from peerd.addon.mirrors.identities import may_get_calls
from peerd.addon.mirrors.ip_families import with_callable_addresses
from peerd.addon.mirrors.sizes import exceeds_mirror, pod_bytes
from peerd.addon.routing.assignment import MirroredAssignment, MirrorTarget
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.imports.imported_services import import_key
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.problems import keyed
from peerd.model.address import IPFamilies, NetworkMode, Workload
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.addon import AddonProblem

_Key = tuple[str, str]


class AddressablePod(NamedTuple):
    """A peer's Pod on our network, with one Service under which it is mirrored."""

    link: str
    target: MirrorTarget
    workload: Workload


class _SameNetworkService(NamedTuple):
    """A mirrored Service whose Pods callers dial directly. `family` is that of the peer's Service."""

    key: str
    target: MirrorTarget
    family: IPFamilies


class AddressablePods:
    """Derives the peers' Pods on our network that stay in the mirrors while they get no calls.

    `table` is keyed by the hostname and the Pod's uid. It leaves out a peer that has too many. *owned* has
    the peers' endpoints whose address nobody else claims.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenWorkloads,
        mirrored_assignments: Collection[_Key, MirroredAssignment],
        owned: Collection[_Key, Workload],
    ) -> None:
        self._imported = given.inputs.imported_workloads
        self._names = engine.derive_many(
            "mirrored imports on our network", mirrored_assignments, _same_network_service
        )
        pods = engine.derive_many("Pods of mirrored imports", owned, self._pods, joined=(self._imported,))
        sizes = engine.aggregate("sizes of known Pods", (pods,), _size)
        self._too_large = engine.derive(
            "links with too many Pods to know", sizes, lambda _c, _k, to: exceeds_mirror(to.amount) or None
        )
        self.table = engine.derive(
            "known Pods", pods, lambda ctx, _key, pod: None if ctx.get(self._too_large, pod.link) else pod
        )
        self.diagnostics = engine.derive_many("mirrors without idle Pods", self._too_large, _report)

    def _pods(self, ctx: Context, key: _Key, workload: Workload) -> dict[_Key, AddressablePod]:
        """Return a peer's Pod once for each local Service that the peer has exported it for."""
        link, imported, pods = key[0], ctx.same(self._imported), {}
        is_owner = workload.addresses and workload.network_mode is not NetworkMode.HOST_NETWORK
        for entry in imported.services if imported and is_owner else ():
            name = ctx.get(self._names, import_key(link, entry.service))
            if name is not None and name.target.namespace == workload.namespace:
                pod = with_callable_addresses(workload, name.target.service.ip_families, name.family)
                pod = replace(pod, services=(replace(entry, ports=()),))
                pods[name.key, workload.uid] = AddressablePod(link, name.target, pod)
        return pods


def _same_network_service(
    _ctx: Context, key: _Key, mirrored: MirroredAssignment
) -> dict[_Key, _SameNetworkService]:
    """Return the mirrored Service by link and import, if its peer is on our network and may serve it."""
    peer, imported = mirrored.peer, mirrored.peer.facts.imported
    if not peer.is_direct or not may_get_calls(key[0], peer):
        return {}
    return {
        (peer.link, imported.service.resource_name): _SameNetworkService(
            key[0], mirrored.target, imported.ip_family
        )
    }


def _size(_key: _Key, pod: AddressablePod) -> Iterable[tuple[str, int]]:
    """Return a Pod's link and its estimated bytes in the mirror, to be summed for each link."""
    return [(pod.link, pod_bytes(pod.target, pod.workload))]


def _report(_ctx: Context, link: str, _is_large: object) -> dict[str, Diagnostic]:
    """Return the warning that a link's mirror has only the Pods that get calls, because all would not fit."""
    return keyed([AddonProblem.IdlePodsNotMirrored(f"Gateway/{link}", "(imports)")])
