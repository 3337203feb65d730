"""Keeps the Pods that lack a Service's main port out of its global name, in mode addon.

istiod gives a ServiceEntry's Pods all its ports, also those whose named `targetPort` they lack. So the entry
selects by further labels, which all Pods with the main port have.
"""

import re
from collections.abc import Sequence

from peerd.derive import labels
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.pod_facts import PodFacts, PodShape
from peerd.derive.local.services import SERVICE
from peerd.derive.names.narrow_names import is_narrow
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.problems import keyed, some_of
from peerd.derive.workloads.endpoints import pod_ports
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.addon import AddonProblem
from peerd.model.record import Record

# A release changes these labels. With them, its first new Pod could get all calls, or its new Pods none.
_PASSING = re.compile(r"hash|version|revision|chart|generation|pod-name|pod-index")
_State = tuple[PodShape, bool]  # equal Pods, and whether they are ready


class PodSelector(Record, frozen=True):
    """How the ServiceEntry selects the Pods of a Service, if some of them lack a port."""

    selector: labels.Labels
    failing_ports: frozenset[int]  # a ready Pod serves them, but not each selected one


class PodSelectors:
    """Keeps a `PodSelector` in `table` for each such Service, by `<namespace>/<name>`."""

    def __init__(self, engine: Engine, given: GivenWorkloads) -> None:
        self._kinds, self._scoped = given.kinds, given.global_services.scoped
        self._is_addon, self._endpoints = given.settings.mode.has_istiod, given.endpoints
        named = engine.filter("global names with a named target port", (self._scoped,), self._may_lack_ports)
        uneven = engine.derive("global names with Pods that lack a port", named, self._if_pods_lack_ports)
        pods = engine.while_any(uneven, given.inputs.pods)
        states = engine.distinct("shapes of Pods, ready or not", (pods,), _shape_and_readiness)
        self._namespaces = engine.distinct(
            "namespaces with uneven Pods", (uneven,), lambda to: [to.info.object.namespace]
        )
        members = engine.derive_many("services of these shapes", states, self._by_service)
        self._shapes = engine.index("shapes of Pods by service", members, lambda key, _state: key[:1])
        self.table = engine.derive("selectors of entries with uneven Pods", uneven, self._selector)
        self.diagnostics = engine.derive_many("entries that select such Pods", self.table, self._check)

    def _may_lack_ports(self, scoped: ScopedService) -> bool:
        info, definition = scoped.info, scoped.definition
        if not (self._is_addon and definition and scoped.has_global_names) or is_narrow(definition.name):
            return False
        return info.source == SERVICE and bool(info.selector) and any(name for _, name in info.port_names)

    def _if_pods_lack_ports(self, ctx: Context, _key: str, scoped: ScopedService) -> ScopedService | None:
        kinds, ports = ctx.find(self._kinds.kinds, scoped.info.key), len(scoped.info.service.ports)
        return scoped if any(len(kind.entry.ports) < ports for kind in kinds) else None

    def _by_service(self, ctx: Context, _key: _State, state: _State) -> dict[tuple[str, _State], _State]:
        if ctx.get(self._namespaces, state[0].namespace) is None:
            return {}
        return {(entry.service, state): state for entry in ctx.ask(self._endpoints.pod, state[0]).services}

    def _selector(self, ctx: Context, _key: str, scoped: ScopedService) -> PodSelector:
        info = scoped.info
        states = ctx.find(self._shapes, info.key)
        first = self._kinds.ready.main_port(ctx, info.key)
        ports = {
            shape: frozenset(port.service_port for port in pod_ports(info, shape.port_numbers()).ports)
            for shape, _ in states
        }
        selector = info.selector
        main = {state for state in states if first in ports.get(state[0], ())}
        if not any(kind.is_machine for kind in ctx.find(self._kinds.kinds, info.key)):
            # A Pod that is not ready yet stays selected, unless that would let the others in.
            for wanted in [shape for shape, _ in main], [shape for shape, is_ready in main if is_ready]:
                others = [
                    to
                    for to in ports
                    if first not in ports[to] and labels.contains(dict(to.labels), selector)
                ]
                selector = labels.freeze(dict(selector) | _only_of(wanted, others)) if wanted else selector
        served = frozenset[int]().union(*self._kinds.ready.ports(ctx, info.key))
        selected = (ports[shape] for shape in ports if labels.contains(dict(shape.labels), selector))
        return PodSelector(selector, served - served.intersection(*selected))

    def _check(self, ctx: Context, key: str, pods: PodSelector) -> dict[str, Diagnostic]:
        scoped = ctx.get(self._scoped, key)
        if not pods.failing_ports or scoped is None or scoped.definition is None:
            return {}
        ports = some_of(map(str, pods.failing_ports))
        return keyed(
            [AddonProblem.PodsLackPort(scoped.info.where, "spec.selector", scoped.definition.host, ports)]
        )


def _shape_and_readiness(pod: PodFacts) -> list[_State]:
    return [] if pod.terminating else [(pod.shape, pod.healthy)]


def _only_of(wanted: Sequence[PodShape], others: Sequence[PodShape]) -> dict[str, str]:
    """Return a few lasting labels that all *wanted* Pods have, and that leave out most of the *others*."""
    common = set(wanted[0].labels).intersection(*(shape.labels for shape in wanted))
    chosen = {}
    for label in sorted(common, key=lambda label: (sum(label in to.labels for to in others), label)):
        if not _PASSING.search(label[0]) and any(label not in shape.labels for shape in others):
            chosen[label[0]] = label[1]
            others = [shape for shape in others if label in shape.labels]
    return chosen
