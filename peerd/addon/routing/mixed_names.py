"""Finds the *mixed* global names: those whose Service wants peers beside its own ready Pods.

Routing treats such a name like an ordinary one. Any other global name leads to the local Pods alone while one
is ready, which needs fewer objects and no gateway.
"""

from peerd.derive.attachments.protections import ATTACHED_FIELD
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.services import LOCAL_NODE, SERVICE, ServiceInfo
from peerd.derive.names.generated_names import is_per_pod_or_cluster
from peerd.derive.names.global_names import GlobalName
from peerd.derive.names.scope import how_to_share
from peerd.model.keys import DISTRIBUTION
from peerd.model.record import Record
from peerd.routing.steering_policies import SteeringPolicy


class MixingObstacle(Record, frozen=True):
    """Why calls by a global name stay with the local Pods, and the fix. Both are parts of a message."""

    cause: str
    fix: str = ""  # empty: `MixingRequest.instead`


class MixingRequest(Record, frozen=True):
    """What a local Service asks of one of its global names."""

    service: ServiceInfo
    field: str  # where it asks
    distribution: str
    moves_ztunnels: bool  # otherwise the peers only stand by in Envoys
    obstacle: MixingObstacle | None  # no proxy can follow it
    instead: str  # how to reach the peers by the ordinary name

    @property
    def needs_gateway(self) -> bool:
        """Whether ztunnels would call the local Pods through our own gateway."""
        return self.moves_ztunnels and not self.service.service.has_waypoint

    @property
    def only_fails_over(self) -> bool:
        """Whether it wants no call to leave ready Pods, so that an obstacle is worth no warning."""
        return not self.moves_ztunnels and self.field != ATTACHED_FIELD


class MixedNames:
    """Keeps all `requests` by `<namespace>/<host>`. `table` has those without an obstacle.

    `merged` has the local service of each ordinary or mixed name: istiod merges its Pods with the peers.
    """

    def __init__(self, engine: Engine, given: GivenNames, steering: Collection[str, SteeringPolicy]) -> None:
        self._settings, self._hostnames = given.settings, given.hostnames.table
        self._names, self._steering = given.global_services, steering
        own = engine.filter("names that may mix", (self._names.names,), lambda to: to.own)
        self.requests = engine.derive(
            "requests to mix", own, self._request, joined=(steering, self._hostnames)
        )
        self.table = engine.filter("mixed names", (self.requests,), lambda request: not request.obstacle)
        services = engine.derive("services of mixed names", self.table, lambda _c, _k, to: to.service)
        self.merged = engine.union("services that istiod merges with peers", services, self._hostnames)

    def distribution(self, ctx: Context, name: GlobalName) -> str:
        """Return a hostname's traffic distribution. That of a mixed name comes from the local Service.

        Others have that of the oldest Service. With it, a peer could take calls from our ready Pods.
        """
        request = ctx.get(self.table, name.key) if name.own else None
        return request.distribution if request else self._names.distribution(ctx, name)

    def stays_here_unless_steered(self, ctx: Context, key: str) -> bool:
        """Return whether *key* is a mixed name that would stay with our ready Pods without steering."""
        request = ctx.get(self.table, key)
        return request is not None and request.distribution.lower() != "any"

    def _request(self, ctx: Context, _key: str, name: GlobalName) -> MixingRequest | None:
        """Return how the local Service asks to mix a global name, or None if it does not.

        The annotations of a Service that has only `istio.io/global` are meant for its ordinary name.
        """
        names, service = self._names, f"{name.namespace}/{name.name}"
        if (
            ctx.same(self._hostnames)
            or is_per_pod_or_cluster(service)
            or not names.is_asked_for(ctx, service)
        ):
            return None
        info, scoped = names.own_service(ctx, name), ctx.get(names.scoped, service)
        if not (info and scoped and scoped.definition) or info.service.load_balancing == LOCAL_NODE:
            return None
        policy, distribution = ctx.same(self._steering), scoped.definition.distribution
        if policy is not None and policy.binds_us:
            field, moves = policy.steering.field, policy.moves_our_calls
        elif distribution.lower() == "any":
            field, moves = DISTRIBUTION.field, True
        elif any(rule.detects_outliers for rule in names.traffic.of(ctx, info, name.host)):
            field, moves = ATTACHED_FIELD, False
        else:
            return None
        instead = "call its ordinary name"
        if not (scoped.is_selected and scoped.reach.takeover):
            instead = f"{how_to_share(scoped.diagnostics)}, and {instead}"
        return MixingRequest(info, field, distribution, moves, self._obstacle(ctx, info, name.host), instead)

    def _obstacle(self, ctx: Context, info: ServiceInfo, host: str) -> MixingObstacle | None:
        """Return why istiod cannot give *host* both the local endpoints and the peers, or None."""
        if info.source != SERVICE or not info.selector:
            return MixingObstacle(
                "no Service selects its endpoints", "share a Service with a selector instead"
            )
        for rule in self._names.traffic.of(ctx, info, host):
            if any(area.cluster == self._settings.cluster_id for area in rule.areas):
                return MixingObstacle(f"istiod would put them into this cluster's subset of {rule}")
        return None
