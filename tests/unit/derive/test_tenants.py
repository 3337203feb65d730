"""Whatever a tenant writes into its own namespace, nothing changes for other namespaces."""

from hypothesis import given, settings
from hypothesis import strategies as st

from tests.support.rigs.clusters import put
from tests.support.rigs.tenants import (
    ADDRESSES,
    HOSTS,
    TENANT,
    derived,
    honest,
    policies,
    seen_by_clients,
    seen_by_peers,
)
from tests.unit.derive.builders import manifest

HONEST = honest()
BEFORE = derived(HONEST)
CLIENTS, PEERS, POLICIES = seen_by_clients(BEFORE), seen_by_peers(BEFORE), policies(BEFORE)

names = st.sampled_from(["reviews", "ledger", "gate", "autogen.shop.reviews", "default"])
hosts = st.sampled_from(
    [*HOSTS, "*.svc.cluster.local", "*.bank.svc.cluster.local", "*.local", "*.mesh.acme", "*", "own.example"]
)
addresses = st.sampled_from(ADDRESSES)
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
        optional={"ports": st.just([{"port": 80, "name": "http"}, {"port": 15008, "name": "mesh"}])},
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


def written(kind, name, own_labels, notes, spec):
    """Return an object that is younger than all others, with a status of the tenant's choice."""
    metadata = {"labels": own_labels, "annotations": notes, "created": "2026-06-01T00:00:00Z"}
    status = {"addresses": spec["addresses"]} if kind == "Gateway" else {}
    return manifest(kind, name, spec, namespace=TENANT, status=status, **metadata)


def pods(name, own_labels, notes):
    """Return a tenant's Pod. Its address is fixed, because Kubernetes assigns it, not the tenant."""
    spec = {"nodeName": "n1", "serviceAccountName": name}
    status = {"phase": "Running", "podIP": "10.0.7.7", "conditions": [{"type": "Ready", "status": "True"}]}
    return manifest("Pod", name, spec, namespace=TENANT, status=status, labels=own_labels, annotations=notes)


def slices(name, address):
    """Return a tenant's EndpointSlice that refers to Pods of other namespaces, by address and by name."""
    metadata = {"namespace": TENANT, "name": name, "labels": {"kubernetes.io/service-name": name}}
    pod = {"kind": "Pod", "namespace": "bank", "name": "ledger-1"}
    tree = {
        "metadata": metadata,
        "addressType": "IPv4",
        "endpoints": [{"addresses": [address]}, {"addresses": ["10.0.0.2"], "targetRef": pod}],
        "ports": [{"name": "http", "port": 80, "protocol": "TCP"}],
    }
    return put("EndpointSlice", tree)


objects = st.one_of(
    *(
        st.builds(written, st.just(kind), names, labels, annotations, spec)
        for kind, spec in SPECS.items()
        for _ in range(4 if kind.endswith("Entry") else 1)
    ),
    st.builds(pods, names, labels, annotations),
    st.builds(slices, names, addresses),
    st.builds(lambda drawn: put("Namespace", {"metadata": {"name": TENANT, "labels": drawn}}), labels),
)


def unchanged(seen):
    now = seen_by_clients(seen)
    assert {key: now.get(key) for key in CLIENTS} == CLIENTS
    assert seen_by_peers(seen) == PEERS
    actual = policies(seen)
    assert {key: actual.get(key) for key in POLICIES} == POLICIES


@settings(max_examples=150)
@given(st.lists(objects, min_size=1, max_size=4))
def test_nothing_that_a_tenant_writes_changes_what_others_have(tenants):
    unchanged(derived([*HONEST, *tenants]))
