"""What is known about a call: what each cluster's peerd serves, and the objects that the user may read."""

from collections.abc import Iterator, Mapping
from typing import Any

import msgspec

from peerd.model.audience import EVERYBODY
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import DEFAULT_DOMAIN
from peerd.model.mode import RunMode
from peerd.model.record import Record
from peerd.model.routing import PathQuality
from peerd.model.service_details import DETAILS, ServiceDetails

Tree = Mapping[str, Any]
"""A Kubernetes object, as the API server returns it."""


class Call(Record, frozen=True):
    """A call of the Pod `namespace`/`pod`. Without `pod`, the caller is any Pod in the mesh."""

    host: str  # a name in lower case, perhaps a short one, or an IP address
    port: int = 0  # 0: the first port of the service
    namespace: str = ""
    pod: str = ""
    headers: tuple[tuple[str, str], ...] = ()  # of an HTTP request, with `:method` and `:path`


class Share(Record, frozen=True):
    """One cluster's part in a global name, from the routing decision."""

    cluster: str
    link: str  # the key of its istio-remote Gateway; empty for the cluster that decides
    reason: str  # a `Reason`, or one that only a newer peerd knows
    text: str  # the end of a sentence that begins with the cluster's name
    called: bool = True
    weight: int = 0  # in mode addon: of all its endpoints together, for this caller


class LinkStatus(Record, frozen=True, rename="camel"):
    """A link to another cluster."""

    key: str
    cluster: str
    state: str = "live"
    error: str = ""
    unreachable: bool = False  # it does not answer probes
    lossy: bool = False
    quality: PathQuality | None = None  # of the path to its gateway


class Served(Record, frozen=True, rename="camel"):
    """What the ztunnels of a cluster hold about one call, and why: the page `/debug/call`.

    `addresses` and `policies` are the protobuf messages that ztunnels receive.
    """

    cluster: str
    network: str = ""
    trust_domain: str = ""  # empty: unknown
    domain: str = "cluster.local"
    global_domain: str = DEFAULT_DOMAIN
    global_names: bool = True
    only_asked_names: bool = False
    mode: RunMode = RunMode.STANDALONE
    root_namespace: str = ""
    placeholders: bool = False  # the certificates of its ztunnels have some
    ztunnel: str = ""  # the oldest version among the connected ztunnels
    addresses: tuple[bytes, ...] = ()
    policies: tuple[bytes, ...] = ()
    shares: tuple[Share, ...] = ()
    steered_by: str = ""  # the cluster whose annotations set the shares
    steered_with: str = ""  # these annotations, each with its object
    failure: str = ""  # why some calls to the name fail, by its status record
    importers: tuple[str, ...] = (EVERYBODY,)  # who may call this cluster at all
    links: tuple[LinkStatus, ...] = ()
    problems: tuple[Diagnostic, ...] = ()
    nearby: tuple[str, ...] = ()  # host names that the caller may have meant
    exported_to: tuple[str, ...] | None = None  # who gets this cluster's service, if not everybody
    refused_waypoints: tuple[tuple[str, str, str], ...] = ()  # at our gateway: host, cluster and identity
    # Each host behind our waypoint, with the clusters whose waypoints our gateway leads past it.
    granted_clusters: tuple[tuple[str, tuple[str, ...]], ...] = ()
    closed_ports: tuple[int, ...] = ()  # on these, our gateway leads nobody into the waypoint
    hop_obstacle: str = ""  # in mode addon: why Envoys call this name past the local hop
    gateways: tuple[str, ...] = ()  # the keys of the cluster's own east-west Gateways

    def link(self, cluster: str) -> LinkStatus | None:
        return next((link for link in self.links if link.cluster == cluster), None)

    def problems_of(self, *objects: str) -> list[Diagnostic]:
        return [problem for problem in self.problems if problem.object in objects]


class PodPort(Record, frozen=True, order=True):
    """A port of a Pod."""

    context: str
    namespace: str
    pod: str
    port: int


class Objects(Record, frozen=True):
    """Kubernetes objects by kind and namespace. A missing key means that they could not be read."""

    lists: Mapping[tuple[str, str], tuple[Tree, ...]] = {}
    system_namespace: str = "istio-system"
    ztunnel_nodes: frozenset[str] | None = None  # the nodes with a ready ztunnel; None: unknown
    dns_capture: bool | None = None
    listening: Mapping[PodPort, bool] = {}  # whether a test connection was accepted
    gateways: tuple[Tree, ...] = ()  # of the namespaces that may have links and east-west gateways
    other_policies: tuple[str, ...] = ()  # installed kinds of network policies that peerd cannot read

    def has(self, kind: str, namespace: str) -> bool:
        return (kind, namespace) in self.lists

    def has_services(self, namespace: str) -> bool:
        """Without their Pods, Services would seem to have no endpoints."""
        return self.has("Service", namespace) and self.has("Pod", namespace)

    def of(self, kind: str, namespace: str) -> tuple[Tree, ...]:
        return self.lists.get((kind, namespace), ())

    def get(self, kind: str, namespace: str, name: str) -> Tree | None:
        return next((tree for tree in self.of(kind, namespace) if tree["metadata"]["name"] == name), None)

    def with_namespace(self, tree: Tree) -> Iterator[Tree]:
        """Yield an object, and then the Namespace from which it inherits labels and annotations."""
        yield tree
        yield from self.of("Namespace", tree["metadata"]["namespace"])


def dig(tree: Tree | None, *path: str) -> Any:
    """Return a field of an object, or None if it is absent."""
    value: Any = tree
    for name in path:
        value = value.get(name) if isinstance(value, Mapping) else None
    return value


def condition(tree: Tree | None, kind: str) -> Tree:
    return next((each for each in dig(tree, "status", "conditions") or () if each["type"] == kind), {})


def details_of(service: Tree | None) -> ServiceDetails:
    """Return what the status of a Service says."""
    data = condition(service, DETAILS).get("message", "")
    try:
        return msgspec.json.decode(data, type=ServiceDetails)
    except msgspec.DecodeError:
        return ServiceDetails()
