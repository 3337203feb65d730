"""Offers a service that has no ready Pod, if its waypoint routes it to other Pods (`--mode=addon`).

Argo Rollouts can scale the stable Service to zero, and KEDA routes to an interceptor. Peers are then told the
Pods of the routes' backends, and their calls enter our waypoint as usual.

Two rules keep a request from coming back. A cluster whose own routes could make such an offer takes none
(imported_services.py). And there is no offer while a peer's waypoint could route a backend's requests
again, because that route might lead to this service.
"""

from collections.abc import Callable

from msgspec.structs import replace

from peerd.derive.attachments.routed_names import RoutedService
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.services import ServiceInfo, key_of_host, service_of_ordinary
from peerd.derive.names.scoped_services import ScopedService
from peerd.model.federation import Capacity, FederatedService, merge_capacities
from peerd.model.record import Record


class RoutedOffer(Record, frozen=True):
    """What the routes of a service without Pods lead to."""

    hosts: tuple[str, ...]  # its names whose routes lead to a ready endpoint, sorted
    capacity: tuple[Capacity, ...]  # of the backends
    is_partial: bool  # some of their requests may find no endpoint in this cluster

    def add_to(self, summary: FederatedService) -> FederatedService:
        """Return the service's *summary* with the capacity of its backends."""
        told = replace(summary.protection, routed_hosts=self.hosts, routed_in_part=self.is_partial)
        return replace(summary, capacity=self.capacity, protection=told)


def is_missing_service(ctx: Context, given: GivenNames, host: str) -> bool:
    """Return whether *host* has the form of a Service's name, but nothing in this cluster defines it."""
    domain = given.settings.domain
    service = ctx.get(given.inputs.services, service_of_ordinary(host, domain))
    return host.endswith(f".svc.{domain}") and service is None and not ctx.find(given.hostnames.by_host, host)


class RoutedPods:
    """Keeps each RoutedOffer in `table`, by `<namespace>/<name>`. `Summaries` passes two of its methods."""

    def __init__(
        self,
        engine: Engine,
        given: GivenNames,
        endpoints: Callable[[Context, str], tuple[Capacity, ...]],
        has_working_waypoint: Callable[[Context, ScopedService], bool],
    ) -> None:
        self._given = given
        self._names, self._by_host, self._mesh = given.global_services, given.hostnames.by_host, given.mesh
        self._endpoints, self._has_working_waypoint = endpoints, has_working_waypoint
        self.table = engine.derive("Pods behind routes", self._names.routed.with_other_backends, self._offer)

    def _offer(self, ctx: Context, _key: str, service: RoutedService) -> RoutedOffer | None:
        """Return the offer of one service; None if it has Pods of its own, or must not be called."""
        scoped = service.scoped
        if self._endpoints(ctx, scoped.info.key) or not self._has_working_waypoint(ctx, scoped):
            return None
        hosts = {to.host for name in service.names for to in name.backends}
        copies = {host for name in service.names for route in name.routes for host in route.mirrors}
        if any(self._is_routed_again(ctx, host) for host in sorted((hosts | copies) - {*scoped.hosts})):
            return None
        pods = {host: self._local_pods(ctx, host) for host in sorted(hosts)}
        names = [name for name in service.names if any(pods[to.host] for to in name.backends)]
        if not names:
            return None
        return RoutedOffer(
            hosts=tuple(sorted(name.host for name in names)),
            capacity=merge_capacities(each for of_host in pods.values() for each in of_host),
            is_partial=not all(
                name.is_diverted and not name.may_miss_ports and all(pods[to.host] for to in name.backends)
                for name in names
            ),
        )

    def _local_pods(self, ctx: Context, host: str) -> list[Capacity]:
        """Return the ready endpoints that a backend has on this cluster's network."""
        network, infos = self._mesh.of(ctx).network, ctx.find(self._by_host, host)
        return [each for info in infos for each in self._endpoints(ctx, info.key) if each.network == network]

    def _is_routed_again(self, ctx: Context, host: str) -> bool:
        """Return whether our waypoint may send a backend's requests into a peer's that has routes for it."""
        infos = ctx.find(self._by_host, host)
        if any(self._enters_no_waypoint(ctx, info) for info in infos):
            return False
        if not infos and ctx.get(self._names.names, key_of_host(host)) is None:
            # An ExternalName or an alias may lead anywhere.
            return not is_missing_service(ctx, self._given, host)
        return any(
            to.service.waypoint and to.service.protection.traffic_digests[:1] != (0,)
            for to in self._names.offers_of(ctx, key_of_host(host))
        )

    def _enters_no_waypoint(self, ctx: Context, info: ServiceInfo) -> bool:
        """Return whether a backend has a waypoint and Pods here. Peers then give a grant, or stand by."""
        scoped = ctx.get(self._names.scoped, str(info.object))
        has_waypoint = scoped is not None and scoped.waypoint and self._has_working_waypoint(ctx, scoped)
        return bool(has_waypoint and self._endpoints(ctx, info.key))
