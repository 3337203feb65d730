"""Lets our Services select the Pods of peers on our network (`--mode=addon`).

The WorkloadEntry of such a Pod cannot be hidden: each Service whose selector matches gets it. So it has the
labels of a selector only if the Pod serves all these Services.
"""

from msgspec.structs import replace

from peerd.derive import labels
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.generated.placement import Placement
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.problems import keyed
from peerd.model.address import Workload
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.addon import AddonProblem
from peerd.model.record import Record


class SelectedPod(Record, frozen=True):
    """What the WorkloadEntry of a peer's Pod needs to be an endpoint of our *services*."""

    services: frozenset[str] = frozenset()
    selector: labels.Labels = ()
    ports: tuple[tuple[str, int], ...] = ()
    problems: dict[str, Diagnostic] = {}


class SelectedPods:
    """`table` is keyed by the uids of *workloads*."""

    def __init__(
        self, engine: Engine, given: GivenNames, *, placement: Placement, workloads: Collection[str, Workload]
    ) -> None:
        self._hostnames = given.hostnames
        self._placement = placement
        self.table = engine.derive("selected Pods of peers", workloads, self._select)
        self.diagnostics = engine.derive_many(
            "withheld Pods of peers", self.table, lambda _ctx, _uid, pod: pod.problems
        )

    def _select(self, ctx: Context, _uid: str, workload: Workload) -> SelectedPod | None:
        served = {each.service: each.ports for each in workload.services if workload.addresses}
        chosen: dict[str, str] = {}
        ports: dict[str, int] = {}
        services, problems = [], []
        for key, its_ports in served.items():
            info = ctx.get(self._hostnames.table, key)
            if info is None or not self._placement.is_selectable(ctx, info):
                continue
            wanted = chosen | dict(info.selector)
            matching = self._hostnames.selecting.find(ctx, workload.namespace, wanted)
            others = [each for each in matching if each.key not in served]
            if not chosen.items() <= wanted.items():  # two selectors need other values of one label
                others = self._hostnames.selecting.find(ctx, workload.namespace, chosen)
            if other := min((f"{each.source} {each.object}" for each in others), default=""):
                about = info.service.hostname, workload.cluster_id, other
                problem = AddonProblem.SelectorsOverlap(info.where, "spec.selector", *about)
                problems.append(replace(problem, clusters=(workload.cluster_id,)))
                continue
            chosen = wanted
            services.append(key)
            targets = {each.service_port: each.target_port for each in its_ports}
            for port, (name, target_name) in zip(info.service.ports, info.port_names, strict=True):
                target = targets.get(port.service_port, port.target_port)
                if target != port.target_port and (target_name or name):
                    ports[target_name or name] = target
        if not services and not problems:
            return None
        return SelectedPod(
            frozenset(services),
            labels.freeze(chosen),
            tuple(ports.items()),
            keyed(problems, workload.cluster_id),
        )
