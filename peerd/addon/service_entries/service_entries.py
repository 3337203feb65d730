"""Adds to the generated ServiceEntries what istiod needs to serve them, and warns where it cannot.

No two hostnames share an entry, because each changes between local Pods and its synthetic waypoint on its
own.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from peerd.addon.routing.tables import IstiodTables
from peerd.addon.service_entries.pod_selectors import PodSelectors
from peerd.derive.addresses import GLOBAL_POOL, choose_allocation
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.services import SERVICE, SERVICE_ENTRY, ServiceInfo
from peerd.derive.names.global_names import GlobalName
from peerd.derive.objects.placement import EntryPlacement
from peerd.derive.objects.service_entries import (
    HTTP_PROTOCOLS,
    MOST_PORTS,
    EntryGroup,
    EntryHost,
    GlobalServiceEntries,
    own_ports,
)
from peerd.derive.problems import keyed
from peerd.model import keys
from peerd.model.address import ip_text
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import FederatedPort
from peerd.model.generated import GeneratedPort, GeneratedServiceEntry
from peerd.model.keys import DISTRIBUTION
from peerd.model.problems.istiod import IstiodProblem
from peerd.routing.steering_plan import SteeringPlan

_UNKNOWN_TO_ISTIOD = {"prefernetwork", "preferregion"}


class IstiodServiceEntries(GlobalServiceEntries):
    """*weighted* has the hostnames with steering weights."""

    def __init__(
        self,
        engine: Engine,
        given: GivenWorkloads,
        tables: IstiodTables,
        weighted: Collection[str, SteeringPlan],
    ) -> None:
        self._mixed, self._weighted = tables.mixed, weighted
        self._keeps_own_ports = given.kinds.keeps_own_ports
        self.pod_selectors = PodSelectors(engine, given)
        super().__init__(engine, given, tables.placement, self.pod_selectors.table)
        self.diagnostics = engine.derive_many("generated diagnostics", self._groups, self._check_entries)

    def _service_entry(
        self,
        ctx: Context,
        host: EntryHost,
        local: ServiceInfo | None,
        placement: EntryPlacement,
        served: tuple[EntryHost, ...],
    ) -> GeneratedServiceEntry:
        entry = super()._service_entry(ctx, host, local, placement, served)
        size = self._address_bytes(ctx, local)
        ports = entry.ports or self._ports(ctx, host.name, local)  # a closed name keeps its address
        if local and placement.selector and (pods := ctx.same(self.pod_selectors.table)):
            entry = replace(entry, selector=pods.selector)
        if local and local.source == SERVICE and local.has_named_port:
            # A peer can call a Pod that this entry does not select, for example a Pod that has just turned
            # ready. The Pod's ztunnel then takes the target port from the entry.
            numbered = (
                replace(to, target=self._container_port(ctx, local, to.number) or to.target)
                for to in entry.ports
            )
            entry = replace(entry, ports=tuple(numbered))
        return replace(entry, address=_proposed_address(host.name.host, size, ports), address_bytes=size)

    def _service_ports(
        self, ctx: Context, name: GlobalName, local: ServiceInfo | None
    ) -> Sequence[FederatedPort]:
        """Return the ports of all clusters, unless our Pods or waypoint would get them too."""
        are_equal = name.common_ports and len(name.common_ports) == len(name.ports)
        return (
            own_ports(local) if not are_equal and local and self._keeps_own_ports(ctx, local) else name.ports
        )

    def _container_port(self, ctx: Context, local: ServiceInfo, number: int) -> int:
        """If the Pods differ, most ready Pods decide."""
        pods = ctx.same(self.pod_selectors.table)
        usual = [port.target_port for port in pods.targets if port.service_port == number] if pods else []
        return min(usual) if usual else super()._container_port(ctx, local, number)

    def _wanted_distribution(self, ctx: Context, name: GlobalName) -> str:
        is_weighted = ctx.get(self._weighted, name.key) is not None  # a preference would come before weights
        return "Any" if is_weighted else self._mixed.distribution(ctx, name)

    def _address_bytes(self, ctx: Context, local: ServiceInfo | None) -> int:
        """Return the size of an address in a ServiceEntry's spec.

        A waypoint would know only one of two addresses, so there is only one IP family.
        """
        if local is not None and local.source != SERVICE_ENTRY and local.service.addresses:
            return len(local.service.addresses[0].address)
        api_server = ctx.get(self._objects, "default/kubernetes")
        return 16 if api_server is not None and ":" in api_server.spec.cluster_ip else 4

    def _check_entries(self, ctx: Context, service: str, group: EntryGroup) -> dict[str, Diagnostic]:
        """Warn where istiod serves a service's global name differently from what the Service asks for.

        Examples are endpoints that are left out, and a traffic distribution that istiod lacks. The warnings
        name the local Service, or else the ServiceEntry.
        """
        entry = group.entries[0]
        where = (
            f"{group.source}/{service}" if group.source else f"ServiceEntry/{entry.namespace}/{entry.name}"
        )
        problems = self._check_visibility(ctx, where, entry)
        if group.has_more_ports:
            problems.append(IstiodProblem.TooManyPorts(where, "spec.ports", entry.hosts[0], MOST_PORTS))
        if not group.source:
            return keyed(problems)
        if group.placement.problem:
            problems.append(
                IstiodProblem.LocalEndpointsLeftOut(where, "spec.selector", group.placement.problem)
            )
        if group.ingress_uses_waypoint and not entry.address:
            # istiod asks the waypoint for 0.0.0.0 if an entry has its address only in its status.
            problems.append(
                IstiodProblem.IngressCannotUseWaypoint(
                    where, f"metadata.labels[{keys.INGRESS_USE_WAYPOINT}]", entry.hosts[0]
                )
            )
        original = ctx.get(self._objects, service)
        if original is None:
            return keyed(problems)
        distribution = original.spec.traffic_distribution or DISTRIBUTION.text(original.metadata)
        if distribution.lower() in _UNKNOWN_TO_ISTIOD:
            problems.append(
                IstiodProblem.DistributionUnknownToIstiod(where, "spec.trafficDistribution", distribution)
            )
        if original.spec.internal_traffic_policy == "Local":
            problems.append(IstiodProblem.NodeLocalOnlyPreferred(where, "spec.internalTrafficPolicy"))
        return keyed(problems)

    def _check_visibility(self, ctx: Context, where: str, entry: GeneratedServiceEntry) -> list[Diagnostic]:
        """Warn if the mesh's `serviceEntryVisibility` hides *entry* from other namespaces.

        No field of the ServiceEntry can change that.
        """
        visibility = self._mesh.visibility(ctx, entry.namespace)
        if visibility not in {"NAMESPACE", "NONE"}:
            return []
        callers = "nobody" if visibility == "NONE" else f"only namespace {entry.namespace}"
        facts = callers, entry.hosts[0], visibility, entry.namespace
        return [IstiodProblem.GlobalNameHidden(where, "MeshConfig.serviceEntryVisibility", *facts)]


def _proposed_address(host: str, size: int, ports: tuple[GeneratedPort, ...]) -> str:
    """Propose a virtual IP of *size* bytes for a ServiceEntry with a port that is not HTTP (decision D28).

    Other entries get "", and istiod allocates their address. Without an address in the spec, a sidecar
    without DNS capture sends all its connections on that port to this entry, wherever they were meant to go.
    """
    if all(port.protocol in HTTP_PROTOCOLS for port in ports):
        return ""
    first = choose_allocation(host, GLOBAL_POOL, frozenset())
    return "" if first is None else ip_text(first.ipv6 if size == 16 else first.ipv4)
