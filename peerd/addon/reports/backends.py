"""Checks that the backends of a global Service's routes get endpoints that work (`--mode=addon`)."""

from collections.abc import Iterator

from peerd.addon.routing.assignment import LoadAssignment, NameFacts, PeerAssignment
from peerd.addon.routing.decision import IstiodRouting
from peerd.addon.waypoints.canaries import is_canary
from peerd.derive.attachments.protections import ATTACHED_FIELD
from peerd.derive.attachments.routed_names import RoutedName
from peerd.derive.attachments.routes import Area, Backend, TrafficObject
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.exports.routed_pods import is_missing_service
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.services import SERVICE, key_of_host
from peerd.derive.problems import keyed, some_of
from peerd.limits import STATUS_NAMES
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import BackendStatus, RouteStatus
from peerd.model.printable import some
from peerd.model.problems.addon import AddonProblem
from peerd.model.record import Record
from peerd.model.routing import CallShare, Effect, Reason
from peerd.routing.traffic_distribution import localities_of

_HERE = "this cluster"


class SubsetStatus(Record, frozen=True):
    """The state of a hostname's subsets by labels."""

    failures: dict[str, str]  # by the name of each subset: why its requests fail, or ""
    cut_off: str  # a sentence about a route of the owner that leads to such a subset
    problems: dict[str, Diagnostic]


class Backends:
    """Keeps the state of each name's routes in `table`, and their problems in `diagnostics`.

    The routes of an ingress gateway count if they lead to a subset.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenNames,
        routing: IstiodRouting,
        assignments: Collection[str, LoadAssignment],
        subsets: Collection[str, SubsetStatus],
    ) -> None:
        self._subsets = subsets
        self._by_host, self._routing, self._assignments = given.hostnames.by_host, routing, assignments
        self._given, self._mesh, self._routed = given, given.mesh, given.global_services.routed.table
        joined = (self._routed,)
        routed = engine.derive("names with routes", assignments, self._if_routed, joined=joined)
        self.table = engine.derive("status of routes", routed, self._status, joined=joined)
        self.diagnostics = engine.derive_many("backends without peers", routed, self._check, joined=joined)

    def _if_routed(self, ctx: Context, _key: str, assignment: LoadAssignment) -> LoadAssignment | None:
        name, routed = assignment.name, ctx.same(self._routed)
        has_news = assignment.other_shares or assignment.cut_off
        return assignment if name.traffic_rules or name.subsets or routed or has_news else None

    def _status(self, ctx: Context, key: str, assignment: LoadAssignment) -> RouteStatus:
        """Return who answers for each backend of a hostname's routes, and which of them is unusable."""
        name, host, routed = assignment.name, key.partition("/")[2], ctx.same(self._routed)
        backends = routed.backends if routed else ()
        diverted_by = some_of(map(str, routed.routes)) if routed and routed.is_diverted else ""
        if name.override_shares:  # while our waypoint is down, those of peers run their own routes
            return RouteStatus(diverted_by, is_skipped=True)
        is_idle = bool(diverted_by) and all(self._unusable_peers(ctx, to) == {} for to in backends)
        if (subsets := ctx.get(self._subsets, key)) and subsets.cut_off:
            return RouteStatus(diverted_by, is_idle, subsets.cut_off)
        for route, to in _routes_and_backends(key, assignment, routed):
            is_used = to in backends or (to.weight and to.subset and self._is_from_owner(ctx, route, name))
            if is_used and (cause := self._why_failing(ctx, name, to, is_other=to.host != host)):
                return RouteStatus(diverted_by, is_idle, f"{route} leads to {to}, but {cause}")
        others = sorted({to.host for to in backends if not to.subset} - {host})[: STATUS_NAMES.value]
        answers = tuple(filter(None, (self._who_answers(ctx, other) for other in others)))
        return RouteStatus(
            diverted_by, is_idle, assignment.cut_off, answers, other_shares=assignment.other_shares
        )

    def _why_failing(self, ctx: Context, name: NameFacts, backend: Backend, *, is_other: bool) -> str:
        """Return why requests to a backend fail, or "". The status already tells of the name's own Pods."""
        if (cause := self._failure_of_subset(ctx, backend)) is not None:
            return cause
        lost = self._unusable_peers(ctx, backend)
        if lost or (lost is not None and (backend.subset or is_other)):
            is_shared = backend.subset or self._assignment_of(ctx, backend.host)
            return (
                _describe(lost)
                or f"{'no cluster has a' if is_shared else 'this cluster has no'} ready endpoint there"
            )
        if not is_other:
            return ""
        if (assignment := self._assignment_of(ctx, backend.host)) is None:
            return "there is no such Service" if is_missing_service(ctx, self._given, backend.host) else ""
        own = ctx.get(self._given.global_services.scoped, name.service)
        refusing = [
            to.origin.cluster
            for to in (peer.facts.imported for peer in _called_peers(assignment))
            if to.service.protection.refuses_waypoints
            and not to.grants_waypoint_of(name.cluster)
            and own is not None
            and to.service.waypoint == own.waypoint
        ]
        return f"its policies in {some_of(refusing)} refuse our waypoint" if refusing else ""

    def _failure_of_subset(self, ctx: Context, backend: Backend) -> str | None:
        """Return why the requests to a subset by labels fail, or "". Return None for any other backend."""
        status = ctx.get(self._subsets, key_of_host(backend.host)) if backend.subset else None
        return status.failures.get(backend.subset) if status else None

    def _assignment_of(self, ctx: Context, host: str) -> LoadAssignment | None:
        """Return where the calls of *host* go; None if no peer exports it."""
        return ctx.get(self._assignments, key_of_host(host))

    def _who_answers(self, ctx: Context, host: str) -> BackendStatus | None:
        """Return the clusters that get the requests for a backend; None if it is outside the mesh."""
        if (assignment := self._assignment_of(ctx, host)) is None:
            is_service = any(info.source == SERVICE for info in ctx.find(self._by_host, host))
            return BackendStatus(host, _HERE) if is_service else None
        name, peers = assignment.name, sorted(peer.cluster for peer in _called_peers(assignment))
        is_here = name.cluster in assignment.fractions or (name.local_endpoints and not assignment.fractions)
        idle = [] if name.serves_locally else [name.cluster]
        idle += sorted(to.cluster for to in assignment.call_shares if to.call_share.reason.is_of_pods)
        moved = (to for to in assignment.call_shares if to.peer and to.call_share.effect is not Effect.NONE)
        lossy = [to for to in assignment.call_shares if to.call_share.is_called_despite_loss]
        return BackendStatus(
            host,
            clusters=some([_HERE, *peers] if is_here or not peers else peers, most=STATUS_NAMES.value),
            without_pods=tuple(idle[: STATUS_NAMES.value]),
            faults=_describe({to.cluster: to.call_share for to in moved}),
            lossy=tuple(lossy[: STATUS_NAMES.value]),
        )

    def _is_from_owner(self, ctx: Context, route: TrafficObject, name: NameFacts) -> bool:
        """Return whether a route comes from the Service's owner, or from the mesh's operator.

        Any namespace can write a route that fails. That must not show as a fault of the Service.
        """
        return name.is_from_owner(route, self._mesh.of(ctx).config.root_namespace)

    def _resolve(self, ctx: Context, backend: Backend) -> tuple[LoadAssignment | None, Area | None]:
        """Return the assignment of a route's backend, and the cluster or locality that its subset selects.

        The first is None if no peer serves the backend. The second is None for a subset by labels of Pods.
        """
        assignment = self._assignment_of(ctx, backend.host)
        rules = () if assignment is None else reversed(assignment.name.traffic_rules)  # its own rules win
        subsets = dict(subset for rule in rules for subset in rule.subsets) | {"": Area()}
        return assignment if assignment and assignment.peers else None, subsets.get(backend.subset)

    def _unusable_peers(self, ctx: Context, backend: Backend) -> dict[str, CallShare] | None:
        """Return None if Envoys have a working endpoint for a backend, or else the peers that they lack.

        These have matching Pods that Envoys do not get. Each comes with the share that says why.
        """
        if (cause := self._failure_of_subset(ctx, backend)) is not None:
            return {} if cause else None
        assignment, area = self._resolve(ctx, backend)
        if assignment is None or area is None:
            return {} if self._routing.is_idle(ctx, backend.host) else None
        name, lost = assignment.name, {}
        has_ours = any(area.has(pods.locality, name.cluster, pods.network) for pods in name.local_endpoints)
        if has_ours or (name.serves_locally and not backend.subset):
            return None
        for peer in assignment.peers:
            where = peer.cluster, peer.facts.imported.origin.network
            call_share = assignment.call_share(peer.link)
            fails = peer.call_share.effect is Effect.FAILING or peer.facts.sync_gap is Reason.NOT_TAKEN
            localities = () if fails or peer.envoys_lack_family else peer.envoy_localities
            if any(area.has(place, *where) for place in localities):
                return None
            if any(area.has(place, *where) for place in localities_of(peer.facts.imported)):
                lost[peer.cluster] = (
                    CallShare(Reason.LEFT_OUT) if call_share.reason is Reason.SERVING else call_share
                )
        return lost

    def _check(self, ctx: Context, key: str, assignment: LoadAssignment) -> dict[str, Diagnostic]:
        """Return the problems of all backends that the routes of a hostname lead to."""
        problems: dict[str, Diagnostic] = {}
        routed = ctx.same(self._routed) if assignment.name.is_ordinary else None
        own = routed.routes if routed else assignment.name.attached_rules
        for route, backend in _routes_and_backends(key, assignment, routed) if assignment.peers else ():
            where = f"Service/{assignment.name.service}"
            if route not in own and not self._is_from_owner(ctx, route, assignment.name):
                where = f"Namespace/{route.key.partition('/')[0]}"
            about = where, ATTACHED_FIELD, str(route), str(backend)
            found = list(self._problems(ctx, backend, about))
            if found and not backend.subset and is_canary(ctx, self._given, own, backend.host):
                is_dead = self._unusable_peers(ctx, backend) is not None
                found = [AddonProblem.CanaryHasNoEndpoint(*about)] if is_dead else []
            problems |= keyed(found, f"{route} {backend}")
        return problems

    def _problems(
        self, ctx: Context, backend: Backend, about: tuple[str, str, str, str]
    ) -> Iterator[Diagnostic]:
        """Yield the problems of one backend: it has no endpoint, stays local, or its subset misses peers."""
        if self._failure_of_subset(ctx, backend) is not None:
            return  # addon/subsets reports these
        (assignment, area), lost = self._resolve(ctx, backend), self._unusable_peers(ctx, backend)
        is_service = any(info.source == SERVICE for info in ctx.find(self._by_host, backend.host))
        if assignment is not None and area is not None:
            if area.network and any(
                peer.envoy.sidecar_pods and not peer.is_direct for peer in assignment.peers
            ):
                yield AddonProblem.SubsetMissesSidecars(*about)  # mirrors rename their network
            healthy = {
                cluster: call_share
                for cluster, call_share in (lost or {}).items()
                if call_share.effect is Effect.NONE
            }
            if backend.subset and backend.weight and healthy:
                yield AddonProblem.SubsetGetsNoCalls(*about, _describe(healthy))
        elif lost is None and backend.subset:
            yield AddonProblem.RouteStaysHere(*about)
        elif backend.weight and is_service:
            yield (AddonProblem.BackendStaysHere if lost is None else AddonProblem.RouteHasNoEndpoint)(*about)


def _called_peers(assignment: LoadAssignment) -> list[PeerAssignment]:
    """Return the peers to which Envoys send requests for a hostname."""
    fractions = assignment.fractions
    return [
        peer
        for peer in assignment.peers
        if peer.envoy_localities and (peer.cluster in fractions or not fractions or peer.call_share.left_by)
    ]


def _routes_and_backends(
    key: str, assignment: LoadAssignment, routed: RoutedName | None
) -> list[tuple[TrafficObject, Backend]]:
    """Return each route that concerns a hostname, paired with each of its backends that does.

    These are all backends of its own routes, and the hostname itself in the routes of ingress gateways.
    """
    host, name = key.partition("/")[2], assignment.name
    own = routed.routes if routed else ()
    ends = ((route, to) for route in dict.fromkeys(name.traffic_rules + own) for to in route.backends)
    return [(route, to) for route, to in ends if route in name.attached_rules + own or to.host == host]


def _describe(lost: dict[str, CallShare]) -> str:
    """Return words that say for each cluster why it gets no calls, such as "west is drained"."""
    return some_of(f"{cluster} {call_share.reason.text}" for cluster, call_share in lost.items())
