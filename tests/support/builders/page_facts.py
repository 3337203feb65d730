"""Data for tests of the page at `/`: a healthy cluster, and parts with problems."""

import msgspec

from peerd.model.call_status import CallStatus
from peerd.model.federation import (
    Neighbour,
    PeerInfo,
    PeerState,
    RemotePeer,
    ServedName,
    ServingCluster,
    SharedView,
)
from peerd.model.kube.meta import ObjectKey
from peerd.model.mode import RunMode
from peerd.model.resource import ADDRESS, AUTHORIZATION
from peerd.observe.debug import CertificatesView, CertificateView, PublishingView, Snapshot, StreamView
from peerd.peering.core.importer import ImportCounts
from peerd.peering.core.resources import encode_view
from peerd.peering.core.session import PeerStatus
from peerd.peering.peers import PeerSnapshot, PeerTraffic
from peerd.status.gateway_conditions import Path
from peerd.xds.connections import TypeView
from peerd.xds.core.protobuf import decode_frame

NOW = 1_800_000_000.0
DAY = 86_400.0


def peer(cluster, state=PeerState.LIVE, error="", **counts):
    """Return a peer that has been in its state for three days, and was last alive four seconds ago."""
    key = ObjectKey("istio-eastwest", f"peer-{cluster}")
    remote = RemotePeer(
        key, cluster, f"{cluster}-net", ("203.0.113.7",), 15012, "cluster.local", "istio-system", "peerd"
    )
    counts = {"services": 12, "last_heartbeat": NOW - 4, **counts}
    return PeerSnapshot(
        key, remote, PeerStatus(state, NOW - 3 * DAY, error), ImportCounts(**counts), PeerTraffic()
    )


def name(service, *clusters, conflict="", state=None):
    """Return a global name of namespace shop. Each cluster is a tuple (name, healthy endpoints, stale, …)."""
    serving = tuple(ServingCluster(cluster, cluster, *fields) for cluster, *fields in clusters)
    trouble = None if state is None else CallStatus(state, "the cause", "the fix")
    return ServedName(service, "shop", f"{service}.shop.mesh.internal", serving, conflict, trouble=trouble)


def stream(proxy="ztunnel-1.istio-system", *types, kind="workload", **fields):
    """Return a client. If no *types* are given, it is a ztunnel that has accepted everything."""
    types = types or (TypeView(ADDRESS, "n1", NOW - 60, "n1"), TypeView(AUTHORIZATION, "n2", NOW - 60, "n2"))
    identity = "spiffe://cluster.local/ns/istio-system/sa/ztunnel"
    fields = {"cluster": "east", "version": "1.32.0", **fields}
    return StreamView("1", proxy, kind, identity, "10.0.0.9:4000", NOW - 90, types=types, **fields)


def certificate(days, trust_domain="cluster.local", lived=400, key="ab12"):
    """Return a CA certificate that expires after the given number of days."""
    return CertificateView("CN=test", key, NOW + days * DAY, trust_domain, NOW - lived * DAY)


class Names:
    def __init__(self, *served):
        self.by_key = {f"{each.namespace}/{each.host}": each for each in served}

    def keys(self):
        return sorted(self.by_key)

    def get(self, key):
        return self.by_key.get(key)

    def has(self, key, link):
        return any(each.gateway == link for each in self.by_key[key].clusters)

    def unpeered_keys(self):
        return []

    def unpeered(self, _key):
        return None


HEALTHY = Snapshot(
    "east",
    "east-net",
    "cluster.local",
    "lineage",
    "i1",
    7,
    started_at=NOW - 5 * DAY,
    taken_at=NOW,
    streams=(stream(),),
    peers=(peer("west"), peer("north")),
    paths={peer("west").key: Path.REACHED, peer("north").key: Path.SAME_NETWORK},
    publishing=PublishingView(True, "peerd-0_1", 0),
    mode=RunMode.STANDALONE,
    certificates=CertificatesView((certificate(300),), (certificate(3000),)),
)
NAMES = Names(name("reviews", ("east", 3, False), ("west", 5, False)), name("cart", ("east", 1, False)))


def snapshot(**changes):
    return msgspec.structs.replace(HEALTHY, **changes)


def shows(cluster, view, state=PeerState.LIVE, **counts):
    """A peer that shares its view."""
    info = PeerInfo(cluster, f"{cluster}-net", "cluster.local", cluster, capabilities=("view",))
    payload = decode_frame(encode_view(view).frame).payload
    return peer(cluster, state, info=info, view=payload, **counts)


NORTH = SharedView(3, 1, (Neighbour("far", "live", NOW - 9), Neighbour("east", "live", NOW)))
WEST = SharedView(
    5, 0, (Neighbour("north", "refused", NOW - 60, "<b>no</b> \x1b[31m"), Neighbour("east", "live"))
)
OWN = SharedView(2, 0, (Neighbour("north", "live"), Neighbour("west", "live")))
SHARED = snapshot(peers=(shows("north", NORTH), shows("west", WEST)), view=OWN)
