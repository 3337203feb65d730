"""The edits that make the second set-up of a pair, each with the laws that it must keep.

An edit changes a set-up in the cluster *at*. It returns whether it applies to that set-up.
"""

from collections.abc import Callable
from copy import deepcopy
from random import Random

from tests.conformance.side_effects.setups import CONTAINER_PORTS, PORTS, Place, Setup, parse_pod

Edit = Callable[[Setup, str, Random], bool]
LAWS_OF: dict[Edit, tuple[int, ...]] = {}


def keeps(*laws: int) -> Callable[[Edit], Edit]:
    def register(edit: Edit) -> Edit:
        LAWS_OF[edit] = laws
        return edit

    return register


def _add_port(places: list[Place], key: str, *, first: bool = False) -> bool:
    if key == "81" and any("policy: port" in place.extras for place in places):
        return False  # a policy names this port, so it changes which rules of a waypoint apply
    lacking = [place for place in places if place.ports and PORTS[key]["port"] not in place.numbers]
    for place in lacking:
        place.ports.insert(0 if first else len(place.ports), key)
    return bool(lacking)


def _add_word(place: Place, positions: list[int], word: str) -> bool:
    lacking = [position for position in positions if word not in place.pods[position].split()]
    for position in lacking:
        place.pods[position] += f" {word}"
    return bool(lacking)


def _one_pod(place: Place, random: Random) -> list[int]:
    return random.sample(range(len(place.pods)), min(1, len(place.pods)))


def _copy_pod(place: Place, random: Random) -> bool:
    place.pods += (copied := [place.pods[position] for position in _one_pod(place, random)])
    return bool(copied)


def _give_port(place: Place, positions: list[int], random: Random) -> bool:
    """Give Pods a named port. The release also adds it to their Service, if that lacks it."""
    key = random.choice(["9090:metrics", "9090:metrics", "9000:grpc"])
    _add_port([place], key)
    return _add_word(place, positions, PORTS[key]["targetPort"])


# -- Law 1: what a call does not use


@keeps(1)
def port_on_one_service(setup: Setup, at: str, random: Random) -> bool:
    key = random.choice(["81", "9000:grpc", "9090:metrics", "9102"])
    return _add_port([setup.clusters[at]], key, first=random.random() < 0.5)


@keeps(1)
def port_on_all_services(setup: Setup, _at: str, random: Random) -> bool:
    key = random.choice(["81", "9000:grpc", "9090:metrics", "9090:metrics", "9102"])
    return _add_port(list(setup.clusters.values()), key, first=key == "9102")


@keeps(1)
def port_on_one_pod(setup: Setup, at: str, random: Random) -> bool:
    return _give_port(place := setup.clusters[at], _one_pod(place, random), random)


@keeps(1)
def port_on_one_clusters_pods(setup: Setup, at: str, random: Random) -> bool:
    return _give_port(place := setup.clusters[at], list(range(len(place.pods))), random)


@keeps(1)
def order_of_ports(setup: Setup, at: str, _random: Random) -> bool:
    setup.clusters[at].ports.reverse()
    return len(setup.clusters[at].ports) > 1


@keeps(1)
def label_on_one_pod(setup: Setup, at: str, random: Random) -> bool:
    return _add_word(place := setup.clusters[at], _one_pod(place, random), "track=canary")


@keeps(1)
def unready_pod(setup: Setup, at: str, random: Random) -> bool:
    place = setup.clusters[at]
    if _copy_pod(place, random) and random.random() < 0.5:
        place.pods[-1] += " unready"
    else:
        place.pods.append("a http unready")
    return True


@keeps(1)
def exporter_pod(setup: Setup, at: str, _random: Random) -> bool:
    """The selector matches a Pod that has only the port for metrics."""
    place = setup.clusters[at]
    place.pods.append("a metrics component=exporter")
    return "80:http" in place.ports


@keeps(1)
def peer_without_the_service(setup: Setup, _at: str, random: Random) -> bool:
    setup.clusters["far"] = Place(flat=random.random() < 0.5)
    return True


@keeps(1, 4)
def further_address(setup: Setup, at: str, _random: Random) -> bool:
    setup.clusters[at].addresses += 1
    return at != "east"


@keeps(1, 4)
def empty_node(setup: Setup, _at: str, _random: Random) -> bool:
    setup.east.extras.append("empty node")
    return True


# -- Laws 2 and 4: more Pods and peers


@keeps(2, 4, 6)
def further_pod(setup: Setup, at: str, random: Random) -> bool:
    return _copy_pod(setup.clusters[at], random)


@keeps(2, 4, 6)
def canary_with_a_new_port(setup: Setup, at: str, random: Random) -> bool:
    place = setup.clusters[at]
    if not _copy_pod(place, random):
        return False
    _add_word(place, [-1], random.choice(["track=canary", "commit=b2", "pod-template-hash=5d"]))
    return _give_port(place, [-1], random)


@keeps(4, 6)
def first_pod(setup: Setup, at: str, _random: Random) -> bool:
    place = setup.clusters[at]
    place.pods.append(" ".join(["a", *CONTAINER_PORTS]))
    return not any(parse_pod(pod).ready for pod in place.pods[:-1])


@keeps(4, 6)
def further_peer(setup: Setup, at: str, random: Random) -> bool:
    like = setup.clusters[at]
    setup.clusters["far"] = Place(deepcopy(like.ports), deepcopy(like.pods), flat=random.random() < 0.5)
    return True


@keeps(4, 6)
def peer_heals(setup: Setup, at: str, _random: Random) -> bool:
    setup.clusters[at].health = "GOOD"
    return True


# -- Law 3: drains and weights


@keeps(3, 6)
def more_drain(setup: Setup, at: str, random: Random) -> bool:
    place = setup.clusters[at]
    place.drain = max(place.drain, random.choice([10, 30, 75, 100]))
    return at != "east"


@keeps(3)
def less_weight(setup: Setup, at: str, random: Random) -> bool:
    if not setup.weights.get(at):
        return False
    setup.weights[at] //= random.choice([2, 3, 99])
    return any(setup.weights.values())


@keeps(3, 6)
def unwanted_cluster_loses_its_pods(setup: Setup, at: str, _random: Random) -> bool:
    """This shows who else could answer the calls of a cluster that is fully drained or has the weight 0."""
    setup.clusters[at].pods = []
    return setup.clusters[at].drain == 100 or setup.weights.get(at) == 0


# -- Law 5: how the same thing is said


@keeps(5)
def other_names(setup: Setup, _at: str, random: Random) -> bool:
    names = random.sample(["alpha", "dune", "mid", "zulu"], len(setup.peers))
    setup.names = dict(zip(setup.peers, names, strict=True))
    return True


@keeps(5)
def restart_in_another_order(setup: Setup, _at: str, random: Random) -> bool:
    setup.order = random.randint(1, 99)
    return True


@keeps(5)
def local_hop(setup: Setup, _at: str, _random: Random) -> bool:
    setup.hop = not setup.hop
    return setup.is_addon and setup.gateway and not setup.subsets


@keeps(5)
def scaled_weights(setup: Setup, _at: str, _random: Random) -> bool:
    setup.weights = {key: 3 * weight for key, weight in setup.weights.items()}
    return True


# -- Law 6: clusters that get no calls


@keeps(6)
def further_idle_peer(setup: Setup, at: str, random: Random) -> bool:
    further_peer(setup, at, random)
    far = setup.clusters["far"]
    far.health, far.drain = random.choice([("FAILING", 0), ("GOOD", 100)])
    return True


@keeps(6)
def peer_fails(setup: Setup, at: str, _random: Random) -> bool:
    setup.clusters[at].health = "FAILING"
    return at != "east"


@keeps(6)
def waypoint_in_a_peer(setup: Setup, at: str, _random: Random) -> bool:
    setup.clusters[at].waypoint = True
    return at != "east" and setup.is_addon


@keeps(6)
def loss_of_all_pods(setup: Setup, at: str, _random: Random) -> bool:
    setup.clusters[at].pods = []
    return True


OF_RELEASES = (
    port_on_one_service,
    port_on_all_services,
    port_on_one_pod,
    port_on_one_clusters_pods,
    label_on_one_pod,
    canary_with_a_new_port,
)
NEED_NEW_PEERDS = other_names, restart_in_another_order
