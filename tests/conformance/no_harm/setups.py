"""A set-up is plain data: what users have written in each cluster before they label the Service `shop/app`.

East calls it. Each field's default is its simplest value, so a shrunk set-up prints as a short line.
"""

from collections.abc import Iterator
from random import Random
from typing import Any, NamedTuple

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from tests.support.builders.drafts import EAST, Site

PORTS: dict[str, dict[str, Any]] = {
    "80": {"name": "http", "port": 80, "targetPort": 8080},
    "80:http": {"name": "http", "port": 80, "targetPort": "http"},
    "81": {"name": "http-admin", "port": 81, "targetPort": 8081},
    "9000:grpc": {"name": "grpc", "port": 9000, "targetPort": "grpc"},
    "9090:metrics": {"name": "http-metrics", "port": 9090, "targetPort": "metrics"},
    "9102": {"name": "metrics", "port": 9102, "targetPort": 9102},
}
FOR_METRICS = {9090, 9102}
NODE_PORT = 31008
_NUMBERS = {"east": 1, "west": 2, "north": 3}


class Pod(Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True):
    version: str = "v1"
    ready: bool = True
    old: bool = False  # its only named port is `http`

    @property
    def ports(self) -> dict[str, int]:
        return {"http": 8080} | ({} if self.old else {"grpc": 9000, "metrics": 9090})


class Rule(NamedTuple):
    """A rule of an AuthorizationPolicy, for the Service's Pods of one *version*, or for all."""

    action: str
    callers: str  # a key of `objects.RULES`
    version: str = ""


class Egress(NamedTuple):
    """An egress NetworkPolicy of east."""

    caller: str  # a namespace, for its one calling Pod; or `all of shop`
    to: str  # a key of `objects.EGRESS`
    to_peers: bool = False  # the manual's policy stands beside it


class Place(Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True):
    """One cluster."""

    ports: tuple[str, ...] = ("80",)
    pods: tuple[Pod, ...] = (Pod(),)
    rules: tuple[Rule, ...] = ()
    spelling: int = 0  # if set, it chooses another way to write the same rules
    admits: tuple[str, ...] = ()  # keys of `objects.INGRESS`, each an ingress NetworkPolicy of shop
    flat: bool = False  # the rest is only for peers
    node_port: bool = False

    def target(self, pod: Pod, port: int) -> int | None:
        """Return the port on which a Pod serves a *port* of the Service."""
        to = next((PORTS[key]["targetPort"] for key in self.ports if PORTS[key]["port"] == port), None)
        return to if isinstance(to, int) else pod.ports.get(to)

    def container_port(self, port: int) -> int:
        return self.target(Pod(), port) or 0

    def serving(self, port: int) -> list[int]:
        """Return the positions of the ready Pods that serve a *port*."""
        return [at for at, pod in enumerate(self.pods) if pod.ready and self.target(pod, port)]

    @property
    def numbers(self) -> list[int]:
        return [PORTS[key]["port"] for key in self.ports]

    @property
    def ready(self) -> int:
        return sum(pod.ready for pod in self.pods)


class Setup(Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True):
    mode: str
    clusters: dict[str, Place]
    egress: tuple[Egress, ...] = ()
    may_differ: bool = False
    weights: bool = False  # equal ones for all clusters
    global_name: bool = False
    waypoint: bool = False  # equal ones without policies; this and the rest need an istiod
    ingress: str = ""  # a key of `objects.GATEWAYS`
    route: str = ""  # from that gateway, as a kind and a namespace

    @property
    def is_addon(self) -> bool:
        return self.mode == "addon"

    @property
    def east(self) -> Place:
        return self.clusters["east"]

    @property
    def peers(self) -> dict[str, Place]:
        return {name: place for name, place in self.clusters.items() if name != "east"}

    def site(self, name: str) -> Site:
        place = self.clusters[name]
        network = EAST.network if place.flat or name == "east" else f"{name}-net"
        return Site(name, _NUMBERS[name], network, EAST.region, NODE_PORT if place.node_port else 15008)

    def text(self) -> str:
        return msgspec.json.encode(self).decode()


def parse(text: str) -> Setup:
    return msgspec.json.decode(text, type=Setup)


def draw(seed: int) -> Setup:
    """Begin with equal clusters, and let few things differ. Too many would hide each other."""
    chance = Random(seed)

    def rarely(probability: float) -> bool:
        return chance.random() < probability

    is_addon, has_versions = rarely(0.6), rarely(0.25)
    ports = [chance.choice(("80", "80:http")), *chance.sample([*PORTS][2:], chance.choice((0, 0, 1, 1, 2)))]
    chance.shuffle(ports)
    usual = Place(
        tuple(ports),
        rules=tuple(_rule(chance, has_versions) for _ in range(chance.choice((0, 0, 0, 1, 1, 2, 3)))),
        admits=_admits(chance) if rarely(0.2) else (),
    )
    clusters = {}
    for name in [*_NUMBERS][: 3 if rarely(0.1) else 2]:
        pods = tuple(
            Pod("v2" if has_versions and rarely(0.5) else "v1", not rarely(0.12))
            for _ in range(chance.choice((0, 1, 1, 1, 2, 2, 2, 3, 3, 5)))
        )
        place = replace(usual, pods=pods, spelling=chance.randrange(1000) if usual.rules else 0)
        if name != "east":
            place = replace(place, flat=True) if rarely(0.2) else replace(place, node_port=rarely(0.05))
        clusters[name] = place
    for _ in range(chance.choice((0, 1, 1, 1, 2))):
        name = chance.choice([*clusters])
        clusters[name] = _edited(chance, clusters[name], has_versions)
    ingress = chance.choice(_GATEWAYS) if is_addon and rarely(0.35) else ""
    callers = "web", "web", "shop", "all of shop", *["edge"] * bool(ingress)
    egress = Egress(chance.choice(callers), chance.choice(_EGRESS), rarely(0.3))
    return Setup(
        "addon" if is_addon else "standalone",
        clusters,
        egress=(egress,) * rarely(0.15),
        may_differ=rarely(0.04),
        weights=rarely(0.06),
        global_name=rarely(0.1),
        waypoint=is_addon and rarely(0.3 if ingress else 0.15),
        ingress=ingress,
        route=chance.choice(_ROUTES) if ingress else "",
    )


_GATEWAYS = "managed", "chart", "chart", "chart", "chart with the label", "istio-ingressgateway"
_ROUTES = *["HTTPRoute shop", "VirtualService shop"] * 3, "VirtualService edge", "VirtualService lab", ""
_EGRESS = "these Pods", "these Pods", "shop", "shop", "the cluster", "the internet", "DNS"
_DENIED = "lab", "lab", "web", "lab and web", "all but shop", "lab's account", "lab on 9000", "lab's address"
_ALLOWED = "shop", "shop", "web", "edge", "lab and web", "shop on 8080", "shop's address", "nobody"


def _rule(chance: Random, has_versions: bool) -> Rule:
    action = chance.choice(("DENY", "ALLOW"))
    # The judge asks one of our Pods what our policies say of a path, so all Pods have one version then.
    callers = _ALLOWED if action == "ALLOW" else (*_DENIED, *["a path"] * (not has_versions))
    return Rule(action, chance.choice(callers), chance.choice(("", "v1", "v2")) if has_versions else "")


def _admits(chance: Random) -> tuple[str, ...]:
    local = chance.choice(
        ("shop", "shop", "shop and web", "shop and istio-system", "all namespaces", "nobody")
    )
    return local, *chance.choice(((), (), ("the gateway",), ("the gateway", "Pods of peers")))


def _edited(chance: Random, place: Place, has_versions: bool) -> Place:
    """Return a cluster that is ahead of the others, or behind them."""

    def without_one(items: tuple[Any, ...]) -> tuple[Any, ...]:
        at = chance.randrange(len(items))
        return items[:at] + items[at + 1 :]

    match chance.choice(("rules", "rules", "rules", "admits", "ports", "ports", "pods")):
        case "rules" if place.rules and chance.random() < 0.4:
            return replace(place, rules=without_one(place.rules))
        case "rules":
            return replace(place, rules=(*place.rules, _rule(chance, has_versions)))
        case "admits":
            return replace(place, admits=() if place.admits and chance.random() < 0.5 else _admits(chance))
        case "ports" if len(place.ports) > 1 and chance.random() < 0.5:
            return replace(place, ports=without_one(place.ports))
        case "ports":
            new = chance.choice([key for key in [*PORTS][2:] if key not in place.ports] or place.ports)
            ports = (*place.ports, new) if chance.random() < 0.6 else (new, *place.ports)
            return replace(place, ports=tuple(dict.fromkeys(ports)))
    kept = chance.choice((0, 0, 1))  # a canary
    return replace(place, pods=tuple(replace(pod, old=at >= kept) for at, pod in enumerate(place.pods)))


def simpler(setup: Setup) -> Iterator[Setup]:
    """Yield the set-ups that one step makes simpler, the largest steps first."""
    for name in setup.peers if len(setup.peers) > 1 else ():
        yield replace(setup, clusters={to: place for to, place in setup.clusters.items() if to != name})
    yield from _simpler_fields(setup)
    for field in ("rules", "admits", "ports"):  # in all clusters at once, so that they stay equal
        for item in dict.fromkeys(to for place in setup.clusters.values() for to in getattr(place, field)):
            places = {
                name: replace(place, **{field: tuple(to for to in getattr(place, field) if to != item)})
                for name, place in setup.clusters.items()
            }
            if all(place.ports for place in places.values()):
                yield replace(setup, clusters=places)
    for name, place in setup.clusters.items():
        pods = (
            replace(place, pods=(*place.pods[:at], other, *place.pods[at + 1 :]))
            for at, pod in enumerate(place.pods)
            for other in _simpler_fields(pod)
        )
        for other in (*_simpler_fields(place), *pods):
            if other.ports:
                yield replace(setup, clusters=setup.clusters | {name: other})


def _simpler_fields(struct: Any) -> Iterator[Any]:
    for field in msgspec.structs.fields(struct):
        value = getattr(struct, field.name)
        if not field.required and value != field.default:
            yield replace(struct, **{field.name: field.default})
            for at in range(len(value)) if isinstance(value, tuple) and len(value) > 1 else ():
                yield replace(struct, **{field.name: value[:at] + value[at + 1 :]})
