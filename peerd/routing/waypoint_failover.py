"""Sends a hostname's calls to other clusters' waypoints while the local one is down.

The hostname then gets a failover waypoint: a Service whose endpoints are the peers that have a
waypoint for it. ztunnel calls a waypoint on another network through that network's gateway. The hostname has
a waypoint at every moment, so no call reaches a Pod directly (decision D60).
"""

from collections.abc import Callable

import msgspec

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.model.address import GatewayAddress, NamespacedHostname, Port, Service, ServicePorts
from peerd.model.federation import count_healthy
from peerd.model.routing import OWN_CLUSTER, CallShare, ClusterShare, Reason
from peerd.routing.backends import failover_key
from peerd.routing.decision import Routing

_PORTS = (Port(HBONE_PORT, HBONE_PORT),)


class FailoverWaypoints:
    """Keeps the `call_shares` of hostnames that skip our waypoint, and the `services` that replace theirs.

    *for_machines* has other versions of some global Services (outside.py). Where istiod serves the hostnames,
    no peer has a backend for a failover waypoint. Then *waypoint_shares* gives the peers that serve our
    waypoint's Service, and *calling_back* the links whose waypoint calls the local Pods.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenNames,
        routing: Routing,
        for_machines: Collection[str, Service],
        *,
        waypoint_shares: Callable[[Context, str, str], dict[str, CallShare]] = lambda *_: {},
        calling_back: Collection[str, frozenset[str]] | None = None,
    ) -> None:
        self._cluster, self._global_services = given.settings.cluster_id, given.global_services
        self._routing, self._for_machines = routing, for_machines
        self._waypoint_shares, self._calling_back = waypoint_shares, calling_back
        with_waypoint = engine.filter(
            "services with a waypoint",
            (given.global_services.local_wire, given.global_services.wire),
            lambda service: service.has_waypoint,
        )
        down = engine.derive("names whose waypoint is down", with_waypoint, self._if_waypoint_is_skipped)
        self.services = engine.derive_many("failover waypoints", down, self._services)
        self.call_shares = engine.derive("shares around our waypoints", down, self._call_shares)

    def of(self, ctx: Context, key: str) -> ServicePorts | None:
        """Return the failover Service that peers' waypoints serve for the hostname *key*, or None."""
        failover = failover_key(key)
        return None if ctx.get(self.services, failover) is None else ServicePorts(failover, _PORTS)

    def _if_waypoint_is_skipped(self, ctx: Context, key: str, service: Service) -> Service | None:
        """Return the Service if its calls must go to peers' waypoints in place of the local one, or None."""
        name = ctx.get(self._global_services.names, key)
        if name is None:
            return None
        return service if self._routing.skips_waypoint(ctx, f"{name.namespace}/{name.name}", key) else None

    def _services(self, ctx: Context, key: str, service: Service) -> dict[str, Service]:
        """Return a failover Service for the peers' waypoints, and the hostname's Service, which uses it."""
        failover = failover_key(key)
        if not self._routing.backends.has(ctx, failover):
            return {}
        host = failover.partition("/")[2]
        waypoint = GatewayAddress(NamespacedHostname(service.namespace, host), HBONE_PORT)
        served = ctx.get(self._for_machines, key) or service
        return {
            failover: Service(
                name=service.name,
                namespace=service.namespace,
                hostname=host,
                ports=_PORTS,
                subject_alt_names=service.subject_alt_names,
                load_balancing=service.load_balancing,
                canonical=True,
            ),
            key: msgspec.structs.replace(served, waypoint=waypoint, weighted_waypoints=()),
        }

    def _call_shares(self, ctx: Context, key: str, down: Service) -> tuple[ClusterShare, ...]:
        """Return each cluster's share for a hostname whose local waypoint is skipped.

        All its calls need a waypoint, so only the peers that have one can get them.
        """
        service, failover = f"{down.namespace}/{down.name}", self.of(ctx, key)
        of_waypoint = self._waypoint_shares(ctx, service, key)
        calling_back = (self._calling_back and ctx.get(self._calling_back, service)) or ()
        call_shares = []
        for imported in self._global_services.imports_of(ctx, key):
            link = imported.origin.peer
            call_share = of_waypoint.get(link, CallShare(Reason.NO_WAYPOINT, 0))
            if imported.is_closed(key):
                call_share = CallShare(imported.service.why_closed(key.partition("/")[2]), 0)
            elif not imported.pairing.in_place_of_ours:
                call_share = CallShare(Reason.OTHER_POLICIES, 0)
            elif failover is not None and imported.replaces_waypoint:
                call_share = self._routing.call_share(ctx, imported, failover.service)
            elif not call_share.is_called:
                call_share = CallShare(call_share.reason, 0)
            elif not count_healthy(imported.service.capacity) and link not in calling_back:
                call_share = CallShare(Reason.NO_ENDPOINTS, 0)
            call_shares.append(ClusterShare(imported.origin.cluster, link, call_share))
        is_last = failover is None and not any(to.call_share.is_called for to in call_shares)
        own = CallShare(self._routing.local_state(ctx, service, key), 0, last=is_last)
        return ClusterShare(self._cluster, OWN_CLUSTER, own), *call_shares
