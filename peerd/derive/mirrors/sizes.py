"""Keeps each mirror within its limits. A Pod takes the room of its bytes, or else of one Pod.

The room goes first to the Pods without which a name would lose calls. Their number depends on this peer
alone, so no other peer can push them out. Where room is short, only the largest services are cut.
"""

from collections.abc import Sequence
from enum import IntEnum

from msgspec.structs import replace

from peerd.derive.incremental.engine import Collection, Context, Engine, Total
from peerd.derive.local.mesh import ONLY
from peerd.derive.problems import keyed
from peerd.derive.routing.assignment import (
    LoadAssignment,
    MirroredAssignment,
    MirrorTarget,
    PeerAssignment,
    mirrored_assignments_of,
)
from peerd.derive.routing.rules import assign_load
from peerd.limits import MIRROR_BYTES, MIRROR_PODS
from peerd.model.address import Workload
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.addon import AddonProblem

# Upper bounds in JSON, without the texts that a peer chooses. A Pod includes its slice, Node and Namespace.
_POD_BYTES = 1_800
_PORT_BYTES = 130
_RETRY_PART = 5  # one peer's accounts may fill a fifth of each other mirror


class _Use(IntEnum):
    """What Pods are for, in the order in which they get room."""

    NEEDED = 0  # one for each account of the peer, or for each of its Pods on our network
    RETRY = 1
    WEIGHT = 2


_USES = tuple(_Use)  # a loop over the class itself is slow
_Group = tuple[str, _Use, int]
"""The services of one link that want about as many bytes for one use. The last part is their bit length."""
_Caps = dict[_Use, int]
"""The most bytes that one service gets. A use that fits is missing."""


class MirrorSizes:
    """`assignments` has the *wanted* ones, cut to what their mirrors can hold."""

    def __init__(self, engine: Engine, wanted: Collection[str, LoadAssignment]) -> None:
        mirrored_assignments = engine.derive_many("wanted portions", wanted, mirrored_assignments_of)
        sums = engine.aggregate("sums of sizes", (mirrored_assignments,), _sizes)
        groups = engine.derive("sizes", sums, lambda _ctx, group, total: (group, total))
        by_link = engine.index("sizes by link", groups, lambda group, _size: (group[0],))
        self._caps = engine.derive("caps of large mirrors", by_link, _caps)
        self._has_large = engine.distinct("whether any mirror is large", (self._caps,), lambda _: [ONLY])
        self.assignments = engine.derive("deliveries that fit", wanted, self._within_limit)
        self.diagnostics = engine.derive_many("large mirrors", self._caps, _report)

    def _within_limit(self, ctx: Context, _key: str, wanted: LoadAssignment) -> LoadAssignment:
        if ctx.get(self._has_large, ONLY) is None:
            return wanted  # one dependency in place of one for each peer
        caps = {peer.link: ctx.get(self._caps, peer.link) for peer in wanted.peers if peer.is_mirrored}
        if (target := wanted.name.target) is None or not any(caps.values()):
            return wanted
        facts = [peer.facts for peer in wanted.peers]
        return assign_load(wanted.name, facts, lambda peer: _fit(target, peer, caps[peer.link]))


def _fit(target: MirrorTarget, peer: PeerAssignment, caps: _Caps | None) -> PeerAssignment:
    if caps is None:
        return peer
    room = _room(target, peer)
    needed, retry_identities, extra = (
        min(pods, caps[use] // room) if use in caps else pods
        for use, pods in zip(_USES, _pods(peer), strict=True)
    )
    if len(peer.hop.retry_identities) > retry_identities:
        peer = replace(peer, hop=replace(peer.hop, retry_identities=()))
    if peer.is_direct:
        peer = replace(peer, pods=peer.pods[:needed])
    if _pods(peer)[_Use.NEEDED] > needed:  # with some accounts missing, calls would fail at random
        peer = replace(peer, weight=0, has_room=False, hop=replace(peer.hop, balances=False))
        return peer.with_envoy(weight=0, sidecar_weight=0)
    sidecars = min(peer.envoy.sidecar_weight, 1 + (extra // 2 if peer.weight else extra))
    most = peer.min_pods + extra - max(0, sidecars - 1) if peer.min_pods else 0
    peer = replace(peer, weight=min(most, peer.weight))
    return peer.with_envoy(weight=min(most, peer.envoy.weight), sidecar_weight=sidecars)


def _pods(peer: PeerAssignment) -> tuple[int, int, int]:
    """Return the number of Pods for each use. A further address in a slice counts as a Pod."""
    for_sidecars = 1 + len(peer.envoy.sidecar_pods) if peer.envoy.sidecar_pods and not peer.is_direct else 0
    extra = max(0, peer.envoy.weight - peer.min_pods) + max(0, peer.envoy.sidecar_weight - 1)
    return (
        peer.min_pods - len(peer.hop.retry_identities) + for_sidecars + peer.envoy.may_pass_peer_routes,
        len(peer.hop.retry_identities),
        extra,
    )


def _least_room() -> int:
    return MIRROR_BYTES.value // MIRROR_PODS.value


def _room(target: MirrorTarget, peer: PeerAssignment) -> int:
    """Return the room for each Pod of *peer*. A text counts as often as the objects repeat it."""
    texts = max(map(_texts, peer.pods), default=0)
    if not peer.is_direct:
        texts += 3 * max(map(len, peer.facts.imported.service.identities), default=0)
    return _room_with(target, texts)


def exceeds_mirror(room: int) -> bool:
    return room > MIRROR_BYTES.value


def room_of_pod(target: MirrorTarget, pod: Workload) -> int:
    """Return the room that one Pod on our network takes."""
    return _room_with(target, _texts(pod))


def _room_with(target: MirrorTarget, texts: int) -> int:
    texts += 8 * (len(target.name) + len(target.namespace))
    return max(_least_room(), _POD_BYTES + _PORT_BYTES * len(target.service.ports) + texts)


def _texts(pod: Workload) -> int:
    names = pod.service_account + pod.workload_name + pod.canonical_name + pod.canonical_revision
    names += pod.name if pod.addresses else ""
    place = pod.locality
    return len(names) + (0 if place is None else 5 * len(place.region + place.zone + place.subzone))


def _sizes(_key: tuple[str, str], mirrored: MirroredAssignment) -> list[tuple[_Group, int]]:
    peer, room = mirrored.peer, _room(mirrored.target, mirrored.peer)
    sizes = ((use, pods * room) for use, pods in zip(_USES, _pods(peer), strict=True) if pods)
    return [((peer.link, use, size.bit_length()), size) for use, size in sizes]


def _caps(_ctx: Context, _link: str, groups: Sequence[tuple[_Group, Total]]) -> _Caps | None:
    """Each cap is a power of two, so it rarely changes, and all services of a group are on one side of it."""
    caps, left = {}, MIRROR_BYTES.value
    for use in _Use:
        totals = [total for group, total in groups if group[1] is use]
        room = min(left, MIRROR_BYTES.value // _RETRY_PART) if use is _Use.RETRY else left
        size = sum(total.amount for total in totals)
        cap = 1 << size.bit_length()
        while size > room:
            caps[use] = cap = cap // 2
            size = sum(min(total.amount, cap * total.records) for total in totals)
        left -= size
    return caps or None


def _report(_ctx: Context, link: str, caps: _Caps) -> dict[str, Diagnostic]:
    where = f"Gateway/{link}", "(imports)"
    pods = {use: cap // _least_room() for use, cap in caps.items()}
    if _Use.NEEDED in pods:
        return keyed([AddonProblem.MirrorIsFull(*where, pods[_Use.NEEDED])])
    if _Use.WEIGHT in pods:
        return keyed([AddonProblem.MirrorTooLarge(*where, MIRROR_PODS.value, pods[_Use.WEIGHT])])
    return keyed([AddonProblem.RetriesLackAccounts(*where, pods[_Use.RETRY])])
