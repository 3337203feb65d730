"""Feeds `shares` with the backends of each hostname, and keeps the result for the encoders (decision D60).

A hostname may have thousands of peers, and a mesh thousands of hostnames. So the work has three sizes:

- If all peers simply serve a hostname, `shares` is not called. A change of one peer updates one sum.
- A peer with a fault, a verdict or a full drain is compared with the pools of all others (backends.py).
- With steering, a partial drain or a `PortPlan`, `shares` gets each cluster. The result is a `Decision`.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Container, Mapping, Sequence
from functools import lru_cache
from typing import Any

from msgspec.structs import replace

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.services import ServiceInfo
from peerd.derive.names.global_names import GlobalName
from peerd.derive.problems import keyed
from peerd.model.address import Mode, ServicePorts
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.routing import SteeringProblem
from peerd.model.record import Record, shared
from peerd.model.routing import OWN_CLUSTER, USUAL, WHOLE, CallShare, ClusterShare, Effect, Reason
from peerd.model.steering import Steering
from peerd.routing.backends import Backends, ImportKey, NamedBackends, failover_key
from peerd.routing.facts import RoutingFacts
from peerd.routing.own_pods import OwnPods
from peerd.routing.port_plans import PortPlan, PortPlans
from peerd.routing.proxy_shares import PortShares, shares_of_proxies
from peerd.routing.shares import NO_STEERING, Backend, Shares
from peerd.routing.steering_plan import SteeringPlan, plan_of
from peerd.routing.steering_policies import SteeringPolicy
from peerd.routing.traffic_distribution import Preferences

_CallShares = Mapping[str, ClusterShare]  # of one import, by `<namespace>/<host>`
Division = tuple[list[Backend], list[PortShares], dict[str, CallShare]]  # the shares are by link
_Pools = frozenset[tuple[Backend, int]]


class Decision(Record, frozen=True):
    """The shares of a hostname whose clusters are compared one by one."""

    service: str  # `<namespace>/<name>`
    backends: Sequence[Backend]
    call_shares: dict[str, CallShare]  # by link
    by_port: Sequence[PortShares]  # the main port comes first
    plan: SteeringPlan | None

    @property
    def is_weighted(self) -> bool:
        return self.plan is not None and self.plan.weighted


class Routing(OwnPods, ABC):
    """Keeps the `call_shares` of each import that does not simply serve its hostnames.

    `decisions` has the hostnames whose clusters are compared one by one, and `plans` the steered ones among
    them. Each mode has a subclass, for what its proxies can follow.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenWorkloads,
        facts: RoutingFacts,
        backends: Backends,
        preferences: Preferences,
        *,
        port_plans: Callable[..., PortPlans],
    ) -> None:
        self._cluster, self._preferences = given.settings.cluster_id, preferences
        self._names = names = given.global_services
        self._steering = steering = facts.steering.table
        self.backends, self.has_waypoint = backends, backends.has_waypoint
        # This comes first, because our Pods count only if they have the main port.
        self.ports = port_plans(engine, given, facts, backends, self)
        super().__init__(engine, given, facts.exports)
        unusual = engine.filter("unusual backends", (self.backends.table,), _is_unusual)
        self._drained = engine.distinct("partly drained names", (unusual,), _partly_drained)
        causes: tuple[Collection[str, Any], ...] = steering, self.ports.table, self._drained
        compared = engine.union("names that compare clusters", *causes)
        joined = names.names, steering, self.ports.table
        self.decisions = engine.derive_many("decisions", compared, self._decide, joined=joined)
        self.plans = engine.derive("plans of steered names", self.decisions, lambda _c, _k, to: to.plan)
        decided = engine.derive_many("decided shares", self.decisions, _by_import)
        self._decided = engine.index("decided shares by import", decided, lambda key, _call_share: (key[:2],))
        self._in_pools = engine.memo("shares among pools", self._share_among_pools)
        self.call_shares: Collection[ImportKey, _CallShares] = engine.derive(
            "shares of imports",
            engine.union("imports that may have unusual shares", unusual, self._decided),
            self._call_shares,
            joined=(names.imports, self._decided),
        )
        self.diagnostics = engine.derive_many("steering that has no effect", steering, self._check)

    def call_share(self, ctx: Context, imported: Import, key: str) -> CallShare:
        """Return a peer's share of the calls of the hostname *key*, and the reason."""
        call_shares = ctx.get(self.call_shares, (imported.origin.peer, imported.service.resource_name))
        return call_shares[key].call_share if call_shares and key in call_shares else USUAL

    def called(self, ctx: Context, names: list[ServicePorts]) -> list[ServicePorts]:
        """Return the *names* and ports that an import's endpoints serve. Callers must join `call_shares`."""
        if (call_shares := ctx.same(self.call_shares)) is None:
            return names
        found = (
            (name, call_shares[name.service].call_share if name.service in call_shares else USUAL)
            for name in names
        )
        return [with_ports(name, to.only_ports) if to.only_ports else name for name, to in found if to.share]

    def min_ready(self, ctx: Context, key: str) -> int:
        policy = ctx.get(self._steering, key)
        return policy.steering.min_ready if policy else 0

    def _call_shares(self, ctx: Context, _key: ImportKey, _unusual: object) -> _CallShares | None:
        imported, pairs = ctx.same(self._names.imports), ctx.same(self._decided)
        decided, call_shares = dict(pairs or ()), {}
        if imported is None:
            return None
        for key, backend in ctx.same(self.backends.table) or ():
            call_share = decided.get(key) or self._pooled_share(ctx, imported, key, backend)
            if imported.is_last_resort:
                call_share = _to_routed_pods(imported, call_share)
            if call_share != USUAL:
                call_shares[key] = shared(ClusterShare(backend.cluster, backend.link, call_share))
        return call_shares or None

    def _pooled_share(self, ctx: Context, imported: Import, key: str, backend: Backend) -> CallShare:
        if backend.simply_serves:
            return USUAL
        kind = _kind_of(backend)
        if key == imported.key and not ctx.get(self._names.shared, key):
            return _share_among(kind, frozenset(), 0)  # one dependency for each name of a failing peer
        return ctx.ask(self._in_pools, (imported.service.resource_name, key, kind))

    def _share_among_pools(self, ctx: Context, place: tuple[str, str, Backend]) -> CallShare:
        service, key, kind = place
        pools = ctx.get(self.backends.pools, key) or frozenset()
        return _share_among(kind, pools, self.local_pods(ctx, service, key))

    def _own_backend(self, ctx: Context, name: GlobalName) -> list[Backend]:
        pods = self.local_pods(ctx, f"{name.namespace}/{name.name}", name.key)
        return [Backend(OWN_CLUSTER, self._cluster, pods)] if pods else []

    def _decide(self, ctx: Context, key: str, _compared: object) -> dict[str, Decision]:
        """Return the decision of a hostname by its key, and that of its failover waypoint if ours is down."""
        name = ctx.same(self._names.names)
        if name is None or not name.peers:
            return {}
        service, imports = f"{name.namespace}/{name.name}", self._names.imports_of(ctx, key)
        locate, steering = self._preferences.locator(ctx, name), self._steering_of(ctx, service, key)
        policy, behind = ctx.same(self._steering), {to.origin.peer for to in imports if not to.is_direct}

        def decide(backends: list[Backend], steering: Steering, ports: PortPlan | None) -> Decision:
            backends, by_port, call_shares = self._divide(backends, steering, ports)
            main = replace(by_port[0].shares, weighted=any(to.weighted for _, to in by_port))
            plan = (
                plan_of(policy, backends, main, behind) if policy and self._has_plan(main, steering) else None
            )
            return Decision(service, backends, call_shares, by_port, plan)

        peers = [locate(backend, to) for to in imports if (backend := self.backends.get(ctx, to, key))]
        if not self.skips_waypoint(ctx, service, key):
            return {key: decide(self._own_backend(ctx, name) + peers, steering, ctx.same(self.ports.table))}
        failover, usual = failover_key(key), decide(peers, NO_STEERING, ctx.same(self.ports.table))
        guarded = (to for to in imports if to.replaces_waypoint and not to.is_closed(key))
        other = decide([locate(self.backends.of(ctx, to, failover), to) for to in guarded], steering, None)
        if other.plan is not None:
            steered = {link: to.call_share for link, to in other.plan.call_shares.items()}
            usual = replace(other, backends=peers, call_shares=usual.call_shares | steered)
        return {key: usual, failover: other}

    def _divide(self, backends: list[Backend], steering: Steering, ports: PortPlan | None) -> Division:
        """Return the same shares for all ports."""
        backends = list(map(ports.backend, backends)) if ports else backends
        result = shares_of_proxies(backends, steering)
        call_shares = {
            link: ports.call_share(link, to) if ports else to for link, to in result.call_shares.items()
        }
        return backends, [PortShares(frozenset(), result)], call_shares

    def _has_plan(self, main: Shares, _steering: Steering) -> bool:
        return main.is_steered

    def _steering_of(self, ctx: Context, service: str, key: str) -> Steering:
        """Return those of a hostname's annotations that can have an effect."""
        policy, info = ctx.same(self._steering), self.local_service(ctx, service, key)
        if policy is None or self._names.is_closed(ctx, key) or (info is not None and _stays_on_node(info)):
            return NO_STEERING
        if info is None or self.local_state(ctx, service, key) is not Reason.SERVING:
            return policy.steering
        return self._beside_our_pods(ctx, info, key, policy.steering) if policy.binds_us else NO_STEERING

    @abstractmethod
    def _beside_our_pods(self, ctx: Context, info: ServiceInfo, key: str, steering: Steering) -> Steering:
        """Return what the proxies can follow of the *steering* while our own Pods serve the hostname."""

    def _check(self, ctx: Context, key: str, policy: SteeringPolicy) -> dict[str, Diagnostic]:
        info = self.local_service(ctx, policy.service, key)
        if info is None or not policy.binds_us or not _stays_on_node(info):
            return {}
        return keyed(
            [SteeringProblem.SteeringStaysOnNode(f"{info.source}/{policy.service}", policy.steering.field)]
        )


def with_ports(name: ServicePorts, ports: Container[int]) -> ServicePorts:
    return ServicePorts(name.service, tuple(port for port in name.ports if port.service_port in ports))


def _is_unusual(named: NamedBackends) -> bool:
    return not all(to.simply_serves for _, to in named)


def _partly_drained(named: NamedBackends) -> list[str]:
    return [key for key, to in named if 0 < to.keeps < WHOLE]


@lru_cache(maxsize=1 << 13)
def _kind_of(to: Backend) -> Backend:
    """Return what decides a backend's share among the pools, which have its Pods."""
    return to._replace(link="peer", cluster="", pods=0)


@lru_cache(maxsize=1 << 12)
def _share_among(kind: Backend, pools: _Pools, own_pods: int) -> CallShare:
    others = [pool._replace(pods=pods) for pool, pods in pools]
    return shares_of_proxies([Backend(OWN_CLUSTER, pods=own_pods), *others, kind]).call_shares[kind.link]


def _by_import(
    _ctx: Context, key: str, decision: Decision
) -> dict[tuple[str, str, str], tuple[str, CallShare]]:
    """Return the shares that the peers would not find among the pools, by link, service and hostname."""
    return {
        (to.link, decision.service, key): (key, call_share)
        for to in decision.backends
        if to.link and ((call_share := decision.call_shares[to.link]) != USUAL or not to.simply_serves)
    }


def _to_routed_pods(imported: Import, call_share: CallShare) -> CallShare:
    """Correct the reason of a peer that has no Pod of the service, but routes it to other Pods."""
    if not (call_share.share or call_share.last):
        return CallShare(Reason.NO_ENDPOINTS, 0)
    is_in_part = imported.service.protection.routed_in_part and call_share.reason is not Reason.NO_ENDPOINTS
    if is_in_part and call_share.share and call_share.effect is Effect.NONE:
        return replace(call_share, reason=Reason.PARTLY_ROUTED, last=True)
    return call_share


def _stays_on_node(info: ServiceInfo) -> bool:
    """Return whether a Service keeps calls on the caller's node (`internalTrafficPolicy: Local`)."""
    balancing = info.service.load_balancing
    return balancing is not None and balancing.mode is Mode.STRICT
