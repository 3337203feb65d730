"""The whole mesh, as this cluster sees it and as other clusters describe themselves (decision D49).

If a cluster is not connected, its state is shown as unknown, never as good.
"""

from typing import Any

import msgspec

from peerd.identity.rotation import Member
from peerd.model.federation import Neighbour, PeerState, SharedView, Trust
from peerd.model.identity import CallerKind
from peerd.model.traffic import EncodedTotals
from peerd.observe.debug import Snapshot, listed_domains, time_text
from peerd.peering.core.members import VIEW_CAPABILITY
from peerd.peering.core.resources import decode_view
from peerd.peering.peers import PeerSnapshot

_NOT_KNOWN = "an unknown cluster"  # if a link has never worked, the name of its cluster may be unknown


class MeshCluster(Member, frozen=True):
    """One cluster, as it describes itself.

    `unknown_since` is the time of the cluster's last heartbeat, or None while the cluster is connected.
    """

    state: str = ""
    """The state of our link to this cluster; empty if there is no such link."""
    known_by: str = ""
    """The first peer that has a link to this cluster. It is set only if we have no link ourselves."""
    view: SharedView | None = None
    """The state that the cluster shares; None if it shares nothing."""
    totals: EncodedTotals | None = None

    @property
    def live(self) -> tuple[str, ...]:
        neighbours = () if self.view is None else self.view.neighbours
        return tuple(each.cluster for each in neighbours if each.state == PeerState.LIVE)

    @property
    def trouble(self) -> tuple[Neighbour, ...]:
        neighbours = () if self.view is None else self.view.neighbours
        return tuple(
            msgspec.structs.replace(each, cluster=each.cluster or _NOT_KNOWN)
            for each in neighbours
            if each.state != PeerState.LIVE
        )


def linked_clusters(snapshot: Snapshot, *, views: bool = False) -> tuple[MeshCluster, ...]:
    """Return our cluster and the clusters that we have links to. Only these announce their roots to us.

    If *views* is true, also decode the views that the clusters share. For 2,000 clusters this takes a
    fraction of a second.
    """
    own = MeshCluster(
        snapshot.cluster,
        view=snapshot.view,
        trust_domain=snapshot.trust_domain,
        trust=None if snapshot.info is None else snapshot.info.trust,
    )
    linked: dict[str, MeshCluster] = {}
    for peer in snapshot.peers:
        cluster = _linked(peer, view=views)
        before = linked.get(cluster.cluster)
        if peer.status.state is not PeerState.SELF and (before is None or before.unknown_since is not None):
            linked[cluster.cluster] = cluster
    return own, *linked.values()


def mesh(snapshot: Snapshot) -> tuple[MeshCluster, ...]:
    """Return every cluster that we or our peers know, ours first."""
    own, *direct = linked_clusters(snapshot, views=True)
    linked = {each.cluster: each for each in direct}
    known = {"", own.cluster, *linked}
    others: dict[str, MeshCluster] = {}
    for each in linked.values():
        for neighbour in () if each.view is None else each.view.neighbours:
            if neighbour.cluster not in known:
                others.setdefault(
                    neighbour.cluster,
                    MeshCluster(neighbour.cluster, known_by=each.cluster, unknown_since=0.0),
                )
    for stream in snapshot.streams:  # a cluster may use our services although we have no link to it
        if stream.kind == CallerKind.PEER and stream.cluster and stream.cluster not in known:
            others[stream.cluster] = MeshCluster(stream.cluster)
    return own, *(cluster for _, cluster in sorted((linked | others).items()))


def _linked(peer: PeerSnapshot, *, view: bool) -> MeshCluster:
    info, counts = peer.counts.info, peer.counts
    shows = view and info is not None and VIEW_CAPABILITY in info.capabilities
    return MeshCluster(
        peer.cluster or peer.key.name,
        state=peer.status.state.value,
        view=decode_view(counts.view) if shows and counts.view is not None else None,
        totals=peer.totals,
        unknown_since=None if peer.status.state is PeerState.LIVE else counts.last_heartbeat,
        trust_domain=peer.remote.trust_domain if info is None else info.trust_domain,
        trust=None if info is None else info.trust,
    )


def mesh_page(snapshot: Snapshot) -> list[dict[str, Any]]:
    return [
        {
            "cluster": each.cluster,
            "state": each.state,
            "knownBy": each.known_by,
            "heard": each.unknown_since is None,
            "unknownSince": time_text(each.unknown_since or 0.0),
            "shown": each.view is not None,
            "names": None if each.view is None else each.view.names,
            "problems": None if each.view is None else each.view.problems,
            "live": each.live,
            "broken": [
                {**msgspec.to_builtins(neighbour), "since": time_text(neighbour.since)}
                for neighbour in each.trouble
            ],
            "more": 0 if each.view is None else each.view.more,
            "trustDomain": each.trust_domain,
            "trust": None if each.trust is None else _trust(each.trust),
        }
        for each in mesh(snapshot)
    ]


def _trust(trust: Trust) -> dict[str, Any]:
    return {
        "issuer": trust.issuer,
        "issuerSince": time_text(trust.issuer_since),
        "lifetimeSeconds": trust.lifetime,
        "behind": trust.behind,
        "listed": listed_domains(trust.listed),
        "roots": [
            {
                "keySha256": each.key_sha256,
                "name": each.name,
                "notAfter": time_text(each.not_after),
                "trustDomain": each.trust_domain,
                "since": time_text(each.since),
            }
            for each in trust.roots
        ],
    }
