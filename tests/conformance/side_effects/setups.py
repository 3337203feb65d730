"""A set-up is plain data: what users have written in each cluster, and what probes find.

East calls `shop/app`. Each field's default is its simplest value, so a shrunk set-up prints as a short line.
"""

from collections.abc import Iterator
from functools import cache
from typing import Any, NamedTuple

import msgspec
from msgspec import Struct

from tests.support.builders.drafts import EAST, Site
from tests.support.builders.link_kinds import PINNED

NUMBERS = {"east": 1, "west": 2, "north": 3, "south": 4, "far": 5}
BY_AGE = "north", "east", "south", "west", "far"  # of their Services, the oldest first
CONTAINER_PORTS = {"http": 8080, "metrics": 9090, "grpc": 9000}
PORTS: dict[str, dict[str, Any]] = {
    "80": {"name": "http", "port": 80, "targetPort": 8080},
    "80:http": {"name": "http", "port": 80, "targetPort": "http"},
    "81": {"name": "http-admin", "port": 81, "targetPort": 8081},
    "9000:grpc": {"name": "grpc", "port": 9000, "targetPort": "grpc"},
    "9090:metrics": {"name": "http-metrics", "port": 9090, "targetPort": "metrics"},
    "9102": {"name": "metrics", "port": 9102, "targetPort": 9102},
}
FOR_METRICS = {9090, 9102}


class Pod(NamedTuple):
    zone: str
    ports: tuple[str, ...]
    labels: dict[str, str]
    ready: bool


@cache
def parse_pod(text: str) -> Pod:
    """Read a Pod such as `a http metrics track=canary unready`: its zone, and then any such words."""
    zone, *words = text.split()
    labels = dict(word.split("=") for word in words if "=" in word)
    return Pod(zone, tuple(word for word in words if word in CONTAINER_PORTS), labels, "unready" not in words)


class Place(Struct, omit_defaults=True, forbid_unknown_fields=True):
    """One cluster. Without *ports*, it lacks the Service. *extras* are keys of `extras.EXTRAS`."""

    ports: list[str] = []
    pods: list[str] = []
    waypoint: bool = False
    extras: list[str] = []
    export_to: str = ""
    lists_importers: bool = False
    flat: bool = False  # the rest is only for peers
    region: str = EAST.region
    health: str = "GOOD"
    drain: int = 0
    addresses: int = 1
    older: bool = False  # it has the last release
    link: str = PINNED  # how it knows east
    own_link: str = PINNED  # how east knows it

    def serving(self, port: int) -> list[int]:
        """Return the positions of the ready Pods that Kubernetes lists for a *port* of the Service."""
        targets = [PORTS[key]["targetPort"] for key in self.ports if PORTS[key]["port"] == port]
        return [
            position
            for position, pod in enumerate(map(parse_pod, self.pods))
            if pod.ready and any(isinstance(target, int) or target in pod.ports for target in targets)
        ]

    @property
    def has_even_pods(self) -> bool:
        """Whether each ready Pod has all ports of the Service."""
        ready = sum(parse_pod(pod).ready for pod in self.pods)
        return all(len(self.serving(port)) == ready for port in self.numbers)

    @property
    def numbers(self) -> list[int]:
        return [PORTS[key]["port"] for key in self.ports]


class Setup(Struct, omit_defaults=True, forbid_unknown_fields=True):
    """The *clusters* by the keys of `NUMBERS`. All their Services have the same labels and annotations."""

    mode: str
    clusters: dict[str, Place]
    scope: bool = False  # the Service has a global name
    distribution: str = ""
    weights: dict[str, int] = {}
    failover: list[str] = []
    min_ready: int = 0
    rollout_window: bool = False
    subsets: str = ""  # by version: `defined`, `named` by a route with the weight 0, or `routed`
    zones: str = "a"  # of east's nodes, and so of the callers
    gateway: bool = True  # east's own
    hop: bool = False
    lab: bool = False  # another team has the namespace `lab`
    names: dict[str, str] = {}  # other names for peers
    order: int = 0  # if set, it shuffles the inputs

    @property
    def is_addon(self) -> bool:
        return self.mode == "addon"

    @property
    def east(self) -> Place:
        return self.clusters["east"]

    @property
    def peers(self) -> dict[str, Place]:
        return {key: place for key, place in self.clusters.items() if key != "east"}

    @property
    def steers(self) -> bool:
        return bool(self.weights or self.failover or self.min_ready)

    def has(self, extra: str) -> bool:
        return any(extra in place.extras for place in self.clusters.values())

    def site(self, key: str) -> Site:
        place, name = self.clusters[key], self.names.get(key, key)
        network = EAST.network if place.flat or key == "east" else name
        return Site(name, NUMBERS[key], network, place.region)

    def copy(self) -> Setup:
        return parse(self.text())

    def text(self) -> str:
        return msgspec.json.encode(self).decode()


def parse(text: str) -> Setup:
    return msgspec.json.decode(text, type=Setup)


def defaults(struct: Struct) -> Iterator[tuple[str, Any]]:
    """Yield the name and the default of each field that has one."""
    for each in msgspec.structs.fields(struct):
        if not each.required:
            yield each.name, each.default_factory() if each.default is msgspec.NODEFAULT else each.default
