"""Groups of a Service's Pods by the labels that subsets select (docs/internals/subsets.md)."""

import re
from collections.abc import Iterable, Mapping
from functools import lru_cache
from itertools import combinations

from peerd.model import forms
from peerd.model.record import Record

VERSION = "version"
"""Peers always get this label, because only the calling cluster may have the DestinationRule."""

_NAME = r"[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?"
_KEY = re.compile(rf"((?=[^/]{{1,253}}/){forms.OBJECT.pattern}/)?{_NAME}")
_LONGEST_KEY = 253 + 1 + 63
_VALUE = re.compile(f"({_NAME})?")
# istiod takes a Pod's network, place, waypoint or TLS mode from these. Mirrors select Pods by the last.
_RESERVED = re.compile(
    r"(?!service\.istio\.io/canonical-)([^/]*\.)?(istio|peerd|solo|networking\.k8s)\.io/.*"
    r"|(topology\.|failure-domain\.beta\.)?kubernetes\.io/.*|istio-locality|mirrored-for"
)


@lru_cache(maxsize=4096)
def _is_shared_key(key: str) -> bool:
    return bool(_KEY.fullmatch(key) and not _RESERVED.fullmatch(key))


def may_share(key: str, value: str = "") -> bool:
    """Return whether a Pod's label may pass between clusters: it is valid, and configures nothing."""
    return len(key) <= _LONGEST_KEY and _is_shared_key(key) and bool(_VALUE.fullmatch(value))


class PodGroup(Record, frozen=True, order=True):
    """The ready Pods of a Service that have the same values for the announced label keys."""

    labels: tuple[tuple[str, str], ...]  # sorted. The Pods lack the other announced keys
    healthy: int
    missing_ports: tuple[int, ...] = ()  # the ports of the Service that none of these Pods has


class PodGroups(Record, frozen=True):
    """The label keys by which a cluster's gateway can choose among a Service's Pods, and their groups."""

    keys: tuple[str, ...] = ()
    groups: tuple[PodGroup, ...] = ()


NO_GROUPS = PodGroups()


class SubsetWays(Record, frozen=True):
    """Where a gateway leads a tunnel that asks for a group behind a waypoint, if its caller has no grant."""

    past_waypoint: bool = False  # to the group, because the waypoint has no rule for the service
    by_route: tuple[str, ...] = ()  # for each of these `<host>:<port>`, the waypoint's route chooses a subset


def selector_of(labels: Mapping[str, str], keys: Iterable[str]) -> str:
    """Return the selector for Pods that agree with *labels* in all *keys*, such as `!track,version=v1`."""
    return ",".join(f"{key}={labels[key]}" if key in labels else f"!{key}" for key in sorted(keys))


def wider_selectors(selector: str) -> list[str]:
    """Return *selector* and each selector that has only some of its terms, the longest first."""
    terms = selector.split(",")
    return [",".join(some) for count in range(len(terms), 0, -1) for some in combinations(terms, count)]


def indexed_bytes(selector: str) -> int:
    """Return about how many bytes the gateway gets for an endpoint: its *selector*, and all wider ones."""
    combined = 1 << (selector.count(",") + 1)  # each term is in half of them
    return len(selector) * (combined // 2 + 1) + 6 * combined


def labels_in(selector: str) -> dict[str, str]:
    """Return the labels that all Pods of a *selector* have."""
    return dict(term.split("=", 1) for term in selector.split(",") if "=" in term)


def contradicts(old: str, new: str) -> bool:
    """Return whether a Pod whose selector has changed from *old* to *new* has lost one of its labels."""
    labels, terms = labels_in(new), new.split(",")
    return any(labels.get(key, value) != value or f"!{key}" in terms for key, value in labels_in(old).items())


def is_selector(text: str) -> bool:
    """Return whether *text* has the form of a result of `selector_of`."""
    return all(may_share(*term.removeprefix("!").split("=", 1)) for term in text.split(","))
