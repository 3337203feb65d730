"""Lists the Pods of a global name in WorkloadEntries, while no selector is right for them.

service_entries/pod_selectors.py decides that.

For example, the Pod of a migration Job has all labels of the servers, but not their port. Each server then
gets an entry like those for weights, with the weight 1 and its own ports. Once
these exist, the ServiceEntry selects them in place of the Pods.

A peer's call names only the global name, and the ztunnel of a listed Pod then takes the ServiceEntry's own
target port. So while the numbers differ, our gateways call only the Pods that have this one.
"""

from peerd.addon.local_weights.entries import Demand, LocalPod, Selector, selecting, subset_keys
from peerd.addon.routing.assignment import LocalWeights
from peerd.addon.service_entries.pod_selectors import PodSelector, PodSelectors
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.exports.label_subsets import LabelSubsets
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.names.generated_names import listed_host
from peerd.derive.objects.service_entries import EntrySelector
from peerd.derive.problems import keyed, some_of
from peerd.derive.workloads.endpoints import by_service
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.addon import AddonProblem


class ListedPods:
    """Keeps the entries to write in `demands`, by `<namespace>/<name>` of the Service.

    *entries* has the ports of each global name, and *weighted* the names whose Pods have entries anyway.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenWorkloads,
        selectors: PodSelectors,
        subsets: LabelSubsets,
        *,
        entries: Collection[str, EntrySelector],
        weighted: Collection[str, Demand],
    ) -> None:
        self._given, self._selectors, self._subsets = given, selectors, subsets
        self._entries, self._weighted = entries, weighted
        self.demands = engine.derive("demands for listed Pods", selectors.table, self._demand)

    def _demand(self, ctx: Context, service: str, selector: PodSelector) -> Demand | None:
        scoped = ctx.get(self._given.global_services.scoped, service) if selector.needs_list else None
        if scoped is None or scoped.definition is None:
            return None
        info, name, inputs = scoped.info, scoped.definition, self._given.inputs
        entry, weights = ctx.get(self._entries, name.key), ctx.get(self._weighted, name.key)
        if entry is None or (weights and Selector.SERVICE_ENTRY in weights.selectors):
            return None
        workloads = [by_service(pod)[info.key] for pod in self._selectors.to_list(ctx, info)]
        pods = [LocalPod(facts, pod) for pod in workloads if (facts := ctx.get(inputs.pods, pod.uid))]
        if len(pods) < len(workloads) or not all(pod.is_plain_ambient for pod in pods):
            return None
        demand = Demand(
            host=listed_host(service),
            service=info,
            target=None,
            pods=tuple(pods),
            weight=1,
            selectors=(Selector.SERVICE_ENTRY,),
            entry_ports=tuple((port.number, port.name) for port in entry.ports),
            subset_keys=subset_keys(self._subsets.of(ctx, name.namespace, name.host, None)),
            by_synthetic=False,
        )
        return None if selecting(ctx, self._given, demand, Selector.SERVICE_ENTRY) else demand

    def follow(
        self, engine: Engine, written: Collection[str, LocalWeights]
    ) -> tuple[Collection[str, frozenset[bytes]], Collection[str, Diagnostic]]:
        """Return the addresses that gateways must not call, by Service, and the warnings.

        *written* says what has become of the demands.
        """

        def with_other_numbers(ctx: Context, service: str, demand: Demand) -> frozenset[bytes] | None:
            selector, state = ctx.get(self._selectors.table, service), ctx.same(written)
            if selector is None or state is None or not state.replaces_pods:
                return None
            usual = {port.service_port: port.target_port for port in selector.targets}
            others = (
                pod
                for pod in demand.pods
                if any(usual.get(port, number) != number for port, number in pod.target_ports.items())
            )
            return frozenset(address for pod in others for address in pod.workload.addresses) or None

        def check(ctx: Context, service: str, selector: PodSelector) -> dict[str, Diagnostic]:
            scoped, ports = ctx.get(self._given.global_services.scoped, service), selector.failing_ports
            if not ports or scoped is None or scoped.definition is None:
                return {}
            for key, demands in (service, self.demands), (scoped.definition.key, self._weighted):
                demand, state = ctx.get(demands, key), ctx.get(written, key)
                if demand and state and state.is_granted and Selector.SERVICE_ENTRY in demand.selectors:
                    ports = frozenset(
                        to for to in ports if any(to not in pod.target_ports for pod in demand.pods)
                    )
            about = scoped.info.where, "spec.selector", scoped.definition.host, some_of(map(str, ports))
            return keyed([AddonProblem.PodsLackPort(*about)]) if ports else {}

        return (
            engine.derive(
                "listed Pods with other numbers", self.demands, with_other_numbers, joined=(written,)
            ),
            engine.derive_many("entries with Pods that lack a port", self._selectors.table, check),
        )
