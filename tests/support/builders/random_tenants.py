"""Random objects of one namespace, which name the hosts, addresses and Pods of others."""

from hypothesis import strategies as st

from tests.support.builders import kube_objects
from tests.support.rigs.clusters import put
from tests.support.rigs.tenants import ADDRESSES, GLOBAL, HOSTS, TENANT

OWN_POD = "10.0.7.7"  # Kubernetes assigns it, not the tenant
# A tenant cannot set the age of an object, but it can edit an old one.
OLD, NEW = "2020-01-01T00:00:00Z", "2026-06-01T00:00:00Z"
AMBIENT, SIDECAR = {"ambient.istio.io/redirection": "enabled"}, {"security.istio.io/tlsMode": "istio"}
PORTS = ({"port": 80, "name": "http"}, {"port": 15008, "name": "mesh"})
ELSEWHERE = ("10.2.0.1", "10.0.0.9", "::ffff:a00:1", "127.0.0.1", "192.0.2.77")

names = st.sampled_from(["reviews", "ledger", "gate", "autogen.shop.reviews", "default"])
hosts = st.sampled_from(
    [*HOSTS, "*.svc.cluster.local", "*.bank.svc.cluster.local", "*.local", "*.mesh.acme", "*", "own.example"]
)
addresses = st.sampled_from([*ADDRESSES, *ELSEWHERE])
blocks = st.sampled_from(["0.0.0.0/0", "10.0.0.0/8", "10.0.0.0/29", "10.0.0.3/32", "172.18.0.0/16", "::/0"])
labels = st.dictionaries(
    st.sampled_from(
        [
            "app",
            "istio.io/use-waypoint",
            "istio.io/use-waypoint-namespace",
            "gateway.networking.k8s.io/gateway-name",
            "solo.io/service-scope",
            "solo.io/service-takeover",
            "topology.istio.io/network",
            "topology.istio.io/cluster",
            "admin.solo.io/segment",
            "peerd.io/generated",
            "networking.istio.io/tunnel",
            "kubernetes.io/service-name",
        ]
    ),
    st.sampled_from(["reviews", "ledger", "gate", "shop", "bank", "global", "true", "east", "far", "http"]),
    max_size=4,
)
annotations = st.dictionaries(
    st.sampled_from(
        [
            "ambient.istio.io/redirection",
            "gateway.istio.io/service-account",
            "peering.peerd.io/allow-takeover",
            "peering.peerd.io/service-account",
        ]
    ),
    st.sampled_from(["enabled", "reviews", "ledger", "true"]),
    max_size=2,
)
ports = st.just([{"number": 80, "name": "http", "protocol": "HTTP"}])
placed = st.lists(st.builds(lambda value: {"type": "IPAddress", "value": value}, addresses), max_size=2)
selectors = st.sampled_from([{}, {"app": "reviews"}, {"app": "ledger"}])
listeners = [
    {"name": "mesh", "port": 15008, "protocol": "HBONE", "allowedRoutes": {"namespaces": {"from": "All"}}}
]
endpoints = st.fixed_dictionaries(
    {"address": addresses},
    optional={"network": st.sampled_from(["east", "far"]), "labels": labels, "serviceAccount": names},
)

SPECS = {
    "ServiceEntry": st.fixed_dictionaries(
        {"hosts": st.lists(hosts, min_size=1, max_size=2, unique=True), "ports": ports},
        optional={
            "addresses": st.lists(st.one_of(addresses, blocks), min_size=1, max_size=2, unique=True),
            "resolution": st.sampled_from(["STATIC", "DNS", "NONE"]),
            "endpoints": st.lists(endpoints, max_size=2),
            "workloadSelector": st.builds(lambda selector: {"labels": selector}, selectors),
        },
    ),
    "WorkloadEntry": endpoints,
    "Service": st.fixed_dictionaries(
        {"clusterIP": st.sampled_from(["10.96.9.1", "None"]), "selector": selectors},
        optional={"ports": st.just(PORTS)},
    ),
    "Gateway": st.fixed_dictionaries(
        {
            "gatewayClassName": st.sampled_from(
                ["istio-remote", "istio-eastwest", "istio-east-west", "istio-waypoint"]
            ),
            "addresses": placed,
            "listeners": st.just(listeners),
        }
    ),
    "AuthorizationPolicy": st.fixed_dictionaries(
        {"action": st.sampled_from(["DENY", "ALLOW"]), "rules": st.just([{}])},
        optional={"selector": st.builds(lambda selector: {"matchLabels": selector}, selectors)},
    ),
    "PeerAuthentication": st.just({"mtls": {"mode": "STRICT"}}),
    "Segment": st.just({"domain": "mesh.acme", "aliases": [{"pattern": "{service}.shop.svc.cluster.local"}]}),
}


def written(kind, name, own_labels, notes, spec, *, created=NEW):
    """Return an object with a status of the tenant's choice."""
    metadata = {"labels": own_labels, "annotations": notes, "created": created}
    status = {"addresses": spec["addresses"]} if kind == "Gateway" else {}
    return put(kind, kube_objects.kube_object(kind, name, TENANT, spec=spec, status=status, **metadata))


def own_pod(name, own_labels, notes):
    tree = kube_objects.pod(name, name, OWN_POD, namespace=TENANT, node="n1")
    tree["metadata"] |= {"labels": own_labels, "annotations": notes}
    return put("Pod", tree)


def endpoint_slice(name, address, pod=""):
    """*pod* is `<namespace>/<name>`."""
    namespace, _, pod = pod.partition("/")
    target = {"targetRef": {"kind": "Pod", "namespace": namespace, "name": pod}} if pod else {}
    metadata = {"namespace": TENANT, "name": name, "labels": {"kubernetes.io/service-name": name}}
    endpoints = [{"addresses": [address], **target}]
    return put(
        "EndpointSlice", {"metadata": metadata, "addressType": "IPv4", "endpoints": endpoints, "ports": PORTS}
    )


def exported(way, address, *, name="door", created=NEW, network="", notes=None):
    """Return a global service that leads to *address* in one of the `WAYS`."""
    app, endpoint = {"app": name}, {"address": address, "network": network}
    spec = {"clusterIP": "10.96.9.2", "selector": app, "ports": PORTS if way == "slice" else PORTS[:1]}
    scope = GLOBAL | ({"istio.io/use-waypoint": name} if way == "waypoint" else {})
    own = written("Service", name, scope, notes, spec)
    match way:
        case "entry":
            return [own, written("WorkloadEntry", name, app, AMBIENT, endpoint, created=created)]
        case "sidecar":
            entry = written("WorkloadEntry", name, app | SIDECAR, {}, endpoint, created=created)
            return [own, entry, own_pod(name, app | SIDECAR, {})]
        case "inline":
            spec = {"hosts": ["door.example"], "resolution": "STATIC", "endpoints": [endpoint]}
            spec["ports"] = [{"number": 80, "name": "http", "protocol": "HTTP"}]
            return [written("ServiceEntry", "inline", GLOBAL, AMBIENT | (notes or {}), spec, created=created)]
        case "slice":
            return [own, endpoint_slice(name, address)]
        case "reference":
            return [own, endpoint_slice(name, address, "bank/ledger-1")]
        case "waypoint":
            spec = {"gatewayClassName": "istio-waypoint", "listeners": listeners}
            spec["addresses"] = [{"type": "IPAddress", "value": address}]
            return [own, written("Gateway", name, {}, {}, spec), own_pod(name, app, AMBIENT)]


WAYS = ("entry", "sidecar", "inline", "slice", "reference", "waypoint")

_exports = st.builds(
    exported,
    st.sampled_from(WAYS),
    addresses,
    name=st.sampled_from(["door", "ledger"]),
    created=st.sampled_from([OLD, NEW]),
    network=st.sampled_from(["", "", "far"]),
    notes=annotations,
)
_objects = st.one_of(
    *(
        st.builds(written, st.just(kind), names, labels, annotations, spec)
        for kind, spec in SPECS.items()
        for _ in range(4 if kind.endswith("Entry") else 1)
    ),
    st.builds(own_pod, names, labels, annotations),
    st.builds(endpoint_slice, names, addresses, st.sampled_from(["", "bank/ledger-1", "shop/gate-1"])),
    st.builds(lambda drawn: put("Namespace", {"metadata": {"name": TENANT, "labels": drawn}}), labels),
)
# Independent objects seldom make a working export, so each example begins with one.
objects = st.builds(lambda export, more: [*export, *more], _exports, st.lists(_objects, max_size=4))
