"""All exceptions to the laws. Each but the last is forced by Istio, or is a wish that the user wrote.

Each returns how many points of a breach of one law it excuses.
"""

from tests.conformance.side_effects.laws import Pair
from tests.conformance.side_effects.loads import ENVOY
from tests.conformance.side_effects.setups import BY_AGE, FOR_METRICS, Place, Setup, parse_pod

ALL = 100


def whole_pods(law: int, pair: Pair) -> float:
    """Istio gives each Pod the weight 1. So a partial drain leaves whole Pods out, perhaps all."""
    if not pair.before.is_addon:
        return 0
    drained = {key for setup in pair.setups for key, to in setup.peers.items() if 0 < to.drain < 100}
    # On our network, the Pods that have only other ports are rounded together with the main ones.
    has_workers = any(
        to.flat and key in drained and not to.has_even_pods for key, to in pair.after.peers.items()
    )
    # A peer has one weight, also if only ztunnels leave out another one.
    has_ports = drained and any(map(_uneven_ports, pair.setups))
    if not {1: has_workers or has_ports, 2: drained, 3: drained, 6: pair.at in drained}.get(law):
        return 0
    among_pods = 0 if law == 3 else pair.moved - pair.moved_between_clusters
    return max(pair.old.busiest, pair.new.busiest) + among_pods


def no_choice_by_port(law: int, pair: Pair) -> float:
    """Istio lets only Envoys choose a cluster by port, only by the ordinary name, and with one weight.

    So the other ports follow the main one, and some of their calls may fail. To prevent that, a peer that
    steering does not name may stand by: for a port of ours that is not for metrics, or if no load doubles.
    """
    can_choose = pair.call.caller == ENVOY and pair.call.name == "ordinary"
    uneven = _uneven_ports(pair.before) | _uneven_ports(pair.after)
    if not pair.before.is_addon or not uneven:
        return 0
    if pair.call.port != _main_port(pair.before):
        return 0 if can_choose and law == 4 else ALL
    few, many = sorted((pair.old, pair.new), key=lambda load: len(load.by_cluster()))
    gone = many.by_cluster().keys() - few.by_cluster().keys()
    named = {"east", *pair.before.failover, *(key for key, weight in pair.before.weights.items() if weight)}
    if can_choose or law not in {1, 2, 6} or not gone or gone & named:
        return 0
    ours = {port for port in uneven if any(setup.east.serving(port) for setup in pair.setups)}
    is_bounded = few.busiest <= 2.01 * many.busiest
    return ALL if ours - FOR_METRICS or (is_bounded and (ours or uneven - FOR_METRICS)) else 0


def selector_by_labels(law: int, pair: Pair) -> float:
    """Istio selects a global name's Pods only by labels, and none tells ours with the main port apart."""
    is_selected = pair.before.is_addon and pair.call.name != "ordinary"
    return ALL if is_selected and law != 5 and not all(map(_has_telling_label, pair.setups)) else 0


def first_port(_law: int, pair: Pair) -> float:
    """Pods without the first port may be workers, so they do not count. An edit may make that another one."""
    return ALL if _main_port(pair.before) != _main_port(pair.after) else 0


def _main_port(setup: Setup) -> int | None:
    """Return the first port that a working cluster serves, of east's Service or else the oldest one.

    A new port, which only some Services list, does not come before one that the same Pods of east have.
    """
    places = [setup.clusters[key] for key in ("east", *BY_AGE) if key in setup.clusters]
    ports = sorted((port for place in places for port in place.numbers), key=FOR_METRICS.__contains__)
    working = [place for place in places if place.health != "FAILING"]
    everywhere = (port for port in ports if all(port in place.numbers for place in places))
    old = [port for port in everywhere if port not in FOR_METRICS and setup.east.serving(port)]
    first = next((port for port in ports if setup.east.serving(port)), 0)
    if (
        old
        and setup.is_addon
        and first not in old
        and {*setup.east.serving(first)} <= {*setup.east.serving(old[0])}
    ):
        ports = [port for port in ports if all(port in place.numbers for place in places)]
    return next((port for port in ports if any(place.serving(port) for place in working)), None)


def _has_telling_label(setup: Setup) -> bool:
    pods, main = [parse_pod(pod) for pod in setup.east.pods], setup.east.serving(_main_port(setup) or 0)
    roles = [
        (position in main, pod.labels.get("component")) for position, pod in enumerate(pods) if pod.ready
    ]
    wanted, others = ({role for is_main, role in roles if is_main is side} for side in (True, False))
    return not wanted or not others or (len(wanted) == 1 and None not in wanted and not wanted & others)


def _uneven_ports(setup: Setup) -> set[int]:
    """Return the ports that do not lead to the same Pods as the main one."""
    places, main = setup.clusters.values(), _main_port(setup) or 0
    ports = {port for place in places for port in place.numbers}
    return {port for port in ports if any(place.serving(port) != place.serving(main) for place in places)}


def min_ready(law: int, pair: Pair) -> float:
    """The user wants each Pod below `min-ready` to count for that part of the calls."""
    least, port = pair.before.min_ready, pair.call.port
    if law == 2 and len(pair.before.clusters[pair.at].serving(port)) < least:
        return 100 / least
    is_short = any(0 < len(to.serving(port)) < least for to in pair.before.clusters.values())
    return ALL if law == 3 and is_short and pair.after.weights.get(pair.at) == 0 else 0


def network_policy(law: int, pair: Pair) -> float:
    """The user's NetworkPolicy may close the wanted cluster. The models of the proxies do not know that."""
    extras = (extra for place in pair.before.clusters.values() for extra in place.extras)
    closing = (extra for extra in extras if not extra.endswith("to west north south"))
    is_closed = any(extra.startswith(("egress policy", "ingress policy")) for extra in closing)
    return ALL if law == 3 and is_closed and not pair.after.clusters[pair.at].pods else 0


def other_waypoint(law: int, pair: Pair) -> float:
    """The user wants sticky sessions, or gave the waypoints other rules, so ours may not go past a peer's.

    Istio's waypoints cannot tell a peer's requests from local ones, and two could pass one back and forth. So
    that peer stands by while we have a Pod, even if our weight is 0.
    """
    east = pair.before.east
    if law != 3 or not (pair.before.is_addon and east.waypoint and east.pods) or pair.after.east.pods:
        return 0
    takers = pair.new.by_cluster()
    return sum(takers[key] for key, to in pair.before.peers.items() if _needs_its_waypoint(to, east))


def _needs_its_waypoint(peer: Place, east: Place) -> bool:
    differences = set(peer.extras) ^ set(east.extras)
    diverts = (
        "route" in differences and "route" in peer.extras and peer.numbers != [80]
    )  # it leads to port 80
    is_sticky = "rule: hash" in (*peer.extras, *east.extras)
    return peer.waypoint and (diverts or is_sticky or any(to.startswith("policy:") for to in differences))


def policy_past_no_gateway(law: int, pair: Pair) -> float:
    """Another team's route would skip that team's policy in a peer whose Pods we call directly.

    No gateway is there to refuse that team's waypoint. istiod gives all Envoys the same endpoints, and by a
    global name also the ztunnels. So the policy holds only if all these leave that peer.
    """
    old, new = pair.before.peers.get(pair.at), pair.after.peers.get(pair.at)
    if law != 1 or old is None or new is None or not new.flat or new.waypoint:
        return 0
    is_shared = pair.before.is_addon and (pair.call.caller == ENVOY or pair.call.name != "ordinary")
    gains_policy = any(extra.startswith("lab's policy") for extra in set(new.extras) - set(old.extras))
    is_skipped = gains_policy and "lab's old route" in pair.before.east.extras
    return ALL if is_shared and is_skipped and pair.old.by_cluster()[pair.at] == -pair.gain > 0 else 0


def nearest_first(law: int, pair: Pair) -> float:
    """Istio applies a Service's PreferClose before any weight, and peerd edits no Service."""
    setup = pair.before
    is_ours = setup.is_addon and pair.call.name == "ordinary" and pair.at == "east"
    return (
        ALL
        if law == 3 and is_ours and setup.distribution == "PreferClose" and setup.weights.get("east") == 0
        else 0
    )


def recovering_peer(law: int, pair: Pair) -> float:
    """A peer that has just failed, or that loses packets, gets calls only if the stable Pods are too few."""
    is_recovering = any(to.health in {"RECOVERING", "FLAPPING", "LOSSY"} for to in pair.before.peers.values())
    return ALL if law in {2, 6} and is_recovering else 0


EXCEPTIONS = (
    whole_pods,
    no_choice_by_port,
    selector_by_labels,
    first_port,
    min_ready,
    network_policy,
    other_waypoint,
    policy_past_no_gateway,
    nearest_first,
    recovering_peer,
)
