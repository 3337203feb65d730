"""Computes where the proxies of an istiod send the calls of one hostname (`--mode=addon`).

`assign_load` begins with each peer's route by the rules of all modes (decision.py), and adds what istiod can
and cannot express. Mirrors, WorkloadEntries, the hop, the status and `explain` only read its result.
docs/internals/architecture.md lists the rules in their order.

Each step takes the peers' assignments and returns them with some fields changed.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from math import ceil

from msgspec.structs import replace

from peerd.derive.imports.imported_services import Import
from peerd.derive.routing.assignment import (
    AssignmentStatus,
    EntryAssignment,
    EnvoyAssignment,
    HopAssignment,
    HopFacts,
    LoadAssignment,
    NameFacts,
    PeerAssignment,
    PeerServiceFacts,
    ZtunnelAssignment,
)
from peerd.derive.routing.pod_counts import (
    counts_for_standbys,
    counts_with_local_pods,
    counts_without_local_pods,
    max_mirrored_pods,
)
from peerd.derive.routing.traffic_distribution import (
    fits_mirror,
    localities_of,
    lower_priority_peers,
    lower_priority_than_local,
    matching_levels,
)
from peerd.derive.routing.weights import ALL_PEERS, split_weight, weight_of
from peerd.limits import MIRROR_WEIGHT, SELECTED_ACCOUNTS
from peerd.model.address import IPFamilies, Locality, Workload
from peerd.model.bridge import Way
from peerd.model.federation import count_healthy
from peerd.model.identity import parse_spiffe_id
from peerd.model.mirror import weight_divisor
from peerd.model.record import shared
from peerd.model.routing import USUAL, WHOLE, ClusterRoute, Reason, Route

_BEFORE_STANDBYS = 1000  # the weight in Envoys of the peers that get calls, while a standby has the weight 1
_NEAREST = 10_000  # the weight in an entry of each Pod of the nearest peers
_NEARER = 30  # that of a farther peer in our region; one in another region has 1
_IN_UNUSED_DETOUR = 2  # peers
_STILL_WORKS = Reason.DRAINED, Reason.RECOVERING, Reason.STANDBY, Reason.NO_WEIGHT
_STANDBY_PART = 0.01  # a peer that stands by with a tiny weight gets less than this


def assign_load(
    name: NameFacts,
    offers: Sequence[PeerServiceFacts],
    fit: Callable[[PeerAssignment], PeerAssignment] | None = None,
) -> LoadAssignment:
    """Compute each peer's endpoints and weights for one hostname, and each cluster's fraction of its calls.

    *fit* cuts a peer's Pods to the room that its mirror has left (peerd/derive/mirrors/sizes.py).
    """
    peers = [_select_endpoints(name, facts) for facts in offers]
    peers = _route_through_hop(name, peers)
    peers = _apply_traffic_distribution(name, peers)
    peers = _round_weights_to_pods(name, peers)
    peers = _keep_out_of_local_subset(name, peers)
    peers = _set_envoy_weights(name, peers)
    peers = _shrink_standby_weights(name, peers)
    peers = [_keep_localities(name, peer) for peer in peers]
    peers = _assign_workload_entries(name, peers)
    peers = _limit_mirrors_of_unused_detour(name, peers)
    peers = [fit(peer) if fit and peer.is_mirrored else peer for peer in peers]

    # istiod gets these assignments. The other rules say what the calls of ambient Pods then do.
    fractions = {} if name.override_routes else _call_fractions(name, peers)
    routes = name.override_routes or tuple(_effective_routes(name, peers, fractions))
    return LoadAssignment(name, tuple(peers), fractions, _mark_unsynced_mirrors(name, peers, routes))


def assign_locally(name: NameFacts, peers: Sequence[tuple[str, str, Route]]) -> LoadAssignment:
    """Return the assignment of a hostname whose calls all go to the local Pods.

    *peers* has each peer's cluster, link and route. Those that could get calls are marked as standbys.
    """
    routes = (
        shared(ClusterRoute(cluster, link, Route(Reason.FARTHER, route.share) if route.is_called else route))
        for cluster, link, route in peers
    )
    return LoadAssignment(name, (), {name.cluster: 1}, tuple(routes))


def _select_endpoints(name: NameFacts, facts: PeerServiceFacts) -> PeerAssignment:
    """Return a peer's first assignment: its endpoints, and whether calls go to them directly or by gateway.

    It also decides whether the peer is mirrored, and whether Envoys may call it. It has no weights yet.
    """
    to, is_direct = facts.imported, facts.imported.is_direct
    is_mirrored = can_mirror(name, to)
    is_usable = fits_mirror(to)
    endpoints = facts.endpoints if is_usable and (is_mirrored or not name.is_ordinary) else ()
    pods = tuple(pod for pod in endpoints if not pod.sidecar and bool(pod.addresses) == is_direct)
    pods = _in_family_of_service(name, pods) if is_direct else pods
    admits_envoys = not name.is_cluster_local and to.admits_envoys(behind_our_waypoint=name.has_waypoint)
    would_disable_mtls = name.needs_sidecars and admits_envoys and _lacks_sidecars(name, to, pods)
    only_stands_by = not facts.route.share and facts.route.reason in _STILL_WORKS
    routes = to.service.protection.traffic_digests if name.has_waypoint and not is_direct else ()
    has_rules = bool(routes) and any((*routes, to.service.protection.waypoint_digest))
    return PeerAssignment(
        facts=facts,
        link=to.origin.peer,
        cluster=to.origin.cluster,
        route=facts.route,
        is_direct=is_direct,
        is_mirrored=is_mirrored,
        pods=pods,
        may_overlap=not (name.is_ordinary and name.local_endpoints) and (bool(pods) or only_stands_by),
        ztunnel=_unusable_ports(name, to, facts.route),
        envoy=EnvoyAssignment(
            is_eligible=admits_envoys and not would_disable_mtls and (is_usable or not name.is_ordinary),
            sidecar_pods=tuple(pod for pod in endpoints if pod.sidecar) if name.is_ordinary else (),
            may_pass_peer_routes=bool(routes),
            passes_peer_routes=has_rules and not to.grants_waypoint_of(name.cluster),
        ),
        status=AssignmentStatus(would_disable_mtls=would_disable_mtls),
    )


def _in_family_of_service(name: NameFacts, pods: tuple[Workload, ...]) -> tuple[Workload, ...]:
    """Return the Pods on our network that have an address in the local Service's IP family, if it has one.

    ztunnels would choose the others too, and fail these calls. A waypoint is not bound to that family.
    """
    family = name.target.service.ip_families if name.target and not name.has_waypoint else None
    size = {IPFamilies.IPV4_ONLY: 4, IPFamilies.IPV6_ONLY: 16}.get(family) if family else None
    return tuple(pod for pod in pods if size in map(len, pod.addresses)) if size else pods


def _unusable_ports(name: NameFacts, to: Import, route: Route) -> ZtunnelAssignment:
    """Return the ports of the local Service that keep ztunnels from a peer: it lacks them, or closes them.

    istiod gives Envoys the endpoints of each port, but for ztunnels a peer has all ports of the Service.
    Behind a local waypoint, no ztunnel chooses an endpoint, so the result is empty. Nobody may call a missing
    port yet, so it does not overrule steering.
    """
    theirs = {port.number for port in to.service.ports}
    ports = () if name.has_waypoint else name.ports
    missing = tuple(port for port in ports if port not in theirs)
    is_steered = name.plan is not None and route.is_called
    return ZtunnelAssignment(
        missing_ports=() if is_steered else missing,
        failing_ports=missing if is_steered else (),
        closed_ports=tuple(port for port in ports if port in to.closed_ports),
    )


def _lacks_sidecars(name: NameFacts, to: Import, pods: Sequence[Workload]) -> bool:
    """Return whether a peer would give Envoys an endpoint that has no sidecar, or no bridge for sidecars."""
    if to.is_direct:
        return not all(pod.native_tunnel for pod in pods)
    way = to.bridge_of_envoys(behind_our_waypoint=name.has_waypoint)
    return can_mirror(name, to) and bool(to.service.capacity) and way is not Way.FROM_SIDECARS


def can_mirror(name: NameFacts, to: Import) -> bool:
    """Return whether this peer's endpoints can be mirrored to istiod for the hostname.

    A detour (the helper Service of a global name) leads only to gateways. A headless Service can have only
    Pods on our network, because its callers dial the addresses of Pods.
    """
    target = name.target
    if target is None:
        return False
    if target.needs_entries(to):  # an entry can name only an account of its own namespace
        namespaces = {parse_spiffe_id(identity).namespace for identity in to.service.identities}
        return name.selects_entries and namespaces <= {target.namespace}
    return not target.is_detour if to.is_direct else not target.is_headless


def _route_through_hop(name: NameFacts, peers: list[PeerAssignment]) -> list[PeerAssignment]:
    """Route eligible peers through the hop, the local east-west gateway, and return all peers.

    Nothing here depends on health. So when a peer dies, the hop's routes change, and little in istiod.
    """
    if name.hop is None:
        return peers
    reached = [peer.facts.imported for peer in peers if peer.facts.can_use_hop]
    bypass_reason = next(_hop_bypass_reasons(name, name.hop, reached), "")
    hop_balances = all(peer.facts.uses_hop for peer in peers) and not (name.local_endpoints or bypass_reason)
    # Any cluster may answer a call that a ztunnel has meant for one peer, so it must accept all of them.
    identities = {who for to in reached for who in to.service.identities}
    identities.update(name.hop.identities if name.local_endpoints else ())
    if len(identities) > SELECTED_ACCOUNTS.value:
        identities.clear()

    def with_hop(peer: PeerAssignment) -> PeerAssignment:
        """Return the peer with its settings for the hop, such as the identities that a retry may reach."""
        hop = HopAssignment(
            retry_identities=tuple(sorted(identities.difference(peer.identities))),
            carries_envoys=name.is_ordinary and peer.envoy.is_eligible and not bypass_reason,
            bypass_reason=bypass_reason if peer.facts.uses_hop else "",
            balances=hop_balances,
        )
        return replace(peer, hop=hop).with_envoy(keeps_locality=bool(bypass_reason or name.local_endpoints))

    # Without Pods of ours, the mirrored Pods are the same with and without the hop. If they changed at a
    # switch, istiod would drop the old ones first, and the name would have no endpoint for seconds.
    return [
        with_hop(to) if to.facts.can_use_hop and (to.facts.uses_hop or not name.local_endpoints) else to
        for to in peers
    ]


def _hop_bypass_reasons(name: NameFacts, hop: HopFacts, peers: Sequence[Import]) -> Iterator[str]:
    """Yield each reason why Envoys must call the peers' gateways directly, and not through the hop."""
    if hop.is_waypoint:  # an ingress would ask the hop for the name behind it, and might skip all waypoints
        yield "it is a waypoint"
    if hop.rule or name.selected_localities:
        yield f"{hop.rule or name.selected_localities[0][0]} chooses among the clusters"
    for to in peers:
        if to.bridged is Way.FROM_SIDECARS:  # sidecars get the same gateway, and speak no HBONE to it
            yield f"{to.origin.cluster} has a bridge for it"
        if name.has_waypoint and to.service.waypoint and not to.service.protection.spreads:
            yield f"the gateway of {to.origin.cluster} would not recognise our waypoint"


def _apply_traffic_distribution(name: NameFacts, peers: list[PeerAssignment]) -> list[PeerAssignment]:
    """Mark the peers that get a lower priority, because the traffic distribution prefers nearer endpoints.

    This is the part of a traffic distribution that istiod does not do (traffic_distribution.py).
    """
    preference = name.preference
    if not preference.scopes:
        return peers
    called = [peer.facts for peer in peers if peer.route.share]
    if preference.levels and (name.serves_locally or any(peer.is_direct and peer.pods for peer in peers)):
        return peers  # all peers stay, so that istiod can fail over without us
    if name.serves_locally:
        lower_priority = lower_priority_than_local([facts.imported for facts in called], preference)
    else:  # a new peer must not replace the others before istiod has it
        lower_priority = set(
            lower_priority_peers(
                [facts.imported for facts in called if facts.sync_gap is not Reason.NOT_TAKEN], preference
            )
        )
    if not name.local_endpoints and not any(peer.pods for peer in peers if peer.link not in lower_priority):
        return peers  # the nearer Pods have not arrived
    return [replace(peer, has_lower_priority=peer.link in lower_priority) for peer in peers]


def _round_weights_to_pods(name: NameFacts, peers: list[PeerAssignment]) -> list[PeerAssignment]:
    """Give each peer its weight as a whole number of mirrored Pods, in proportion to its part of the calls.

    istiod gives each Pod the weight 1, so a mirror cannot express a fraction.
    """
    local_pods, plan = count_healthy(name.local_endpoints), name.plan
    called = [peer for peer in peers if peer.pods and not peer.has_lower_priority]
    exact = {peer.link: _total_weight(peer.pods) for peer in called}
    wanted_weights: Mapping[str, float] = exact
    if plan is not None and plan.weighted:
        whole = plan.whole_weight(local_pods) or MIRROR_WEIGHT.value
        wanted_weights = {peer.link: whole * (peer.route.part or 0) for peer in called}
        exact = {peer.link: round(ALL_PEERS * (peer.route.part or 0)) for peer in called}
    mirrored = [peer for peer in called if (peer.is_mirrored or name.is_mixed) and wanted_weights[peer.link]]
    wanted_weights = {peer.link: wanted_weights[peer.link] for peer in mirrored}
    if local_pods:
        real = sum(len(peer.pods) for peer in called if peer.is_direct)
        weights = exact | counts_with_local_pods(wanted_weights, max_mirrored_pods(local_pods) + real)
    else:
        weights = exact | counts_without_local_pods(wanted_weights, _minimum_weights(name, peers, mirrored))
    return [replace(peer, weight=weights.get(peer.link, 0)) for peer in peers]


def _minimum_weights(
    name: NameFacts, peers: list[PeerAssignment], mirrored: list[PeerAssignment]
) -> dict[str, int]:
    """Return the smallest weight that each mirrored peer may get, by link.

    A peer needs one Pod for each identity. It keeps its real size if Pods with sidecars compete with it, if
    a rule must find each of its localities, or if a renewal of its connections must split its weight.
    """
    has_sidecars = any(peer.envoy.sidecar_pods for peer in peers)

    def size_to_keep(peer: PeerAssignment) -> int:
        """Return the number of Pods below which the peer must not shrink, or 0 if it may."""
        return (
            min(_total_weight(peer.pods), max_mirrored_pods(0))
            if has_sidecars
            or _splitting_rule(name, peer)
            or (name.is_ordinary and peer.facts.imported.service.renewed_parts)
            else 0
        )

    return {peer.link: max(peer.min_pods, size_to_keep(peer)) for peer in mirrored}


def _keep_out_of_local_subset(name: NameFacts, peers: list[PeerAssignment]) -> list[PeerAssignment]:
    """Let Envoys count each same-network Pod of a peer once, if a rule has a subset of this cluster.

    A higher weight needs a WorkloadEntry, which istiod would put into the subset of the local cluster.
    """
    rule = next(
        (str(rule) for rule in name.attached_rules for to in rule.areas if to.cluster == name.cluster), ""
    )

    def count_once(peer: PeerAssignment) -> PeerAssignment:
        """Return the peer with the weight 1 for each Pod, and with the rule if that changes its weight."""
        pods = tuple(
            replace(pod, capacity=1) for pod, n in split_weight(peer.weight, peer.pods, exact=True) if n
        )
        if len(pods) == peer.weight:
            return peer
        peer = replace(peer, status=replace(peer.status, subset_rule=rule))
        return replace(peer, pods=pods, weight=len(pods)) if name.has_waypoint else peer

    return [count_once(to) if rule and to.is_direct and to.envoy.is_eligible else to for to in peers]


def _set_envoy_weights(name: NameFacts, peers: list[PeerAssignment]) -> list[PeerAssignment]:
    """Give each peer its weights in Envoys: one for its ambient Pods, and one for its Pods with sidecars.

    With outlier detection, standby clusters keep the weight 1, so that Envoy can fail over to them.
    """
    local_pods, total, plan = (
        count_healthy(name.local_endpoints),
        sum(peer.weight for peer in peers),
        name.plan,
    )
    may_eject = bool(total or local_pods) and any(rule.leaves_ready_pods for rule in name.attached_rules)
    waiting = (
        plan.standbys if plan else {peer.link for peer in peers if peer.has_lower_priority and peer.pods}
    )
    standbys = waiting if may_eject else ()
    factor = max(1, _BEFORE_STANDBYS // total) if standbys and not local_pods else 1
    in_use = (
        peer for peer in peers if peer.envoy.sidecar_pods and (may_eject or not peer.has_lower_priority)
    )
    sidecars = counts_with_local_pods(
        {peer.link: _total_weight(peer.envoy.sidecar_pods) for peer in in_use}, max_mirrored_pods(local_pods)
    )
    return [
        peer.with_envoy(
            weight=peer.weight * factor or int(peer.link in standbys),
            sidecar_weight=sidecars.get(peer.link, 0),
            keeps_locality=peer.envoy.keeps_locality and not (plan and (standbys or plan.weighted)),
        )
        for peer in peers
    ]


def _shrink_standby_weights(name: NameFacts, peers: list[PeerAssignment]) -> list[PeerAssignment]:
    """Reduce the weights of peers behind gateways to a few Pods, while all proxies prefer the local Pods.

    Only the proportion among these standbys counts then, and each mirrored Pod costs istiod memory.
    """
    is_preferred = (
        name.local_endpoints
        and name.serves_locally
        and (name.preference.levels or name.preference.stays_on_node)
    )
    if not is_preferred or any(rule.chooses_cluster for rule in name.traffic_rules or name.attached_rules):
        return peers  # a DestinationRule can replace the preference in Envoys, or eject our Pods
    far = {peer.link: peer for peer in peers if not peer.is_direct}
    min_pods = {link: peer.min_pods for link, peer in far.items()}
    weights = counts_for_standbys({link: to.weight for link, to in far.items() if to.weight}, min_pods)
    sidecars = counts_for_standbys(
        {link: to.envoy.sidecar_weight for link, to in far.items() if to.envoy.sidecar_weight}, min_pods
    )

    def shrink(peer: PeerAssignment) -> PeerAssignment:
        """Return the peer with its reduced weights, and with only its first locality."""
        weight = weights.get(peer.link, 0)
        # Envoys see only the first locality. If it stays the same, a fail-over replaces no mirrored Pod.
        first = sorted(peer.pods, key=lambda pod: (pod.locality or Locality()).path)[:1]
        peer = replace(peer, pods=tuple(first), weight=weight)
        return peer.with_envoy(weight=weight, sidecar_weight=sidecars.get(peer.link, 0))

    return [peer if peer.is_direct else shrink(peer) for peer in peers]


def _keep_localities(name: NameFacts, peer: PeerAssignment) -> PeerAssignment:
    """Keep the localities of a peer behind a gateway, if a rule selects regions or zones.

    The rule would otherwise miss the peer. A rule that selects only some of them is noted for the status.
    """
    if peer.is_direct or not name.selected_localities:
        return peer
    status = replace(peer.status, splitting_rule=_splitting_rule(name, peer))
    return replace(peer, status=status).with_envoy(keeps_locality=True)


def _splitting_rule(name: NameFacts, peer: PeerAssignment) -> str:
    """Return the name of a rule that selects only some of the localities behind a peer's gateway, or ""."""
    if peer.is_direct or not name.selected_localities:
        return ""
    where, localities = (peer.cluster, peer.facts.imported.origin.network), localities_of(peer.facts.imported)
    rules = (
        rule
        for rule, to in name.selected_localities
        if len({to.has(locality, *where) for locality in localities}) > 1
    )
    return next(rules, "")


def _assign_workload_entries(name: NameFacts, peers: list[PeerAssignment]) -> list[PeerAssignment]:
    """Give each peer behind a gateway the WorkloadEntry through which Envoys call it by a global name.

    Standbys and peers of lower priority keep an entry with a tiny weight, so that a fail-over needs no write.
    """
    if not name.has_entries:
        return peers
    lower_priority = lower_priority_peers(
        [peer.facts.imported for peer in peers if not peer.is_direct], name.preference
    )
    plan = name.plan if name.plan and (name.plan.weighted or name.plan.standbys) else None

    pods = sum(to.ready_pods for to in peers if to.link not in lower_priority)
    total = ALL_PEERS if plan else pods * (_NEAREST if lower_priority else 1)
    divisor = weight_divisor(total) if name.may_spread else 1

    def entry_weight(peer: PeerAssignment, route: Route) -> int:
        """Return the weight of a peer's WorkloadEntry if the peer has this *route*."""
        if peer.hop.balances:
            return 1
        if name.is_mixed:  # each local Pod has the weight 1
            return peer.envoy.weight if route == peer.route else route.weight(peer.ready_pods)
        if plan is not None:
            weight = weight_of(peer.facts.imported, route)
            return ceil(weight / (1 if route.part is None else divisor)) or int(peer.link in plan.standbys)
        usual = route.weight(peer.ready_pods)
        if usual and peer.link in lower_priority:
            return _NEARER if lower_priority[peer.link] else 1
        return min(ceil(usual * (_NEAREST if lower_priority else 1) / divisor), 10 * ALL_PEERS)

    def entry_of(peer: PeerAssignment) -> EntryAssignment:
        """Return the weights, locality and network settings of a peer's WorkloadEntry."""
        by_hop = peer.facts.can_use_hop and peer.facts.uses_hop  # no switched network leads to the hop
        weight, if_healthy = entry_weight(peer, peer.route), peer.facts.route_if_healthy
        return EntryAssignment(
            weight=weight,
            weight_if_healthy=weight if if_healthy == peer.route else entry_weight(peer, if_healthy),
            keeps_locality=not (plan or peer.hop.balances or (lower_priority and not name.is_mixed)),
            is_switched=bool(peer.hop.bypass_reason) if by_hop else len(peers) > 1,
            is_selected=name.is_mixed or not name.serves_locally,
        )

    return [peer if peer.is_direct else peer.with_envoy(entry=entry_of(peer)) for peer in peers]


def _limit_mirrors_of_unused_detour(name: NameFacts, peers: list[PeerAssignment]) -> list[PeerAssignment]:
    """Keep only two or three peers mirrored for a global name, while the local Pods alone serve it.

    Its detour (the helper Service that leads ztunnels to other networks) then gets calls only in the moment
    of a switch. The peers stay when they fail, because a new Service costs istiod a full push.
    """
    if name.is_ordinary or name.is_mixed or not name.serves_locally:
        return peers
    mirrored = sorted((peer for peer in peers if peer.is_mirrored), key=lambda peer: peer.link)
    working = [peer for peer in mirrored if peer.weight]
    kept = {peer.link for peer in (*mirrored[:_IN_UNUSED_DETOUR], *working[:1])}
    return [peer if peer.link in kept else replace(peer, is_mirrored=False) for peer in peers]


def _is_out_of_scope(name: NameFacts, peer: PeerAssignment) -> bool:
    """Return whether callers lack a peer because istiod has no `serviceScopeConfigs`.

    Mirrored endpoints count only for a global Service. The WorkloadEntries of a global name need none.
    """
    return name.lacks_scope_rule and (name.is_ordinary or not (name.has_waypoint or peer.is_direct))


def _effective_weight(name: NameFacts, peer: PeerAssignment) -> int:
    """Return a peer's weight in the proxy that chooses the endpoint: the local waypoint, or else a ztunnel.

    It is 0 if istiod does not give that proxy the peer, for example without the flags for multi-network.
    """
    if not name.istiod_has_flags or (name.has_waypoint and not peer.envoy.is_eligible):
        return 0
    if _is_out_of_scope(name, peer):
        return 0
    if name.has_waypoint and peer.envoys_lack_family:
        return 0
    if name.has_waypoint:
        return peer.envoy.entry.weight if peer.envoy.entry and not peer.hop.balances else peer.weight
    # For ztunnels, istiod takes a mixed name's endpoints only from the ServiceEntry with the local Pods.
    return peer.ztunnel_weight if peer.is_mirrored or (peer.is_direct and not name.is_mixed) else 0


def weights_for_caller(name: NameFacts, peers: Sequence[PeerAssignment], caller: Locality) -> dict[str, int]:
    """Return the weight of each cluster that gets calls from a caller in this locality.

    With a traffic distribution, proxies use only the nearest endpoints, so the other clusters are left out.
    """
    if _stays_in_cluster(name):
        return {name.cluster: 1} if name.serves_locally else {}
    endpoints = [
        (matching_levels(pods.locality, caller), name.cluster, pods.healthy) for pods in name.local_endpoints
    ]
    for peer in peers:
        weight = 0 if peer.facts.sync_gap is Reason.NOT_TAKEN else _effective_weight(name, peer)
        if weight and peer.is_direct:
            endpoints += [
                (matching_levels(locality, caller), peer.cluster, n)
                for locality, n in peer.locality_weights.items()
            ]
        elif weight:
            endpoints.append((0, peer.cluster, weight))
    weights: dict[str, int] = defaultdict(int)
    nearest = min(name.preference.levels, max(endpoints)[0]) if endpoints else 0
    for level, cluster, weight in endpoints:
        if level >= nearest:
            weights[cluster] += weight
    return weights


def _call_fractions(name: NameFacts, peers: list[PeerAssignment]) -> dict[str, float]:
    """Return each cluster's fraction of the calls, if the callers in each locality make equally many."""
    fractions, callers = defaultdict[str, float](float), name.preference.callers
    for weights in (weights_for_caller(name, peers, caller) for caller in callers):
        total = sum(weights.values()) * len(callers)
        for cluster, weight in weights.items():
            fractions[cluster] += weight / total
    waiting = {peer.cluster for peer in peers if peer.has_lower_priority or not peer.route.is_called}
    return {
        to: fraction for to, fraction in fractions.items() if fraction >= _STANDBY_PART or to not in waiting
    }


def _stays_in_cluster(name: NameFacts) -> bool:
    """Return whether no call of the hostname goes to a peer, whatever the weights are.

    That is so with `internalTrafficPolicy: Local`, and for a global name that local Pods serve, unless it is
    mixed. Without a waypoint, ztunnels then also need the way through our own gateway.
    """
    mixes = name.is_mixed and (name.has_waypoint or (name.in_local_mirror and name.istiod_has_local_mirror))
    return name.preference.stays_on_node or (name.serves_locally and not name.is_ordinary and not mixes)


def _effective_routes(
    name: NameFacts, peers: list[PeerAssignment], fractions: Mapping[str, float]
) -> Iterator[ClusterRoute]:
    """Yield the route of each cluster, corrected by the *fractions* of calls that it really gets."""
    own = name.plan.routes[""].route if name.plan and "" in name.plan.routes else USUAL
    if name.serves_locally:
        fraction = fractions.get(name.cluster)
        yield ClusterRoute(
            name.cluster, "", _with_fraction(own, fraction) if fraction else Route(Reason.FARTHER)
        )
    for peer in peers:
        route = peer.route
        if peer.cluster in fractions:
            route = _with_fraction(route, fractions[peer.cluster])
        elif route.is_called:
            route = _route_without_calls(name, peer)
            if _is_out_of_scope(name, peer) and not _stays_in_cluster(name):
                route = Route(Reason.NO_SCOPE_RULE, 0, last=not fractions)
        yield ClusterRoute(peer.cluster, peer.link, route)


def _with_fraction(route: Route, fraction: float) -> Route:
    """Return the route with its real *fraction* of the calls, if steering annotations set one.

    Other routes stay without a number, because it would change the status with each Pod.
    """
    return route if route.part is None else replace(route, share=route.share or WHOLE, part=fraction)


def _route_without_calls(name: NameFacts, peer: PeerAssignment) -> Route:
    """Return a route that says why a peer gets no calls, although the rules of all modes give it some."""
    if name.preference.stays_on_node and not name.serves_locally:
        return Route(Reason.LEFT_OUT, 0)
    if name.istiod_has_flags and (peer.has_lower_priority or _stays_in_cluster(name)):
        return Route(Reason.FARTHER, peer.route.share)
    if not (ports := peer.ztunnel).has_all_ports:
        return Route(Reason.STANDBY, 0, missing_ports=ports.missing_ports, closed_ports=ports.closed_ports)
    if _effective_weight(name, peer):
        is_taken = peer.facts.sync_gap is not Reason.NOT_TAKEN  # otherwise the next rule gives the reason
        return Route(Reason.FARTHER, peer.route.share) if is_taken else peer.route
    is_rounded_away = (
        peer.has_room and peer.pods and not peer.weight and name.local_endpoints and peer.route.part
    )
    return Route(Reason.SMALL_SHARE if is_rounded_away else Reason.LEFT_OUT, 0)


def _mark_unsynced_mirrors(
    name: NameFacts, peers: list[PeerAssignment], routes: Sequence[ClusterRoute]
) -> tuple[ClusterRoute, ...]:
    """Mark the routes of peers whose mirror istiod does not use, and return all routes that are unusual.

    A peer gets calls only from proxies whose istiod has synced its mirror.
    """
    gaps = {peer.link: peer.facts.sync_gap for peer in peers}
    noted = []
    for to in routes:
        route, gap = to.route, gaps.get(to.peer)
        if gap is Reason.NOT_TAKEN and route.is_called:
            is_last = all(gaps.get(other.peer) is gap for other in routes if other.route.is_called)
            route = Route(gap, 0, last=is_last)
        elif gap is not None and route.is_called and not route.last:
            route = replace(route, reason=gap)
        if name.override_routes or route.reason is not Reason.SERVING or route.part is not None:
            noted.append(shared(replace(to, route=route)))
    return tuple(noted)


def _total_weight(workloads: Sequence[Workload]) -> int:
    """Return the sum of the weights of *workloads*."""
    return sum(workload.weight for workload in workloads)
