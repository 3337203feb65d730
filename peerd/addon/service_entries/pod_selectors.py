"""Decides which of a Service's Pods its global name has, in mode addon.

istiod gives a ServiceEntry's Pods all its ports, also those whose named `targetPort` they lack. So the entry
selects by further labels, which all Pods with the main port have. Of two ports with one named target, only
the first can look it up in each Pod. Where no selector is right, the Pods are *listed*
(local_weights/listed_pods.py).
"""

import re
from collections import Counter
from collections.abc import Iterable, Sequence

from peerd.derive import labels
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.pod_facts import PodShape
from peerd.derive.local.services import SERVICE, ServiceInfo
from peerd.derive.names.generated_names import is_per_pod_or_cluster
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.workloads.endpoints import pod_ports, ports_in, ready_services_of
from peerd.model.address import Port, Workload
from peerd.model.record import Record

# A release changes these labels. With them, its first new Pod could get all calls, or its new Pods none.
_PASSING = re.compile(r"hash|version|revision|chart|generation|pod-name|pod-index")


class PodSelector(Record, frozen=True):
    """How the ServiceEntry finds the Pods of a Service, if they differ in their ports."""

    selector: labels.Labels
    failing_ports: frozenset[int]  # a ready Pod serves them, but the selector leads them to others too
    targets: tuple[Port, ...]  # those of most ready Pods, if the Pods differ in a number
    needs_list: bool


class PodSelectors:
    """Keeps a `PodSelector` in `table` for each such Service, by `<namespace>/<name>`.

    The Pods of each named port are indexed in advance, so that a Job's start reads no other Service's Pods.
    """

    def __init__(self, engine: Engine, given: GivenWorkloads) -> None:
        self._kinds, self._endpoints = given.kinds, given.endpoints
        scoped = (given.global_services.scoped,)
        named = engine.filter("global names with a named target port", scoped, self._may_lack_ports)
        self._named = engine.distinct("their ordinary names", (named,), lambda to: [to.info.key])
        shapes = engine.while_any(named, given.kinds.shapes)
        members = engine.derive_many("shapes behind named ports", shapes, self._by_service)
        self._shapes = engine.index("shapes of Pods by service", members, lambda key, _shape: key[:1])
        self._ready = engine.index(
            "ready Pods behind named ports", given.workloads, ready_services_of, wanted=self._named
        )
        uneven = engine.derive("global names whose Pods differ in ports", named, self._if_uneven)
        self.table = engine.derive("selectors of entries with uneven Pods", uneven, self._selector)

    def to_list(self, ctx: Context, info: ServiceInfo) -> list[Workload]:
        """Return the ready Pods with the main port, and the older Pods of their Deployments.

        Without these, the first Pod of a release that adds a port could get all calls.
        """
        main, ready = self._kinds.ready.main_port(ctx, info.key), ctx.find(self._ready, info.key)
        owners = {pod.workload_name for pod in ready if main in ports_in(pod, info.key)}
        return [pod for pod in ready if pod.workload_name in owners and ports_in(pod, info.key)]

    def _may_lack_ports(self, scoped: ScopedService) -> bool:
        info, definition = scoped.info, scoped.definition
        if not (definition and scoped.has_global_names) or is_per_pod_or_cluster(definition.name):
            return False
        return info.source == SERVICE and bool(info.selector) and info.has_named_port

    def _by_service(
        self, ctx: Context, _key: PodShape, shape: PodShape
    ) -> dict[tuple[str, PodShape], PodShape]:
        services = (entry.service for entry in ctx.ask(self._endpoints.pod, shape).services)
        return {(service, shape): shape for service in services if ctx.get(self._named, service)}

    def _if_uneven(self, ctx: Context, _key: str, scoped: ScopedService) -> ServiceInfo | None:
        info = scoped.info
        kinds = [kind.entry.ports for kind in ctx.find(self._kinds.kinds, info.key)]
        lacks_port = any(len(ports) < len(info.service.ports) for ports in kinds)
        return info if lacks_port or _renumbered(kinds) & _with_shared_target(info) else None

    def _selector(self, ctx: Context, _key: str, info: ServiceInfo) -> PodSelector:
        main, kinds = self._kinds.ready.main_port(ctx, info.key), ctx.find(self._kinds.kinds, info.key)
        ports = {
            shape: frozenset(port.service_port for port in pod_ports(info, shape.port_numbers()).ports)
            for shape in ctx.find(self._shapes, info.key)
        }
        selector, wanted = info.selector, [shape for shape in ports if main in ports[shape]]
        if wanted and not any(kind.is_machine for kind in kinds):
            others = [shape for shape in ports if main not in ports[shape]]
            selector = labels.freeze(dict(selector) | _only_of(wanted, others))
        selected = {ports[shape] for shape in ports if labels.contains(dict(shape.labels), selector)}
        served = frozenset[int]().union(*self._kinds.ready.ports(ctx, info.key))
        renumbered = _renumbered(kind.entry.ports for kind in kinds)
        misled = renumbered & _with_shared_target(info)
        strangers = {each for each in selected if main not in each}
        listed = self.to_list(ctx, info) if renumbered or strangers else []
        needs_list = bool(listed and (misled or strangers - {ports_in(pod, info.key) for pod in listed}))
        counts = Counter(
            to.ports for pod in listed if renumbered for to in pod.services if to.service == info.key
        )
        targets = max(sorted(counts), key=counts.__getitem__, default=())
        return PodSelector(selector, (served - served.intersection(*selected)) | misled, targets, needs_list)


def _renumbered(kinds: Iterable[Iterable[Port]]) -> frozenset[int]:
    """Return the ports whose target has different numbers in these *kinds* of Pods."""
    numbers = Counter(port.service_port for port in {port for ports in kinds for port in ports})
    return frozenset(port for port, count in numbers.items() if count > 1)


def _with_shared_target(info: ServiceInfo) -> frozenset[int]:
    """Return the ports whose named `targetPort` another port has too."""
    names = [name for _, name in info.port_names]
    pairs = zip(info.service.ports, names, strict=True)
    return frozenset(port.service_port for port, name in pairs if name and names.count(name) > 1)


def _only_of(wanted: Sequence[PodShape], others: Sequence[PodShape]) -> dict[str, str]:
    """Return a few lasting labels that all *wanted* Pods have, and that leave out most of the *others*."""
    common = set(wanted[0].labels).intersection(*(shape.labels for shape in wanted))
    chosen = {}
    for label in sorted(common, key=lambda label: (sum(label in to.labels for to in others), label)):
        if not _PASSING.search(label[0]) and any(label not in shape.labels for shape in others):
            chosen[label[0]] = label[1]
            others = [shape for shape in others if label in shape.labels]
    return chosen
