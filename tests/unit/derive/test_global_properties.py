"""Two clusters with random histories: the result depends only on the present objects."""

import msgspec
from hypothesis import example, given, settings
from hypothesis import strategies as st

from peerd.model.address import Locality, Service, Workload
from peerd.model.changes import ImportChange, ObjectChange, TakeoverChange
from peerd.model.federation import Capacity, FederatedPort, FederatedService, FederationScope, Freshness
from peerd.model.kube.meta import ObjectKey
from peerd.xds.core.address import encode_address
from tests.support.rigs.clusters import Cluster, gone, namespace, pod, remote_gateway, service, system
from tests.unit.derive.builders import GLOBAL, segment

LABELS = (
    {},
    GLOBAL,
    {"solo.io/service-scope": "global-only"},
    {"solo.io/service-scope": "segment"},
    {"solo.io/service-scope": "cluster"},
    {"istio.io/global": "true"},
    {"solo.io/service-takeover": "true"},
)
GATEWAYS = (("198.51.100.20",), ("198.51.100.20", "198.51.100.21"), ())

_services = st.builds(
    service,
    st.sampled_from(["a", "b"]),
    st.sampled_from(LABELS),
    ports=st.sampled_from([(80,), (80, 90)]),
    created=st.sampled_from(["2026-01-01T00:00:00Z", "2026-02-01T00:00:00Z"]),
)
_pods = st.builds(
    lambda number, app, ready, ambient: pod(
        f"p{number}", app, f"10.0.0.{number + 1}", ready=ready, ambient=ambient
    ),
    st.integers(0, 3),
    st.sampled_from(["a", "b"]),
    st.booleans(),
    st.booleans(),
)
_gone = st.one_of(
    st.builds(lambda name: gone("Service", "shop", name), st.sampled_from(["a", "b"])),
    st.builds(lambda number: gone("Pod", "shop", f"p{number}"), st.integers(0, 3)),
)
_namespaces = st.builds(lambda labels: namespace("shop", labels), st.sampled_from(LABELS))
_gateways = st.builds(
    lambda addresses, allowed: remote_gateway(
        "peer", "west", *addresses, annotations={"peering.peerd.io/allow-takeover": "true"} if allowed else {}
    ),
    st.sampled_from(GATEWAYS),
    st.booleans(),
)
_objects = st.one_of(_services, _pods, _gone, _namespaces)
# A segment's domain and aliases can change, and so can its members.
_segments = st.builds(
    lambda domain, patterns: segment(*patterns, domain=domain),
    st.sampled_from(["mesh.acme", "mesh.corp", ""]),
    st.lists(st.sampled_from(["{service}.acme.example", "www.acme.example"]), max_size=2, unique=True),
)
_steps = st.lists(
    st.one_of(
        st.tuples(st.just("east"), st.one_of(_objects, _gateways)),
        st.tuples(st.just("west"), _objects),
        st.tuples(st.sampled_from(["east", "west"]), _segments),
        st.tuples(st.sampled_from(["east joins", "west joins"]), st.sampled_from(["", "acme", "acme"])),
        st.tuples(st.just("sync"), st.sampled_from(list(Freshness))),
    ),
    max_size=18,
)


class Kept:
    def __init__(self):
        self.objects = {}

    def note(self, change):
        if change.object is None:
            self.objects.pop((change.kind, change.key), None)
        else:
            self.objects[change.kind, change.key] = change


def _east(network, change):
    """Return *change* for east. If it writes a Gateway, label that Gateway with west's *network*."""
    if change.kind != "Gateway" or change.object is None:
        return change
    labels = {**change.object.metadata.labels, "topology.istio.io/network": network}
    meta = msgspec.structs.replace(change.object.metadata, labels=labels)
    return ObjectChange(change.kind, change.key, msgspec.structs.replace(change.object, metadata=meta))


def _addresses(cluster):
    return {
        name: record.addresses
        for name, record in cluster.addresses.items()
        if isinstance(record, Service) and not record.hostname.endswith(".svc.cluster.local")
    }


@settings(max_examples=60)
@given(_steps, st.sampled_from(list(Freshness)), st.sampled_from(["west", "east"]))
def test_any_history_of_two_clusters_gives_what_a_fresh_start_gives(steps, freshness, network):
    """`Cluster` checks ztunnel's rules after every step, and addresses never change.

    West is on its own network or on east's network. Both clusters join and leave a segment, whose domain and
    aliases change. The freshly started east also gets the recorded takeovers.
    """
    networks = {"east": "east", "west": network}
    east, west = Cluster("east", [system("east")]), Cluster("west", [system(network)])
    places = {name: system(network) for name, network in networks.items()}
    kept = {"east": Kept(), "west": Kept()}
    for where, what in steps:
        before = {"east": _addresses(east), "west": _addresses(west)}
        if where == "sync":
            east.pull("peer", west, what)
        elif where.endswith(" joins"):
            name = where.removesuffix(" joins")
            places[name] = system(networks[name], {"admin.solo.io/segment": what} if what else {})
            {"east": east, "west": west}[name].apply([places[name]])
        else:
            change = _east(network, what) if where == "east" else what
            {"east": east, "west": west}[where].apply([change])
            kept[where].note(change)
        for name, cluster in (("east", east), ("west", west)):
            now = _addresses(cluster)
            assert all(now[host] == before[name][host] for host in now.keys() & before[name].keys())
    east.pull("peer", west, freshness)
    fresh_west = Cluster("west", [*reversed(kept["west"].objects.values()), places["west"]])
    fresh_east = Cluster("east", [TakeoverChange(name, each) for name, each in east.takeovers.items()])
    fresh_east.apply([places["east"]])
    fresh_east.pull("peer", fresh_west, freshness)
    fresh_east.apply([*reversed(kept["east"].objects.values())])
    for part in ("addresses", "exports", "flat_exports", "segment_flat_exports"):
        assert getattr(fresh_west, part) == getattr(west, part)
    for part in ("addresses", "exports", "diagnostics", "wanted_hosts", "takeovers"):
        assert getattr(fresh_east, part) == getattr(east, part)


def _linked(objects, *, network="west"):
    gateway = remote_gateway("peer", network, "198.51.100.20")
    return Cluster("east", [system("east"), gateway, *objects])


def _encoded(cluster):
    return {name: encode_address(record, name) for name, record in cluster.addresses.items()}


@settings(max_examples=25)
@given(st.lists(_objects, max_size=8), st.lists(_pods, max_size=4), st.sampled_from(["west", "east"]))
@example([service("a", GLOBAL), pod("p0", "a", "10.0.0.1")], [pod("p1", "a", "10.0.0.2")], "east")
def test_a_cluster_that_exports_nothing_adds_only_its_gateways(objects, theirs, network):
    """If the peer's Gateway is labelled with our network, our own workloads also refer to that gateway."""
    alone = Cluster("east", [system("east"), *objects])
    linked = _linked(objects, network=network)
    linked.pull("peer", Cluster("west", [system(network), service("a"), *theirs]))
    added = linked.addresses.keys() ^ alone.addresses.keys()
    assert all(name.startswith("NetworkGateway/") for name in added)
    for name, expected in _encoded(alone).items():
        record = linked.addresses[name]
        if network == "east" and isinstance(record, Workload):
            record = msgspec.structs.replace(record, network_gateway=None)
        assert encode_address(record, name) == expected


@settings(max_examples=25)
@given(st.lists(_pods, max_size=6), st.sampled_from(LABELS), st.sampled_from(["west", "east"]))
def test_removing_labels_restores_everything_and_addresses_are_stable(objects, labels, network):
    west = Cluster("west", [system(network), service("a", GLOBAL), *_two_pods()])
    east = _linked([service("a"), service("b"), *objects], network=network)
    west.apply([service("a")])
    east.pull("peer", west)
    before, exported = _encoded(east), dict(east.exports)
    seen = []
    for _ in range(2):
        west.apply([service("a", GLOBAL)])
        east.apply([service("a", labels)])
        east.pull("peer", west)
        seen.append(_addresses(east))
        west.apply([service("a")])
        east.apply([service("a")])
        east.pull("peer", west)
        assert _encoded(east) == before
        assert east.exports == exported
    assert seen[0] == seen[1]
    assert "shop/a.shop.mesh.internal" in seen[0]


def _two_pods():
    return [pod("w0", "a", "10.9.0.1"), pod("w1", "a", "10.9.0.2", ready=False)]


_hosts = st.sampled_from(
    [
        "a.shop.mesh.internal",
        "b.shop.mesh.internal",
        "new.shop.mesh.internal",
        "a.shop.svc.cluster.local",
        "b.shop.svc.cluster.local",
        "kubernetes.default.svc.cluster.local",
        "istiod.istio-system.mesh.internal",
        "www.example.org",
    ]
)
_false_exports = st.builds(
    lambda name, namespace, host, local, takeover, aliases, identity, network: FederatedService(
        name=name,
        namespace=namespace,
        global_host=host,
        local_host=local,
        scope=FederationScope.GLOBAL,
        takeover=takeover,
        aliases=tuple(aliases),
        ports=(FederatedPort(80),),
        identities=(identity,),
        capacity=(Capacity(network, Locality(), 3),),
        created="2020-01-01T00:00:00Z",
    ),
    st.sampled_from(["a", "b", "new", "kubernetes", "istiod"]),
    st.sampled_from(["shop", "default", "istio-system"]),
    _hosts,
    _hosts,
    st.booleans(),
    st.lists(_hosts, max_size=2, unique=True),
    st.sampled_from(["spiffe://cluster.local/ns/shop/sa/a", "spiffe://other/ns/shop/sa/a", "nonsense"]),
    st.sampled_from(["west", "east", ""]),
)


@settings(max_examples=80)
@given(st.lists(_false_exports, min_size=1, max_size=5), st.lists(_pods, max_size=3))
def test_an_import_cannot_change_names_of_others(imports, pods):
    """No message of a peer can change a name that the peer may not serve (D23).

    The importer would refuse most of these messages, but derivation does not rely on the importer.
    """
    east = _linked([service("a"), service("b", GLOBAL), *pods])
    east.pull("peer", Cluster("west", [system("west")]))
    before = _encoded(east)
    key = ObjectKey("istio-system", "peer")
    east.apply([ImportChange(key, service.resource_name, service) for service in imports])
    now = _encoded(east)
    shared = "shop/b.shop.mesh.internal"  # we export it, so others may serve it too
    assert {name: now[name] for name in before if name != shared} == {
        name: each for name, each in before.items() if name != shared
    }
    for name in now.keys() - before.keys():
        host = name.partition("/")[2]
        assert name.startswith(("autogen.west.shop.", "autogen.west.default.")) or (
            host.endswith(".mesh.internal") and not host.endswith(".istio-system.mesh.internal")
        )
