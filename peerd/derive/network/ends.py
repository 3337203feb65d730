"""The Pods of this cluster and the addresses of peers, as the ends of connections.

Equal Pods are one end without addresses, so these tables do not change when a Pod comes or goes (D3).
"""

import ipaddress
from collections.abc import Iterable, Iterator

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.imports.entrances import hbone_port
from peerd.derive.imports.network_gateways import remote_network
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.labels import Labels, freeze
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.pod_facts import PodFacts, PodShape
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.network.rules import Drop, End, find_drops, ranges_of
from peerd.model.address import NetworkAddress, Workload
from peerd.model.keys import GATEWAY_NAME
from peerd.model.kube.gateway import Gateway
from peerd.model.record import Record

OTHER_CLUSTERS = End("other clusters")
"""Load balancers and nodes change the source address, so it is never known."""

GATEWAY = "the east-west gateway"


class Group(Record, frozen=True, order=True):
    """Equal Pods to which NetworkPolicies apply."""

    shape: PodShape
    workload: str
    is_ambient: bool


class PeerEnds(Record, frozen=True):
    """Where the calls to one peer go: its gateways with their ports, and on our network its Pods."""

    gateways: tuple[tuple[End, int], ...]
    pods: tuple[End, ...]


def gateway_without_pods(namespace: str, name: str, namespace_labels: Labels | None = None) -> End:
    """Return what is known of an east-west gateway whose Pods cannot be seen."""
    return End(GATEWAY, namespace, ((GATEWAY_NAME, name),), namespace_labels, has_more_labels=True)


def peer_gateway(cluster: str, address: bytes | None) -> End:
    """Return the gateway of a peer. *address* is None if only a host name is known."""
    return End(f"the gateway of {cluster}", ranges=ranges_of([address] if address else []))


class Ends:
    """`groups` has all Pods while any policy exists. `policies` are by namespace, and `peers` by link."""

    def __init__(self, engine: Engine, given: GivenWorkloads) -> None:
        self._given, inputs = given, given.inputs
        self.policies = engine.index(
            "network policies by namespace", inputs.network_policies, lambda _k, to: [to.metadata.namespace]
        )
        self._has_any = engine.distinct(
            "whether any policy exists", (inputs.network_policies,), lambda _: [ONLY]
        )
        self._has_any.common = True  # every shared service reads it
        groups = engine.distinct("groups of equal Pods", (inputs.pods,), _groups)
        self.groups = engine.derive(
            "equal Pods under policies", groups, lambda ctx, _key, to: to if self.has_policies(ctx) else None
        )
        members = engine.derive_many("services of equal Pods", self.groups, self._services)
        self._by_service = engine.index("equal Pods by service", members, lambda key, _group: key[:1])
        self._gateway_pods = engine.index("Pods of all Gateways", inputs.pods, _gateway_of)
        self._gateways = engine.derive("our gateways as ends", given.info.gateways, self._own_gateways)
        ranges = engine.aggregate("Pod ranges of peers", (inputs.imported_workloads,), _node_ranges)
        named = engine.derive("names of peers' Pod ranges", ranges, _range_text)
        self._ranges = engine.index("Pod ranges by link", named, lambda key, _range: key[:1])
        self.peers = engine.derive("peers as ends", given.gateways.remote, self._peer, joined=(inputs.views,))

    def has_policies(self, ctx: Context) -> bool:
        return ctx.get(self._has_any, ONLY) is not None

    def drops(self, ctx: Context, source: End, destination: End, port: int = HBONE_PORT) -> list[Drop]:
        """Return only the sure drops, because a status must not blame a policy that may be right."""
        found = find_drops(lambda namespace: ctx.find(self.policies, namespace), source, destination, port)
        return [each for each in found if each.is_sure]

    def of_service(self, ctx: Context, service: str) -> tuple[Group, ...]:
        """Return the Pods that the Service with the resource name *service* selects."""
        return ctx.find(self._by_service, service)

    def of_group(self, ctx: Context, group: Group) -> End:
        shape = group.shape
        return self.of_pods(ctx, shape.namespace, group.workload, shape.labels, shape.ports)

    def of_pods(
        self, ctx: Context, namespace: str, name: str, labels: Labels, ports: tuple[tuple[str, int], ...] = ()
    ) -> End:
        return End(f"{namespace}/{name}", namespace, labels, self._labels_of(ctx, namespace), ports)

    def gateways(self, ctx: Context) -> tuple[tuple[End, int], ...]:
        """Return the Pods of our east-west gateways, each with the port on which it takes calls."""
        return ctx.get(self._gateways, ONLY) or ()

    def _labels_of(self, ctx: Context, namespace: str) -> Labels | None:
        facts = ctx.get(self._given.inputs.namespaces, namespace)
        return None if facts is None else freeze(facts.labels)

    def _services(self, ctx: Context, _key: Group, group: Group) -> dict[tuple[str, Group], Group]:
        entries = ctx.ask(self._given.endpoints.pod, group.shape).services
        return {(entry.service, group): group for entry in entries}

    def _own_gateways(self, ctx: Context, _key: str, own: tuple[Gateway, ...]) -> tuple[tuple[End, int], ...]:
        return tuple((end, port) for to in own if (port := hbone_port(to)) for end in self._pods(ctx, to))

    def _pods(self, ctx: Context, gateway: Gateway) -> Iterator[End]:
        namespace, pods = gateway.metadata.namespace, ctx.find(self._gateway_pods, str(gateway.key))
        labels = self._labels_of(ctx, namespace)
        for pod in pods:
            yield End(GATEWAY, namespace, pod.shape.labels, labels, pod.shape.ports, ranges_of(pod.addresses))
        if not pods:
            yield gateway_without_pods(namespace, gateway.metadata.name, labels)

    def _peer(self, ctx: Context, key: str, link: Gateway) -> PeerEnds:
        given = self._given
        view = ctx.same(given.inputs.views)
        network, peer = remote_network(link, view), ctx.get(given.peers.table, key)
        cluster = (peer and peer.cluster) or link.metadata.name
        gateways = set()
        for each in given.gateways.present(ctx, key, network):
            place = each.address.destination
            address = place.address if isinstance(place, NetworkAddress) else None
            gateways.add((peer_gateway(cluster, address), each.address.hbone_mtls_port))
        pods: list[End] = []
        if network == given.mesh.of(ctx).network:
            name = f"the Pods of {cluster}"
            pods = [End(name, ranges=(each,)) for each in ctx.find(self._ranges, key)] or [End(name)]
        return PeerEnds(tuple(sorted(gateways)), tuple(pods))


def _groups(pod: PodFacts) -> Iterable[Group]:
    return () if pod.terminating or pod.host_network else (Group(pod.shape, pod.workload_name, pod.captured),)


def _gateway_of(_uid: str, pod: PodFacts) -> Iterable[str]:
    if pod.captured or pod.terminating or pod.host_network:
        return ()
    return [f"{pod.shape.namespace}/{value}" for key, value in pod.shape.labels if key == GATEWAY_NAME]


def _node_ranges(key: tuple[str, str], workload: Workload) -> Iterable[tuple[tuple[str, bytes], int]]:
    """Count a Pod of a peer under the start of its address: the /24 or /64 that its node usually has."""
    return [((key[0], address[: 3 if len(address) == 4 else 8]), 1) for address in workload.addresses[:1]]


def _range_text(_ctx: Context, key: tuple[str, bytes], _total: object) -> str:
    start = key[1]
    return str(ipaddress.ip_network((start.ljust(4 if len(start) == 3 else 16, b"\0"), 8 * len(start))))
