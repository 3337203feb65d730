"""The annotations by which a service's owner steers its calls: failover, weights and min-ready."""

import re
from collections.abc import Callable, Iterator
from typing import TypeVar

from peerd.limits import STEERED_CLUSTERS, hit
from peerd.model.address import parse_number
from peerd.model.diagnostic import annotation_field
from peerd.model.kube.meta import Annotations
from peerd.model.record import Record

FAILOVER = "peering.peerd.io/failover"
WEIGHTS = "peering.peerd.io/weights"
MIN_READY = "peering.peerd.io/min-ready"
ALLOW_STEERING = "peering.peerd.io/allow-steering"

_NONE = "none"  # cancels the annotation of the Namespace
_COPY = "/weighted/"
_LARGEST_NUMBER = 10_000
_CLUSTER = re.compile(r"[^\s=;\"']{1,253}")
_T = TypeVar("_T")


class Steering(Record, frozen=True):
    """The values of the three annotations. An annotation that is not set is empty or 0."""

    failover: tuple[str, ...] = ()
    weights: tuple[tuple[str, int], ...] = ()  # by cluster
    min_ready: int = 0

    @property
    def annotations(self) -> Annotations:
        """The values as a user would write them."""
        return Annotations(
            failover=",".join(self.failover),
            weights=",".join(f"{cluster}={weight}" for cluster, weight in self.weights),
            min_ready=str(self.min_ready or ""),
        )

    @property
    def field(self) -> str:
        """The field that a diagnostic about all three annotations names."""
        return annotation_field(WEIGHTS if self.weights else FAILOVER if self.failover else MIN_READY)


def copy_uid(cluster: str, service: str, uid: str) -> str:
    """Return the uid of the copy that carries a Workload's weight for one service (routing/weights.py).

    It starts like those of our *cluster*'s Pods, so that a restart withholds no removal of it (D13).
    """
    return f"{cluster}{_COPY}{service}/{uid}"


def copy_of(uid: str, cluster: str) -> tuple[str, str] | None:
    """Return the service and the original's uid if *uid* is that of a copy."""
    if not uid.startswith(cluster + _COPY):
        return None
    namespace, host, original = uid.removeprefix(cluster + _COPY).split("/", 2)
    return f"{namespace}/{host}", original


def read_steering(*objects: Annotations) -> Steering | None:
    """Take each annotation from the first of *objects* that has a valid value. Return None if none has."""
    if not any(each.failover or each.weights or each.min_ready for each in objects):
        return None
    steering = Steering(
        _first_valid([each.failover for each in objects], _parse_failover, ()),
        _first_valid([each.weights for each in objects], _parse_weights, ()),
        _first_valid([each.min_ready for each in objects], _number, 0),
    )
    return None if steering == Steering() else steering


def mistakes(annotations: Annotations) -> Iterator[tuple[str, str, str]]:
    """Yield the name of each invalid annotation, what is wrong with it, and an example of a valid value."""
    for name, text, parse, example in (
        (FAILOVER, annotations.failover, _parse_failover, "west,north"),
        (WEIGHTS, annotations.weights, _parse_weights, "east=90,west=10"),
        (MIN_READY, annotations.min_ready, _number, "3"),
    ):
        try:
            if text.strip().lower() not in {"", _NONE}:
                parse(text)
        except ValueError as problem:
            yield name, str(problem), example


def _first_valid(texts: list[str], parse: Callable[[str], _T], unset: _T) -> _T:
    for text in filter(str.strip, texts):
        try:
            return unset if text.strip().lower() == _NONE else parse(text)
        except ValueError:
            continue  # `mistakes` reports it
    return unset


def _parse_failover(text: str) -> tuple[str, ...]:
    return _clusters(_items(text))


def _parse_weights(text: str) -> tuple[tuple[str, int], ...]:
    names, weights = [], []
    for item in _items(text):
        cluster, equals, weight = item.partition("=")
        if not equals:
            raise ValueError(f"{item[:80]!r} is not of the form CLUSTER=WEIGHT")
        names.append(cluster.strip())
        weights.append(_number(weight.removesuffix("%")))
    if not any(weights):
        raise ValueError("all weights are 0")
    return tuple(zip(_clusters(names), weights, strict=True))


def _items(text: str) -> list[str]:
    items = [item.strip() for item in text.split(",") if item.strip()]
    if not items:
        raise ValueError("it names no cluster")
    if len(items) > STEERED_CLUSTERS.value:
        hit(STEERED_CLUSTERS)
        raise ValueError(f"it names {len(items)} clusters, but at most {STEERED_CLUSTERS.value} are allowed")
    return items


def _clusters(names: list[str]) -> tuple[str, ...]:
    for position, name in enumerate(names):
        if not _CLUSTER.fullmatch(name):
            raise ValueError(f"{name[:80]!r} is not the id of a cluster")
        if name in names[:position]:
            raise ValueError(f"it names {name!r} twice")
    return tuple(names)


def _number(text: str) -> int:
    number = parse_number(text.strip(), _LARGEST_NUMBER)
    if number is None:
        raise ValueError(f"{text.strip()[:80]!r} is not a whole number from 0 to {_LARGEST_NUMBER}")
    return number
