"""Finds the egress NetworkPolicies which say that their Pods call a Service.

Such a rule selects the Service's Pods by a label or, from outside, their namespace. A rule for the whole
cluster says nothing. The policy stands for its Pods, whether they run or not, so a Job's start moves no call.
"""

from collections.abc import Iterator, Sequence
from itertools import islice, product

from msgspec.structs import replace

from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.inputs import Inputs
from peerd.derive.labels import Labels, Selection, SelectorIndex, contains, freeze
from peerd.derive.local.services import ServiceInfo
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.network.ends import Ends
from peerd.derive.network.rules import NAMESPACE_NAME, Direction, End, is_peer, is_port, restricts
from peerd.model import keys
from peerd.model.kube.meta import LabelSelector
from peerd.model.kube.networking import NetworkPolicy, NetworkPolicyPeer
from peerd.model.record import Record

_ANYWHERE = ""  # as a namespace
_MOST_CALLERS = 16  # of one policy


class _Entry(Record, frozen=True):
    """An entry of an egress rule's `to`."""

    home: str
    callers: LabelSelector
    called: NetworkPolicyPeer


class NamingPolicies:
    """*lasting* has the ambient Pods that belong to no Job, by namespace."""

    def __init__(
        self, engine: Engine, inputs: Inputs, ends: Ends, lasting: Collection[str, tuple[End, ...]]
    ) -> None:
        self._ends, self._namespaces, self._lasting = ends, inputs.namespaces, lasting
        entries = engine.derive_many("egress rules that name Pods", inputs.network_policies, self._entries)
        self._naming = SelectorIndex(engine, "such rules by selector", (entries,), _selection)

    def callers(self, ctx: Context, info: ServiceInfo) -> list[End]:
        """Return Pods that stand for those of the policies that name a Service's Pods."""
        ends, namespace, found = self._ends, info.object.namespace, set[End]()
        servers = [ends.of_group(ctx, group) for group in ends.of_service(ctx, info.key)]
        for server, scope in product(servers, (namespace, _ANYWHERE)):
            for entry in self._naming.find(ctx, scope, dict(server.labels)):
                is_by_label = _names(entry.called.pod_selector)
                if (is_by_label or entry.home != namespace) and is_peer(entry.called, entry.home, server, ""):
                    pods = (ends.of_pods(ctx, entry.home, "*", own) for own in labels_of(entry.callers))
                    found.update(end for end in pods if self._may_call(ctx, end, server, info.selector))
        return sorted(found, key=lambda end: (end.namespace, end.labels))

    def _may_call(self, ctx: Context, caller: End, server: End, selector: Labels) -> bool:
        """Leave out the Service's own Pods, and those that its ingress policies surely drop."""
        if selector and caller.namespace == server.namespace and contains(dict(caller.labels), selector):
            return False
        drops = self._ends.drops(ctx, replace(caller, has_more_labels=True), server)
        return all(drop.direction is Direction.EGRESS for drop in drops)

    def _entries(self, ctx: Context, key: str, policy: NetworkPolicy) -> dict[tuple[str, int], _Entry]:
        home, callers = policy.metadata.namespace, policy.spec.pod_selector
        rules = policy.spec.egress if restricts(policy, Direction.EGRESS) else ()
        named = [
            _Entry(home, callers, peer)
            for rule in rules
            if not rule.ports or any(is_port(port, HBONE_PORT, End("")) for port in rule.ports)
            for peer in rule.peers
            if _names(peer.pod_selector) or _names(peer.namespace_selector)
        ]
        is_used = named and self._selects_ambient_pods(ctx, home, callers)
        return {(key, at): entry for at, entry in enumerate(named)} if is_used else {}

    def _selects_ambient_pods(self, ctx: Context, namespace: str, selector: LabelSelector) -> bool:
        """Other Pods reach no peer. Waypoints and ingress gateways are judged by their routes."""
        facts = ctx.get(self._namespaces, namespace)
        labels = (facts.labels if facts else {}) | selector.match_labels
        if keys.GATEWAY_NAME in labels:
            return False
        return labels.get(keys.DATAPLANE_MODE) == "ambient" or any(
            selector.matches(dict(end.labels)) for end in ctx.find(self._lasting, namespace)
        )


def _names(selector: LabelSelector | None) -> bool:
    """Return whether a selector asks for some value of a label."""
    return selector is not None and (
        bool(selector.match_labels) or any(each.operator == "In" for each in selector.match_expressions)
    )


def _selection(entry: _Entry) -> Selection:
    namespaces, pods = entry.called.namespace_selector, entry.called.pod_selector or LabelSelector()
    scope = entry.home if namespaces is None else namespaces.match_labels.get(NAMESPACE_NAME, _ANYWHERE)
    return scope, freeze(pods.match_labels)


def labels_of(selector: LabelSelector) -> Iterator[Labels]:
    """Yield the labels of Pods that have only what *selector* asks for."""
    asked = [each for each in selector.match_expressions if each.operator in {"In", "Exists"}]
    choices: list[Sequence[tuple[str, str]]] = [
        [(to.key, value) for value in to.values or ("",)] for to in asked
    ]
    for pairs in islice(product(*choices), _MOST_CALLERS):
        yield freeze(dict(pairs) | selector.match_labels)
