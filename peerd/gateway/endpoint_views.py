"""Order endpoints by their distance from a gateway."""

from collections.abc import Iterable
from weakref import WeakValueDictionary

from peerd.derive.gateways.gateway_endpoints import ranked
from peerd.derive.local.pod_facts import node_locality
from peerd.gateway.envoy_clusters import encode_endpoints
from peerd.model import keys
from peerd.model.address import Locality, parse_locality
from peerd.model.changes import ObjectChange
from peerd.model.gateway_config import PLACE, GatewayEndpoints, GatewayLocation
from peerd.model.kube.core import Node as KubeNode
from peerd.model.kube.core import Pod
from peerd.model.kube.meta import ObjectKey
from peerd.model.resource import Resource
from peerd.xds.core.messages import Node
from peerd.xds.core.rules import View


class GatewayPlaces:
    """The places where gateways' Pods run. `apply` receives the same changes that derivation receives."""

    def __init__(self) -> None:
        self._pods: dict[ObjectKey, str] = {}  # the node of each Pod
        self._nodes: dict[str, Locality] = {}

    def apply(self, changes: Iterable[ObjectChange]) -> None:
        for change in changes:
            value = change.object
            if change.kind == "Pod":
                if isinstance(value, Pod) and keys.GATEWAY_NAME in value.metadata.labels:
                    self._pods[change.key] = value.spec.node_name
                else:
                    self._pods.pop(change.key, None)
            elif change.kind == "Node":
                place = node_locality(value) if isinstance(value, KubeNode) else None
                if place is None:
                    self._nodes.pop(change.key.name, None)
                else:
                    self._nodes[change.key.name] = place

    def of(self, node: Node) -> GatewayLocation:
        name = self._pods.get(ObjectKey(node.text("NAMESPACE"), node.text("NAME")), "")
        place = node.text(PLACE)
        if place:
            return GatewayLocation(parse_locality(place), name)
        return GatewayLocation(self._nodes.get(name, Locality()), name)


class GatewayViews:
    """The endpoints in the order of their distance, for each place where gateways run.

    Only services that prefer nearby endpoints need this order. The view of a place is built on first request,
    and then cached.
    """

    def __init__(self, places: GatewayPlaces) -> None:
        self._places = places
        self._endpoints: dict[str, GatewayEndpoints] = {}
        # Only the xDS streams hold strong references to views. So a view is freed when no gateway runs in its
        # place any more.
        self._views: WeakValueDictionary[GatewayLocation, _View] = WeakValueDictionary()

    def put(self, name: str, endpoints: GatewayEndpoints | None) -> None:
        if endpoints is not None and endpoints.prefers:
            self._endpoints[name] = endpoints
        else:
            self._endpoints.pop(name, None)

    def view(self, node: Node) -> View | None:
        """Return the view of a replica, or None if its place is not known."""
        here = self._places.of(node)
        if here == GatewayLocation():
            return None
        view = self._views.get(here)
        if view is None:
            view = self._views[here] = _View(here, self._endpoints)
        return view


class _View:
    def __init__(self, here: GatewayLocation, endpoints: dict[str, GatewayEndpoints]) -> None:
        self._here = here
        self._endpoints = endpoints
        self._cache: dict[str, tuple[GatewayEndpoints, Resource]] = {}

    def __call__(self, resource: Resource) -> Resource:
        endpoints = self._endpoints.get(resource.name)
        if endpoints is None:
            self._cache.pop(resource.name, None)
            return resource
        cached = self._cache.get(resource.name)
        if cached is None or cached[0] is not endpoints:
            cached = self._cache[resource.name] = (endpoints, encode_endpoints(ranked(endpoints, self._here)))
        return cached[1]
