"""The one function that says where the proxies of an istiod send the calls of a name (`--mode=addon`).

It begins with each peer's route by the rules of all modes (decision.py), and adds what istiod can and cannot
do. Mirrors, entries, the hop, the status and `explain` only print its answer. docs/reference/routing.md lists
the rules in their order.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from math import ceil

from msgspec.structs import replace

from peerd.derive.imports.imported_services import Import
from peerd.derive.routing.delivery import Delivery, Entry, HopFacts, NameFacts, PeerFacts, Share
from peerd.derive.routing.nearness import behind_ours, fits_mirror, level_of, outdone, places_of
from peerd.derive.routing.pod_counts import beside_ours, most_pods, of_standbys, without_ours
from peerd.derive.routing.weights import ALL_PEERS, spread, weight_of
from peerd.limits import MIRROR_WEIGHT, SELECTED_ACCOUNTS, SPREAD_ENDPOINTS
from peerd.model.address import Locality, Workload
from peerd.model.bridge import Way
from peerd.model.federation import count_healthy
from peerd.model.identity import parse_spiffe_id
from peerd.model.record import shared
from peerd.model.routing import USUAL, WHOLE, ClusterRoute, Reason, Route

_BEFORE_STANDBYS = 1000  # the weight in Envoys of the peers that get calls, while a standby has the weight 1
_NEAREST = 10_000  # the weight in an entry of each Pod of the nearest peers
_NEARER = 30  # that of a farther peer in our region; one in another region has 1
# The largest total weight of a name's entries. istiod multiplies it, and the result must fit into 32 bits.
_MOST_WHILE_SPREADING = 10 * ALL_PEERS // SPREAD_ENDPOINTS.value
_IN_UNUSED_DETOUR = 2  # peers
_STILL_WORKS = Reason.DRAINED, Reason.RECOVERING, Reason.STANDBY, Reason.NO_WEIGHT
_STANDBY_PART = 0.01  # a peer that stands by with a tiny weight gets less than this


def deliver(
    name: NameFacts, peers: Sequence[PeerFacts], fit: Callable[[Share], Share] | None = None
) -> Delivery:
    """*fit* cuts a share to the room that its mirror has left (peerd/derive/mirrors/sizes.py)."""
    shares = [_find_way(name, peer) for peer in peers]
    shares = _take_hop(name, shares)
    shares = _put_farther_peers_behind(name, shares)
    shares = _count_whole_pods(name, shares)
    shares = _keep_out_of_our_subset(name, shares)
    shares = _keep_standbys_for_envoys(name, shares)
    shares = _shrink_behind_ours(name, shares)
    shares = [_show_places(name, share) for share in shares]
    shares = _weigh_entries(name, shares)
    shares = _keep_unused_detour_small(name, shares)
    shares = [fit(share) if fit and share.is_mirrored else share for share in shares]

    # istiod gets these shares. The other rules say what the calls of ambient Pods then do.
    parts = {} if name.overruled else _parts(name, shares)
    routes = name.overruled or tuple(_give_reasons(name, shares, parts))
    return Delivery(name, tuple(shares), parts, _note_unused_mirrors(name, shares, routes))


def deliver_here(name: NameFacts, peers: Sequence[tuple[str, str, Route]]) -> Delivery:
    """Answer for a name that needs no shares, from each peer's cluster, link and route."""
    routes = (
        shared(ClusterRoute(cluster, link, Route(Reason.FARTHER, route.share) if route.is_called else route))
        for cluster, link, route in peers
    )
    return Delivery(name, (), {name.cluster: 1}, tuple(routes))


def _find_way(name: NameFacts, peer: PeerFacts) -> Share:
    """Calls go straight to the Pods, or through a gateway. There, each identity costs a mirrored Pod."""
    to, is_direct = peer.imported, peer.imported.is_direct
    is_mirrored = can_show(name, to)
    is_usable = fits_mirror(to)
    endpoints = peer.endpoints if is_usable and (is_mirrored or not name.is_ordinary) else ()
    pods = tuple(pod for pod in endpoints if not pod.sidecar and bool(pod.addresses) == is_direct)
    admits_envoys = not name.is_cluster_local and to.admits_envoys(behind_our_waypoint=name.has_waypoint)
    would_end_mtls = name.needs_sidecars and admits_envoys and _lacks_sidecars(name, to, pods)
    only_waits = not peer.route.share and peer.route.reason in _STILL_WORKS
    routes = to.service.protection.traffic_digests if name.has_waypoint and not is_direct else ()
    return Share(
        facts=peer,
        link=to.origin.peer,
        cluster=to.origin.cluster,
        route=peer.route,
        is_direct=is_direct,
        is_mirrored=is_mirrored,
        missing_ports=_missing_ports(name, to),
        would_end_mtls=would_end_mtls,
        for_envoys=admits_envoys and not would_end_mtls and (is_usable or not name.is_ordinary),
        pods=pods,
        may_meet_routes=bool(routes),
        meets_routes=any(routes) and not to.grants_waypoint_of(name.cluster),
        may_overlap=not name.ours and (bool(pods) or only_waits),
        sidecars=tuple(pod for pod in endpoints if pod.sidecar) if name.is_ordinary else (),
    )


def _missing_ports(name: NameFacts, to: Import) -> tuple[int, ...]:
    """Return our ports that the peer lacks, if ztunnels choose the endpoint.

    istiod gives Envoys the endpoints of each port. For ztunnels, a peer has all ports of the Service.
    """
    theirs = {port.number for port in to.service.ports}
    return () if name.has_waypoint else tuple(port for port in name.ports if port not in theirs)


def _lacks_sidecars(name: NameFacts, to: Import, pods: Sequence[Workload]) -> bool:
    if to.is_direct:
        return not all(pod.native_tunnel for pod in pods)
    way = to.bridge_of_envoys(behind_our_waypoint=name.has_waypoint)
    return can_show(name, to) and bool(to.service.capacity) and way is not Way.FROM_SIDECARS


def can_show(name: NameFacts, to: Import) -> bool:
    """A detour leads only to gateways. The callers of a headless Service dial real addresses."""
    target = name.target
    if target is None:
        return False
    if target.needs_entries(to):  # an entry can name only an account of its own namespace
        namespaces = {parse_spiffe_id(identity).namespace for identity in to.service.identities}
        return name.selects_entries and namespaces <= {target.namespace}
    return not target.is_detour if to.is_direct else not target.is_headless


def _take_hop(name: NameFacts, shares: list[Share]) -> list[Share]:
    """Nothing here depends on health. So when a peer dies, the hop's routes change, and little in istiod."""
    if name.hop is None:
        return shares
    reached = [share.facts.imported for share in shares if share.facts.may_hop]
    obstacle = next(_obstacles_of_envoys(name, name.hop, reached), "")
    is_steady = all(share.facts.takes_hop for share in shares) and not (name.ours or obstacle)
    # Any cluster may answer a call that a ztunnel has meant for one peer, so it must accept all of them.
    accounts = {who for to in reached for who in to.service.identities}
    accounts.update(name.hop.identities if name.ours else ())
    if len(accounts) > SELECTED_ACCOUNTS.value:
        accounts.clear()

    def take(share: Share) -> Share:
        return replace(
            share,
            borrowed=tuple(sorted(accounts.difference(share.accounts))),
            keeps_locality=bool(obstacle or name.ours),
            envoys_take_hop=name.is_ordinary and share.for_envoys and not obstacle,
            why_past_hop=obstacle if share.facts.takes_hop else "",
            is_steady=is_steady,
        )

    # Without Pods of ours, the mirrored Pods are the same with and without the hop. If they changed at a
    # switch, istiod would drop the old ones first, and the name would have no endpoint for seconds.
    return [take(to) if to.facts.may_hop and (to.facts.takes_hop or not name.ours) else to for to in shares]


def _obstacles_of_envoys(name: NameFacts, hop: HopFacts, peers: Sequence[Import]) -> Iterator[str]:
    if hop.is_waypoint:  # an ingress would ask the hop for the name behind it, and might skip all waypoints
        yield "it is a waypoint"
    if hop.rule or name.areas:
        yield f"{hop.rule or name.areas[0][0]} chooses among the clusters"
    for to in peers:
        if to.bridged is Way.FROM_SIDECARS:  # sidecars get the same gateway, and speak no HBONE to it
            yield f"{to.origin.cluster} has a bridge for it"
        if name.has_waypoint and to.service.waypoint and not to.service.protection.spreads:
            yield f"the gateway of {to.origin.cluster} would not recognise our waypoint"


def _put_farther_peers_behind(name: NameFacts, shares: list[Share]) -> list[Share]:
    """Do the part of a traffic distribution that istiod does not do (nearness.py)."""
    wish = name.preference
    if not wish.scopes:
        return shares
    called = [share.facts for share in shares if share.route.share]
    if wish.levels and (name.serves or any(share.is_direct and share.pods for share in shares)):
        return shares  # all peers stay, so that istiod can fail over without us
    if name.serves:
        farther = behind_ours([peer.imported for peer in called], wish)
    else:  # a new peer must not replace the others before istiod has it
        farther = set(outdone([peer.imported for peer in called if peer.gap is not Reason.NOT_TAKEN], wish))
    if not name.ours and not any(share.pods for share in shares if share.link not in farther):
        return shares  # the nearer Pods have not arrived
    return [replace(share, is_farther=share.link in farther) for share in shares]


def _count_whole_pods(name: NameFacts, shares: list[Share]) -> list[Share]:
    """Istiod gives each Pod the weight 1, so a mirror can show only whole weights."""
    ours, plan = count_healthy(name.ours), name.plan
    called = [share for share in shares if share.pods and not share.is_farther]
    exact = {share.link: _sum(share.pods) for share in called}
    wanted: Mapping[str, float] = exact
    if plan is not None and plan.weighted:
        whole = plan.whole_weight(ours) or MIRROR_WEIGHT.value
        wanted = {share.link: whole * (share.route.part or 0) for share in called}
        exact = {share.link: round(ALL_PEERS * (share.route.part or 0)) for share in called}
    mirrored = [share for share in called if share.is_mirrored and wanted[share.link]]
    wanted = {share.link: wanted[share.link] for share in mirrored}
    if ours:
        real = sum(len(share.pods) for share in called if share.is_direct)
        weights = exact | beside_ours(wanted, most_pods(ours) + real)
    else:
        weights = exact | without_ours(wanted, _least_weights(name, shares, mirrored))
    return [replace(share, weight=weights.get(share.link, 0)) for share in shares]


def _least_weights(name: NameFacts, shares: list[Share], mirrored: list[Share]) -> dict[str, int]:
    """A peer keeps its size if sidecars compete with it, or if a rule must find each of its localities."""
    has_sidecars = any(share.sidecars for share in shares)

    def kept(share: Share) -> int:
        return min(_sum(share.pods), most_pods(0)) if has_sidecars or _splitting_rule(name, share) else 0

    return {share.link: max(share.least, kept(share)) for share in mirrored}


def _keep_out_of_our_subset(name: NameFacts, shares: list[Share]) -> list[Share]:
    """Envoys weigh a Pod on our network by a WorkloadEntry, which istiod would put into our own subset."""
    rule = next((str(rule) for rule in name.attached for to in rule.areas if to.cluster == name.cluster), "")

    def count_once(share: Share) -> Share:
        pods = tuple(replace(pod, capacity=1) for pod, n in spread(share.weight, share.pods, exact=True) if n)
        if len(pods) == share.weight:
            return share
        share = replace(share, unweighted_by=rule)
        return replace(share, pods=pods, weight=len(pods)) if name.has_waypoint else share

    return [count_once(to) if rule and to.is_direct and to.for_envoys else to for to in shares]


def _keep_standbys_for_envoys(name: NameFacts, shares: list[Share]) -> list[Share]:
    """An Envoy that ejects endpoints needs the next in line. These get the weight 1."""
    ours, total, plan = count_healthy(name.ours), sum(share.weight for share in shares), name.plan
    may_eject = bool(total or ours) and any(rule.leaves_ready_pods for rule in name.attached)
    waiting = plan.standbys if plan else {share.link for share in shares if share.is_farther and share.pods}
    standbys = waiting if may_eject else ()
    factor = max(1, _BEFORE_STANDBYS // total) if standbys and not ours else 1
    in_use = (share for share in shares if share.sidecars and (may_eject or not share.is_farther))
    sidecars = beside_ours({share.link: _sum(share.sidecars) for share in in_use}, most_pods(ours))
    return [
        replace(
            share,
            envoy_weight=share.weight * factor or int(share.link in standbys),
            sidecar_weight=sidecars.get(share.link, 0),
            keeps_locality=share.keeps_locality and not (plan and (standbys or plan.weighted)),
        )
        for share in shares
    ]


def _shrink_behind_ours(name: NameFacts, shares: list[Share]) -> list[Share]:
    """While all proxies prefer our Pods, only the proportion among the peers behind gateways counts."""
    is_preferred = name.ours and name.serves and (name.preference.levels or name.preference.stays_on_node)
    if not is_preferred or any(rule.chooses_cluster for rule in name.traffic):
        return shares  # a DestinationRule can replace the preference in Envoys, or eject our Pods
    far = {share.link: share for share in shares if not share.is_direct}
    least = {link: share.least for link, share in far.items()}
    weights = of_standbys({link: to.weight for link, to in far.items() if to.weight}, least)
    sidecars = of_standbys({link: to.sidecar_weight for link, to in far.items() if to.sidecar_weight}, least)

    def shrink(share: Share) -> Share:
        weight = weights.get(share.link, 0)
        # Envoys see only the first locality. If it stays the same, a fail-over replaces no mirrored Pod.
        first = sorted(share.pods, key=lambda pod: (pod.locality or Locality()).path)[:1]
        share = replace(share, pods=tuple(first), sidecar_weight=sidecars.get(share.link, 0))
        return replace(share, weight=weight, envoy_weight=weight)

    return [share if share.is_direct else shrink(share) for share in shares]


def _show_places(name: NameFacts, share: Share) -> Share:
    """A rule that selects regions or zones would miss a peer without its localities."""
    if share.is_direct or not name.areas:
        return share
    return replace(share, keeps_locality=True, split_by=_splitting_rule(name, share))


def _splitting_rule(name: NameFacts, share: Share) -> str:
    """Return a rule that selects only some of the localities behind a gateway, or ""."""
    if share.is_direct or not name.areas:
        return ""
    where, places = (share.cluster, share.facts.imported.origin.network), places_of(share.facts.imported)
    rules = (rule for rule, to in name.areas if len({to.has(place, *where) for place in places}) > 1)
    return next(rules, "")


def _weigh_entries(name: NameFacts, shares: list[Share]) -> list[Share]:
    """Standbys and farther peers keep an entry with a tiny weight, so that a fail-over needs no write."""
    if not name.has_entries:
        return shares
    behind = outdone([share.facts.imported for share in shares if not share.is_direct], name.preference)
    plan = name.plan if name.plan and (name.plan.weighted or name.plan.standbys) else None

    pods = sum(to.ready_pods for to in shares if to.link not in behind)
    total = ALL_PEERS if plan else pods * (_NEAREST if behind else 1)
    divisor = 1 << (total // _MOST_WHILE_SPREADING).bit_length() if name.may_spread else 1

    def weigh(share: Share, route: Route) -> int:
        if share.is_steady:
            return 1
        if plan is not None:
            weight = weight_of(share.facts.imported, route)
            return ceil(weight / (1 if route.part is None else divisor)) or int(share.link in plan.standbys)
        usual = route.weight(share.ready_pods)
        if usual and share.link in behind:
            return _NEARER if behind[share.link] else 1
        return min(ceil(usual * (_NEAREST if behind else 1) / divisor), 10 * ALL_PEERS)

    def entry(share: Share) -> Entry:
        by_hop = share.facts.may_hop and share.facts.takes_hop  # no switched network leads to the hop
        weight, if_healthy = weigh(share, share.route), share.facts.route_if_healthy
        return Entry(
            weight=weight,
            weight_if_healthy=weight if if_healthy == share.route else weigh(share, if_healthy),
            keeps_locality=not (behind or plan or share.is_steady),
            is_switched=bool(share.why_past_hop) if by_hop else len(shares) > 1,
            is_selected=not name.serves,
        )

    return [share if share.is_direct else replace(share, entry=entry(share)) for share in shares]


def _keep_unused_detour_small(name: NameFacts, shares: list[Share]) -> list[Share]:
    """While our Pods serve a global name, its detour gets calls only in the moment of a switch.

    A few peers are enough for that. They stay when they fail, because a new Service costs istiod a full push.
    """
    if name.is_ordinary or not name.serves:
        return shares
    shown = sorted((share for share in shares if share.is_mirrored), key=lambda share: share.link)
    working = [share for share in shown if share.weight]
    kept = {share.link for share in (*shown[:_IN_UNUSED_DETOUR], *working[:1])}
    return [share if share.link in kept else replace(share, is_mirrored=False) for share in shares]


def _weight_for_callers(name: NameFacts, share: Share) -> int:
    """Our waypoint chooses the endpoint, or else a ztunnel. Without our flags, istiod gives them no peer."""
    if not name.istiod_has_flags or (name.has_waypoint and not share.for_envoys):
        return 0
    if name.has_waypoint:
        return share.entry.weight if share.entry and not share.is_steady else share.weight
    return share.ztunnel_weight if share.is_direct or share.is_mirrored else 0


def weights_from(name: NameFacts, shares: Sequence[Share], caller: Locality) -> dict[str, int]:
    """Return the weight of each cluster for one caller. Proxies take only the nearest endpoints."""
    if _stays_here(name):
        return {name.cluster: 1} if name.serves else {}
    endpoints = [(level_of(pods.locality, caller), name.cluster, pods.healthy) for pods in name.ours]
    for share in shares:
        weight = 0 if share.facts.gap is Reason.NOT_TAKEN else _weight_for_callers(name, share)
        if weight and share.is_direct:
            endpoints += [(level_of(place, caller), share.cluster, n) for place, n in share.places.items()]
        elif weight:
            endpoints.append((0, share.cluster, weight))
    weights: dict[str, int] = defaultdict(int)
    nearest = min(name.preference.levels, max(endpoints)[0]) if endpoints else 0
    for level, cluster, weight in endpoints:
        if level >= nearest:
            weights[cluster] += weight
    return weights


def _parts(name: NameFacts, shares: list[Share]) -> dict[str, float]:
    """Return each cluster's part of the calls, if each place of callers makes equally many."""
    parts, callers = defaultdict[str, float](float), name.preference.callers
    for weights in (weights_from(name, shares, caller) for caller in callers):
        total = sum(weights.values()) * len(callers)
        for cluster, weight in weights.items():
            parts[cluster] += weight / total
    waiting = {share.cluster for share in shares if share.is_farther or not share.route.is_called}
    return {to: part for to, part in parts.items() if part >= _STANDBY_PART or to not in waiting}


def _stays_here(name: NameFacts) -> bool:
    """The ServiceEntry of a global name selects our Pods or the peers, never both."""
    return name.preference.stays_on_node or (name.serves and not name.is_ordinary)


def _give_reasons(name: NameFacts, shares: list[Share], parts: Mapping[str, float]) -> Iterator[ClusterRoute]:
    """Yield the route of each cluster, corrected by the calls that it really gets."""
    own = name.plan.routes[""].route if name.plan and "" in name.plan.routes else USUAL
    if name.serves:
        part = parts.get(name.cluster)
        yield ClusterRoute(name.cluster, "", _with_part(own, part) if part else Route(Reason.FARTHER))
    for share in shares:
        route = share.route
        if share.cluster in parts:
            route = _with_part(route, parts[share.cluster])
        elif route.is_called:
            route = _without_calls(name, share)
        yield ClusterRoute(share.cluster, share.link, route)


def _with_part(route: Route, part: float) -> Route:
    """Only annotations put a number into the status, because the number changes with each Pod."""
    return route if route.part is None else replace(route, share=route.share or WHOLE, part=part)


def _without_calls(name: NameFacts, share: Share) -> Route:
    """Say why a peer gets no calls, although the rules of all modes give it some."""
    if name.istiod_has_flags and (share.is_farther or _stays_here(name)):
        return Route(Reason.FARTHER, share.route.share)
    if share.missing_ports:
        return Route(Reason.STANDBY, 0, missing_ports=share.missing_ports)
    if _weight_for_callers(name, share):
        is_taken = share.facts.gap is not Reason.NOT_TAKEN  # otherwise the next rule gives the reason
        return Route(Reason.FARTHER, share.route.share) if is_taken else share.route
    is_rounded_away = share.has_room and share.pods and not share.weight and name.ours and share.route.part
    return Route(Reason.SMALL_SHARE if is_rounded_away else Reason.LEFT_OUT, 0)


def _note_unused_mirrors(
    name: NameFacts, shares: list[Share], routes: Sequence[ClusterRoute]
) -> tuple[ClusterRoute, ...]:
    """A peer gets calls only from proxies whose istiod has taken its mirror. Usual routes are left out."""
    gaps = {share.link: share.facts.gap for share in shares}
    noted = []
    for to in routes:
        route, gap = to.route, gaps.get(to.peer)
        if gap is Reason.NOT_TAKEN and route.is_called:
            is_last = all(gaps.get(other.peer) is gap for other in routes if other.route.is_called)
            route = Route(gap, 0, last=is_last)
        elif gap is not None and route.is_called and not route.last:
            route = replace(route, reason=gap)
        if name.overruled or route.reason is not Reason.SERVING or route.part is not None:
            noted.append(shared(replace(to, route=route)))
    return tuple(noted)


def _sum(workloads: Sequence[Workload]) -> int:
    return sum(workload.weight for workload in workloads)
