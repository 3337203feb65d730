"""Divides each peer's weight among the groups of its Pods, and finds a peer for a subset without endpoints.

istiod puts an endpoint with labels into the whole Service too. So the groups take their weight from the
peer's ordinary endpoint, and the peer keeps its share of the requests that name no subset.
"""

from collections import defaultdict
from collections.abc import Sequence

from msgspec.structs import replace

from peerd.addon.routing.assignment import LoadAssignment, NameFacts, PeerAssignment
from peerd.addon.routing.tables import IstiodTables
from peerd.addon.subsets.addresses import SubsetAddresses
from peerd.addon.subsets.callers import SubsetCallers
from peerd.addon.subsets.egress import SubsetEgress
from peerd.addon.subsets.obstacles import SubsetObstacles
from peerd.addon.subsets.records import Member, Obstacle, PeerMembers, SubsetAssignment
from peerd.addon.subsets.weights import envoy_weight, with_shares
from peerd.derive import labels
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.exports.label_subsets import LabelSubset, label_keys
from peerd.derive.imports.imported_services import import_key
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.limits import SUBSET_GROUPS, SUBSET_LABELS
from peerd.model.address import Port, Workload, WorkloadStatus
from peerd.model.pod_groups import PodGroup, PodGroups, labels_in, may_share, selector_of, wider_selectors
from peerd.model.routing import Reason
from peerd.routing.backends import by_health
from peerd.routing.shares import Rank

# Only its health, a drain or steering keeps calls from a peer with one of these reasons.
_MAY_BE_CALLED = {
    Reason.SERVING, Reason.DRAINED, Reason.RECOVERING, Reason.STALE, Reason.STANDBY, Reason.NO_WEIGHT,
    Reason.FEW_READY, Reason.LOSSY,
}  # fmt: skip
_Key = tuple[str, str]


class SubsetAssignments:
    """Keeps a SubsetAssignment in `table` for each hostname with subsets by labels.

    `by_peer` has its parts by hostname and cluster. *same_network_pods* are the peers' Pods on our network.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenWorkloads,
        tables: IstiodTables,
        assignments: Collection[str, LoadAssignment],
        same_network_pods: Collection[_Key, Workload],
    ) -> None:
        self._given, self._tables = given, tables
        self.addresses = SubsetAddresses(engine, given, tables.hop.links)
        self.egress = SubsetEgress(engine, tables, self.addresses)
        self._callers = SubsetCallers(engine, given, tables)
        names = engine.filter(
            "names with subsets", (assignments,), lambda to: bool(to.name.subsets and to.peers)
        )
        self._services = engine.distinct("services with subsets", (names,), lambda to: [to.name.service])
        labelled = engine.filter("peers' Pods with labels", (same_network_pods,), lambda to: bool(to.labels))
        pods = engine.derive_many(
            "peers' Pods for subsets", labelled, self._by_service, joined=(given.inputs.imported_workloads,)
        )
        self._pods = engine.index("such Pods by import", pods, lambda key, _pod: [key[:2]])
        self.table = engine.derive("assignments of subsets", names, self._assign)
        self.by_peer = engine.derive_many(
            "peers in subsets",
            self.table,
            lambda _c, key, to: {(key, one.peer.cluster): one for one in to.peers},
        )

    def _by_service(self, ctx: Context, key: _Key, pod: Workload) -> dict[tuple[str, str, str], Workload]:
        """Return a ready Pod on our network once for each Service with subsets, even if it stands by."""
        sent, found = ctx.same(self._given.inputs.imported_workloads), {}
        for entry in sent.services if sent and pod.addresses and pod.status is WorkloadStatus.HEALTHY else ():
            link, service = import_key(key[0], entry.service)
            if service.startswith(f"{pod.namespace}/") and ctx.get(self._services, service) is not None:
                ports = tuple(Port(to.service_port, to.target_port or to.service_port) for to in entry.ports)
                found[link, service, pod.uid] = replace(pod, services=(replace(entry, ports=ports),))
        return found

    def _assign(self, ctx: Context, key: str, whole: LoadAssignment) -> SubsetAssignment:
        """Return the members of each peer, with their weights in Envoys."""
        name, network = whole.name, self._given.mesh.of(ctx).network
        judge = SubsetObstacles(
            ctx, self._given, self._tables, key, name, callers=self._callers, egress=self.egress
        )
        kinds = ctx.get(self._tables.exports.groups.main_kinds, name.service)
        counts = {
            subset: sum(
                pods
                for (own, place), pods in kinds.items()
                if subset.selects(dict(own)) and subset.area.has(place, name.cluster, network)
            )
            for subset in name.subsets
            if kinds is not None  # otherwise we do not share our own Service, so its Pods are not grouped
        }
        has_pods = name.serves_locally or name.local_endpoints
        local = frozenset(subset for subset in name.subsets if has_pods and counts.get(subset, 1))
        peers = [
            (self._on_our_network if peer.is_direct else self._behind_gateway)(ctx, name, peer, judge)
            for peer in whole.peers
        ]
        routed = set() if name.override_shares or name.preference.stays_on_node else judge.routed_subsets()
        for subset in name.subsets:
            has_endpoint = subset in local or any(
                to.weight for peer in peers for to in _serving(name, peer, subset)
            )
            if not has_endpoint:
                # Where the whole Service enters a peer's waypoint anyway, no route has to ask for that.
                free = [to for to in peers if subset.name in routed or any(m.part for m in to.of(subset))]
                chosen = self._last_resort(ctx, key, name, subset, free) if free else set()
                peers = [_with_subset(to, subset) if to.peer.link in chosen else to for to in peers]
        peers = with_shares(name, peers, counts)
        has_others = name.is_ordinary or name.serves_locally or any(peer.is_direct for peer in whole.peers)
        if judge.named and not has_others:
            # Two writes are not atomic. So all peers count twice, and no WorkloadEntry has to go.
            peers = [replace(to, rest=to.rest + envoy_weight(name, to.peer)) for to in peers]
        return SubsetAssignment(whole, tuple(peers), local, judge.needed_openings(peers))

    def _on_our_network(
        self, ctx: Context, name: NameFacts, peer: PeerAssignment, judge: SubsetObstacles
    ) -> PeerMembers:
        """Return each Pod of a peer as a member, with the weight that it has in the whole Service."""
        keys, obstacle = label_keys(name.subsets), _worst(*judge.of_peer(peer))
        is_listed = not obstacle and (name.is_ordinary or name.is_mixed or not name.serves_locally)
        weights = peer.pod_weights_in_envoys if is_listed else {}
        members = (
            Member(
                labels=tuple(pair for pair in pod.labels if pair[0] in keys),
                pods=1,
                weight=weights.get(pod.uid, 0),
                workload=pod,
                missing_ports=frozenset(peer.envoy_ports - {to.service_port for to in pod.services[0].ports}),
                obstacle=obstacle,
            )
            for pod in ctx.find(self._pods, (peer.link, name.service))
        )
        return PeerMembers(peer, tuple(members), peer.envoy.weight)

    def _behind_gateway(
        self, ctx: Context, name: NameFacts, peer: PeerAssignment, judge: SubsetObstacles
    ) -> PeerMembers:
        """Return a member for each group of a peer's Pods that our subsets can tell apart.

        Until a route names a subset, the groups only reserve their addresses, so that it need not wait.
        """
        announced, obstacles = peer.facts.imported.service.groups, list(judge.of_peer(peer))
        of_peer, waypoint = _worst(*obstacles), judge.waypoint_way(peer)
        subsets = [subset for subset in name.subsets if subset.area.cluster in {"", peer.cluster}]
        keys = set(announced.keys).intersection(label_keys(subsets))
        is_spare = keys.isdisjoint(label_keys(subset for subset in subsets if subset.is_named))
        reserved = ctx.find(self.addresses.reserved, (name.service, peer.link))
        addresses = {address.selector: address for address in reversed(reserved)}
        groups, wanted = defaultdict[str, list[PodGroup]](list), set()
        for group in announced.groups:
            own = dict(group.labels)
            if not keys.isdisjoint(own):
                # After an edit of the keys, an older address serves the group until it has its own.
                exact = selector_of(own, keys)
                fitting = exact, *wider_selectors(selector_of(own, announced.keys))
                selector = next(filter(addresses.__contains__, fitting), exact)
                groups[selector].append(group)
                wanted |= {exact, selector}
        follows_service = waypoint.all_enter and not name.serves_locally
        for group in _absent_versions(subsets, announced) if waypoint.all_enter else ():
            selector, is_spare = selector_of(dict(group.labels), keys.union(dict(group.labels))), False
            wanted.add(selector)
            if follows_service:
                groups[selector].append(group)
        whole = envoy_weight(name, peer)
        total = max(1, peer.ready_pods, sum(group.healthy for group in announced.groups))
        kinds, members = ctx.get(self._tables.exports.groups.kinds, name.service) or (), []
        for selector, equal in () if is_spare else groups.items():
            address, pods = addresses.get(selector), sum(group.healthy for group in equal)
            dropped = judge.of_network_policies(peer, address) if address else None
            obstacle = _worst(of_peer, dropped, self.addresses.obstacle(ctx, address, name.plan))
            shown = labels.freeze(labels_in(selector))
            part = int(whole * pods / total + 0.5)
            member = Member(
                labels=shown,
                pods=pods,
                weight=0 if obstacle else part,
                part=part if follows_service and not waypoint.missing_ports else 0,
                address=address,
                missing_ports=waypoint.missing_ports
                | frozenset.intersection(*(frozenset(group.missing_ports) for group in equal)),
                obstacle=obstacle,
                has_local_equal=any(labels.contains(dict(pod), shown) for pod, _ in kinds),
                keeps_locality=(peer.envoy.entry or peer.envoy).keeps_locality
                or any(to.area.region or to.area.zone for to in judge.named),
            )
            members.append(member)
        if name.plan and name.plan.weighted:
            members = _within_weight(members, whole, total)
        rest = max(0, whole - sum(member.weight for member in members))
        skipping = tuple(map(str, judge.skipping_routes(peer)))
        needed = (
            tuple(sorted(wanted))
            if all(to.allows_last_resort or to.ends_in_failover for to in obstacles)
            else ()
        )
        return PeerMembers(
            peer, tuple(members), rest, reserved, needed, judge.only_for(peer), skipping, is_spare, waypoint
        )

    def _last_resort(
        self, ctx: Context, key: str, name: NameFacts, subset: LabelSubset, peers: Sequence[PeerMembers]
    ) -> set[str]:
        """Return the links that serve a subset which none of the Service's usual clusters has.

        As for a whole Service, health and drains come first, then the order of `failover`, then distance.
        But a peer that keeps the caller's version comes before one whose own route chooses again.
        """
        policy = ctx.get(self._tables.steering.table, key)
        order, ranks = policy.steering.failover if policy else (), {}
        for each in peers:
            peer, rank = each.peer, by_health(each.peer.facts.imported).priority
            works = rank[0] < Rank.BLOCKED and peer.call_share.reason in _MAY_BE_CALLED
            enters, is_absent = each.waypoint.all_enter, not any(to.pods for to in each.of(subset))
            stands_by = not peer.call_share.is_called
            if enters and stands_by and peer.facts.imported.service.protection.refuses_waypoints:
                continue  # the Service's status reports such refusals only for the peers that it calls
            if works and any(_is_possible(member.obstacle) for member in _serving(name, each, subset)):
                place = order.index(peer.cluster) if peer.cluster in order else len(order)
                ranks[peer.link] = rank, enters, is_absent, stands_by, place, peer.has_lower_priority
        best = min(ranks.values(), default=None)
        return {link for link, rank in ranks.items() if rank == best}


def _serving(name: NameFacts, peer: PeerMembers, subset: LabelSubset) -> list[Member]:
    """Return the members of a *subset* that have the main port. Workers with its labels are no endpoint."""
    main = name.preference.main_port or peer.peer.facts.imported.main_port

    def has_port(member: Member) -> bool:
        if member.workload is None:
            return main not in member.missing_ports
        return any(main in {0, port.service_port} for port in member.workload.services[0].ports)

    return list(filter(has_port, peer.of(subset)))


def _within_weight(members: list[Member], weight: int, pods: int) -> list[Member]:
    """Round down the members that gained most, until together they have no more than their peer's *weight*.

    Otherwise two versions could double a small share. *pods* is the number of all the peer's Pods.
    """
    excess = max(0, sum(to.weight for to in members) - weight)
    lighter = sorted(members, key=lambda to: weight * to.pods - to.weight * pods)[:excess]
    return [replace(to, weight=to.weight - 1) if to in lighter else to for to in members]


def _absent_versions(subsets: Sequence[LabelSubset], announced: PodGroups) -> list[PodGroup]:
    """Return an empty group for each named subset that a peer does not run. Its waypoint can still answer."""
    absent = {
        subset.labels
        for subset in subsets
        if subset.is_named and len(subset.labels) <= SUBSET_LABELS.value
        if all(may_share(*label) for label in subset.labels)
        if not any(subset.selects(dict(group.labels)) for group in announced.groups)
    }
    return [PodGroup(each, 0) for each in sorted(absent)[: SUBSET_GROUPS.value - len(announced.groups)]]


def _with_subset(peer: PeerMembers, subset: LabelSubset) -> PeerMembers:
    """Give the members of *subset* their `part`, or else the smallest weight: other requests get them too."""
    chosen = {member for member in peer.of(subset) if _is_possible(member.obstacle)}
    members = tuple(replace(to, weight=to.part or 1) if to in chosen else to for to in peer.members)
    rest = max(0, peer.rest - sum(to.part for to in chosen))
    added = sum(1 for to in chosen if to.address and not to.part)
    return replace(peer, members=members, rest=max(min(1, rest), rest - added))  # the peer keeps its share


def _worst(*obstacles: Obstacle | None) -> Obstacle | None:
    """Return the first obstacle that allows no last resort, or else the first of all."""
    return min(filter(None, obstacles), key=lambda each: each.allows_last_resort, default=None)


def _is_possible(obstacle: Obstacle | None) -> bool:
    return obstacle is None or obstacle.allows_last_resort
