"""Random histories of worlds: objects and peers are added, changed and removed."""

from hypothesis import strategies as st

from peerd.model.changes import AllocationChange, IstiodChange, ObjectChange
from peerd.model.federation import Allocation
from peerd.model.generated import IstiodFlags
from peerd.model.mesh import Settings
from peerd.model.mode import RunMode
from tests.support.builders import random_peers
from tests.support.builders.random_objects import (
    NAMES,
    ROOT,
    SPACES,
    TREES,
    WISHES,
    change,
    names,
    one_of,
    spaces,
)


def _put(kind):
    return TREES[kind].map(lambda tree: change(kind, tree))


def _delete(kind):
    return _put(kind).map(lambda put: ObjectChange(kind, put.key, None))


# Pods, Services and Gateways are drawn more often, because other objects refer to them.
_KINDS = one_of(*sorted(TREES), "Pod", "Pod", "Pod", "Service", "Service", "Gateway", "Gateway")
_puts = _KINDS.flatmap(_put)
_HOSTS = [
    "h.example.org",
    *(
        f"{name}.{space}.{domain}"
        for space in SPACES
        for name in NAMES
        for domain in (*random_peers.DOMAINS, "alias.example", "svc.cluster.local")
    ),
    "n1.alias.example",
    *(
        f"{per_pod}.{name}.{space}.mesh.internal"
        for space in SPACES
        for name in NAMES
        for per_pod in ("east", "west", "n1.east", "n1.west")
    ),
]
_ALLOCATED = [
    AllocationChange(host, Allocation(bytes((240, 64, 0, number)), b""))
    for number, host in enumerate(_HOSTS, start=1)
]
_allocations = st.one_of(one_of(*_ALLOCATED), st.builds(AllocationChange, one_of(*_HOSTS), st.none()))
_istiods = one_of(IstiodChange(IstiodFlags(True)), IstiodChange(IstiodFlags(False)))


def _system(network, segment):
    labels = {"topology.istio.io/network": network, "admin.solo.io/segment": segment}
    labels = {name: value for name, value in labels.items() if value}
    return change("Namespace", {"metadata": {"name": ROOT, "labels": labels}})


def _in_system(tree):
    return change("Segment", {**tree, "metadata": {**tree["metadata"], "namespace": ROOT}})


# The network and segment of this cluster, which may change while everything runs.
_systems = st.builds(_system, one_of("net1", "net1", ""), one_of("", "acme", "acme", "beta"))
_segments = TREES["Segment"].map(_in_system)

# Labels that export a Service to peers, or that let it use the endpoints of peers.
_REACHING = one_of(
    {"solo.io/service-scope": "global"},
    {"solo.io/service-scope": "segment"},
    {"solo.io/service-scope": "global-only"},
    {"solo.io/service-takeover": "true"},
    {"istio.io/global": "true"},
)


@st.composite
def _exported(draw):
    space, name = draw(spaces), draw(names)
    metadata = {
        "namespace": space,
        "name": name,
        "labels": {"app": "web", **draw(_REACHING)},
        "annotations": {"who": "me", **draw(one_of({}, {}, *WISHES))},
        "creationTimestamp": draw(one_of("2026-01-01T00:00:00Z", "2026-01-02T00:00:00Z")),
    }
    port = {"port": 80, "name": "http", "targetPort": draw(one_of(8080, "web")), "protocol": "TCP"}
    spec = {"clusterIPs": [f"10.96.{len(space)}.{name[-1]}"], "selector": {"app": "web"}, "ports": [port]}
    spec |= draw(one_of({}, {}, {"clusterIP": "None", "clusterIPs": ["None"]}))
    spec |= {"publishNotReadyAddresses": draw(one_of(False, False, True))}
    return change("Service", {"metadata": metadata, "spec": spec})


@st.composite
def _reachable(draw):
    metadata = {
        "namespace": draw(spaces),
        "name": draw(names),
        "labels": {"app": "web"},
        "annotations": {"ambient.istio.io/redirection": "enabled"},
    }
    status = {
        "phase": "Running",
        "podIPs": [{"ip": draw(one_of("10.0.0.1", "10.0.0.3"))}],
        "conditions": [{"type": "Ready", "status": draw(one_of("True", "True", "False"))}],
    }
    spec = {
        "nodeName": "n1",
        "serviceAccountName": "web",
        "hostname": metadata["name"],
        "subdomain": draw(names),
    }
    return change("Pod", {"metadata": metadata, "spec": spec, "status": status})


_global_services = st.one_of(_exported(), _reachable())
_peering = st.one_of(
    random_peers.imports,
    random_peers.imports,
    random_peers.endpoints,
    random_peers.ways,
    random_peers.views,
    random_peers.probes,
    random_peers.gateway_histories,
    _systems,
    _segments,
    _global_services,
    random_peers.takeovers,
)
# Puts are drawn more often than deletions. Otherwise worlds would be almost empty.
_events = st.one_of(_puts, _puts, _peering, _peering, _allocations, _istiods, _KINDS.flatmap(_delete))
# The start of a history: a linked cluster with a few Services and Pods. It may belong to a segment.
_grounds = st.builds(
    lambda system, own, first, second, services: [*_ALLOCATED, system, *own, *first, *second, *services],
    _systems,
    st.lists(_segments, max_size=2),
    random_peers.linked("n1"),
    st.one_of(st.just([]), random_peers.linked("n2")),
    st.lists(_global_services, max_size=5),
)
_batches = st.lists(st.lists(_events, min_size=4, max_size=16), min_size=1, max_size=5)

histories = st.one_of(_batches, st.builds(lambda ground, rest: [ground, *rest], _grounds, _batches))
# Only objects, many or few.
worlds = st.one_of(st.lists(_puts, max_size=3), st.lists(_puts, min_size=15, max_size=50))
# Objects and peers.
populated = st.builds(lambda ground, rest: [*ground, *rest], _grounds, st.lists(_events, max_size=30))
# The setting `mode` says which objects peerd writes into its own cluster. It changes what is derived.
# The default cluster id is no DNS label, and so gets no per-Pod names.
settings_of_worlds = one_of(*(Settings(cluster_id="east", mode=mode) for mode in RunMode))
