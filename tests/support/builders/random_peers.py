"""Random peers: their Gateways, their PeerInfo, and their services and endpoints.

A peer's data may contradict itself or the data of another peer. `linked` gives peers without contradictions.
"""

from hypothesis import strategies as st

from peerd.model.address import (
    IPFamilies,
    Locality,
    Port,
    ServicePorts,
    TunnelProtocol,
    Workload,
    WorkloadStatus,
)
from peerd.model.changes import (
    GatewayHistoryChange,
    ImportChange,
    ImportedWorkloadChange,
    PeerChange,
    ProbeChange,
    TakeoverChange,
)
from peerd.model.federation import (
    Answers,
    Capacity,
    DataPlaneAddress,
    FederatedPort,
    FederatedService,
    FederationScope,
    Freshness,
    GatewayHistory,
    NamedPod,
    PeerInfo,
    PeerView,
    Takeover,
)
from peerd.model.kube.meta import ObjectKey
from peerd.model.routing import Health, Probed, ProbedAddress
from peerd.model.steering import Steering
from tests.support.builders.audiences import key_of
from tests.support.builders.random_objects import ROOT, change, names, one_of, spaces

DOMAINS = ("mesh.internal", "mesh.acme")
_PEERS = one_of(ObjectKey(ROOT, "n1"), ObjectKey(ROOT, "n2"))
_CREATED = one_of("2026-01-01T00:00:00Z", "2026-01-02T00:00:00Z")
_CLUSTERS = one_of("west", "west", "north")
_NETWORKS = one_of("net2", "net2", "net1")  # our own network is net1, if we have one
_FRESHNESS = one_of(Freshness.FRESH, *Freshness)
# One of these addresses may also belong to a Pod of our own cluster.
_ADDRESSES = one_of(bytes((10, 0, 0, 1)), bytes((10, 0, 0, 9)), bytes((10, 0, 0, 10)))
_SELDOM = one_of(False, False, False, True)


# -- services --------------------------------------------------------------------------------------------


@st.composite
def _federated(draw, domain="", network=""):
    space, name = draw(spaces), draw(names)
    own, healthy = f"{name}.{space}", draw(st.integers(0, 3))
    place = network or draw(_NETWORKS)
    return FederatedService(
        name=name,
        namespace=space,
        global_host=f"{own}.{domain or draw(one_of(*DOMAINS))}",
        local_host=f"{own}.svc.{draw(one_of(*['cluster.local'] * 3, 'other.local'))}",
        scope=draw(one_of(*FederationScope)),
        takeover=draw(st.booleans()),
        aliases=draw(one_of((), (f"{own}.alias.example", f"{name}.alias.example"))),
        ports=(FederatedPort(80, "http"),) if draw(st.booleans()) else (),
        identities=(f"spiffe://cluster.local/ns/{space}/sa/{name}",),
        capacity=(Capacity(place, Locality("r", "z1"), healthy),) if healthy else (),
        waypoint=draw(one_of("", "", f"{space}/gate")),
        created=draw(_CREATED),
        steering=draw(one_of(None, None, Steering(weights=(("west", 3), ("north", 1)), min_ready=2))),
        ip_family=draw(one_of(IPFamilies.AUTOMATIC, IPFamilies.AUTOMATIC, IPFamilies.IPV4_ONLY)),
        cluster_name=draw(_SELDOM),
        pods=draw(one_of((), (), (NamedPod("n1", ready=True), NamedPod("n2")))),
    )


def _import(peer, service, *, gone=False):
    return ImportChange(peer, service.resource_name, None if gone else service)


imports = st.builds(_import, _PEERS, _federated(), gone=_SELDOM)
takeovers = st.builds(
    lambda space, name, takeover: TakeoverChange(f"{space}/{name}", takeover),
    spaces,
    names,
    one_of(None, Takeover(), Takeover(by_rule=True)),
)


# -- endpoints -------------------------------------------------------------------------------------------


@st.composite
def _endpoint(draw, peer, cluster, host):
    space, name = host.split(".")[1], draw(names)
    workload = Workload(
        uid=f"{cluster}//Pod/{space}/{name}",
        name=name,
        namespace=space,
        addresses=(draw(_ADDRESSES),),
        network="net1",
        tunnel_protocol=TunnelProtocol.HBONE,
        service_account=name,
        status=WorkloadStatus.HEALTHY if draw(st.booleans()) else WorkloadStatus.UNHEALTHY,
        cluster_id=cluster,
        services=(ServicePorts(f"{space}/{host}", (Port(80, 8080),)),),
    )
    return ImportedWorkloadChange(peer, workload.uid, workload)


_HOSTS = st.builds(lambda name, space, domain: f"{name}.{space}.{domain}", names, spaces, one_of(*DOMAINS))
_endpoints = st.tuples(_PEERS, _CLUSTERS, _HOSTS).flatmap(lambda of: _endpoint(*of))
endpoints = st.one_of(
    _endpoints, _endpoints, _endpoints.map(lambda each: ImportedWorkloadChange(each.peer, each.uid, None))
)


# -- links -----------------------------------------------------------------------------------------------

_NOTES = one_of(
    {},
    {"peering.peerd.io/allow-takeover": "true"},
    {"peering.peerd.io/import-namespaces": "nsaaa"},
    {"gateway.istio.io/trust-domain": "other.local"},
    {"solo.io/draining-weight": "100"},
    {"solo.io/draining-weight": "60"},
    {"peering.peerd.io/allow-steering": "true"},
)


@st.composite
def _way(draw, name="", network="", cluster=""):
    """Without *network*, the Gateway may have no network label. With *cluster*, it may be pinned."""
    values = draw(one_of(["192.0.2.1"], ["192.0.2.2"], ["192.0.2.1", "192.0.2.2"]))
    addresses = [{"type": "IPAddress", "value": value} for value in values]
    label = network or draw(one_of("net2", "net1", ""))
    metadata = {
        "namespace": ROOT,
        "name": name or draw(names),
        "creationTimestamp": draw(_CREATED),
        "labels": {"topology.istio.io/network": label} if label else {},
        "annotations": draw(_NOTES),
    }
    if cluster and draw(st.booleans()):
        metadata["labels"] |= {"topology.istio.io/cluster": cluster}
        metadata["annotations"] = metadata["annotations"] | {
            "peering.peerd.io/issuer-sha256": key_of(cluster)
        }
    spec = {
        "gatewayClassName": "istio-remote",
        "addresses": addresses,
        "listeners": [{"name": "hbone", "port": 15008, "protocol": "HBONE"}],
    }
    return change("Gateway", {"metadata": metadata, "spec": spec, "status": {"addresses": addresses}})


ways = _way()
# The last address also belongs to one of our Pods.
_PLACES = tuple((host, 15008) for host in ("192.0.2.1", "192.0.2.3", "10.0.0.1"))
_ANNOUNCED = tuple(DataPlaneAddress("IPAddress", host, port, 15012) for host, port in _PLACES)


@st.composite
def _info(draw):
    cluster, segment = draw(_CLUSTERS), draw(one_of("", "", "acme"))
    return PeerInfo(
        cluster,
        draw(_NETWORKS),
        "cluster.local",
        f"lineage of {cluster}",
        segment=segment,
        segment_domain="mesh.acme" if segment == "acme" else "mesh.internal",
        addresses=draw(one_of((), _ANNOUNCED[:1], _ANNOUNCED[1:2], _ANNOUNCED)),
        draining=draw(one_of(0, 0, 0, 75, 100)),
    )


_SOME = one_of((), _PLACES[:1], _PLACES[1:], _PLACES)
_HISTORIES = st.builds(
    GatewayHistory,
    link=one_of((), ("192.0.2.1",), ("192.0.2.1", "192.0.2.2")),
    previous=_SOME,
    data=st.builds(Answers, _SOME, _SOME),
)
gateway_histories = st.builds(GatewayHistoryChange, _PEERS, st.one_of(st.none(), _HISTORIES))
probes = st.builds(
    lambda peer, health: ProbeChange(peer, Probed((ProbedAddress("192.0.2.1:15008", health),), health)),
    _PEERS,
    one_of(Health.GOOD, Health.RECOVERING, Health.FAILING),
)
views = st.builds(
    lambda peer, info, freshness, gone: PeerChange(peer, None if gone else PeerView(peer, info, freshness)),
    _PEERS,
    st.one_of(_info(), _info(), _info(), st.none()),
    _FRESHNESS,
    _SELDOM,
)


@st.composite
def linked(draw, name):
    """Return a consistent peer: Gateway, PeerInfo, services of its own domain, and their endpoints."""
    key, info = ObjectKey(ROOT, name), draw(_info())
    services = draw(st.lists(_federated(info.segment_domain, info.network), min_size=1, max_size=3))
    changes = [
        draw(_way(name, info.network, info.cluster)),
        PeerChange(key, PeerView(key, info, draw(_FRESHNESS))),
        *(_import(key, service) for service in services),
    ]
    if info.network == "net1":
        changes += [draw(_endpoint(key, info.cluster, service.global_host)) for service in services]
    return changes
