"""Decides which waypoints with our policies may pass ours: those for which that changes nothing else.

A waypoint whose routes only share out or deliver requests otherwise passes while its cluster has ready Pods.
Without Pods, it can enter ours with no risk of a loop. So in a fail-over, our canary gets its share.

If our policies may refuse the other waypoint as a caller, entering ours would stop its requests. It then
passes in a fail-over too, and despite sticky sessions, but never past a route that may refuse requests.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence

from msgspec.structs import replace

from peerd.derive.attachments.protections import ATTACHED_FIELD
from peerd.derive.attachments.waypoint_rules import WaypointRules
from peerd.derive.combined.global_services import GlobalServices
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Context
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.problems import some_of
from peerd.model.diagnostic import Diagnostic
from peerd.model.identity import parse_spiffe_id
from peerd.model.problems.base import Problem
from peerd.model.problems.waypoints import WaypointProblem


class OwnersRules:
    """The verdict for one service. The waypoints of *peers* have our policies, and one of our *identities*.

    `passing` has the clusters that get a grant. `harmless` has those that would skip no policy with one.
    """

    def __init__(
        self,
        ctx: Context,
        names: GlobalServices,
        scoped: ScopedService,
        peers: Sequence[Import],
        identities: Collection[str],
    ) -> None:
        self._ctx, self._names, self._info = ctx, names, scoped.info
        self._identities = identities
        own = ctx.get(names.protections.table, scoped.info.key)
        self._is_misjudged = own is not None and bool(own.misjudged)
        self._groups = [group for each in names.protections.at_waypoint(ctx, scoped.info) for group in each]
        self._found: dict[Problem[str, str], dict[str, list[str]]] = defaultdict(dict)
        self.passing: set[str] = set()
        self.harmless: set[str] = set()
        rules = WaypointRules(ctx, names.traffic, scoped)
        asking = [policy for group in self._groups for policy in group.local_only]
        excused, with_routes = names.rollouts.clusters_that_may_differ(ctx, str(scoped.info.object))
        for peer in peers:
            may_differ = peer.origin.cluster in excused
            if asking and not may_differ and not names.protections.allows_gaps(ctx, scoped.info):
                fails = self._may_refuse_waypoint()
                kind = (
                    WaypointProblem.AuthorizerHidesCallers if fails else WaypointProblem.AuthorizerAskedAgain
                )
                if not all(policy.asks_authorizer for policy in asking):
                    kind = WaypointProblem.PolicyOnlyHere
                self._note(kind, peer, asking)
                continue
            self.harmless.add(peer.origin.cluster)
            in_window = peer.origin.cluster in with_routes
            if (in_window and asking) or self._may_pass(peer, rules, in_window=in_window):
                self.passing.add(peer.origin.cluster)

    def problems(self) -> Iterator[Diagnostic]:
        for kind, objects in self._found.items():
            clusters, names = tuple(sorted(objects)), {name for each in objects.values() for name in each}
            problem = kind(self._info.where, ATTACHED_FIELD, some_of(clusters), some_of(names))
            yield replace(problem, clusters=clusters)

    def _may_pass(self, peer: Import, rules: WaypointRules, *, in_window: bool) -> bool:
        told = peer.service.protection
        missed = rules.missed_by(told)
        if not missed:
            # A peer without Pods has keys only for subsets by labels. Our waypoint would undo the choice of
            # its route.
            has_routes = any(told.traffic_digests[:1]) or told.route_parents
            chooses = peer.service.has_own_pods or bool(peer.service.groups.keys and has_routes)
            return chooses or rules.are_all_in(told) or self._may_refuse_waypoint()
        if in_window:
            return True
        is_harmless = not rules.differ_from(told) or self._names.protections.allows_gaps(
            self._ctx, self._info
        )
        if is_harmless and self._may_refuse_waypoint():
            return True
        self._note(WaypointProblem.WaypointNotPassed, peer, missed)
        return False

    def _may_refuse_waypoint(self) -> bool:
        callers = [parse_spiffe_id(identity) for identity in self._identities]
        policies = (policy for group in self._groups for policy in group.policies)
        return self._is_misjudged or any(
            policy.may_refuse(caller) for policy in policies for caller in callers
        )

    def _note(self, kind: Problem[str, str], peer: Import, objects: Iterable[object]) -> None:
        self._found[kind][peer.origin.cluster] = [str(each) for each in objects]
