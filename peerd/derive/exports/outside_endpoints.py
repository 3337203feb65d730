"""How an istiod learns the endpoints of a global name that are outside the mesh, such as a managed database.

The name's ServiceEntry cannot select them, so it lists them. Peers reach them through our waypoint.
"""

from msgspec.structs import replace

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.service_entries import is_wildcard, most_endpoints
from peerd.derive.local.services import SERVICE, ServiceInfo
from peerd.derive.names.per_pod_names import is_whole_export
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.problems import keyed
from peerd.model.diagnostic import Diagnostic
from peerd.model.generated import Outside
from peerd.model.kube.istio import ServiceEntry, WorkloadEntrySpec
from peerd.model.problems.istiod import IstiodProblem
from peerd.model.protection import Protection

_BY_DNS = frozenset({"DNS", "DNS_ROUND_ROBIN"})


class OutsideEndpoints:
    """`table` is keyed by the `<namespace>/<name>` of a service."""

    def __init__(self, engine: Engine, given: GivenWorkloads) -> None:
        self._settings = given.settings
        self._entries = given.entries.admitted
        self._kinds = given.kinds.kinds
        services = engine.filter(
            "services that may be outside", (given.global_services.scoped,), self._counts
        )
        self.table = engine.derive("endpoints outside the mesh", services, self._outside)
        self._lost = engine.derive(
            "global names without our endpoints", services, self._check, joined=(self.table,)
        )
        self.diagnostics = engine.derive_many(
            "problems of endpoints outside", self._lost, lambda _ctx, _key, problem: keyed([problem])
        )

    def close_unknown(
        self, ctx: Context, scoped: ScopedService, told: Protection, local_host: str
    ) -> Protection:
        """Close, for peers, the names by which our proxies find no endpoint."""
        if scoped.definition is None or not self._counts(scoped):
            return told
        hosts = set(told.closed)
        if scoped.info.service.hostname != local_host:
            hosts.add(local_host)  # a ServiceEntry has no ordinary name
        if ctx.get(self._lost, str(scoped.info.object)):
            hosts |= {scoped.definition.host, *scoped.aliases}
        return replace(told, closed=tuple(sorted(hosts)))

    def _counts(self, scoped: ScopedService) -> bool:
        """Return whether the proxies of an istiod answer for a service that may have no Pods."""
        info = scoped.info
        if not is_whole_export(scoped) or not scoped.has_global_names:
            return False
        may_lack_pods = info.source != SERVICE or (info.service.has_waypoint and not info.selector)
        return self._settings.mode.has_istiod and may_lack_pods

    def _outside(self, ctx: Context, key: str, scoped: ScopedService) -> Outside | None:
        info = scoped.info
        kinds = ctx.find(self._kinds, info.key)
        if not kinds or any(kind.has_ztunnel or kind.has_sidecar for kind in kinds):
            return None  # a copy of such an endpoint would be called without mutual TLS
        if info.source == SERVICE:
            # The waypoint dials what the ordinary name resolves to, so a changed slice needs no write.
            endpoint = WorkloadEntrySpec(address=info.service.hostname)
            return Outside("DNS", (endpoint,), maps_ports=not info.service.addresses)
        entry = ctx.get(self._entries, key)
        return None if entry is None else _of_entry(entry, info)

    def _check(self, ctx: Context, _key: str, scoped: ScopedService) -> Diagnostic | None:
        info = scoped.info
        if (
            scoped.definition is None
            or info.selector
            or ctx.same(self.table) is not None
            or not ctx.find(self._kinds, info.key)
        ):
            return None
        if scoped.reach.takeover:
            return IstiodProblem.GlobalNameNeedsSelector(info.where, "spec", scoped.definition.host)
        return IstiodProblem.EndpointsNotShared(info.where, "spec", scoped.definition.host)


def _of_entry(entry: ServiceEntry, info: ServiceInfo) -> Outside | None:
    spec, host = entry.spec, info.service.hostname
    endpoints = spec.endpoints[: most_endpoints(entry)]
    if spec.resolution not in _BY_DNS and not (spec.resolution == "STATIC" and endpoints):
        return None
    if not endpoints and not info.selector:
        if is_wildcard(host):
            return None
        endpoints = (WorkloadEntrySpec(address=host),)
    return Outside(spec.resolution, endpoints, spec.subject_alt_names)
