"""Random objects of every kind that peerd reads. Only a few names exist, so references often match."""

import operator

import msgspec
from hypothesis import strategies as st

from peerd.model.changes import ObjectChange
from peerd.model.kube.kinds import KINDS_BY_NAME

ROOT = "istio-system"
NAMES = ("n1", "n2")
SPACES = ("nsaaa", "nsbbb")
NETWORKS = ("net1", "net2")
SEGMENTS = ("acme", "beta")


def one_of(*values):
    """Choose one of the values. A value that is listed twice is chosen more often."""
    return st.sampled_from(values)


def tree(optional=None, **fields):
    """Return a JSON object with a random value for each field. Fields in *optional* may be missing."""
    return st.fixed_dictionaries(fields, optional=optional)


spaces = one_of(*SPACES)
all_spaces = one_of(*SPACES, ROOT)
names = one_of(*NAMES)
apps = one_of("web", "db")
ips = one_of("10.0.0.1", "10.0.0.2", "fd00::1")
_selectors = apps.map(lambda app: {"matchLabels": {"app": app}})
_labels = one_of(
    {},
    {},
    {"istio.io/use-waypoint": "n1"},
    {"istio.io/use-waypoint": "n1"},
    {"istio.io/use-waypoint": "none"},
    {"istio.io/use-waypoint": "n2", "istio.io/use-waypoint-namespace": "nsaaa"},
    {"istio.io/use-waypoint": "n1", "istio.io/use-waypoint-canary": "n2"},
    {"gateway.networking.k8s.io/gateway-name": "n1"},
    {"istio.io/rev": "other"},
    {"team": "x"},
    {"solo.io/service-scope": "global"},
    {"solo.io/service-scope": "global"},
    {"solo.io/service-scope": "global-only"},
    {"solo.io/service-scope": "segment"},
    {"solo.io/service-scope": "cluster"},
    {"solo.io/service-scope": "global", "solo.io/service-takeover": "true"},
    {"solo.io/service-takeover": "true"},
    {"istio.io/global": "true"},
)


_all_labels = st.builds(lambda app, more: {"app": app, **more}, apps, _labels)


def _and(labels):
    return st.builds(operator.or_, _all_labels, labels)


@st.composite
def _meta(draw, space=spaces, name=names, annotations=({},), labels=_all_labels):
    """Return metadata. For a cluster-wide object, *space* gives ""."""
    chosen_space, chosen_name = draw(space), draw(name)
    return {
        "name": chosen_name,
        "uid": f"uid-{chosen_name}",
        "creationTimestamp": draw(one_of("2026-01-01T00:00:00Z", "2026-01-02T00:00:00Z")),
        "labels": draw(labels),
        "annotations": draw(one_of(*annotations)),
        **({"namespace": chosen_space} if chosen_space else {}),
    }


_CAPTURED = ({}, {"ambient.istio.io/redirection": "enabled"})
# The annotations by which the owner of a service or a namespace steers, restricts and names.
WISHES = tuple(
    {f"peering.peerd.io/{name}": value for name, value in notes.items()}
    for notes in (
        {"weights": "Kubernetes=1,east=1,west=3", "cluster-names": "true"},
        {"failover": "north,west", "min-ready": "2"},
        {"weights": "west=x", "allow-steering": "true"},
        {"export-to": "west", "cluster-names": "true"},
        {"export-to": "west north"},
        {"importers": "west"},
    )
)

_namespace_labels = st.builds(
    lambda network, segment: {**network, **segment},
    one_of({}, {"topology.istio.io/network": "net1"}, {"peerd.io/machines": "true"}),
    one_of({}, *({"admin.solo.io/segment": name} for name in SEGMENTS)),
)
# Alias templates. A resulting alias may match one service, several, or none.
_patterns = one_of(
    "{service}.{namespace}.alias.example",
    "{service}.alias.example",
    "{labels['team']}.alias.example",
    "{annotations['who']}.alias.example",
    "{service}.{namespace}.mesh.acme",
    "all.{places}",
)
_hosts = one_of(
    "h.example.org",
    "*.example.org",
    "n1.nsaaa.svc.cluster.local",
    "n1.nsaaa.mesh.internal",
    "n1.alias.example",
)
_listeners = tree(
    {
        "allowedRoutes": one_of(
            {"namespaces": {"from": "All"}},
            {"namespaces": {"from": "Selector", "selector": {"matchLabels": {"team": "x"}}}},
        )
    },
    port=one_of(15008, 15088),
    protocol=st.just("HBONE"),
)
_target_refs = st.builds(
    lambda space, name: {"kind": "Pod", "namespace": space, "name": name, "uid": f"uid-{name}"}, spaces, names
)
_zones = tree(**{"topology.kubernetes.io/zone": one_of("", "z1", "z2")})
_endpoints = tree({"targetRef": _target_refs}, addresses=st.lists(ips, max_size=2))
_gateway_ip = [{"type": "IPAddress", "value": "192.0.2.1"}]

TREES = {
    "Namespace": tree(
        metadata=_meta(
            st.just(""),
            all_spaces,
            ({}, {"networking.istio.io/traffic-distribution": "PreferClose"}, *WISHES),
            _and(_namespace_labels),
        )
    ),
    "Segment": tree(
        metadata=_meta(all_spaces, one_of(*SEGMENTS)),
        spec=tree(
            domain=one_of("mesh.acme", "mesh.acme", "mesh.beta", ""),
            aliases=st.lists(tree({"selector": _selectors}, pattern=_patterns), max_size=3),
        ),
    ),
    "Node": tree(metadata=tree(name=names, labels=_zones)),
    "Pod": tree(
        metadata=_meta(annotations=_CAPTURED),
        spec=tree(
            nodeName=names,
            serviceAccountName=apps,
            containers=one_of([], [{"ports": [{"name": "web", "containerPort": 9090, "protocol": "TCP"}]}]),
        ),
        status=tree(
            phase=one_of("Running", "Running", "Running", "Pending", "Succeeded"),
            podIPs=st.lists(tree(ip=ips), min_size=1, max_size=2),
            conditions=one_of([], [{"type": "Ready", "status": "True"}]),
        ),
    ),
    "Service": tree(
        metadata=_meta(
            annotations=(
                {},
                {"who": "me"},
                {"networking.istio.io/traffic-distribution": "PreferRegion"},
                *WISHES,
            )
        ),
        spec=tree(
            type=one_of("ClusterIP", "ClusterIP", "ExternalName"),
            clusterIPs=st.lists(ips, max_size=2),
            ports=one_of(
                [],
                [{"port": 80, "name": "http", "targetPort": 8080, "protocol": "TCP"}],
                [{"port": 80, "name": "http", "targetPort": "web", "protocol": "TCP"}],
            ),
            selector=one_of({}, {"app": "web"}, {"app": "db"}),
            publishNotReadyAddresses=st.booleans(),
        ),
    ),
    "ServiceExport": tree(metadata=_meta(annotations=({}, {}, *WISHES))),
    "ServiceEntry": tree(
        metadata=_meta(annotations=(*_CAPTURED, *_CAPTURED, *WISHES)),
        spec=tree(
            {"workloadSelector": st.just({"labels": {"app": "web"}})},
            hosts=st.lists(_hosts, max_size=2, unique=True),
            addresses=one_of([], ["240.0.0.1"], ["10.1.0.0/16"]),
            ports=one_of([], [{"number": 80, "name": "web", "protocol": "HTTP"}]),
            resolution=one_of("", "STATIC", "DNS", "NONE", "DYNAMIC_DNS"),
            endpoints=st.lists(
                tree({"labels": _labels, "weight": st.just(3)}, address=ips, network=one_of("", *NETWORKS)),
                max_size=2,
            ),
        ),
    ),
    "WorkloadEntry": tree(
        metadata=_meta(annotations=_CAPTURED),
        spec=tree(
            {"network": one_of(*NETWORKS), "ports": st.just({"http": 81})},
            address=st.one_of(ips, st.just("vm.example.org")),
            labels=_labels,
        ),
    ),
    "EndpointSlice": tree(
        metadata=_meta(labels=_and(tree(**{"kubernetes.io/service-name": names}))),
        addressType=one_of("IPv4", "FQDN"),
        endpoints=st.lists(_endpoints, max_size=2),
        ports=one_of([], [{"name": "http", "port": 8080, "protocol": "TCP"}]),
    ),
    "Gateway": tree(
        metadata=_meta(
            all_spaces,
            annotations=({}, {"ambient.istio.io/waypoint-inbound-binding": "PROXY/15088"}),
            labels=one_of({}, *({"topology.istio.io/network": name} for name in NETWORKS)),
        ),
        spec=tree(
            gatewayClassName=one_of("istio-waypoint", "istio-waypoint", "istio-remote", "istio-eastwest"),
            addresses=one_of([], _gateway_ip),
            listeners=st.lists(_listeners, max_size=2),
        ),
        status=tree(
            addresses=one_of([], _gateway_ip, _gateway_ip, [{"type": "Hostname", "value": "gw.example.org"}])
        ),
    ),
    "GatewayClass": tree(
        metadata=tree(
            name=st.just("istio-waypoint"),
            labels=tree(**{"istio.io/waypoint-for": one_of("service", "all", "workload")}),
        )
    ),
    "AuthorizationPolicy": tree(
        metadata=_meta(all_spaces),
        spec=tree({"selector": _selectors}, action=one_of("ALLOW", "DENY", "AUDIT")),
    ),
    "PeerAuthentication": tree(
        metadata=_meta(all_spaces),
        spec=tree(
            {
                "selector": _selectors,
                "portLevelMtls": one_of({"80": {"mode": "STRICT"}}, {"80": {"mode": "DISABLE"}}),
            },
            mtls=one_of({"mode": "STRICT"}, {"mode": "PERMISSIVE"}, {}),
        ),
    ),
    "ConfigMap": tree(
        metadata=st.just({"namespace": ROOT, "name": "istio"}),
        data=one_of(
            {},
            {"mesh": "trustDomain: other.local"},
            {"mesh": "discoverySelectors: [{matchLabels: {team: x}}]"},
            {"mesh": "rootNamespace: nsaaa"},
            {"mesh": "serviceEntryVisibility: {defaultVisibility: NAMESPACE}"},
        ),
    ),
}


def change(kind, tree):
    obj = msgspec.convert(tree, KINDS_BY_NAME[kind].type)
    return ObjectChange(kind, obj.key, obj)
