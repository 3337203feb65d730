"""Whatever a peer sends under its own identity, it can change only the names that it owns.

Our cluster has its own objects and two honest peers. The hostile peer's messages go through the importer and
derivation. Then ztunnels, peers and our gateways must receive the same as before for all other names.
"""

import msgspec
import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st

from peerd.model.address import (
    Locality,
    NetworkMode,
    Port,
    Service,
    ServicePorts,
    TunnelProtocol,
    Workload,
    WorkloadStatus,
)
from peerd.model.changes import ImportChange, ImportedWorkloadChange, IstiodChange, PeerChange
from peerd.model.federation import (
    Capacity,
    DataPlaneAddress,
    FederatedPort,
    FederatedService,
    FederationScope,
    PeerInfo,
    RemotePeer,
)
from peerd.model.identity import PeerRefusedError
from peerd.model.kube.meta import ObjectKey
from peerd.model.mode import RunMode
from peerd.model.protection import Protection
from peerd.model.resource import ADDRESS, FEDERATED_SERVICE, PEER_INFO
from peerd.peering.core.importer import Importer
from peerd.peering.core.resources import PEER_INFO_NAME, encode_federated_service, encode_peer_info
from peerd.peering.core.subscription import Put
from peerd.peering.core.validation import LocalCluster, PeerIsSelfError
from peerd.xds.core.address import encode_address
from peerd.xds.core.messages import parse_delta_response
from tests.support.oracles.through_istiod import SAFE
from tests.support.rigs.addon import BY_RULE, for_envoys, for_ztunnels
from tests.support.rigs.clusters import Cluster, namespace, pod, put, remote_gateway, service, system
from tests.support.rigs.tenants import gateway_with_hop
from tests.unit.derive.builders import GLOBAL, MEMBER, manifest, segment

FLAT, WEST = "flat", "west-net"
EVIL = ObjectKey("istio-system", "a-late-link")  # sorts first by name, but is the newest link
SEGMENT = segment("{labels['public']}.acme.example", "{service}.acme.example")
API = "spiffe://cluster.local/ns/partners/sa/api"
OWN = {**GLOBAL, "public": "www"}
YOUNG = "2026-03-01T00:00:00Z"


def _entry(name, host, address, **spec):
    ports = [{"number": 443, "name": "tls", "protocol": "TLS"}]
    spec |= {"hosts": [host], "addresses": [address], "ports": ports, "resolution": "STATIC"}
    return manifest("ServiceEntry", name, spec, namespace="partners", created=YOUNG)


def _honest(name, network, *objects):
    return Cluster(name, [system(network, MEMBER), SEGMENT, *objects])


class _Importing(Cluster):
    def violations(self):
        """If the peer's gateway address is refused, its own endpoints have no gateway."""
        return [each for each in super().violations() if "no Workload for its network gateway" not in each]


def _east(*more, **options):
    """Return our own cluster, with two honest peers, and with names and addresses worth stealing."""
    addresses = [
        {"type": "InternalIP", "address": "10.9.0.1"},
        {"type": "ExternalIP", "address": "192.0.2.9"},
    ]
    node = {"metadata": {"name": "n1"}, "status": {"addresses": addresses}}
    outside = [{"address": "10.8.0.1", "ports": {"tls": 443}}]
    cluster = _Importing(
        "east",
        [
            system(FLAT, MEMBER),
            SEGMENT,
            *gateway_with_hop(),
            put("Node", node),
            service("web", OWN, created=YOUNG),
            pod("web-1", "web", "10.1.0.1"),
            service("db", created=YOUNG),
            pod("db-1", "db", "10.1.0.2"),
            service("istiod", namespace="istio-system"),
            _entry("api", "api.acme.example", "10.96.9.1", endpoints=outside, subjectAltNames=[API]),
            remote_gateway("west", WEST, "198.51.100.20"),
            remote_gateway("north", FLAT, "198.51.100.30"),
            # This Gateway has no labels for network and cluster, so peerd learns both from the peer.
            _unlabelled(),
            *more,
        ],
        **options,
    )
    cluster.pull("west", _honest("west", WEST, service("cart", GLOBAL), pod("c", "cart", "10.2.0.1")))
    cluster.pull("north", _honest("north", FLAT, service("mail", GLOBAL), pod("m", "mail", "10.3.0.1")))
    return cluster


def _unlabelled():
    gateway = remote_gateway(EVIL.name, "any", created="2026-06-01T00:00:00Z")
    meta = msgspec.structs.replace(gateway.object.metadata, labels={})
    return msgspec.structs.replace(gateway, object=msgspec.structs.replace(gateway.object, metadata=meta))


HOSTS = (*(f"{name}.acme.example" for name in ("www", "api", "cart", "web")), "db.shop.svc.cluster.local")
IPS = (
    "10.1.0.1",  # our Pod
    "10.1.0.2",
    "10.9.0.1",  # our node
    "192.0.2.9",
    "10.96.0.10",
    "10.96.9.1",  # our ServiceEntry
    "10.8.0.1",  # its endpoint
    "10.3.0.1",  # north's Pod
    "198.51.100.20",  # west's gateway
    "198.51.100.30",
    "10.4.0.1",  # nobody's address
)
NAMES = ("web", "db", "cart", "mail", "api", "x", "istiod", "web.shop", "www")
SPACES = ("shop", "partners", "istio-system", "evil", "shop.svc.cluster", "acme.example")
DOMAINS = ("mesh.acme", "mesh.internal", "local", "cluster.local", "com", "svc.cluster.local")
NETWORKS = ("evil-net", FLAT, WEST, "")
CREATED = st.sampled_from(["", "1970-01-01T00:00:00Z", "2026-05-01T00:00:00Z"])

infos = st.builds(
    PeerInfo,
    cluster=st.sampled_from(["evil", "evil", "west"]),
    network=st.sampled_from(NETWORKS),
    trust_domain=st.just("cluster.local"),
    lineage=st.just("evil"),
    segment=st.sampled_from(["acme", "acme", ""]),
    segment_domain=st.sampled_from(("mesh.acme",) * 6 + DOMAINS),
    addresses=st.lists(
        st.builds(
            DataPlaneAddress, st.just("IPAddress"), st.sampled_from(IPS), st.sampled_from([15008, 443])
        ),
        max_size=3,
        unique=True,
    ).map(tuple),
    gateway_service_account=st.sampled_from(["", "gate", "eastwest"]),
    gateway_namespace=st.sampled_from(["", "istio-system"]),
)


@st.composite
def _service(draw, info):
    name, space = draw(st.sampled_from(NAMES)), draw(st.sampled_from(("shop",) * 4 + SPACES))
    own = f"{name}.{space}"
    places = draw(st.lists(st.sampled_from(NETWORKS), max_size=2, unique=True))
    return FederatedService(
        name=name,
        namespace=space,
        global_host=f"{own}.{info.segment_domain}",
        local_host=f"{own}.svc.cluster.local",
        scope=draw(st.sampled_from(FederationScope)),
        takeover=draw(st.booleans()),
        aliases=draw(st.lists(st.sampled_from(HOSTS), max_size=2, unique=True).map(tuple)),
        ports=(FederatedPort(draw(st.sampled_from([80, 443]))),),
        identities=(f"spiffe://cluster.local/ns/{space}/sa/{name}",),
        capacity=tuple(Capacity(place, Locality(), 5) for place in sorted(places)),
        distribution=draw(st.sampled_from(["", "Any", "PreferClose"])),
        created=draw(CREATED),
        waypoint=draw(st.sampled_from(["", "", "shop/gate"])),
        protection=Protection(
            closed=draw(
                st.sampled_from([(), (), (f"{own}.{info.segment_domain}",), ("web.shop.mesh.acme",)])
            ),
            needs_caller=draw(st.booleans()),
        ),
    )


@st.composite
def _workload(draw, info, services):
    served = draw(st.sampled_from(services))
    name = draw(st.sampled_from(["p-1", "p-2", "web-1"]))
    kind = draw(st.sampled_from(["/Pod", "networking.istio.io/WorkloadEntry"]))
    return Workload(
        status=draw(st.sampled_from(WorkloadStatus)),
        uid=f"{info.cluster}/{kind}/{served.namespace}/{name}",
        name=name,
        namespace=served.namespace,
        addresses=(bytes(map(int, draw(st.sampled_from(IPS)).split("."))),),
        network=info.network,
        tunnel_protocol=TunnelProtocol.HBONE,
        service_account=served.name,
        cluster_id=info.cluster,
        services=(ServicePorts(f"{served.namespace}/{served.global_host}", (Port(80, 8080),)),),
    )


@st.composite
def messages(draw):
    info = draw(infos)
    services = draw(st.lists(_service(info), min_size=1, max_size=4))
    return info, services, draw(st.lists(_workload(info, services), max_size=3))


def _resource(resource, name):
    (sent,) = parse_delta_response(resource.frame).resources
    return Put(name, sent.version, sent.payload)


def _imported(info, services, workloads):
    changes = []
    importer = Importer(LocalCluster("east", "istio-system", "east", network=FLAT), changes.extend)
    remote = RemotePeer(EVIL, "", "", ("192.0.2.66",), 15012, "cluster.local", "istio-system", "peerd")
    remote = msgspec.structs.replace(remote, domains=frozenset({"mesh.internal", "mesh.acme"}))
    importer.configure(EVIL, remote, 0.0)
    importer.connection_opened(EVIL)
    importer.heartbeat(EVIL, 1.0)
    try:
        importer.put(EVIL, PEER_INFO, [_resource(encode_peer_info(info), PEER_INFO_NAME)])
    except PeerRefusedError, PeerIsSelfError:
        return changes
    puts = [_resource(encode_federated_service(each), each.resource_name) for each in services]
    importer.put(EVIL, FEDERATED_SERVICE, puts)
    importer.put(EVIL, ADDRESS, [_resource(encode_address(each), each.uid) for each in workloads])
    return changes


def _taken_back(changes):
    """Return changes that withdraw all imports, as when a Gateway is deleted."""
    back = {}
    for change in changes:
        match change:
            case ImportChange(peer, name, _):
                back[name] = ImportChange(peer, name, None)
            case ImportedWorkloadChange(peer, uid, _):
                back[uid] = ImportedWorkloadChange(peer, uid, None)
    return [*back.values(), PeerChange(EVIL, None)]


def _shared(cluster, owned):
    """Return the resource names of the global names and aliases that the hostile peer also exports."""
    return {
        name
        for name, record in cluster.addresses.items()
        if isinstance(record, Service)
        and f"{record.namespace}/{record.name}" in owned
        and not record.hostname.endswith(".svc.cluster.local")
    }


def _others(cluster, shared, before):
    """Return the resources that are sent for the names in *before*, except the *shared* names."""
    records = {}
    for name, record in cluster.addresses.items():
        if name in before and name not in shared:
            records[name] = record
            if isinstance(record, Workload):
                kept = tuple(entry for entry in record.services if entry.service not in shared)
                records[name] = msgspec.structs.replace(record, services=kept)
    return records


def _places(cluster, names):
    """Map each address of the resources in *names* to all resources that have this address."""
    owners = {}
    for name, record in cluster.addresses.items():
        if isinstance(record, Workload) and record.network_mode is NetworkMode.HOST_NETWORK:
            continue  # ztunnel does not find it by address
        addresses = (
            [(record.network, each) for each in record.addresses]
            if isinstance(record, Workload)
            else [(each.network, each.address) for each in record.addresses]
        )
        for address in addresses:
            owners.setdefault(address, set()).add(name)
    return {address: there for address, there in owners.items() if there & names}


class Sent:
    """A snapshot of the output of *cluster*. It has the names in *before*, except the *shared* ones."""

    def __init__(self, cluster, shared, before):
        self.others = _others(cluster, shared, before)
        self.places = _places(cluster, before)
        self.rest = {
            field: dict(getattr(cluster, field))
            for field in (
                "policies",
                "exports",
                "flat_exports",
                "segment_flat_exports",
                "gateway_listeners",
                "gateway_clusters",
                "gateway_endpoints",
                "hop_callers",
                "hop_replicas",
            )
        }
        hosts = {name.partition("/")[2] for name in before - shared}
        self.rest["hop_routes"] = {
            key: each for key, each in cluster.hop_routes.items() if key.partition(":")[0] in hosts
        }
        self.rest["hop_targets"] = {
            key: each for key, each in cluster.hop_targets.items() if key != str(EVIL)
        }


@pytest.fixture(scope="module")
def east():
    return _east()


@settings(phases=[Phase.generate])
@given(message=messages())
def test_a_peer_changes_nothing_but_the_names_that_it_owns(east, message):
    names = set(east.addresses)
    changes = _imported(*message)
    owned = {each.name for each in changes if isinstance(each, ImportChange) and each.service is not None}
    shared = _shared(east, owned)
    all_before, before = Sent(east, set(), names), Sent(east, shared, names)
    east.apply(changes)
    after = Sent(east, shared, names)
    east.apply(_taken_back(changes))
    gone = Sent(east, set(), names)
    for one, other in ((before, after), (all_before, gone)):
        assert other.others == one.others
        assert other.places == one.places
        assert other.rest == one.rest
    assert set(east.addresses) == names


@pytest.fixture(scope="module")
def addon():
    """The selector of `x` is that of a global Service, and the selector of `api` that of a local one."""
    apps = {"cart": "cart", "mail": "mail", "x": "cart", "api": "db", "www": "web"}
    ports = [{"name": "http", "port": 80}]
    services = (service(name, BY_RULE, ports=ports, selector={"app": app}) for name, app in apps.items())
    return _east(namespace("shop"), IstiodChange(SAFE), *services, mode=RunMode.ADDON)


def _by_istiod(cluster, owned):
    """Return what ztunnels and Envoys get for the names of all services that are not *owned*."""
    records = for_ztunnels(cluster)
    workloads = [each for each in records.values() if isinstance(each, Workload)]
    return {
        key: (
            records[key].subject_alt_names,
            records[key].waypoint,
            [
                each
                for each in workloads
                if key in (entry.service for entry in each.services) and not each.addresses
            ],
            sorted(each.addresses for each in workloads if key in (entry.service for entry in each.services)),
            for_envoys(cluster, records[key].hostname),
        )
        for name in ("web", "db", "cart", "mail", "x", "api", "www")
        for key in (f"shop/{name}.shop.svc.cluster.local", f"shop/{name}.shop.mesh.acme")
        if key in records and f"shop/{name}" not in owned
    }


@st.composite
def _accepted_messages(draw):
    """Few of `messages` get as far as a Service's selector."""
    network = draw(st.sampled_from(["evil-net", FLAT]))
    gateway = (DataPlaneAddress("IPAddress", "192.0.2.66", 15008),)
    info = msgspec.structs.replace(
        draw(infos),
        cluster="evil",
        network=network,
        segment="acme",
        segment_domain="mesh.acme",
        addresses=gateway,
    )
    services = [
        msgspec.structs.replace(
            each, capacity=(Capacity(network, Locality(), 5),), ports=(FederatedPort(80),)
        )
        for each in draw(st.lists(_service(info), min_size=2, max_size=5))
    ]
    pod = msgspec.structs.replace(draw(_workload(info, services)), addresses=(bytes((10, 4, 0, 1)),))
    return info, services, [pod]


@settings(max_examples=settings().max_examples // 3, phases=[Phase.generate])
@given(message=_accepted_messages())
def test_in_mode_addon_a_peer_joins_no_service_that_it_does_not_export(addon, message):
    changes = _imported(*message)
    owned = {each.name for each in changes if isinstance(each, ImportChange) and each.service is not None}
    addon.apply([remote_gateway(EVIL.name, message[0].network, "192.0.2.66", created=YOUNG)])
    before = _by_istiod(addon, owned)
    addon.apply(changes)
    after = _by_istiod(addon, owned)
    addon.apply(_taken_back(changes))
    assert after == before
