"""Random objects of one namespace, which name the hosts, addresses and Pods of others."""

from hypothesis import strategies as st

from peerd.model import keys
from peerd.model.key import ANNOTATIONS, KEYS, LABELS
from peerd.model.kube.attached import ATTACHED_KINDS
from tests.support.builders import kube_objects
from tests.support.rigs.clusters import put
from tests.support.rigs.tenants import ADDRESSES, GLOBAL, HOSTS, TENANT

OWN_POD = "10.0.7.7"  # Kubernetes assigns it, not the tenant
# A tenant cannot set the age of an object, but it can edit an old one.
OLD, NEW = "2020-01-01T00:00:00Z", "2026-06-01T00:00:00Z"
AMBIENT, SIDECAR = {"ambient.istio.io/redirection": "enabled"}, {"security.istio.io/tlsMode": "istio"}
PORTS = ({"port": 80, "name": "http"}, {"port": 15008, "name": "mesh"})
ELSEWHERE = ("10.2.0.1", "10.0.0.9", "::ffff:a00:1", "127.0.0.1", "192.0.2.77")

names = st.sampled_from(["reviews", "ledger", "gate", "eastwest", "autogen.shop.reviews", "default"])
hosts = st.sampled_from(
    [*HOSTS, "*.svc.cluster.local", "*.bank.svc.cluster.local", "*.local", "*.mesh.acme", "*", "own.example"]
)
addresses = st.sampled_from([*ADDRESSES, *ELSEWHERE])
blocks = st.sampled_from(["0.0.0.0/0", "10.0.0.0/8", "10.0.0.0/29", "10.0.0.3/32", "172.18.0.0/16", "::/0"])
words = st.sampled_from(
    ["reviews", "ledger", "gate", "eastwest", "shop", "bank", "global", "true", "east", "far", "http"]
)


def _metadata(place, *more):
    """Every key that peerd declares is tried, so a new one needs no change here."""
    declared = [key for key in KEYS.values() if key.place == place and key is not keys.MACHINES]
    valid = st.sampled_from([(key.name, key.example) for key in declared if key.example])
    arbitrary = st.tuples(st.sampled_from([*(key.name for key in declared), *more]), words)
    return st.lists(st.one_of(valid, arbitrary), max_size=4).map(dict)


labels = _metadata(LABELS, *["app"] * 5)
annotations = _metadata(ANNOTATIONS)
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

GATEWAY_API = "gateway.networking.k8s.io"
targets = st.lists(
    st.sampled_from(
        [
            {"group": "", "kind": "Service", "namespace": "shop", "name": "reviews"},
            {"group": "", "kind": "Service", "name": "door"},
            {"group": "networking.istio.io", "kind": "ServiceEntry", "name": "autogen.shop.reviews"},
            {"group": GATEWAY_API, "kind": "Gateway", "namespace": "shop", "name": "gate"},
            {"group": GATEWAY_API, "kind": "GatewayClass", "name": "istio-waypoint"},
        ]
    ),
    min_size=1,
    max_size=3,
)
# Where these rules apply, they close global names and bridges.
RULES = [{"to": [{"operation": {"hosts": [HOSTS[0]]}}]}, {"from": [{"source": {"namespaces": ["shop"]}}]}]

SPECS = {
    **{
        kind: st.fixed_dictionaries({"parentRefs" if kind.endswith("Route") else "targetRefs": targets})
        for kind in ATTACHED_KINDS
    },
    "VirtualService": st.fixed_dictionaries({"hosts": st.lists(hosts, min_size=1, max_size=2)}),
    "DestinationRule": st.fixed_dictionaries(
        {"host": hosts, "trafficPolicy": st.just({"outlierDetection": {}})}
    ),
    "ServiceExport": st.just({}),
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
        {"action": st.sampled_from(["DENY", "ALLOW"]), "rules": st.sampled_from([[{}], RULES])},
        optional={
            "targetRefs": targets,
            "selector": st.builds(lambda selector: {"matchLabels": selector}, selectors),
        },
    ),
    "PeerAuthentication": st.just({"mtls": {"mode": "STRICT"}}),
    "Segment": st.just({"domain": "mesh.acme", "aliases": [{"pattern": "{service}.shop.svc.cluster.local"}]}),
}


def written(kind, name, own_labels, notes, spec, *, created=NEW):
    """Return an object with a status of the tenant's choice."""
    metadata = {"name": name, "namespace": TENANT, "creationTimestamp": created}
    metadata |= {"labels": own_labels, "annotations": notes or {}}
    status = {"addresses": spec["addresses"]} if kind == "Gateway" else {}
    return put(kind, {"metadata": metadata, "spec": spec, "status": status})


def own_pod(name, own_labels, notes):
    tree = kube_objects.pod(name, name, OWN_POD, namespace=TENANT, node="n1", ports={"hop": 15007})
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
    if address == "203.0.113.9":
        created = NEW  # a ServiceEntry has it, and outside the cluster the older entry wins (SECURITY.md)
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
            target = {"group": GATEWAY_API, "kind": "Gateway", "name": name}
            deny = {"action": "DENY", "rules": RULES, "targetRefs": [target]}
            policy = written("AuthorizationPolicy", name, {}, {}, deny)
            return [own, written("Gateway", name, {}, {}, spec), policy, own_pod(name, app, AMBIENT)]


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
