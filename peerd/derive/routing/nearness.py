"""Finds the peers that a traffic distribution puts behind others, where istiod does not (`--mode=addon`).

istiod gives an endpoint behind a gateway no locality, and knows neither PreferNetwork nor PreferRegion. All
callers get the same endpoints, so our nodes stand for them: their regions, and their zone if they have one.
"""

from collections.abc import Sequence

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.services import SERVICE
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.names.global_names import GlobalName, global_load_balancing
from peerd.derive.problems import keyed, some_of
from peerd.derive.routing.decision import Routing
from peerd.derive.routing.remote_endpoints import fill_locality
from peerd.derive.routing.uptake import Uptake
from peerd.limits import SELECTED_ACCOUNTS
from peerd.model.address import LoadBalancing, Locality, Mode, Scope
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import count_healthy
from peerd.model.keys import DISTRIBUTION
from peerd.model.problems.addon import AddonProblem
from peerd.model.record import Record
from peerd.model.routing import Reason

_ELSEWHERE, _SAME_REGION, _SAME_ZONE, _SAME_NETWORK = range(4)


class _Preference(Record, frozen=True):
    service: str  # `<namespace>/<name>`
    scopes: tuple[Scope, ...]
    by_istiod: bool = True  # istiod puts our network first


class Nearness:
    """Both tables are keyed by the resource name of a name, and lack the names that annotations steer.

    `farther` has the links that nearer endpoints replace now. `behind` has the closeness of each link that
    would be farther if all peers were healthy, so it stays the same during a fail-over.
    """

    def __init__(self, engine: Engine, given: GivenNames, routing: Routing, uptake: Uptake) -> None:
        self._names = names = given.global_services
        self._hostnames = given.hostnames.table
        self._namespaces = given.inputs.namespaces
        self._routing = routing
        self._uptake = uptake
        nodes = engine.aggregate("nodes by zone", (given.inputs.localities,), _zone_of)
        zones = engine.derive("zones of nodes", nodes, lambda _ctx, zone, _nodes: Locality(*zone))
        self._callers = engine.index("places of callers", zones, lambda _key, _zone: (ONLY,))
        joined = (self._hostnames, routing.plans)
        preferences = engine.derive("preferences of names", names.names, self._preference, joined=joined)
        self.farther = engine.derive("farther peers", preferences, self._farther)
        self.behind = engine.derive("peers behind nearer ones", preferences, self._behind)
        self.diagnostics = engine.derive_many("callers in several places", preferences, self._check)

    def knows_callers(self, ctx: Context) -> bool:
        return bool(ctx.find(self._callers, ONLY))

    def _preference(self, ctx: Context, _key: str, name: GlobalName) -> _Preference | None:
        if not name.peers or ctx.same(self._routing.plans) is not None:
            return None
        service, info = f"{name.namespace}/{name.name}", ctx.same(self._hostnames)
        if info is None:
            scopes = _scopes(self._names.distribution(ctx, name))
            return _Preference(service, scopes) if Scope.REGION in scopes else None
        # The nearest waypoint may lack some of the services that ours has.
        if info.source != SERVICE or any(port.service_port == HBONE_PORT for port in info.service.ports):
            return None
        known = info.service.load_balancing or LoadBalancing()
        if known.mode is not Mode.UNSPECIFIED:
            return _Preference(service, known.routing_preference) if known.mode is Mode.FAILOVER else None
        own = self._names.protections.metadata_of(ctx, info)
        scopes = _scopes(DISTRIBUTION.read(own, ctx.get(self._namespaces, name.namespace)))
        return _Preference(service, scopes, by_istiod=False) if scopes else None

    def _farther(self, ctx: Context, key: str, wish: _Preference) -> frozenset[str] | None:
        callers = ctx.find(self._callers, ONLY)
        called = [to for to in self._names.imports_of(ctx, key) if self._routing.route(ctx, to, key).share]
        serves = self._routing.own(ctx, wish.service, key) is Reason.SERVING
        if wish.by_istiod and (serves or any(to.is_direct and _is_usable(to) for to in called)):
            return None  # all peers stay, so that istiod can fail over without us
        if not serves:
            # A new peer must not replace the others before istiod has it.
            taken = [to for to in called if self._uptake.gap(ctx, to.origin.cluster) is not Reason.NOT_TAKEN]
            return frozenset(_outdone(taken, wish.scopes, callers)) or None
        ours = _SAME_NETWORK if Scope.NETWORK in wish.scopes else _SAME_REGION if callers else _ELSEWHERE
        farther = (to for to in called if _closeness(to, wish.scopes, callers) < ours)
        return frozenset(to.origin.peer for to in farther) or None

    def _behind(self, ctx: Context, key: str, wish: _Preference) -> dict[str, int] | None:
        far = [to for to in self._names.imports_of(ctx, key) if not to.is_direct]
        return _outdone(far, wish.scopes, ctx.find(self._callers, ONLY)) or None

    def _check(self, ctx: Context, key: str, wish: _Preference) -> dict[str, Diagnostic]:
        """Report the peers that share all calls, although some callers would choose otherwise."""
        callers = ctx.find(self._callers, ONLY)
        if len(callers) <= 1 or Scope.REGION not in wish.scopes:
            return {}
        peers = [to for to in self._names.imports_of(ctx, key) if not (wish.by_istiod and to.is_direct)]
        outdone = _outdone(peers, wish.scopes, callers)
        is_common = all(_outdone(peers, wish.scopes, [place]).keys() == outdone.keys() for place in callers)
        peers = [to for to in peers if to.origin.peer not in outdone and _is_usable(to)]
        if is_common and all(
            len({_closeness(to, wish.scopes, [place]) for to in peers}) <= 1 for place in callers
        ):
            return {}
        where, field = f"Service/{wish.service}", "spec.trafficDistribution"
        clusters = some_of({to.origin.cluster for to in peers})
        return keyed([AddonProblem.CallersInSeveralPlaces(where, field, clusters)])


def _zone_of(_node: str, place: Locality) -> list[tuple[tuple[str, str], int]]:
    return [((place.region, place.zone), 1)] if place.region else []


def _scopes(distribution: str) -> tuple[Scope, ...]:
    return (global_load_balancing(distribution) or LoadBalancing()).routing_preference


def _closeness(to: Import, scopes: Sequence[Scope], callers: Sequence[Locality]) -> int:
    if to.is_direct and Scope.NETWORK in scopes:
        return _SAME_NETWORK
    ready = (pods for pods in (*to.service.capacity, *to.service.sidecars) if pods.healthy)
    places = {fill_locality(pods.locality, to.origin.locality) for pods in ready}
    if Scope.ZONE in scopes and any([Locality(at.region, at.zone)] == list(callers) for at in places):
        return _SAME_ZONE
    is_near = Scope.REGION in scopes and {at.region for at in places} & {at.region for at in callers}
    return _SAME_REGION if is_near else _ELSEWHERE


def _outdone(peers: Sequence[Import], scopes: Sequence[Scope], callers: Sequence[Locality]) -> dict[str, int]:
    """Return the closeness of each link whose calls a nearer peer can take."""
    ranked = [(_closeness(to, scopes, callers), to) for to in peers]
    return {
        far.origin.peer: closeness
        for closeness, far in ranked
        if any(other > closeness and _replaces(near, far) for other, near in ranked)
    }


def _is_usable(to: Import) -> bool:
    has_accounts = 0 < len(to.service.identities) <= SELECTED_ACCOUNTS.value
    return bool(count_healthy(to.service.capacity)) and (to.is_direct if to.origin.flat else has_accounts)


def _replaces(near: Import, far: Import) -> bool:
    """No port and no kind of caller may lose its last path."""
    return (
        _is_usable(near)
        and near.has_ports(far.service.ports)
        and not near.refusal_of_envoys
        and near.bridged is far.bridged
        and bool(count_healthy(near.service.sidecars) or not count_healthy(far.service.sidecars))
    )
