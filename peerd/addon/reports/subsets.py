"""Says which routed subsets have no endpoint, lack a peer, or could not fail over."""

from collections.abc import Iterator

from msgspec.structs import replace

from peerd.addon.reports.backends import SubsetStatus
from peerd.addon.subsets.obstacles import routes_to_subsets
from peerd.addon.subsets.records import Obstacle, PeerMembers, SubsetAssignment
from peerd.derive.attachments.protections import ATTACHED_FIELD
from peerd.derive.attachments.routes import Backend, TrafficObject
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.exports.label_subsets import LabelSubset
from peerd.derive.gateways.own_gateway import GatewayFault
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.network.closed_pods import FIELD
from peerd.derive.problems import keyed, some_of
from peerd.model.diagnostic import Diagnostic
from peerd.model.gateway_config import SubsetWay
from peerd.model.pod_groups import may_share
from peerd.model.problems.addon import AddonProblem
from peerd.model.problems.network_policies import NetworkPolicyProblem
from peerd.model.problems.subsets import SubsetProblem
from peerd.model.routing import Effect, Reason


class SubsetStatuses:
    """Keeps a SubsetStatus in `table` for each hostname with subsets by labels."""

    def __init__(
        self,
        engine: Engine,
        given: GivenWorkloads,
        subsets: Collection[str, SubsetAssignment],
        faults: Collection[int, GatewayFault],
    ) -> None:
        self._given, self._faults = given, faults
        self.table = engine.derive("status of subsets", subsets, self._status)
        self.diagnostics = engine.derive_many(
            "problems of subsets", self.table, lambda _c, _k, to: to.problems
        )

    def _status(self, ctx: Context, key: str, assignment: SubsetAssignment) -> SubsetStatus:
        name, root = assignment.whole.name, self._given.mesh.of(ctx).config.root_namespace
        subsets = {subset.name: subset for subset in reversed(name.subsets)}  # the most exact rule wins
        failures = {subset.name: _why_failing(assignment, subset) for subset in subsets.values()}
        has_service = ctx.get(self._given.inputs.services, name.service) is not None
        cut_off, problems = "", dict[str, Diagnostic]()
        for route, backend in routes_to_subsets(ctx, self._given, key.partition("/")[2], name):
            is_owners = name.is_from_owner(route, root)
            cause = failures[backend.subset] or _why_refused(assignment, subsets[backend.subset], route)
            namespace = route.key.partition("/")[0]
            where = f"Service/{name.service}" if is_owners and has_service else f"Namespace/{namespace}"
            found = list(_warnings(assignment, subsets[backend.subset], where, route, backend))
            if cause and backend.weight:
                found.append(
                    SubsetProblem.SubsetHasNoEndpoint(where, ATTACHED_FIELD, str(route), str(backend), cause)
                )
                cut_off = cut_off or (f"{route} leads to {backend}, but {cause}" if is_owners else "")
            elif backend.weight and (clusters := _choosing_peers(assignment, subsets[backend.subset], route)):
                entry = SubsetProblem.SubsetChosenByPeer(
                    where, ATTACHED_FIELD, str(route), str(backend), some_of(clusters)
                )
                found.append(replace(entry, clusters=tuple(clusters)))
            problems |= keyed(found, str(backend))
        owner = f"Service/{name.service}" if has_service else f"Namespace/{name.service.partition('/')[0]}"
        used = (to.address for peer in assignment.peers for to in peer.members if to.address and to.weight)
        faults, host = (ctx.get(self._faults, address.number) for address in used), key.partition("/")[2]
        if fault := next((each for each in faults if each and each.fails_calls), None):
            problem = AddonProblem.GatewayReplicaFailsCalls(owner, ATTACHED_FIELD, host, fault.cause)
            problems |= keyed([problem], f"subsets of {host}")
        for opening in assignment.openings:
            problem = opening.as_problem(NetworkPolicyProblem.NetworkPolicyFailsCalls, owner, FIELD)
            problems |= keyed([problem], problem.message)
        return SubsetStatus(failures, cut_off, problems)


def _why_failing(assignment: SubsetAssignment, subset: LabelSubset) -> str:
    """Return why a subset has no endpoint that works, or ""."""
    if subset in assignment.local:
        return ""
    causes = []
    for each in assignment.peers:
        peer, members = each.peer, each.of(subset)
        route = assignment.whole.call_share(peer.link)
        is_ignored = peer.facts.sync_gap is Reason.NOT_TAKEN or route.reason is Reason.NO_SCOPE_RULE
        if (
            peer.call_share.effect is not Effect.FAILING
            and not is_ignored
            and any(to.weight for to in members)
        ):
            return ""
        if obstacle := _obstacle(each, subset):
            causes.append(f"{peer.cluster} is left out, because {obstacle.cause}")
        elif members:
            reason = Reason.LEFT_OUT if route.reason is Reason.SERVING else route.reason
            causes.append(f"{peer.cluster} {reason.text}")
    return some_of(causes) or f"no cluster has a ready Pod with {_labels_text(subset)}"


def _why_refused(assignment: SubsetAssignment, subset: LabelSubset, route: TrafficObject) -> str:
    """Return why a peer that serves a subset to our waypoint cannot serve it to this *route*, or ""."""
    peers = (
        peer for peer in assignment.peers if str(route) in peer.skipping_routes and not peer.waypoint.way
    )
    clusters = [peer.peer.cluster for peer in peers if any(to.weight for to in peer.of(subset))]
    cause = f"it skips our waypoint, which alone may choose a version in {some_of(clusters)}"
    return f"{cause}, where the waypoint announces no route to subsets" if clusters else ""


def _choosing_peers(assignment: SubsetAssignment, subset: LabelSubset, route: TrafficObject) -> list[str]:
    """Return the clusters whose own route chooses the version for the requests of our *route* to a subset."""
    return sorted(
        each.peer.cluster
        for each in assignment.peers
        if each.waypoint.way is SubsetWay.WAYPOINT and any(to.weight for to in each.of(subset))
        if each.waypoint.for_all or str(route) in each.skipping_routes
    )


def _warnings(
    assignment: SubsetAssignment, subset: LabelSubset, where: str, route: TrafficObject, backend: Backend
) -> Iterator[Diagnostic]:
    """Yield a warning if a subset lacks a peer that may have its Pods, or if no peer has any."""
    peers = [to for to in assignment.peers if to.is_in_area(subset)]
    obstacles = {to.peer.cluster: obstacle for to in peers if (obstacle := _obstacle(to, subset))}
    if first := next(iter(obstacles.values()), None):
        clusters = some_of(cluster for cluster, obstacle in obstacles.items() if obstacle == first)
        problem = SubsetProblem.SubsetLacksPeer(
            where, ATTACHED_FIELD, str(backend), clusters, first.cause, first.remedy
        )
        yield replace(problem, manifest=first.manifest)
        return
    # A canary runs in one cluster first, so only the main backend of a rule needs a peer.
    is_main = any(
        backend == max(rule.backends, key=lambda to: to.weight, default=None) for rule in route.rules
    )
    if (
        is_main
        and peers
        and subset in assignment.local
        and not any(to.of(subset) or to.waypoint.all_enter for to in peers)
    ):
        yield SubsetProblem.SubsetOnlyHere(where, ATTACHED_FIELD, str(backend), _labels_text(subset))


def _obstacle(peer: PeerMembers, subset: LabelSubset) -> Obstacle | None:
    """Return why Envoys lack Pods of a peer that belong to a subset, or that may belong to it."""
    service = peer.peer.facts.imported.service
    if members := peer.of(subset):
        return next((to.obstacle for to in members if to.obstacle and not to.weight), None)
    if not peer.is_in_area(subset):
        return None
    if reserved := [key for key, value in subset.labels if not may_share(key, value)]:
        return Obstacle(f"no peer may set the label {reserved[0]}", "select by a label of your own")
    if missing := [key for key, _ in subset.labels if key not in service.groups.keys]:
        return Obstacle(
            f"it does not announce its Pods' label {some_of(missing)}",
            "apply the DestinationRule there too. Its peerd must run in mode addon",
        )
    if service.sidecars and not peer.peer.is_direct:
        return Obstacle("its gateway cannot choose among Pods with a sidecar", "move them to ambient mode")
    return None


def _labels_text(subset: LabelSubset) -> str:
    return ",".join(f"{key}={value}" for key, value in subset.labels)
