"""Finds the addresses behind a waypoint that its namespace may not offer to other clusters.

The gateway can leave out one endpoint, but a waypoint calls them all. So one such address closes the service.
"""

from collections.abc import Iterator

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.services import SERVICE_ENTRY, ServiceInfo
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.problems import keyed, some_of
from peerd.model.address import Withheld, Workload
from peerd.model.diagnostic import Diagnostic
from peerd.model.mesh import API_SERVER
from peerd.model.problems.waypoints import ClosedProblem


class WaypointEndpoints:
    """`closed` has the problem of each such service, under its `<namespace>/<name>`."""

    def __init__(self, engine: Engine, given: GivenWorkloads) -> None:
        self._given = given
        written = engine.filter(
            "workloads whose address a user wrote", given.workloads, lambda each: "//Pod/" not in each.uid
        )
        forbidden = engine.derive_many("endpoints that peers may not reach", written, self._forbidden)
        self._by_service = engine.index("these endpoints by service", forbidden, lambda key, _why: key[:1])
        self.closed = engine.derive("services with such endpoints", given.global_services.scoped, self._check)
        self.diagnostics = engine.derive_many(
            "problems of endpoints behind waypoints", self.closed, lambda _c, _k, problem: keyed([problem])
        )

    def _forbidden(
        self, ctx: Context, uid: str, workload: Workload
    ) -> dict[tuple[str, str], tuple[str, bool]]:
        """Return, for each service of *workload*, its name and whether its address has another owner."""
        why = self._given.ownership.why_withheld(ctx, workload)
        if workload.hostname and self._is_foreign_host(ctx, workload.namespace, workload.hostname):
            why = Withheld.FOREIGN
        name = workload.workload_name or workload.name
        return {(entry.service, uid): (name, why is Withheld.FOREIGN) for entry in workload.services if why}

    def _is_foreign_host(self, ctx: Context, namespace: str, host: str) -> bool:
        """Return whether the cluster's DNS resolves *host* to the API server or into another namespace."""
        host = host.lower().rstrip(".")
        short = host.removesuffix(f".{self._given.settings.domain}")
        if short.endswith(".pod") or short == "localhost":  # the first can spell any address
            return True
        labels = short.removesuffix(".svc").split(".")
        name, space = labels[-2:] if len(labels) > 1 else (short, namespace)
        is_service = ctx.get(self._given.inputs.services, f"{space}/{name}") is not None
        return f"{space}/{name}" == API_SERVER or (is_service and space != namespace)

    def _check(self, ctx: Context, _key: str, scoped: ScopedService) -> Diagnostic | None:
        if scoped.definition is None or not scoped.waypoint:
            return None
        where = scoped.info.where
        for info in self._reached(ctx, scoped.info):
            namespace = info.object.namespace
            if str(info.object) == API_SERVER and info.source != SERVICE_ENTRY:
                return ClosedProblem.RouteToApiServer(where, "spec")
            found = ctx.find(self._by_service, info.key)
            if found and not self._given.rights.is_trusted(namespace):
                needed = f"{namespace}={'any' if any(is_foreign for _, is_foreign in found) else 'CIDR'}"
                names = some_of({name for name, _ in found})
                return ClosedProblem.WaypointAddressNotAllowed(where, "spec", names, needed)
        return None

    def _reached(self, ctx: Context, info: ServiceInfo) -> Iterator[ServiceInfo]:
        """Yield a service, and the backends of its routes."""
        yield info
        guarded = ctx.get(self._given.global_services.pairs.table, info.key)
        for host in () if guarded is None else guarded.backends:
            yield from ctx.find(self._given.hostnames.by_host, host)
