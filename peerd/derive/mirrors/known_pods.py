"""All Pods of peers on our network that ztunnels must know, also those that get no calls of their Service.

The members of a database dial each other's addresses, even of a Pod that is not ready or that stands by.
ztunnel calls an unknown address in plain text, which STRICT mutual TLS refuses.
"""

from collections.abc import Iterable
from typing import NamedTuple

from msgspec.structs import replace

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.imports.imported_services import import_key
from peerd.derive.incremental.engine import Collection, Context, Engine, Total
from peerd.derive.mirrors.identities import may_get_calls
from peerd.derive.mirrors.sizes import exceeds_mirror, room_of_pod
from peerd.derive.problems import keyed
from peerd.derive.routing.assignment import MirroredAssignment, MirrorTarget
from peerd.model.address import IPFamilies, NetworkMode, Workload
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.addon import AddonProblem

_Key = tuple[str, str]


class KnownPod(NamedTuple):
    """A peer's Pod, as a member of one Service that gives it no calls."""

    link: str
    target: MirrorTarget
    workload: Workload


class _DirectName(NamedTuple):
    key: str
    target: MirrorTarget
    family: IPFamilies


class KnownPods:
    """`table` is keyed by the name and the Pod's uid. *owned* is `FlatEndpoints.owned`."""

    def __init__(
        self,
        engine: Engine,
        given: GivenWorkloads,
        mirrored_assignments: Collection[_Key, MirroredAssignment],
        owned: Collection[_Key, Workload],
    ) -> None:
        self._imported = given.inputs.imported_workloads
        self._names = engine.derive_many(
            "mirrored imports on our network", mirrored_assignments, _direct_name
        )
        pods = engine.derive_many("Pods of mirrored imports", owned, self._pods, joined=(self._imported,))
        sizes = engine.aggregate("sizes of known Pods", (pods,), _size)
        self._too_large = engine.derive("links with too many Pods to know", sizes, _is_too_large)
        self.table = engine.derive(
            "known Pods", pods, lambda ctx, _key, pod: None if ctx.get(self._too_large, pod.link) else pod
        )
        self.diagnostics = engine.derive_many("mirrors without idle Pods", self._too_large, _report)

    def _pods(self, ctx: Context, key: _Key, workload: Workload) -> dict[_Key, KnownPod]:
        """Return a Pod once for each of our Services that its peer has exported it for."""
        link, imported, pods = key[0], ctx.same(self._imported), {}
        is_owner = workload.addresses and workload.network_mode is not NetworkMode.HOST_NETWORK
        for entry in imported.services if imported and is_owner else ():
            name = ctx.get(self._names, import_key(link, entry.service))
            if name is not None and name.target.namespace == workload.namespace:
                family = name.family.single
                addresses = (family.choose(workload.addresses),) if family else workload.addresses
                pod = replace(workload, addresses=addresses, services=(replace(entry, ports=()),))
                pods[name.key, workload.uid] = KnownPod(link, name.target, pod)
        return pods


def _direct_name(_ctx: Context, key: _Key, mirrored: MirroredAssignment) -> dict[_Key, _DirectName]:
    peer, imported = mirrored.peer, mirrored.peer.facts.imported
    if not peer.is_direct or not may_get_calls(key[0], peer):
        return {}
    return {
        (peer.link, imported.service.resource_name): _DirectName(key[0], mirrored.target, imported.ip_family)
    }


def _size(_key: _Key, pod: KnownPod) -> Iterable[tuple[str, int]]:
    return [(pod.link, room_of_pod(pod.target, pod.workload))]


def _is_too_large(_ctx: Context, _link: str, size: Total) -> bool | None:
    return exceeds_mirror(size.amount) or None


def _report(_ctx: Context, link: str, _is_large: object) -> dict[str, Diagnostic]:
    return keyed([AddonProblem.IdlePodsNotMirrored(f"Gateway/{link}", "(imports)")])
