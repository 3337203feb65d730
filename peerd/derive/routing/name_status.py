"""Which clusters serve each global name, for status and debug pages."""

from collections.abc import Iterable

from peerd.derive.combined.global_services import GlobalServices
from peerd.derive.incremental.engine import Collection, Context, Engine, Total
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.services import SERVICE
from peerd.derive.names.global_names import Definition
from peerd.derive.routing.decision import Routing
from peerd.derive.workloads.endpoints import takes_names
from peerd.limits import STATUS_NAMES
from peerd.model.address import Workload
from peerd.model.federation import FederatedName
from peerd.model.routing import ClusterRoute, Effect, Reason, effect_of

# The service's resource name, the Pods' owner (such as a Deployment), and whether the Pods have sidecars.
_OwnerKey = tuple[str, str, bool]


def _unreachable_owners(_uid: str, workload: Workload) -> Iterable[tuple[_OwnerKey, int]]:
    """Count the workload's owner once for each service in which gateways cannot reach the workload."""
    owner = workload.workload_name or workload.name
    return [
        ((entry.service, owner, workload.sidecar), 1)
        for entry in workload.services
        if not takes_names(workload, entry)
    ]


class NameStatus:
    """One FederatedName for each global name, under `<namespace>/<host>`."""

    def __init__(
        self,
        engine: Engine,
        *,
        global_services: GlobalServices,
        routing: Routing,
        unusual: Collection[str, tuple[ClusterRoute, ...]],
        without_ztunnel: Collection[str, Workload],
        sidecar_port: Collection[str, int],
    ) -> None:
        self._global_services = global_services
        self._routing = routing
        self._unusual = unusual
        self._sidecar_port = sidecar_port
        sums = engine.aggregate("sums of unreachable endpoints", (without_ztunnel,), _unreachable_owners)
        owners = engine.derive("owners of unreachable endpoints", sums, _owner)
        self._unreachable = engine.index("unreachable owners", owners, lambda key, _each: (key[0],))
        self.table = engine.derive(
            "status of names", global_services.definitions, self._status, joined=(unusual, routing.plans)
        )

    def _status(self, ctx: Context, key: str, definitions: tuple[Definition, ...]) -> FederatedName:
        first = definitions[0]
        service = f"{first.namespace}/{first.name}"
        # The clusters that serve a name appear only in a Service's status, not in a ServiceEntry's status.
        own = any(not each.peer and each.source == SERVICE for each in definitions)
        clusters = sorted({each.cluster for each in definitions if each.peer})
        scoped = ctx.get(self._global_services.scoped, service) if own else None
        unreachable: tuple[tuple[str, bool], ...] = ()
        if scoped is not None and scoped.info.service.waypoint is None:
            unreachable = ctx.find(self._unreachable, scoped.info.key)
        routes, plan = ctx.same(self._unusual) or (), ctx.same(self._routing.plans)
        is_passed_over = any(not each.peer and not each.route.is_called for each in routes)
        left_out = {each.cluster for each in routes if each.peer and not each.route.is_called}
        called = [cluster for cluster in clusters if cluster not in left_out]
        # Faults come first, and then parts, so that a long list still shows them.
        unusual = sorted(
            (each for each in routes if each.route.reason is not Reason.SERVING or each.route.part),
            key=lambda each: (each.route.effect is Effect.NONE, not each.route.part, each.cluster),
        )
        return FederatedName(
            service=service,
            host=first.host,
            own=own,
            clusters=tuple(clusters[: STATUS_NAMES.value]),
            others=len(clusters),
            outside=_names(unreachable, sidecar=False),
            sidecars=_names(unreachable, sidecar=True),
            passthrough=(ctx.get(self._sidecar_port, ONLY) or 0) > 0,
            here=bool(clusters)
            and not is_passed_over
            and self._routing.own(ctx, service, key) is Reason.SERVING,
            called=tuple(called[: STATUS_NAMES.value]),
            more_called=max(0, len(called) - STATUS_NAMES.value),
            unusual=tuple(unusual[: STATUS_NAMES.value]),
            effect=effect_of(routes),
            steered_by="" if plan is None else plan.author,
        )


def _owner(_ctx: Context, key: _OwnerKey, total: Total) -> tuple[str, bool] | None:
    return key[1:] if total.records else None


def _names(owners: Iterable[tuple[str, bool]], *, sidecar: bool) -> tuple[str, ...]:
    names = sorted(name for name, has_sidecar in owners if has_sidecar == sidecar)
    return tuple(names[: STATUS_NAMES.value])
