"""The Pods of this cluster and the addresses of peers, as the ends of connections.

Equal Pods are one end without addresses, so these tables do not change when a Pod comes or goes (D3).
"""

from collections.abc import Iterable, Iterator

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.imports.gateway_addresses import hbone_port
from peerd.derive.imports.network_gateways import remote_network
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.labels import Labels, Selection, SelectorIndex, freeze
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.pod_facts import PodFacts, PodShape
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.network.rules import (
    GATEWAY,
    Direction,
    Drop,
    End,
    find_drops,
    gateway_without_pods,
    peer_gateway,
    peer_pod,
    ranges_of,
    selects,
)
from peerd.model.address import NetworkAddress
from peerd.model.kube.gateway import Gateway
from peerd.model.kube.networking import NetworkPolicy
from peerd.model.record import Record


class Group(Record, frozen=True, order=True):
    """Equal Pods to which NetworkPolicies apply."""

    shape: PodShape
    workload: str
    is_ambient: bool
    account: str


class PeerEnds(Record, frozen=True):
    """The gateways of one peer with their ports, and on our network its Pods, at unknown addresses."""

    gateways: tuple[tuple[End, int], ...]
    pods: End | None


class Ends:
    """`groups` has all Pods while any policy exists. `peers` are by link."""

    def __init__(self, engine: Engine, given: GivenWorkloads) -> None:
        self._given, inputs = given, given.inputs
        self._policies = engine.index(
            "network policies by namespace", inputs.network_policies, lambda _k, to: [to.metadata.namespace]
        )
        self._by_labels = SelectorIndex(
            engine, "network policies by selector", (inputs.network_policies,), _selection
        )
        self._selecting = engine.memo("network policies of equal Pods", self._find_selecting)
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
        self._gateways = engine.derive("our gateways as ends", given.info.gateways, self._own_gateways)
        self.peers = engine.derive("peers as ends", given.gateways.remote, self._peer, joined=(inputs.views,))

    def has_policies(self, ctx: Context) -> bool:
        return ctx.get(self._has_any, ONLY) is not None

    def drops(self, ctx: Context, source: End, destination: End, port: int = HBONE_PORT) -> list[Drop]:
        """Return only the sure drops, because a status must not blame a policy that may be right."""
        own = (end for end in (source, destination) if end.namespace)
        policies = {each.key: each for end in own for each in ctx.ask(self._selecting, end)}
        found = find_drops(
            lambda namespace: [policies[key] for key in sorted(policies) if key.namespace == namespace],
            source,
            destination,
            port,
        )
        return [each for each in found if each.is_sure]

    def policies_of(self, ctx: Context, pods: End) -> tuple[NetworkPolicy, ...]:
        """Return the policies that may select *pods*."""
        return ctx.ask(self._selecting, pods)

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

    def _find_selecting(self, ctx: Context, pods: End) -> tuple[NetworkPolicy, ...]:
        """Return the policies that may select *pods*. An edit of another one then costs them nothing more."""
        if pods.has_more_labels:
            candidates = ctx.find(self._policies, pods.namespace)
        else:
            found = self._by_labels.find(ctx, pods.namespace, dict(pods.labels))
            candidates = tuple(sorted(found, key=lambda policy: policy.metadata.name))
        return tuple(
            policy
            for policy in candidates
            if any(selects(policy, direction, pods) is not False for direction in Direction)
        )

    def _labels_of(self, ctx: Context, namespace: str) -> Labels | None:
        facts = ctx.get(self._given.inputs.namespaces, namespace)
        return None if facts is None else freeze(facts.labels)

    def _services(self, ctx: Context, _key: Group, group: Group) -> dict[tuple[str, Group], Group]:
        entries = ctx.ask(self._given.endpoints.pod, group.shape).services
        return {(entry.service, group): group for entry in entries}

    def _own_gateways(self, ctx: Context, _key: str, own: tuple[Gateway, ...]) -> tuple[tuple[End, int], ...]:
        return tuple((end, port) for to in own if (port := hbone_port(to)) for end in self._pods(ctx, to))

    def _pods(self, ctx: Context, gateway: Gateway) -> Iterator[End]:
        namespace, labelled = gateway.metadata.namespace, self._given.own_gateway.pods(ctx, gateway)
        pods = [pod for pod in labelled if not (pod.captured or pod.terminating or pod.host_network)]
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
        is_flat = network == given.mesh.of(ctx).network
        return PeerEnds(tuple(sorted(gateways)), peer_pod(cluster) if is_flat else None)


def _selection(policy: NetworkPolicy) -> Selection:
    return policy.metadata.namespace, freeze(policy.spec.pod_selector.match_labels)


def _groups(pod: PodFacts) -> Iterable[Group]:
    if pod.terminating or pod.host_network:
        return ()
    return (Group(pod.shape, pod.workload_name, pod.captured, pod.service_account),)
