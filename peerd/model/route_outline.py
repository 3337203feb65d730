"""Decides whether a caller's routes may apply in place of those of a service's owner (`--mode=addon`).

Each cluster's controller edits its own route during a canary release, so routes are seldom equal. Peers
therefore exchange an *outline*: digests of what each rule matches, what it refuses or changes, and where it
leads. Weights, mirrors, timeouts, retries and connection pools are left out. Caller and owner run the same
comparison on the same outlines.
"""

from collections.abc import Iterable, Sequence
from functools import lru_cache
from hashlib import sha256

from peerd.limits import OUTLINE_RULES
from peerd.model.record import Record


class OutlineRule(Record, frozen=True):
    """One match of one rule. It takes the requests that meet all `conditions`, and no earlier rule."""

    table: int  # a digest of the called host and the protocol
    port: int = 0  # 0: all
    conditions: tuple[int, ...] = ()
    scope: int = 0  # equal for rules that differ only in the headers and query parameters that they match
    effect: int = 0  # a digest of all that refuses or changes a request, and of unknown fields; 0: nothing
    backends: tuple[int, ...] = ()  # a `backend_digest` of each, whatever its weight
    to_service: bool = False  # the service's own Pods can get the request, or a copy
    stays: bool = False  # no other cluster can get the request, or a copy


class RouteOutline(Record, frozen=True):
    """The routes and DestinationRules that a waypoint applies to one service."""

    rules: tuple[OutlineRule, ...] = ()  # in the order in which the waypoint tries them
    settings: int = 0  # a digest of the DestinationRules without subsets and pools; 0 if nothing else is set

    @property
    def is_too_large(self) -> bool:
        sizes = (len(rule.conditions) + len(rule.backends) for rule in self.rules)
        return max((len(self.rules), *sizes)) > OUTLINE_RULES.value


def backend_digest(host: str, port: int, subset: str = "") -> int:
    """Return how an outline names a backend. *host* is empty for the service itself."""
    return int.from_bytes(sha256(f"{host} {port} {subset}".encode()).digest()[:8])


@lru_cache(maxsize=256)  # the same outlines are compared again whenever a Pod comes or goes
def routes_replace(caller: RouteOutline, owner: RouteOutline, ports: tuple[int, ...]) -> bool:
    """Return whether the *owner*'s routes would only share out or deliver the *caller*'s requests otherwise.

    *ports* are those of the owner's service.
    """
    for table in {rule.table for rule in owner.rules}:
        for port in ports:
            ours, theirs = (_rules_for(each, table, port) for each in (caller, owner))
            if (
                theirs
                and ours != theirs
                and not _table_replaces(ours or [_default_rule(table, port)], theirs)
            ):
                return False
    return True


def _rules_for(outline: RouteOutline, table: int, port: int) -> list[OutlineRule]:
    return [rule for rule in outline.rules if rule.table == table and rule.port in {0, port}]


def _default_rule(table: int, port: int) -> OutlineRule:
    """Return what a waypoint does on a port for which it has no route."""
    return OutlineRule(table, backends=(backend_digest("", 0), backend_digest("", port)), to_service=True)


def _table_replaces(caller: Sequence[OutlineRule], owner: Sequence[OutlineRule]) -> bool:
    """Return whether the *owner* agrees with each rule by which requests can leave the *caller*'s cluster.

    If there is no such rule, all count, because the route of another service may still lead to the owner.
    """
    all_stay = all(rule.stays for rule in caller)
    earlier: set[frozenset[int]] = set()
    for rule in caller:
        if (all_stay or not rule.stays) and not _agrees(owner, rule, earlier, _alternatives(rule, caller)):
            return False
        earlier.add(frozenset(rule.conditions))
    return True


def _agrees(
    owner: Iterable[OutlineRule], rule: OutlineRule, earlier: set[frozenset[int]], backends: set[int]
) -> bool:
    """Return whether the *owner* treats all requests of the caller's *rule* as that rule does.

    *earlier* has the conditions of the caller's rules before it. Digests cannot show that two conditions
    exclude each other, so each of the owner's rules counts, up to the first that matches all these requests.
    """
    met = frozenset(rule.conditions)
    if any(taken <= met for taken in earlier):
        return True
    for theirs in owner:
        has_backends = backends.issuperset(theirs.backends)
        if met.issuperset(theirs.conditions):
            return (
                has_backends and theirs.effect == rule.effect and (theirs.to_service or not rule.to_service)
            )
        if has_backends and theirs.effect in {0, rule.effect}:
            continue
        both = met.union(theirs.conditions)
        if frozenset(theirs.conditions) not in earlier and not any(taken <= both for taken in earlier):
            return False
    return False  # the owner answers some of them with 404


def _alternatives(rule: OutlineRule, table: Iterable[OutlineRule]) -> set[int]:
    """Return the backends among which *table* shares out requests like those of *rule*, by weight or header.

    A backend that only serves other paths is none of them: it may be a proxy that guards these paths.
    """
    own = set(rule.backends)
    related = (each for each in table if each.scope == rule.scope or not own.isdisjoint(each.backends))
    return {backend for each in related for backend in each.backends}
