"""Decide whether NetworkPolicies let one TCP connection pass. The status, `explain` and `join` ask here.

Facts may be missing, such as the address behind a host name. So an answer is True, False, or None if it
depends on what is not known.
"""

import ipaddress
from collections.abc import Callable, Iterable, Iterator, Sequence
from enum import StrEnum
from functools import lru_cache

from peerd.derive.labels import Labels
from peerd.derive.unknown_answers import all_of, any_of
from peerd.model.hop import HOP_PORT
from peerd.model.keys import GATEWAY_NAME
from peerd.model.kube.meta import LabelRequirement, LabelSelector
from peerd.model.kube.networking import IPBlock, NetworkPolicy, NetworkPolicyPeer, NetworkPolicyPort
from peerd.model.record import Record

NAMESPACE_NAME = "kubernetes.io/metadata.name"
"""The label that the API server gives every Namespace."""

PoliciesOf = Callable[[str], Iterable[NetworkPolicy]]
"""Returns the policies of a namespace."""


class Direction(StrEnum):
    """An entry of `policyTypes`."""

    EGRESS = "Egress"
    INGRESS = "Ingress"


class End(Record, frozen=True, order=True):
    """One end of a connection: equal Pods of this cluster, or without a namespace, a place outside it."""

    name: str  # for messages
    namespace: str = ""
    labels: Labels = ()
    namespace_labels: Labels | None = None  # None: only the name of the Namespace is known
    ports: tuple[tuple[str, int], ...] = ()  # the named TCP ports
    ranges: tuple[str, ...] = ()  # its addresses, or ranges that hold them; empty: they are not known
    has_more_labels: bool = False  # `labels` are only those that are known
    has_lasting_ranges: bool = True  # false for the Pod of a peer, whose successor has another address


Connection = tuple[End, End, int]
"""A source, a destination and its port."""


class Drop(Record, frozen=True):
    """A connection that the `policies` of one end do not allow. Unless `is_sure`, one of them may."""

    direction: Direction
    source: End
    destination: End
    port: int
    policies: tuple[NetworkPolicy, ...]
    is_sure: bool

    @property
    def ends(self) -> tuple[End, End]:
        """The end that the policies select, and the other one."""
        ends = self.source, self.destination
        return ends if self.direction is Direction.EGRESS else (ends[1], ends[0])


def find_drops(policies_of: PoliciesOf, source: End, destination: End, port: int) -> Iterator[Drop]:
    """Yield the drop by the source's egress rules, and that by the destination's ingress rules, if any."""
    for direction, own, other in (
        (Direction.EGRESS, source, destination),
        (Direction.INGRESS, destination, source),
    ):
        policies = policies_of(own.namespace) if own.namespace else ()
        selecting = [(each, selects(each, direction, own)) for each in policies]
        if not (isolating := tuple(each for each, is_selected in selecting if is_selected)):
            continue
        candidates = [pair for pair in selecting if pair[1] is not False]
        answers = {
            any_of(
                all_of((is_selected, _allows(each, direction, other, where, (port, destination))))
                for each, is_selected in candidates
            )
            for where in other.ranges or ("",)
        }
        if answers != {True}:
            yield Drop(direction, source, destination, port, isolating, is_sure=answers == {False})


def restricts(policy: NetworkPolicy, direction: Direction) -> bool:
    """Return whether *policy* restricts a direction of the Pods that it selects."""
    spec = policy.spec
    # The API server fills in this default, but a file may lack it.
    return direction in (
        spec.policy_types or (Direction.INGRESS, *([Direction.EGRESS] if spec.egress else []))
    )


def selects(policy: NetworkPolicy, direction: Direction, pods: End) -> bool | None:
    """Return whether *policy* restricts a direction of *pods*, which are in its namespace."""
    selector = policy.spec.pod_selector
    return restricts(policy, direction) and _matches(selector, pods.labels, has_more=pods.has_more_labels)


def admits_all_pods(policy: NetworkPolicy, destination: End, port: int) -> bool:
    """Return whether an ingress rule of *policy* opens a port to each Pod that the cluster could have."""
    everybody = LabelSelector()
    return any(
        not rule.peers
        or any(
            peer.namespace_selector == everybody == (peer.pod_selector or everybody) for peer in rule.peers
        )
        for rule in policy.spec.ingress
        if not rule.ports or any(is_port(entry, port, destination) for entry in rule.ports)
    )


def _allows(
    policy: NetworkPolicy, direction: Direction, other: End, where: str, target: tuple[int, End]
) -> bool | None:
    """Return whether a rule allows the *other* end in the range *where*, and the port of the *target*."""
    rules = policy.spec.egress if direction is Direction.EGRESS else policy.spec.ingress
    return any_of(
        not rule.peers
        or any_of(is_peer(peer, policy.metadata.namespace, other, where) for peer in rule.peers)
        for rule in rules
        if not rule.ports or any(is_port(entry, *target) for entry in rule.ports)
    )


def is_port(entry: NetworkPolicyPort, port: int, destination: End) -> bool:
    """Return whether an entry of a rule's `ports` matches *port*.

    A name stands for a port of the destination's containers, in an egress rule too.
    """
    if (entry.protocol or "TCP") != "TCP":
        return False
    if isinstance(entry.port, str):
        return (entry.port, port) in destination.ports
    return not entry.port or entry.port <= port <= (entry.end_port or entry.port)


def is_peer(peer: NetworkPolicyPeer, home: str, other: End, where: str) -> bool | None:
    """Selectors match only Pods of this cluster. Without a namespaceSelector, only those of *home*."""
    if peer.ip_block is not None:
        is_inside = _is_in_block(peer.ip_block, where)
        # Network plugins differ: on Cilium, an ipBlock matches no Pod of the cluster.
        return None if is_inside and other.namespace else is_inside
    if not other.namespace or (peer.namespace_selector is None and peer.pod_selector is None):
        return False
    in_namespace: bool | None = other.namespace == home
    if peer.namespace_selector is not None:
        labels = (*(other.namespace_labels or ()), (NAMESPACE_NAME, other.namespace))
        in_namespace = _matches(peer.namespace_selector, labels, has_more=other.namespace_labels is None)
    pods = peer.pod_selector or LabelSelector()
    return all_of((in_namespace, _matches(pods, other.labels, has_more=other.has_more_labels)))


def _matches(selector: LabelSelector, labels: Labels, *, has_more: bool) -> bool | None:
    known = dict(labels)
    if not has_more:
        return selector.matches(known)
    equal = (LabelRequirement(key, "In", (value,)) for key, value in selector.match_labels.items())
    return all_of(
        each.matches(known) if each.key in known else None for each in (*equal, *selector.match_expressions)
    )


def _is_in_block(block: IPBlock, where: str) -> bool | None:
    if not where:
        return True if block.cidr in {"0.0.0.0/0", "::/0"} and not block.excepted else None
    excepted = any_of(_holds(each, where) for each in block.excepted)
    return all_of((_holds(block.cidr, where), None if excepted is None else not excepted))


@lru_cache(maxsize=4096)
def _holds(outer: str, inner: str) -> bool | None:
    """Return whether the range *outer* holds all of *inner*, or None if it holds a part."""
    try:
        block, place = (ipaddress.ip_network(each, strict=False) for each in (outer, inner))
    except ValueError:
        return False
    if block.version != place.version or not block.overlaps(place):
        return False
    return True if block.prefixlen <= place.prefixlen else None


def ranges_of(addresses: Sequence[bytes]) -> tuple[str, ...]:
    """Return each of *addresses* as a range, such as `10.0.0.1/32`."""
    return tuple(str(ipaddress.ip_network(address)) for address in addresses)


OTHER_CLUSTERS = End("other clusters")
"""Load balancers and nodes change the source address, so it is never known."""


GATEWAY = "the east-west gateway"


def gateway_without_pods(namespace: str, name: str, namespace_labels: Labels | None = None) -> End:
    """Return what is known of an east-west gateway whose Pods cannot be seen."""
    return End(GATEWAY, namespace, ((GATEWAY_NAME, name),), namespace_labels, has_more_labels=True)


def peer_gateway(cluster: str, address: bytes | None) -> End:
    """Return the gateway of a peer. *address* is None if only a host name is known."""
    return End(f"the gateway of {cluster}", ranges=ranges_of([address] if address else []))


def peer_pod(cluster: str, addresses: Sequence[bytes] = ()) -> End:
    """Return a Pod of a peer on our network."""
    return End(f"the Pods of {cluster}", ranges=ranges_of(addresses), has_lasting_ranges=False)


def connections_to_gateways(
    caller: End, relays: Sequence[tuple[End, int]], gateways: Sequence[tuple[End, int]]
) -> list[Connection]:
    """Return the connections of a call to a peer's *gateways*. With the local hop, ours are the *relays*."""
    sources = [relay for relay, _ in relays]
    onward = [(source, *gateway) for source in sources or [caller] for gateway in gateways]
    return [(caller, relay, HOP_PORT) for relay in sources] + onward
