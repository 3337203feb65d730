"""Encodes the shares of one hostname for the proxies of an istiod (`--mode=addon`).

`assign_load` begins with each peer's share by `shares`, and adds what istiod can and cannot express.
Mirrors, WorkloadEntries, the hop, the status and `explain` only read its result.
docs/internals/routing.md lists the rules in their order.

Each step takes the peers' assignments and returns them with some fields changed.
"""

from collections.abc import Callable, Collection, Sequence
from math import ceil

from msgspec.structs import replace

from peerd.addon.routing.assignment import (
    AssignmentStatus,
    EntryAssignment,
    EnvoyAssignment,
    LoadAssignment,
    NameFacts,
    PeerAssignment,
    PeerServiceFacts,
)
from peerd.addon.routing.hop_assignment import route_through_hop
from peerd.addon.routing.pod_counts import (
    counts_for_standbys,
    counts_with_local_pods,
    max_mirrored_pods,
)
from peerd.addon.routing.real_shares import with_real_shares
from peerd.addon.routing.whole_weights import splitting_rule, total_weight, whole_weights
from peerd.derive.imports.imported_services import Import
from peerd.model.address import IPFamilies, Locality, Workload
from peerd.model.bridge import Way
from peerd.model.dangers import Proxies, unusable_ports
from peerd.model.federation import count_healthy
from peerd.model.identity import parse_spiffe_id
from peerd.model.mirror import weight_divisor
from peerd.model.record import shared
from peerd.model.routing import WHOLE, CallShare, ClusterShare, Reason
from peerd.routing.traffic_distribution import (
    fits_mirror,
    lower_priority_peers,
    lower_priority_than_local,
)
from peerd.routing.weights import ALL_PEERS, split_weight, weight_of

_BEFORE_STANDBYS = 1000  # the weight in Envoys of the peers that get calls, while a standby has the weight 1
_NEAREST = 10_000  # the weight in an entry of each Pod of the nearest peers
_NEARER = 30  # that of a farther peer in our region; one in another region has 1
_IN_UNUSED_WAYPOINT = 2  # peers
_STILL_WORKS = Reason.DRAINED, Reason.RECOVERING, Reason.STANDBY, Reason.NO_WEIGHT


def assign_load(
    name: NameFacts,
    offers: Sequence[PeerServiceFacts],
    fit: Callable[[PeerAssignment], PeerAssignment] | None = None,
) -> LoadAssignment:
    """Compute each peer's endpoints and weights for one hostname, and each cluster's fraction of its calls.

    *fit* cuts a peer's Pods to the room that its mirror has left (peerd/addon/mirrors/sizes.py).
    """
    peers = [_select_endpoints(name, facts) for facts in offers]
    peers = route_through_hop(name, peers)
    peers = _apply_traffic_distribution(name, peers)
    peers = _round_weights_to_pods(name, peers)
    peers = _keep_out_of_local_subset(name, peers)
    peers = _set_envoy_weights(name, peers)
    peers = _shrink_standby_weights(name, peers)
    peers = [_keep_localities(name, peer) for peer in peers]
    peers = _assign_workload_entries(name, peers)
    peers = _limit_mirrors_of_unused_waypoint(name, peers)
    peers = [fit(peer) if fit and peer.is_mirrored else peer for peer in peers]
    return with_real_shares(name, peers)


def assign_locally(name: NameFacts, peers: Sequence[tuple[str, str, CallShare]]) -> LoadAssignment:
    """Return the assignment of a hostname whose calls all go to the local Pods.

    *peers* has each peer's cluster, link and share. Those that could get calls are marked as standbys.
    """
    call_shares = (
        shared(
            ClusterShare(
                cluster,
                link,
                CallShare(Reason.FARTHER, call_share.share) if call_share.is_called else call_share,
            )
        )
        for cluster, link, call_share in peers
    )
    return LoadAssignment(name, (), {name.cluster: 1}, tuple(call_shares))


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
    if is_direct and facts.call_share.share < WHOLE:
        pods = tuple(sorted(pods, key=lambda pod: _kind_of(pod, to.main_port)))
    admits_envoys = not name.is_cluster_local and to.admits_envoys(behind_our_waypoint=name.has_waypoint)
    would_disable_mtls = name.needs_sidecars and admits_envoys and _lacks_sidecars(name, to, pods)
    only_stands_by = not facts.call_share.share and facts.call_share.reason in _STILL_WORKS
    routes = to.service.protection.traffic_digests if name.has_waypoint and not is_direct else ()
    has_rules = bool(routes) and any((*routes, to.service.protection.waypoint_digest))
    return PeerAssignment(
        facts=facts,
        link=to.origin.peer,
        cluster=to.origin.cluster,
        call_share=_unless_closed(name, facts),
        is_direct=is_direct,
        is_mirrored=is_mirrored,
        pods=pods,
        may_overlap=not (name.is_ordinary and name.local_endpoints) and (bool(pods) or only_stands_by),
        envoy=EnvoyAssignment(
            is_eligible=admits_envoys and not would_disable_mtls and (is_usable or not name.is_ordinary),
            sidecar_pods=tuple(pod for pod in endpoints if pod.sidecar) if name.is_ordinary else (),
            may_pass_peer_routes=bool(routes),
            passes_peer_routes=has_rules and not to.grants_waypoint_of(name.cluster),
        ),
        status=AssignmentStatus(would_disable_mtls=would_disable_mtls),
    )


def _kind_of(pod: Workload, main_port: int) -> tuple[bool, Locality]:
    """Return a key that puts similar Pods together, so that a drain takes its percentage of each kind."""
    return main_port not in {port.service_port for port in pod.services[0].ports}, pod.locality or Locality()


def _in_family_of_service(name: NameFacts, pods: tuple[Workload, ...]) -> tuple[Workload, ...]:
    """Return the Pods on our network that have an address in the local Service's IP family, if it has one.

    ztunnels would choose the others too, and fail these calls. A waypoint is not bound to that family.
    """
    family = name.target.service.ip_families if name.target and not name.has_waypoint else None
    size = {IPFamilies.IPV4_ONLY: 4, IPFamilies.IPV6_ONLY: 16}.get(family) if family else None
    return tuple(pod for pod in pods if size in map(len, pod.addresses)) if size else pods


def _unless_closed(name: NameFacts, facts: PeerServiceFacts) -> CallShare:
    """Keep ztunnels from a peer that has closed a port of ours, even if steering names it."""
    closed = [port for port in name.ports if port in facts.imported.closed_ports]
    if (
        not closed
        or name.has_waypoint
        or not facts.call_share.share
        or facts.call_share.left_by & Proxies.ZTUNNELS
    ):
        return facts.call_share
    return facts.call_share.without(unusable_ports((), closed, Proxies.ZTUNNELS))


def _lacks_sidecars(name: NameFacts, to: Import, pods: Sequence[Workload]) -> bool:
    """Return whether a peer would give Envoys an endpoint that has no sidecar, or no bridge for sidecars."""
    if to.is_direct:
        return not all(pod.native_tunnel for pod in pods)
    way = to.bridge_of_envoys(behind_our_waypoint=name.has_waypoint)
    return can_mirror(name, to) and bool(to.service.capacity) and way is not Way.FROM_SIDECARS


def can_mirror(name: NameFacts, to: Import) -> bool:
    """Return whether this peer's endpoints can be mirrored to istiod for the hostname.

    A synthetic waypoint (the helper Service of a global name) leads only to gateways. A headless Service can
    have only Pods on our network, because its callers dial the addresses of Pods.
    """
    target = name.target
    if target is None:
        return False
    if target.needs_entries(to):  # an entry can name only an account of its own namespace
        namespaces = {
            parse_spiffe_id(each).namespace for each in {*to.service.identities} - {*to.service.bridge}
        }
        return name.selects_entries and namespaces <= {target.namespace}
    return not target.is_synthetic if to.is_direct else not target.is_headless


def _apply_traffic_distribution(name: NameFacts, peers: list[PeerAssignment]) -> list[PeerAssignment]:
    """Mark the peers that get a lower priority, because the traffic distribution prefers nearer endpoints.

    This is the part of a traffic distribution that istiod does not do (traffic_distribution.py).
    """
    preference = name.preference
    if not preference.scopes:
        return peers
    called = [peer.facts for peer in peers if peer.call_share.share]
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
    """Give each peer its weight as a whole number of mirrored Pods, in proportion to its calls."""
    weights = whole_weights(name, peers, name.local_weight)
    return [replace(peer, weight=weights.get(peer.link, 0)) for peer in peers]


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
    local_pods, plan = count_healthy(name.local_endpoints), name.plan
    total = sum(peer.weight for peer in peers)
    may_eject = bool(total or local_pods) and any(rule.leaves_ready_pods for rule in name.attached_rules)
    # Beside local Pods, a standby would take a Pod's share wherever Envoys do not put it last.
    is_unnoticed = name.puts_gateways_last if local_pods else bool(total) and name.detects_outliers
    standbys = _standbys_in_envoys(name, peers, may_eject=may_eject, is_unnoticed=is_unnoticed)
    factor = max(1, _BEFORE_STANDBYS // total) if standbys and not local_pods else 1
    in_use = (
        peer for peer in peers if peer.envoy.sidecar_pods and (may_eject or not peer.has_lower_priority)
    )
    sidecars = counts_with_local_pods(
        {peer.link: total_weight(peer.envoy.sidecar_pods) for peer in in_use},
        local_pods,
        max_mirrored_pods(local_pods),
    )
    weights, in_envoys = {peer.link: peer.weight for peer in peers}, local_pods + name.local_weights.in_envoys
    if in_envoys != name.local_weight:
        weights |= whole_weights(name, peers, in_envoys)
    left = {peer.link for peer in peers if peer.call_share.left_by & Proxies.ENVOYS}
    weights, standbys = weights | dict.fromkeys(left, 0), set(standbys) - left
    return [
        peer.with_envoy(
            weight=weights[peer.link] * factor or int(peer.link in standbys),
            is_for_errors=is_unnoticed and peer.link in standbys and not weights[peer.link],
            # Envoys get the same Pods of a direct peer as ztunnels, or none.
            is_eligible=peer.envoy.is_eligible
            and not (peer.is_direct and peer.weight and not weights[peer.link]),
            sidecar_weight=sidecars.get(peer.link, 0),
            keeps_locality=peer.envoy.keeps_locality and not (plan and (standbys or plan.weighted)),
        )
        for peer in peers
    ]


def _standbys_in_envoys(
    name: NameFacts, peers: Sequence[PeerAssignment], *, may_eject: bool, is_unnoticed: bool
) -> Collection[str]:
    """Return the links of the standbys. Envoys call these only after they have ejected the other Pods.

    With *may_eject*, a rule can make Envoys leave ready Pods. With *is_unnoticed*, a standby takes no call.
    """
    plan, rules = name.plan, name.traffic_rules or name.attached_rules
    peers_get_calls = any(peer.weight for peer in peers)
    if plan and (plan.after_local or not peers_get_calls) and is_unnoticed and name.serves_locally:
        waiting = plan.after_local or {to.link for to in peers if to.is_rounded_away}
        return {to.link for to in peers if to.link in waiting and not (to.is_direct or to.weight)}
    if not (may_eject or (is_unnoticed and (name.attached_rules or name.has_default_outliers))):
        return ()
    if plan:
        return plan.standbys
    ejects = is_unnoticed or any(rule.detects_outliers or rule.areas for rule in rules)
    if count_healthy(name.local_endpoints) and not ejects:
        return ()  # a locality setting alone ejects no Pod
    return {peer.link for peer in peers if peer.has_lower_priority and peer.pods}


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
    if name.has_named_subsets:
        return peers  # a subset may have no local Pod
    far = {peer.link: peer for peer in peers if not peer.is_direct}
    min_pods = {link: peer.min_pods for link, peer in far.items()}
    weights = counts_for_standbys({link: to.weight for link, to in far.items() if to.weight}, min_pods)
    sidecars = counts_for_standbys(
        {link: to.envoy.sidecar_weight for link, to in far.items() if to.envoy.sidecar_weight}, min_pods
    )

    def shrink(peer: PeerAssignment) -> PeerAssignment:
        """Return the peer with its reduced weights, and with only its first locality."""
        weight = weights.get(peer.link, 0)
        in_envoys = 0 if peer.call_share.left_by & Proxies.ENVOYS else weight
        # Envoys see only the first locality. If it stays the same, a fail-over replaces no mirrored Pod.
        first = sorted(peer.pods, key=lambda pod: (pod.locality or Locality()).path)[:1]
        peer = replace(peer, pods=tuple(first), weight=weight)
        return peer.with_envoy(weight=in_envoys, sidecar_weight=sidecars.get(peer.link, 0))

    return [peer if peer.is_direct else shrink(peer) for peer in peers]


def _keep_localities(name: NameFacts, peer: PeerAssignment) -> PeerAssignment:
    """Keep the localities of a peer behind a gateway, if a rule selects regions or zones.

    The rule would otherwise miss the peer. A rule that selects only some of them is noted for the status.
    """
    if peer.is_direct or not name.selected_localities:
        return peer
    status = replace(peer.status, splitting_rule=splitting_rule(name, peer))
    return replace(peer, status=status).with_envoy(keeps_locality=True)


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

    def entry_weight(peer: PeerAssignment, call_share: CallShare) -> int:
        """Return the weight of a peer's WorkloadEntry if the peer has this *call_share*."""
        if peer.hop.balances:
            return 1
        if call_share.left_by & Proxies.ENVOYS:
            return 0
        if name.is_mixed:  # the weight is relative to the local Pods
            return (
                peer.envoy.weight
                if call_share == peer.call_share
                else call_share.weight(name.scale * peer.ready_pods)
            )
        if plan is not None:
            weight = weight_of(peer.facts.imported, call_share, name.scale)
            return ceil(weight / (1 if call_share.part is None else divisor)) or int(
                peer.link in plan.standbys
            )
        usual = call_share.weight(name.scale * peer.ready_pods)
        if usual and peer.link in lower_priority:
            return _NEARER if lower_priority[peer.link] else 1
        return min(ceil(usual * (_NEAREST if lower_priority else 1) / divisor), 10 * ALL_PEERS)

    def entry_of(peer: PeerAssignment) -> EntryAssignment:
        """Return the weights, locality and network settings of a peer's WorkloadEntry."""
        by_hop = peer.facts.can_use_hop and peer.facts.uses_hop  # no switched network leads to the hop
        weight, if_healthy = entry_weight(peer, peer.call_share), peer.facts.share_if_healthy
        hides_locality = bool(plan or (lower_priority and not name.is_mixed))
        if name.distributes and peer.weight:
            hides_locality = False  # `distribute` would drop the entry, which is right only for a standby
        return EntryAssignment(
            weight=weight,
            weight_if_healthy=weight if if_healthy == peer.call_share else entry_weight(peer, if_healthy),
            keeps_locality=not (hides_locality or peer.hop.balances or peer.envoy.is_for_errors),
            is_switched=bool(peer.hop.bypass_reason) if by_hop else len(peers) > 1,
            is_selected=name.is_mixed or not name.serves_locally,
        )

    return [peer if peer.is_direct else peer.with_envoy(entry=entry_of(peer)) for peer in peers]


def _limit_mirrors_of_unused_waypoint(name: NameFacts, peers: list[PeerAssignment]) -> list[PeerAssignment]:
    """Keep only two or three peers mirrored for a global name, while the local Pods alone serve it.

    Its synthetic waypoint (the helper Service that leads ztunnels to other networks) then gets calls only in
    the moment of a switch. The peers stay when they fail, because a new Service costs istiod a full push.
    """
    if name.is_ordinary or name.is_mixed or not name.serves_locally:
        return peers
    mirrored = sorted((peer for peer in peers if peer.is_mirrored), key=lambda peer: peer.link)
    working = [peer for peer in mirrored if peer.weight]
    kept = {peer.link for peer in (*mirrored[:_IN_UNUSED_WAYPOINT], *working[:1])}
    return [peer if peer.link in kept else replace(peer, is_mirrored=False) for peer in peers]
