"""Keeps each mirror within its limits on Pods and bytes, by cutting the largest Services.

Both limits are one budget of bytes: a small Pod counts as the byte limit divided by the Pod limit. The budget
goes first to the Pods without which a hostname would lose calls. Their number depends on this peer alone, so
no other peer can push them out.
"""

from collections.abc import Iterable, Sequence
from enum import IntEnum
from typing import NamedTuple

from msgspec.structs import replace

from peerd.addon.routing.assignment import (
    LoadAssignment,
    MirroredAssignment,
    MirrorTarget,
    PeerAssignment,
    mirrored_assignments_of,
)
from peerd.addon.routing.rules import assign_load
from peerd.derive.incremental.engine import Collection, Context, Engine, Total
from peerd.derive.local.mesh import ONLY
from peerd.derive.problems import keyed
from peerd.limits import MIRROR_BYTES, MIRROR_PODS
from peerd.model.address import Workload
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.addon import AddonProblem

# Upper bounds in JSON, without the names that a peer chooses. A Pod includes its slice, Node and Namespace.
_POD_BYTES = 1_800
_PORT_BYTES = 130
_RETRY_PART = 5  # one peer's identities may fill a fifth of each other mirror


class _PodPurpose(IntEnum):
    """Why a Pod is in a mirror. The budget is given out in this order."""

    NEEDED = 0  # one for each identity of the peer, or for each of its Pods on our network
    RETRY = 1  # for the identities of other clusters, which a retry of the local hop may reach
    WEIGHT = 2  # further Pods or addresses, which only raise the peer's weight
    SUBSETS = 3  # those that have the labels of its versions


class _Needs(NamedTuple):
    """For what Envoys need further Pods under one hostname."""

    spreading: bool
    subsets: bool
    groups: bool  # a route names a subset, so peers behind gateways need labels too


_PURPOSES = tuple(_PodPurpose)  # a loop over the class itself is slow
_Group = tuple[str, _PodPurpose, int]
"""A link, a purpose, and a bit length. The Services of a group need about as many bytes."""
_Caps = dict[_PodPurpose, int]
"""The most bytes that one service gets. A purpose that fits is missing."""


class MirrorSizes:
    """Derives `assignments`: the *wanted* load assignments, cut to the limits of each mirror."""

    def __init__(
        self, engine: Engine, wanted: Collection[str, LoadAssignment], called_by_envoys: Collection[str, bool]
    ) -> None:
        self._called_by_envoys = called_by_envoys
        joined = (called_by_envoys,)
        mirrored_assignments = engine.derive_many(
            "wanted mirrored assignments", wanted, self._by_peer, joined=joined
        )
        sums = engine.aggregate("sums of sizes", (mirrored_assignments,), _sizes)
        groups = engine.derive("sizes", sums, lambda _ctx, group, total: (group, total))
        by_link = engine.index("sizes by link", groups, lambda group, _size: (group[0],))
        self._caps = engine.derive("caps of large mirrors", by_link, _caps)
        self._has_large = engine.distinct("whether any mirror is large", (self._caps,), lambda _: [ONLY])
        self.assignments = engine.derive(
            "load assignments that fit", wanted, self._within_limit, joined=joined
        )
        self.diagnostics = engine.derive_many("large mirrors", self._caps, _report)

    def _by_peer(
        self, ctx: Context, key: str, wanted: LoadAssignment
    ) -> dict[tuple[str, str], tuple[MirroredAssignment, _Needs]]:
        """Split a hostname's assignment by mirrored peer, and add what Envoys need."""
        needs = self._needs(ctx, wanted)
        return {key: (each, needs) for key, each in mirrored_assignments_of(ctx, key, wanted).items()}

    def _needs(self, ctx: Context, wanted: LoadAssignment) -> _Needs:
        """Return what later stages may add to this hostname's mirrors. A global name has entries instead."""
        name, is_called = wanted.name, ctx.same(self._called_by_envoys) is not None
        return _Needs(
            name.is_ordinary and is_called, name.is_ordinary and bool(name.subsets), name.has_named_subsets
        )

    def _within_limit(self, ctx: Context, _key: str, wanted: LoadAssignment) -> LoadAssignment:
        """Return a hostname's assignment, computed again with fewer Pods if a mirror is over its limit."""
        if ctx.get(self._has_large, ONLY) is None:
            return wanted  # one dependency in place of one for each peer
        caps = {peer.link: ctx.get(self._caps, peer.link) for peer in wanted.peers if peer.is_mirrored}
        if (target := wanted.name.target) is None or not any(caps.values()):
            return wanted
        facts, needs = [peer.facts for peer in wanted.peers], self._needs(ctx, wanted)
        return assign_load(wanted.name, facts, lambda peer: _fit(target, peer, caps[peer.link], needs))


def _fit(target: MirrorTarget, peer: PeerAssignment, caps: _Caps | None, needs: _Needs) -> PeerAssignment:
    """Return *peer* with its Pods, identities and weights cut to *caps*, the bytes that one Service may have.

    A peer behind a gateway whose identities do not all fit gets no calls.
    """
    if caps is None:
        return peer
    pod_size = _bytes_per_pod(target, peer)
    needed, retry_identities, extra, for_subsets = (
        min(pods, caps[purpose] // pod_size) if purpose in caps else pods
        for purpose, pods in zip(_PURPOSES, _pod_counts(peer, needs), strict=True)
    )
    if len(peer.hop.retry_identities) > retry_identities:
        peer = replace(peer, hop=replace(peer.hop, retry_identities=()))
    if peer.is_direct:
        peer = replace(peer, pods=peer.pods[:needed])
    counts = _pod_counts(peer, needs)
    peer = peer.with_envoy(has_room_for_subsets=counts[_PodPurpose.SUBSETS] <= for_subsets)
    if counts[_PodPurpose.NEEDED] > needed:  # with some identities missing, calls would fail at random
        peer = replace(peer, weight=0, has_room=False, hop=replace(peer.hop, balances=False))
        return peer.with_envoy(weight=0, sidecar_weight=0)
    sidecars = min(peer.envoy.sidecar_weight, 1 + (extra // 2 if peer.weight else extra))
    most = peer.min_pods + extra - max(0, sidecars - 1) if peer.min_pods else 0
    peer = replace(peer, weight=min(most, peer.weight))
    return peer.with_envoy(weight=min(most, peer.envoy.weight), sidecar_weight=sidecars)


def _pod_counts(peer: PeerAssignment, needs: _Needs) -> tuple[int, int, int, int]:
    """Return how many mirrored Pods one Service of a peer needs for each `_PodPurpose`.

    A further address in an EndpointSlice counts as a Pod. To spread requests, Envoys need one more Pod, and
    a second one while they replace their connections. Each version needs these again, and a copy with labels.
    """
    for_sidecars = 1 + len(peer.envoy.sidecar_pods) if peer.envoy.sidecar_pods and not peer.is_direct else 0
    service, for_envoys = peer.facts.imported.service, int(peer.envoy.may_pass_peer_routes)
    for_spreading = 2 if service.is_reconnecting else 1
    if needs.spreading and peer.envoy.is_eligible and not peer.is_direct:
        for_envoys += for_spreading
    if peer.is_direct:
        labelled = max(len(peer.pods), peer.ready_pods)  # a standby can be a subset's last resort
    else:
        labelled = len(service.groups.groups) * (1 + for_spreading) if needs.groups else 0
    weight = max(peer.weight, peer.envoy.weight)
    return (
        peer.min_pods - len(peer.hop.retry_identities) + for_sidecars + for_envoys,
        len(peer.hop.retry_identities),
        max(0, weight - peer.min_pods) + max(0, peer.envoy.sidecar_weight - 1),
        2 * labelled if needs.subsets else 0,
    )


def _min_pod_bytes() -> int:
    """Return the fewest bytes that a Pod counts as, so that the byte limit also limits the Pods."""
    return MIRROR_BYTES.value // MIRROR_PODS.value


def _bytes_per_pod(target: MirrorTarget, peer: PeerAssignment) -> int:
    """Return an upper bound for the bytes of each Pod that mirrors *peer* for the Service *target*."""
    texts = max(map(_text_bytes, peer.pods), default=0)
    if not peer.is_direct:
        texts += 3 * max(map(len, peer.facts.imported.service.identities), default=0)
    copies = 2 if target.is_headless else 1  # the second has the Pod's real name (named_pods.py)
    return copies * _pod_bytes_with(target, texts)


def exceeds_mirror(size: int) -> bool:
    """Return whether *size* bytes are more than one mirror may hold."""
    return size > MIRROR_BYTES.value


def pod_bytes(target: MirrorTarget, pod: Workload) -> int:
    """Return an upper bound for the bytes that one Pod on our network takes in a mirror."""
    return _pod_bytes_with(target, _text_bytes(pod))


def _pod_bytes_with(target: MirrorTarget, texts: int) -> int:
    """Return the bytes that a mirrored Pod of *target* counts as, if its own names take *texts* bytes."""
    texts += 8 * (len(target.name) + len(target.namespace))
    return max(_min_pod_bytes(), _POD_BYTES + _PORT_BYTES * len(target.service.ports) + texts)


def _text_bytes(pod: Workload) -> int:
    """Return the bytes of a Pod's names and locality, counted as often as the objects repeat them."""
    names = pod.service_account + pod.workload_name + pod.canonical_name + pod.canonical_revision
    names += pod.name if pod.addresses else ""
    locality = pod.locality
    return len(names) + (
        0 if locality is None else 5 * len(locality.region + locality.zone + locality.subzone)
    )


def _sizes(_key: tuple[str, str], wanted: tuple[MirroredAssignment, _Needs]) -> list[tuple[_Group, int]]:
    """Return the bytes that one Service needs in a peer's mirror, by link, purpose and size class."""
    mirrored, needs = wanted
    peer, pod_size = mirrored.peer, _bytes_per_pod(mirrored.target, mirrored.peer)
    sizes = (
        (purpose, pods * pod_size)
        for purpose, pods in zip(_PURPOSES, _pod_counts(peer, needs), strict=True)
        if pods
    )
    return [((peer.link, purpose, size.bit_length()), size) for purpose, size in sizes]


def _caps(_ctx: Context, _link: str, groups: Sequence[tuple[_Group, Total]]) -> _Caps | None:
    """Return the most bytes that each Service may have in one mirror, by purpose. Return None if all fit.

    Each cap is a power of two, so it rarely changes, and all Services of a group are on one side of it.
    """
    caps, left = {}, MIRROR_BYTES.value
    for purpose in _PodPurpose:
        totals = [total for group, total in groups if group[1] is purpose]
        budget = min(left, MIRROR_BYTES.value // _RETRY_PART) if purpose is _PodPurpose.RETRY else left
        cap, size = _largest_cap(totals, budget)
        if cap is not None:
            caps[purpose] = cap
        left -= size
    return caps or None


def _largest_cap(totals: Sequence[Total], budget: int) -> tuple[int | None, int]:
    """Return the most bytes for each Service with which all fit into *budget*, and the bytes that they take.

    The cap is None if they fit without one. Each of *totals* sums up the Services of one size class.
    """
    size, cap = sum(total.amount for total in totals), None
    while size > budget:
        cap = (1 << size.bit_length() if cap is None else cap) // 2
        size = sum(min(total.amount, cap * total.records) for total in totals)
    return cap, size


def cap_for_identities(_ctx: Context, _key: str, totals: Sequence[Total]) -> int | None:
    """Return the most bytes that each Service may have in the identity mirror, or None if all fit."""
    return _largest_cap(totals, MIRROR_BYTES.value)[0]


def identity_bytes(target: MirrorTarget, identities: Iterable[str]) -> int:
    """Return an upper bound for the bytes that the Pods of these *identities* take in the identity mirror."""
    return sum(_pod_bytes_with(target, 3 * len(identity)) for identity in identities)


def _report(_ctx: Context, link: str, caps: _Caps) -> dict[str, Diagnostic]:
    """Return the problem for a link whose mirror is over its limit. It names the most serious cut."""
    where = f"Gateway/{link}", "(imports)"
    pods = {purpose: cap // _min_pod_bytes() for purpose, cap in caps.items()}
    if _PodPurpose.NEEDED in pods:
        return keyed([AddonProblem.MirrorIsFull(*where, pods[_PodPurpose.NEEDED])])
    if _PodPurpose.WEIGHT in pods:
        return keyed([AddonProblem.MirrorTooLarge(*where, MIRROR_PODS.value, pods[_PodPurpose.WEIGHT])])
    if _PodPurpose.RETRY in pods:
        return keyed([AddonProblem.RetriesLackAccounts(*where, pods[_PodPurpose.RETRY])])
    return {}  # each Service reports that its subsets lack the peer
