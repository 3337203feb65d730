"""Every label and annotation that peerd reads or writes.

Readers, the search for typos (derive/typos.py) and docs/reference/annotations.md all use this table.
"""

from collections.abc import Callable, Mapping
from functools import partial

from peerd.model import forms
from peerd.model import key_values as values
from peerd.model.audience import ClusterList, KnownCluster
from peerd.model.bridge import Callers
from peerd.model.differences import EXCUSES
from peerd.model.key import ANNOTATIONS, KEYS, LABELS, Key, Restriction, concerns_peerd

# Some objects count as kinds of their own. A key on a Namespace is the default for the services in it.
SYSTEM_NAMESPACE, LINK, EAST_WEST = "system Namespace", "istio-remote Gateway", "east-west Gateway"
SERVICES = ("Service", "ServiceEntry", "Namespace")

DISTRIBUTIONS = ("PreferNetwork", "PreferClose", "PreferRegion", "PreferSameZone", "PreferSameNode", "Any")
TO_NOBODY = "no other cluster gets the service"

_SKIPPED, _NO_MATCH = "that entry is ignored", "no certificate matches it"
_EXCUSE = forms.Form("|".join(EXCUSES), f"is not one of {', '.join(EXCUSES)}", "")
_GO_BOOLEAN = values.one_of("true", "false", "1", "0", "t", "f", any_case=True)
_SERVICE_TYPE = values.one_of("LoadBalancer", "NodePort", "ClusterIP", any_case=True)


def _label(name: str, parse: Callable[[str], object] = str, example: str = "") -> str:
    """Declare a label that the code uses by its name."""
    return Key[object](name, (), parse, "", example=example, place=LABELS).name


def _mark(name: str, *kinds: str, place: str = ANNOTATIONS) -> str:
    return Key(name, kinds, str, "", place=place).name


def relevant(annotations: Mapping[str, str]) -> dict[str, str]:
    """Drop the annotations of other programs: they may be large, and change often."""
    return {name: text for name, text in annotations.items() if concerns_peerd(name)}


def restrictions(*kinds: str) -> list[Key[object]]:
    return [key for key in _RESTRICTIONS if any(kind in key.kinds for kind in kinds)]


# fmt: off
# -- services --------------------------------------------------------------------------------------------

SCOPE = Key(
    "solo.io/service-scope", SERVICES, values.one_of("global", "global-only", "segment", "cluster"), "",
    "[Who can call the service](names.md): `global`, `global-only`, `segment` or `cluster`."
    " A ServiceEntry does not inherit it", example="global", place=LABELS, may_be_empty=False,
    restriction=Restriction("cluster", "the scope is cluster", "scope", harmless="(?i)(g[lo].*|true|)"))
TAKEOVER = Key(
    "solo.io/service-takeover", ("Service", "Namespace"), values.boolean, False,
    "In this cluster, the Service's own name [reaches all clusters](names.md)",
    example="true", place=LABELS, if_invalid="it means false")
EXPORT_TO: Key[ClusterList | None] = Key(
    "peering.peerd.io/export-to", SERVICES, values.clusters, None,
    "[The clusters that get the service](../optional/restricted-exports.md), or `*`, or `none`",
    example="east,north", may_be_empty=False,
    restriction=Restriction(ClusterList(), TO_NOBODY,
        "export|import(ers)?|expose|visib"
        "|shared?(to|with)|restrict|private|only|deny|exclude|allow(ed)?(clu|peer)"))
FAILOVER: Key[tuple[str, ...]] = Key(
    "peering.peerd.io/failover", SERVICES, values.failover, (),
    "[The order](../apps/steering.md) in which other clusters get the calls", example="west,north")
WEIGHTS: Key[tuple[tuple[str, int], ...]] = Key(
    "peering.peerd.io/weights", SERVICES, values.weights, (),
    "[Each cluster's share](../apps/steering.md) of the calls", example="east=90,west=10")
MIN_READY = Key(
    "peering.peerd.io/min-ready", SERVICES, values.count, 0,
    "A cluster with fewer ready Pods [shares its calls](../apps/steering.md) with the next", example="3")
ALLOW_STEERING = Key(
    "peering.peerd.io/allow-steering", (*SERVICES, LINK), values.one_of("true", "false"), "",
    "`true`: [a peer's annotations](where-calls-go.md#whose-annotations-count) may take calls from our"
    " ready Pods. `false`: they never count", example="true")
SPREAD_REQUESTS = Key(
    "peering.peerd.io/spread-requests", ("Service", "Namespace"), values.one_of("true", "false"), "",
    "`false`: Envoys get [one endpoint for each peer](probes.md#requests-over-a-peers-pods)",
    example="false")
DISTRIBUTION = Key(
    "networking.istio.io/traffic-distribution", SERVICES, values.one_of(*DISTRIBUTIONS, any_case=True), "",
    "[Which endpoints callers prefer](where-calls-go.md#distance)",
    example="PreferClose")
CLUSTER_NAMES = Key(
    "peering.peerd.io/cluster-names", SERVICES, values.boolean_in_any_case, False,
    "Adds [a name for this cluster's endpoints](../apps/stateful-services.md)."
    " A ServiceEntry does not inherit it",
    example="true")
MAY_DIFFER: Key[frozenset[str]] = Key(
    "peering.peerd.io/may-differ", SERVICES, values.set_of(_EXCUSE), frozenset(),
    "The [differences between clusters](differences.md) that are intended. With `authorization`, calls go to"
    " Pods that lack our policies",
    example="authorization,waypoint", if_invalid=_SKIPPED)
POLICY_GAPS = Key(
    "peering.peerd.io/policy-gaps", SERVICES, values.one_of("close", "allow"), "close",
    "`allow`: keep a name open although [it skips a policy](../apps/waypoints.md#accept-a-gap)."
    " Default: `close`",
    example="allow")
ROLLOUT_WINDOW = Key(
    "peering.peerd.io/rollout-window", SERVICES, partial(values.seconds, form=forms.WINDOW), 0,
    "How long waypoints [still count as equal](../apps/waypoints.md#allow-time-for-a-rollout)",
    example="10m", may_be_empty=False,
    # Each unreadable value ends the window, also `*` and the empty one.
    restriction=Restriction(0, "there is no rollout window", "rolloutwindow", harmless="(?!)"))
BRIDGE: Key[tuple[Callers, ...]] = Key(
    "peering.peerd.io/bridge", ("Service",), values.callers, (),
    "The service accounts that may call over [the bridge for sidecars](../optional/sidecars.md), or `*`",
    example="web/front,shop/*", may_be_empty=False, if_invalid="the bridge is closed")
INGRESS_UPSTREAM = Key(
    "peering.peerd.io/ingress-upstream", ("Ingress", "Gateway", "GatewayClass", "Service"),
    values.one_of("service", "local"), "",
    "What [an ingress that is not Istio's](../apps/ingress.md#tell-peerd-what-it-cannot-see) calls:"
    " the cluster IP (`service`), or on purpose only this cluster's Pods (`local`)", example="service")

# -- namespaces ------------------------------------------------------------------------------------------

IMPORTERS: Key[ClusterList | None] = Key(
    "peering.peerd.io/importers", (SYSTEM_NAMESPACE,), values.pinned_clusters, None,
    "[The clusters that may import](../optional/restricted-exports.md) from this one, or `*`, or `none`."
    " Without it, the linked clusters may",
    example="east,north=<SHA-256 of its CA's key>", may_be_empty=False,
    restriction=Restriction(
        ClusterList(), "no cluster may import from this one", "import|allow(ed)?(clu|peer)"))
LINKED_FROM: Key[tuple[KnownCluster, ...] | None] = Key(
    "peering.peerd.io/linked-from", (SYSTEM_NAMESPACE,), values.one_way_callers, None,
    "The clusters that [link to this one](../optional/restricted-exports.md#one-way-links) without a link"
    " back, or `none`", example="north=<SHA-256 of its CA's key>", may_be_empty=False,
    restriction=Restriction((), "no cluster may link to this one without a link back", "link(ed)?from", ""))
SIDECAR_PORT = Key(
    "peering.peerd.io/sidecar-port", (SYSTEM_NAMESPACE,), values.one_of("closed", "open"), "closed",
    "`open`: despite `importers`, every cluster may call sidecars through port 15443", example="open")
SEGMENT = Key(
    "admin.solo.io/segment", (SYSTEM_NAMESPACE,), str, "",
    "The cluster's [segment](../optional/segments.md)", example="blue", place=LABELS)
ALLOW_BRIDGES = Key(
    "peering.peerd.io/allow-bridges", ("AuthorizationPolicy",), values.boolean, False,
    "[Bridges](../optional/sidecars.md) may let callers past this policy", example="true")
MACHINES = Key(
    "peerd.io/machines", ("Namespace", SYSTEM_NAMESPACE), values.boolean, False,
    "The namespace may have [machines](../optional/machines.md)", example="true", place=LABELS)

# -- gateways --------------------------------------------------------------------------------------------

TRUST_DOMAIN = Key(
    "gateway.istio.io/trust-domain", (LINK, EAST_WEST), values.identity_part(forms.TRUST_DOMAIN), "",
    "The trust domain of the peer and its gateway. Default: ours",
    example="west.example", if_invalid=_NO_MATCH)
GATEWAY_ACCOUNT = Key(
    "gateway.istio.io/service-account", (LINK, EAST_WEST, "Gateway"), values.identity_part(forms.OBJECT), "",
    "The service account of the gateway",
    example="istio-eastwest", if_invalid=_NO_MATCH)
PEER_NAMESPACE = Key(
    "peering.peerd.io/system-namespace", (LINK,), values.identity_part(forms.NAMESPACE), "",
    "The namespace of the peer's control plane. Default: ours",
    example="istio-system", if_invalid=_NO_MATCH)
PEER_ACCOUNT = Key(
    "peering.peerd.io/service-account", (LINK,), values.identity_part(forms.OBJECT), "",
    "The service account of the peer's control plane. Default: `--peer-service-account`",
    example="peerd", if_invalid=_NO_MATCH)
ISSUER: Key[str | None] = Key(
    "peering.peerd.io/issuer-sha256", (LINK,), values.sha256, "",
    "The SHA-256 of the public key of the peer's CA. Set it if clusters share a trust domain",
    example="<64 hex digits from peerd certs show>",
    restriction=Restriction(None, "peerd does not connect", "issuer|sha256|^pin|fingerprint", harmless=""))
EXPIRE_AFTER = Key(
    "peering.peerd.io/expire-after", (LINK,), values.seconds, 86_400,
    "How long the services of a silent peer are kept, in `s`, `m`, `h` or `d`; `0` means for ever."
    " Default: 24 hours, and then for as long as the peer answers probes",
    example="10m", if_invalid="24h is used")
IMPORT_NAMESPACES: Key[frozenset[str] | None] = Key(
    "peering.peerd.io/import-namespaces", (LINK,), values.set_of(forms.NAMESPACE), None,
    "Only the services in these namespaces are imported", example="shop,sales", if_invalid=_SKIPPED,
    restriction=Restriction(frozenset(), "nothing is imported", "import|namespaces", harmless=""))
SEGMENT_DOMAINS: Key[frozenset[str]] = Key(
    "peering.peerd.io/segment-domains", (LINK,), values.set_of(forms.DOMAIN), frozenset(),
    "Domains for the peer's names, besides `mesh.internal` and those of our Segments",
    example="mesh.acme", if_invalid=_SKIPPED)
ALLOW_TAKEOVER = Key(
    "peering.peerd.io/allow-takeover", (LINK,), values.boolean, False,
    "The peer's services may also answer under their ordinary names here", example="true")
DRAINING_WEIGHT = Key(
    "solo.io/draining-weight", (LINK, EAST_WEST), values.percentage, 0,
    "The percentage of new connections to [take away from the cluster](../platform/drain.md)",
    example="100", if_invalid="nothing is drained")
DRAIN_GRACE = Key(
    "peering.peerd.io/drain-grace", (EAST_WEST,), values.seconds, 0,
    "With the draining weight 100, [open connections end](gateway.md#when-open-connections-end) after this"
    " time; `0` means never", example="30s", if_invalid="open connections continue")
MAX_CONNECTION_AGE = Key(
    "peering.peerd.io/max-connection-age", (EAST_WEST,), values.seconds, 0,
    "[Connections into this cluster end](gateway.md#when-open-connections-end) at this age; `0` means never",
    example="1h", if_invalid="open connections continue")
PREFERRED_SERVICE_TYPE = Key(
    "peering.solo.io/preferred-data-plane-service-type", (LINK,), _SERVICE_TYPE, "",
    "`NodePort`: prefer the nodes that the peer announces to the link's addresses", example="NodePort")
LOCAL_HOP = Key(
    "peering.peerd.io/local-hop", (EAST_WEST, LINK),
    values.one_of("true", "false", "per-link", any_case=True), "",
    "Calls to other clusters take [a local hop](../optional/local-hop.md) that retries."
    " With `per-link` on the east-west Gateway, only links with `true` do", example="true")
ISSUERS = Key[dict[str, int]](
    "peering.peerd.io/issuers", ("Service",), values.issuers, {},
    "peerd writes it on a gateway's Service: the [recent keys of our CA](gateway.md#the-local-hop)",
    example="0123456789abcdef" * 4)
SERVICE_TYPE = Key(
    "peering.solo.io/data-plane-service-type", (EAST_WEST,), _SERVICE_TYPE, "LoadBalancer",
    "The type of [the gateway's](gateway.md) Service. Default: `LoadBalancer`", example="NodePort")
# fmt: on

# -- of Istio and Kubernetes: peerd reads them as istiod does --------------------------------------------

REDIRECTION = Key("ambient.istio.io/redirection", (), str, "")
INBOUND_BINDING = Key("ambient.istio.io/waypoint-inbound-binding", (), str, "")
CANARY_WEIGHT = Key("istio.io/use-waypoint-canary-weight", (), str, "")
REGISTRATION_GROUP = Key("istio.io/autoRegistrationGroup", (), str, "")
HEALTH_CHECKS = Key("proxy.istio.io/health-checks-enabled", (), str, "")
DRY_RUN = Key("istio.io/dry-run", (), str, "")
ISTIO_EXPORT_TO = Key("networking.istio.io/exportTo", (), str, "")
ISTIO_GLOBAL = _label("istio.io/global", values.boolean, "true")
NETWORK = _label("topology.istio.io/network")
CLUSTER = _label("topology.istio.io/cluster")
REGION = _label("topology.kubernetes.io/region")
ZONE = _label("topology.kubernetes.io/zone")
SUBZONE = _label("topology.istio.io/subzone")
REVISION = _label("istio.io/rev")
DATAPLANE_MODE = _label("istio.io/dataplane-mode")
TUNNEL = _label("networking.istio.io/tunnel")
TLS_MODE = _label("security.istio.io/tlsMode")
AUTO_ALLOCATE = _label("networking.istio.io/enable-autoallocate-ip", _GO_BOOLEAN, "false")
WORKLOAD_NAME = _label("service.istio.io/workload-name")
USE_WAYPOINT = _label("istio.io/use-waypoint")
USE_WAYPOINT_NAMESPACE = _label("istio.io/use-waypoint-namespace")
CANARY = _label("istio.io/use-waypoint-canary")
CANARY_NAMESPACE = _label("istio.io/use-waypoint-canary-namespace")
WAYPOINT_FOR = _label("istio.io/waypoint-for", values.one_of("service", "workload", "all", "none"), "all")
INGRESS_USE_WAYPOINT = _label("istio.io/ingress-use-waypoint", _GO_BOOLEAN, "true")
GATEWAY_NAME = _label("gateway.networking.k8s.io/gateway-name")
GATEWAY_CLASS = _label("gateway.networking.k8s.io/gateway-class-name")
GATEWAY_MANAGED = _label("gateway.istio.io/managed")
EXPOSE_ISTIOD = _label("istio.io/expose-istiod")
GATEWAY_PORT = _label("networking.istio.io/gatewayPort")
SLICE_SERVICE = _label("kubernetes.io/service-name")
SLICE_MANAGED_BY = _label("endpointslice.kubernetes.io/managed-by")

# -- the Secret of the mirrors ---------------------------------------------------------------------------

SECOND_IDS = Key(
    "peerd.io/second-ids",
    ("Secret",),
    str,
    "",
    "The peers whose [mirrors](../platform/mirrors.md#the-ids) leave their id to a real remote secret,"
    " or `*`",
    example="west",
)
REPLACE_CREDENTIALS = Key(
    "peerd.io/replace-credentials",
    ("Secret",),
    str,
    "",
    "Each new value [replaces the token and the key](../platform/mirrors.md) of the mirrors",
    example="2",
)
MIRRORS_LABEL = _label("peerd.io/mirrors")

# -- marks that peerd and its commands put on objects ----------------------------------------------------

GENERATED_LABEL = _label("peerd.io/generated")
ENTRY_LABEL = _label("peering.peerd.io/entry")  # a generated ServiceEntry selects its WorkloadEntries by it
LOCAL_ENTRY_LABEL = _label("peering.peerd.io/entry-local")
INVENTORY_LABEL = _label("peerd.io/inventory")
SERVICE_LABEL = _label("peerd.io/service")  # the service that an instance or a task names in its tag
SEAL_LABEL = _label("peerd.io/inventory-seal")  # a hash of the entry's name, so that a copy is recognised
MACHINE = _mark("peerd.io/machine", "WorkloadEntry", "Service", "ServiceEntry", place=LABELS)
DOMAIN_LABEL = _mark("peerd.io/trusted-domain", "ConfigMap", place=LABELS)
DOMAINS_HASH = _label("peerd.io/trusted-domains")  # on a Pod: the list that it was started with
TEST_RUN = _label("peerd.io/test")
FOR_TESTS = _label("peerd.io/for-tests")
ENTRY_SERVICE = _mark("peering.peerd.io/service", "ServiceEntry")
ENTRY_CLUSTER = _mark("peering.peerd.io/cluster", "WorkloadEntry")
ENTRY_GATEWAY = _mark("peering.peerd.io/gateway", "WorkloadEntry")
ENTRY_TAKEOVER = _mark("peering.peerd.io/takeover", "ServiceEntry")
ENTRY_CLUSTERS = _mark("peering.peerd.io/clusters", "ServiceEntry")
ENTRY_ALIASES = _mark("solo.io/service-aliases")
LINK_REVISION = _mark("peering.peerd.io/revision", LINK)
SUBSET_RESERVATIONS = _mark("peering.peerd.io/subset-groups", "Service")  # subset_addresses.py
PRIVATE_BY_DEFAULT = _mark("peering.peerd.io/private-by-default", "Service", "Deployment")  # balancers.py
HAS_QUOTA = _mark(
    "peering.peerd.io/priority-quota", EAST_WEST
)  # its namespace admits Pods of system priority
REPLICAS_LEFT = _mark("peering.peerd.io/replicas", "Deployment")  # when its autoscaler was turned off

_RESTRICTIONS = [key for key in KEYS.values() if key.restriction is not None]
