"""Splits a traffic distribution into what istiod's proxies apply, and what peerd must apply for them."""

from peerd.addon.routing.mixed_names import MixedNames
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.exports.summaries import Summaries, waypoints_of
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.services import SERVICE, ServiceInfo
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.names.global_names import GlobalName
from peerd.model.address import LoadBalancing, Mode, Scope
from peerd.model.keys import DISTRIBUTION
from peerd.model.record import shared
from peerd.routing.steering_plan import SteeringPlan
from peerd.routing.traffic_distribution import Locator, Preference, Preferences, locator_of, scopes_of


class IstiodPreferences(Preferences):
    """The distribution of a mixed name comes from its local Service."""

    def __init__(self, engine: Engine, given: GivenNames, exports: Summaries, mixed: MixedNames) -> None:
        super().__init__(engine, given)
        self._mixed, self._exports = mixed, exports
        self._given, self._hostnames = given, given.hostnames.table

    def locator(self, ctx: Context, name: GlobalName) -> Locator:
        info = ctx.get(self._hostnames, name.key)
        preference = self.of(
            ctx, name, info if info and info.source == SERVICE else None, None, is_mixed=False
        )
        return locator_of(scopes_of(self._mixed.distribution(ctx, name)), preference, nearest_only=True)

    def annotated(self, ctx: Context, own: ServiceInfo) -> str:
        """Return the traffic distribution in the annotation of a local Service, or else of its Namespace."""
        return DISTRIBUTION.read(*self._given.with_namespace(ctx, own))

    def _default(self, ctx: Context, own: ServiceInfo) -> str:
        """Return PreferNetwork for a takeover by solo.io labels alone, as in mode standalone (D26)."""
        scoped = ctx.get(self._names.scoped, str(own.object))
        return "PreferNetwork" if scoped and scoped.reach.takeover and not scoped.is_selected else ""

    def of(
        self,
        ctx: Context,
        name: GlobalName,
        own: ServiceInfo | None,
        plan: SteeringPlan | None,
        *,
        is_mixed: bool,
    ) -> Preference:
        """Return a hostname's traffic distribution, split into what proxies apply and what peerd applies.

        *own* is the local Service, if *name* is its ordinary name. A steering *plan* replaces peerd's part.
        """
        if own is None:
            own, scopes = self._names.own_service(ctx, name), scopes_of(self._mixed.distribution(ctx, name))
            # Its ServiceEntry has PreferClose or Any. A peer on our network needs no synthetic waypoint.
            prefers_network = not (is_mixed or (own and waypoints_of(own)))
            levels = 3 if scopes and not (plan and plan.weighted) else int(prefers_network)
            scopes = scopes if Scope.REGION in scopes else ()
        elif (known := own.service.load_balancing or LoadBalancing()).mode is Mode.UNSPECIFIED:
            levels, scopes = 0, scopes_of(self.annotated(ctx, own) or self._default(ctx, own))
        elif known.mode is Mode.FAILOVER:
            levels, scopes = 3, known.routing_preference
        else:
            return Preference(stays_on_node=True)
        # The nearest waypoint may lack some of the services that ours has.
        if plan or (own and any(port.service_port == HBONE_PORT for port in own.service.ports)):
            scopes = ()
        services = self._exports.services_of_waypoints(ctx, own) if own and levels else ()
        localities = tuple(pods.locality for key in services for pods in self._exports.endpoints(ctx, key))
        return shared(Preference(levels, scopes, ctx.find(self.zones, ONLY), localities))
