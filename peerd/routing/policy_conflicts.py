"""Reports the peers that get no calls, or not all, because a policy of theirs or of ours would be lost."""

from collections import defaultdict
from collections.abc import Iterator, Mapping

from msgspec.structs import replace

from peerd.derive.attachments.protections import ATTACHED_FIELD
from peerd.derive.combined.global_services import GlobalServices
from peerd.derive.differences.pod_rules import Mismatch, PodPolicies
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.problems import keyed, some_of
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.policies import DifferenceProblem
from peerd.model.problems.waypoints import WaypointProblem, despite_equal_waypoints
from peerd.model.protection import RequestPart, grant_for
from peerd.model.routing import ClusterShare, Reason

_CallShares = Mapping[str, ClusterShare]  # of one import, by `<namespace>/<host>`

_CHANGES = {
    RequestPart.CALLER: "hides the caller",
    RequestPart.TOKEN: "removes the JWT (forwardOriginalToken keeps it)",
    RequestPart.HOST: "rewrites the host",
    RequestPart.PATH: "rewrites the path",
    RequestPart.HEADERS | RequestPart.PROXY_HEADERS: "changes headers",
    RequestPart.DOTS | RequestPart.SLASHES | RequestPart.ESCAPES: "has another pathNormalization",
}


class PolicyConflicts:
    """Keeps the problems in `diagnostics`. Each is on the local service, or on the link if there is none."""

    def __init__(
        self,
        engine: Engine,
        names: GlobalServices,
        grants: Collection[str, tuple[int, ...]] | None,
        pod_policies: PodPolicies,
        call_shares: Collection[tuple[str, str], _CallShares],
    ) -> None:
        self._names, self._grants, self._pod_policies = names, grants, pod_policies
        closed = engine.filter(
            "imports that lack a policy", (call_shares,), lambda to: any(_closed_names(to))
        )
        mismatches = engine.derive("policies that they lack", closed, self._mismatch, joined=(names.offers,))
        by_service = engine.index("these peers by service", mismatches, lambda key, _mismatch: key[1:])
        self.diagnostics = engine.union(
            "problems of policies for peers",
            engine.derive_many("conflicts of policies", names.guarded_by_service, self._check),
            engine.derive_many("problems of closed ports", names.scoped, self._misjudged),
            engine.derive_many("problems of policies on Pods", by_service, _of_pods),
        )

    def _mismatch(
        self, ctx: Context, _key: tuple[str, str], call_shares: _CallShares
    ) -> tuple[str, Mismatch] | None:
        """Return a peer that gets no calls, because its Pods lack a policy of ours."""
        to = ctx.same(self._names.offers)
        for key in _closed_names(call_shares):
            if to is not None and (mismatch := self._pod_policies.mismatch(ctx, to, key)).policies:
                return to.origin.cluster, mismatch
        return None

    def _misjudged(self, ctx: Context, key: str, scoped: ScopedService) -> dict[str, Diagnostic]:
        """Return the problems of rules that mean something else for calls through the gateway.

        They are only warnings while waypoints pass ours, and each other peer has Pods of its own.
        """
        own = ctx.get(self._names.protections.table, scoped.info.key) if scoped.waypoint else None
        if own is None or scoped.definition is None:
            return {}
        problems = list(own.misjudged)
        if problems and self._grants and (grants := ctx.get(self._grants, key)):
            others = [
                to
                for name in (scoped.info.key, scoped.definition.key)
                for to in self._names.offers_of(ctx, name)
                if not any(grant_for(to.origin.cluster, each) in grants for each in to.service.identities)
            ]
            problems = [replace(each, message=f"{each.message}; equal waypoints pass") for each in problems]
            if all(to.service.capacity for to in others):
                problems = [each.as_warning() for each in problems]
            if not others:
                problems = [*map(despite_equal_waypoints, problems)]
        return {f"misjudged {key} {at}": each for at, each in enumerate(problems)}

    def _check(self, ctx: Context, service: str, imports: tuple[Import, ...]) -> dict[str, Diagnostic]:
        """Return the problems of one service whose policies conflict with those of its peers."""
        own = ctx.get(self._names.scoped, service)
        where = f"Gateway/{imports[0].origin.peer}" if own is None else own.info.where
        serving = [each for each in imports if each.service.capacity or each.service.sidecars]
        concerned = {
            WaypointProblem.PeerMissesCallers: [e for e in serving if e.refusal is Reason.WHOLE_PRINCIPAL],
            WaypointProblem.WaypointHidesCallers: [
                e for e in serving if e.pairing.hidden == RequestPart.CALLER
            ],
            WaypointProblem.WaypointNotReplaced: [e for e in serving if not e.pairing.in_place_of_ours],
        }
        problems = (
            problem(where, ATTACHED_FIELD, service, some_of(each.origin.cluster for each in peers))
            for problem, peers in concerned.items()
            if peers and (own is not None or problem is WaypointProblem.PeerMissesCallers)
        )
        found = [*problems, *self._as_caller(service, where, serving), *self._as_owner(ctx, own, imports)]
        if found and own and all(self._names.pairs.has_same_policies(ctx, own, to.service) for to in imports):
            found = [*map(despite_equal_waypoints, found)]
        return keyed(found, service)

    def _as_caller(self, service: str, where: str, imports: list[Import]) -> Iterator[Diagnostic]:
        """Yield why the local waypoint may not call peers: it would skip or mislead their policy."""
        if unrefused := [each for each in imports if each.pairing.unrefused]:
            places = sorted({place for each in unrefused for place in each.pairing.unrefused})
            about = service, some_of(each.origin.cluster for each in unrefused), some_of(places)
            for place in (where, *places):
                yield WaypointProblem.ForeignRouteNotRefused(place, ATTACHED_FIELD, *about)
        if skipping := [each for each in imports if each.pairing.skipped]:
            parents = some_of({name for each in skipping for name in each.pairing.skipped})
            clusters = some_of(each.origin.cluster for each in skipping)
            yield WaypointProblem.RouteSkipsPeerPolicy(where, ATTACHED_FIELD, service, clusters, parents)
        if hidden := {
            to.origin.cluster: to.pairing.hidden for to in imports if to.pairing.hidden > RequestPart.CALLER
        }:
            yield WaypointProblem.WaypointChangesRequests(where, ATTACHED_FIELD, service, *_describe(hidden))

    def _as_owner(
        self, ctx: Context, own: ScopedService | None, imports: tuple[Import, ...]
    ) -> Iterator[Diagnostic]:
        """Yield why peers' waypoints may not call the local service: they would skip or mislead its policy.

        The parent of a route gets the problem of its backend too.
        """
        if own is None or own.definition is None:
            return
        pairs, hidden = self._names.pairs, {}
        skipping: dict[str, set[str]] = defaultdict(set)
        for each in imports:
            verdict = self._names.rollouts.judge(ctx, own, each)
            for parent in pairs.find(ctx, verdict.skipped):
                skipping[parent.info.where].add(each.origin.cluster)
            if verdict.hidden and verdict.has_own_problem:
                hidden[each.origin.cluster] = verdict.hidden
        for place, clusters in skipping.items():
            about = ATTACHED_FIELD, some_of(clusters), str(own.info.object), place.partition("/")[2]
            yield from (WaypointProblem.PeerRouteSkipsPolicy(at, *about) for at in (place, own.info.where))
        if hidden:
            yield WaypointProblem.PeerChangesRequests(own.info.where, ATTACHED_FIELD, *_describe(hidden))


def _closed_names(call_shares: _CallShares) -> Iterator[str]:
    return (key for key, to in call_shares.items() if to.call_share.reason is Reason.LACKS_POLICY)


def _of_pods(_ctx: Context, _service: str, peers: tuple[tuple[str, Mismatch], ...]) -> dict[str, Diagnostic]:
    first = min(peers)[1]
    about = some_of(cluster for cluster, _ in peers), first.policies, first.fix
    return keyed([DifferenceProblem.PeerLacksPolicy(first.where, "spec.selector", *about)])


def _describe(hidden: dict[str, int]) -> tuple[str, str]:
    """Return two texts for a message: the clusters, and what a waypoint changes in their requests."""
    changes = (text for parts, text in _CHANGES.items() if any(parts & each for each in hidden.values()))
    return some_of(hidden), " and ".join(changes)
