"""Draws random set-ups. Two thirds are in mode addon, and two fifths have policies and other teams."""

from random import Random

from tests.conformance.side_effects.edits import OF_RELEASES
from tests.conformance.side_effects.extras import kinds_of
from tests.conformance.side_effects.setups import Place, Setup
from tests.support.builders.link_kinds import LINK_KINDS, PINNED, THIRDS_CA, UNPINNED

_DISTRIBUTIONS = "", "", "", "Any", "Any", "PreferClose", "PreferNetwork", "PreferRegion"
_CHARTS = (  # the Service's ports, the named ports of its servers, and those of its workers, if any
    *[(["80"], "http", None)] * 3,
    (["80", "81"], "http", None),
    (["80:http"], "http", ""),
    (["80:http", "9090:metrics"], "http", None),
    (["80", "9090:metrics"], "http", None),
    (["80:http", "9090:metrics"], "http metrics", "metrics"),
    (["9090:metrics", "80:http"], "http", "metrics"),
    (["80:http", "9102"], "http", ""),
    (["80:http", "9000:grpc"], "http grpc", None),
    (["80:http", "9000:grpc"], "http", "grpc"),
)


def draw(seed: int) -> Setup:
    random = Random(seed)
    setup = Setup("addon" if seed % 3 else "standalone", _clusters(random))
    setup.scope, setup.distribution = random.random() < 0.65, random.choice(_DISTRIBUTIONS)
    setup.zones, setup.rollout_window = random.choice(["a", "abc"]), random.random() < 0.1
    _steer(setup, random)
    if setup.is_addon:
        _add_proxies(setup, random)
    _add_service(setup, random)
    if random.random() < 0.4:
        _add_rules(setup, random)
        _add_surroundings(setup, random)
    for _ in range(random.choice([0, 0, 1, 2, 3])):  # the worst faults need a port and a label together
        edited, edit = setup.copy(), random.choice(OF_RELEASES)
        setup = edited if edit(edited, random.choice(list(setup.clusters)), random) else setup
    return setup


def _clusters(random: Random) -> dict[str, Place]:
    flat, clusters = random.choice([0, 0, 0.5, 1]), {"east": Place()}
    for key in ["west", "north", "south"][: random.choice([1, 2, 2, 2, 3])]:
        clusters[key] = Place(
            flat=random.random() < flat,
            region=random.choice(["us", "eu"]),
            health=random.choice([*["GOOD"] * 14, "RECOVERING", "FLAPPING", "LOSSY", "FAILING", "FAILING"]),
            drain=random.choice([*[0] * 7, 10, 30, 75, 100, 100]),
            addresses=random.choice([1, 1, 1, 2]),
        )
    return clusters


def _steer(setup: Setup, random: Random) -> None:
    if random.random() < 0.22:
        weights = [1, *(random.choice([0, 0, 1, 3, 9, 32]) for _ in setup.peers)]
        random.shuffle(weights)
        setup.weights = dict(zip(setup.clusters, weights, strict=True))
    if random.random() < 0.2:
        setup.failover = random.sample(list(setup.peers), random.randint(1, len(setup.peers)))
    if random.random() < 0.2:
        setup.min_ready = random.randint(2, 4)


def _add_proxies(setup: Setup, random: Random) -> None:
    every = list(setup.clusters)
    for key in random.choice([[], [], [], [], every, every, every[:1], every[1:], every[1:2]]):
        setup.clusters[key].waypoint = True
    setup.subsets = random.choice([*[""] * 7, "named", "routed", "routed"])
    setup.hop = not setup.subsets and random.random() < 0.2
    setup.gateway = setup.hop or random.random() < 0.85


def _add_service(setup: Setup, random: Random) -> None:
    ports, of_servers, of_workers = random.choice(_CHARTS)
    server, worker = random.choice([("", ""), *[("component=web", "component=worker")] * 3])
    for key, place in setup.clusters.items():
        if key == "east" and setup.scope and not (place.waypoint or setup.subsets) and random.random() < 0.1:
            continue  # it only calls
        kinds = [f"{of_servers} {server}"] * random.choice([0, 1, 2, 2, 3, 4, 6, 10])
        if of_workers is not None:
            kinds += [f"{of_workers} {worker}"] * random.choice([0, 1, 4])
        place.ports = list(ports)
        for kind in kinds:
            version = random.choice(["version=v1", "version=v1", "version=v2"]) if setup.subsets else ""
            zone = random.choice(setup.zones if key == "east" else "abc")
            place.pods.append(" ".join(f"{zone} {kind} {version}".split()))


def _some(setup: Setup, random: Random, chance: float) -> list[Place]:
    """With this *chance*, return the clusters that have a trait: mostly all."""
    places = setup.clusters.values() if random.random() < chance else ()
    return [place for place in places if random.random() < 0.9]


def _add_rules(setup: Setup, random: Random) -> None:
    policy, rule = random.choice(kinds_of("policy")), random.choice(kinds_of("rule"))
    for extra, chance in (policy, 0.6), ("route", 0.3), (rule, 0.2 * setup.is_addon):
        for place in _some(setup, random, chance):
            place.extras += [extra] * (place.waypoint or extra == rule)
    for extra, chance in ("alias", 0.2), ("ingress policy", 0.08), ("lab's old route", 0.15):
        for place in _some(setup, random, chance):
            place.extras.append(extra)


def _add_surroundings(setup: Setup, random: Random) -> None:
    setup.lab = True
    for extras, chance in (
        (["client"], 0.7),
        (["ingress"], 0.2),
        (kinds_of("egress policy"), 0.3),
        (kinds_of("policy for Jobs in shop"), 0.3),  # these Jobs do not run yet
        (kinds_of("policy for Jobs in lab"), 0.3),
    ):
        setup.east.extras += [random.choice(extras)] * (random.random() < chance)
    setup.east.export_to = random.choice([*[""] * 14, "none", "west"])
    for place in _some(setup, random, 0.1):
        place.lists_importers = True
    for place in setup.peers.values():
        place.older = random.random() < 0.2
        place.export_to = "east" * (random.random() < 0.06)
        place.link = random.choice([*[PINNED] * 10, *LINK_KINDS])
        place.own_link = random.choice([*[PINNED] * 12, UNPINNED, THIRDS_CA])
