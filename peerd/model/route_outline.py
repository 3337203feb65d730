"""Decides whether a caller's routes may apply in place of those of a service's owner (`--mode=addon`).

Each cluster's controller edits its own route during a canary release, so routes are seldom equal. Peers
therefore exchange an *outline*: digests of what each rule matches, what it refuses or changes, and where it
leads. Weights, mirrors, timeouts, retries and connection pools are left out. Caller and owner run the same
comparison on the same outlines.
"""

from collections.abc import Sequence
from functools import lru_cache
from hashlib import sha256

from peerd.limits import OUTLINE_RULES
from peerd.model.record import Record

NOTHING_APPLIED = 1
ANY_SCOPE = 0x126306F4227B80CE
"""The `scope` of a rule that matches at most headers and query parameters."""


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
    own_weights: bool = False  # it has several backends, and does not just repeat a later rule's weights


class RouteOutline(Record, frozen=True):
    """The routes and DestinationRules that a waypoint applies to one service."""

    rules: tuple[OutlineRule, ...] = ()  # in the order in which the waypoint tries them
    settings: int = 0  # a digest of the DestinationRules without subsets and pools; 0 if nothing else is set
    # The same for what the waypoint really applies, or NOTHING_APPLIED. 0: not told, or there is no rule.
    applied_settings: int = 0
    applied_rules: int = 0  # like `applied_settings`, but with subsets and pools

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
                and not _Table(ours, theirs, _default_rule(table, port)).is_replaced()
            ):
                return False
    return True


def _rules_for(outline: RouteOutline, table: int, port: int) -> list[OutlineRule]:
    return [rule for rule in outline.rules if rule.table == table and rule.port in {0, port}]


def _default_rule(table: int, port: int) -> OutlineRule:
    """Return what a waypoint does on a port for which it has no route."""
    return OutlineRule(table, backends=(backend_digest("", 0), backend_digest("", port)), to_service=True)


class _Table:
    """Compares the rules of the *caller* and of the *owner* for one host and port."""

    def __init__(
        self, caller: Sequence[OutlineRule], owner: Sequence[OutlineRule], default: OutlineRule
    ) -> None:
        self._owner, self._service = owner, set(default.backends)
        self._caller = caller or [default]
        self._reachable: dict[frozenset[int], OutlineRule] = {}  # those that no earlier rule hides
        self._by_scope: dict[int, list[OutlineRule]] = {}
        for rule in self._caller:
            conditions = frozenset(rule.conditions)
            if not any(taken <= conditions for taken in self._reachable):
                self._reachable[conditions] = rule
                self._by_scope.setdefault(rule.scope, []).append(rule)
        self._by_header = set(filter(self._only_adds_headers, owner))

    def is_replaced(self) -> bool:
        """Return whether the owner agrees with each rule by which requests can leave the caller's cluster.

        If there is no such rule, all count, because the route of another service may still lead to the owner.
        """
        all_stay = all(rule.stays for rule in self._caller)
        earlier: set[frozenset[int]] = set()
        for conditions, rule in self._reachable.items():
            if (all_stay or not rule.stays) and not self._agrees(rule, earlier):
                return False
            earlier.add(conditions)
        return True

    def _agrees(self, rule: OutlineRule, earlier: set[frozenset[int]]) -> bool:
        """Return whether the owner treats all requests of the caller's *rule* as that rule does.

        *earlier* has the conditions of the caller's rules before it. Digests cannot show that two conditions
        exclude each other, so each of the owner's rules counts, up to the first that matches all these
        requests.
        """
        met, backends = frozenset(rule.conditions), self._alternatives(rule)
        for theirs in self._owner:
            has_backends = backends.issuperset(theirs.backends)
            if met.issuperset(theirs.conditions):
                if theirs.scope == rule.scope != ANY_SCOPE:
                    same_path = {to for each in self._by_scope[rule.scope] for to in each.backends}
                    has_backends = same_path.issuperset(theirs.backends)
                return has_backends and theirs.effect == rule.effect and _keeps_pods(theirs, rule)
            if frozenset(theirs.conditions) in earlier:
                continue
            both = met.union(theirs.conditions)
            if has_backends and theirs.effect in {0, rule.effect} and not self._may_guard(theirs, rule, both):
                continue
            if not any(taken <= both for taken in earlier):
                return False
        return False  # the owner answers some of them with 404

    def _may_guard(self, theirs: OutlineRule, rule: OutlineRule, both: frozenset[int]) -> bool:
        """Return whether an owner's rule may keep some requests of *rule* away from its backends.

        These requests meet the conditions *both*. A canary is chosen by weight or by header. So a rule by
        path or method is harmless only if it changes no backend, as a mirror route of Argo Rollouts, or if
        the caller has it too.
        """
        backends = set(theirs.backends)
        if theirs in self._by_header or backends <= self._service.intersection(rule.backends):
            return False
        if backends.issuperset(rule.backends) and not theirs.own_weights:
            return False
        alike = (each for each in self._by_scope.get(theirs.scope, ()) if each.backends == theirs.backends)
        return not (_keeps_pods(theirs, rule) and any(both.issuperset(each.conditions) for each in alike))

    def _only_adds_headers(self, theirs: OutlineRule) -> bool:
        """Return whether an owner's rule chooses by header, on all paths or on one that both route."""
        if theirs.scope == ANY_SCOPE:
            return True
        conditions = set(theirs.conditions)
        return theirs.scope in self._by_scope and any(
            each.scope == theirs.scope and set(each.conditions) < conditions for each in self._owner
        )

    def _alternatives(self, rule: OutlineRule) -> set[int]:
        """Return the backends among which the caller shares out requests like those of *rule*.

        A backend that only serves other paths is none of them: it may be a proxy that guards these paths.
        """
        own = set(rule.backends)
        related = (to for to in self._caller if to.scope == rule.scope or not own.isdisjoint(to.backends))
        return {backend for each in related for backend in each.backends}


def _keeps_pods(theirs: OutlineRule, rule: OutlineRule) -> bool:
    """Return whether an owner's rule leads to the service's own Pods, if the caller's *rule* does."""
    return theirs.to_service or not rule.to_service
