"""Reports what istiod cannot do for a global Service in `--mode=addon`."""

from collections.abc import Iterator

from peerd.derive.attachments.protections import ATTACHED_FIELD
from peerd.derive.attachments.routes import Backend
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.names.istiod_scope import IstiodScope
from peerd.derive.names.narrow_names import is_narrow
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.problems import keyed
from peerd.derive.routing.decision import Routing
from peerd.derive.routing.steering_policies import SteeringPolicy
from peerd.model.address import Mode
from peerd.model.diagnostic import Diagnostic
from peerd.model.keys import DISTRIBUTION, TAKEOVER
from peerd.model.problems.addon import AddonProblem
from peerd.model.problems.base import Problem


class AddonLimits:
    """A Service is checked once a peer has it too."""

    def __init__(
        self,
        engine: Engine,
        given: GivenNames,
        *,
        routing: Routing,
        steering: Collection[str, SteeringPolicy],
    ) -> None:
        self._names = given.global_services
        self._flags = given.inputs.istiod
        self._routing = routing
        self._steering = steering
        self._scope = IstiodScope(given)
        self.diagnostics = engine.derive_many("limits of mode addon", self._names.scoped, self._check)

    def _check(self, ctx: Context, key: str, scoped: ScopedService) -> dict[str, Diagnostic]:
        name = None if scoped.definition is None else ctx.get(self._names.names, scoped.definition.key)
        if is_narrow(key) or (name is not None and not name.peers):
            return {}
        if name is not None and (flags := ctx.get(self._flags, ONLY)) is not None and not flags.safe:
            return keyed(
                [AddonProblem.IstiodIgnoresPeers(scoped.info.where, "metadata.labels", flags.problem)]
            )
        if scoped.reach.takeover:
            return keyed(self._of_local_name(ctx, scoped))
        if name is None:
            return {}
        is_spread = name.distribution.lower() == "any"
        field = self._takes_our_calls(ctx, name.key) or (DISTRIBUTION.field if is_spread else "")
        return keyed([AddonProblem.GlobalNameStaysHere(scoped.info.where, field, name.host)] if field else [])

    def _of_local_name(self, ctx: Context, scoped: ScopedService) -> Iterator[Diagnostic]:
        info = scoped.info
        host, balancing = info.service.hostname, info.service.load_balancing
        if not self._scope.is_global(ctx, info):
            yield AddonProblem.NotGlobalToIstiod(info.where, TAKEOVER.field, host)
        if balancing and balancing.mode is Mode.FAILOVER and (field := self._takes_our_calls(ctx, info.key)):
            yield AddonProblem.DistributionBeforeSteering(info.where, field, host)
        for route in self._names.traffic.of(ctx, info, host):
            for backend in (each for rule in route.rules for each in rule.backends):
                if kind := self._of_backend(ctx, backend):
                    yield kind(info.where, ATTACHED_FIELD, str(route), str(backend))

    def _of_backend(self, ctx: Context, backend: Backend) -> Problem[str, str] | None:
        """Peers do not share the labels of their Pods, so they are in no subset."""
        if not self._routing.is_idle(ctx, backend.host):
            return AddonProblem.RouteStaysHere if backend.subset else None
        has_peers = ctx.get(self._names.names, f"{backend.host.split('.')[1]}/{backend.host}") is not None
        return (
            AddonProblem.RouteHasNoEndpoint if backend.weight and (backend.subset or not has_peers) else None
        )

    def _takes_our_calls(self, ctx: Context, key: str) -> str:
        """Return the field of the annotation that would take calls from our ready Pods, if there is one."""
        policy = ctx.get(self._steering, key)
        if policy is None or not policy.binds_us:
            return ""
        return policy.steering.field if policy.steering.weights or policy.steering.min_ready else ""
