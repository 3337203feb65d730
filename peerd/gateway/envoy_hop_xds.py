"""Turns commits into the resources of the local hop, and of the addresses for subsets."""

from collections import Counter
from collections.abc import Iterator

from peerd.api.envoy import gateway_pb2 as pb
from peerd.derive.commit import Commit
from peerd.gateway.envoy_hop import encode_attempts, encode_hop_listener, encode_relay, encode_target
from peerd.gateway.envoy_hop_routes import (
    RELAY_CLUSTER,
    attempts_cluster,
    encode_routes,
    encode_subset_routes,
    subset_host,
    target_cluster,
    virtual_host,
)
from peerd.model.clock import Clock
from peerd.model.hop import HopCallers, HopRoute
from peerd.model.identity import SpiffeId
from peerd.model.resource import CLUSTER, LISTENER, ROUTE, Resource, ResourceChange
from peerd.model.subset_addresses import Refusals, SubsetRoute

UNUSED_SECONDS = 30.0
"""Envoy gets clusters before routes. So a cluster must stay for a while after the last route has left it."""

_SubsetHostKey = tuple[tuple[str, ...], tuple[SubsetRoute, ...], frozenset[str]]  # what `subset_host` takes


class HopResources:
    """All routes are one resource. To keep it small, names with equal routes share a virtual host."""

    def __init__(self, clock: Clock, namespace: str, account: str) -> None:
        """*namespace* and *account* are those of peerd."""
        self._clock = clock
        self._peerd = namespace, account
        self._callers: HopCallers | None = None
        self._revoked: tuple[str, ...] = ()
        self._subset_callers: HopCallers | None = None
        self._refusals: dict[str, Refusals] = {}  # by namespace
        self._subset_names: dict[str, tuple[SubsetRoute, ...]] = {}  # by authority
        self._subset_hosts: dict[_SubsetHostKey, pb.VirtualHost] = {}
        self._routes: dict[str, HopRoute] = {}  # by authority
        self._authorities: dict[HopRoute, set[str]] = {}
        self._hosts: dict[HopRoute, pb.VirtualHost] = {}
        self._users: Counter[tuple[str, ...]] = Counter()  # how many of these need a sequence of attempts
        self._unused: dict[str, float] = {}  # since when, by the cluster's name; the oldest is first

    def changes(self, commit: Commit, revoked: tuple[str, ...]) -> Iterator[ResourceChange]:
        for key, target in commit.hop_targets:
            yield from self._cluster(target_cluster(key), encode_target(key, target) if target else None)
        for route in self._note_routes(commit):
            yield from self._update_host(route)
        for name, listener in commit.hop_listeners:
            yield ResourceChange(LISTENER, name, encode_hop_listener(listener) if listener else None)
        for _, callers in commit.hop_callers:
            yield from self._cluster(RELAY_CLUSTER, encode_relay() if callers else None)
            self._callers = callers or HopCallers("", ())  # connections may outlive their listener
        yield from self._subset_routes(commit, revoked)
        if self._callers and (commit.hop_callers or commit.hop_routes or revoked != self._revoked):
            hosts = sorted(self._hosts.values(), key=lambda host: host.domains[0])
            peerd = SpiffeId(self._callers.trust_domain, *self._peerd)
            routes = encode_routes(self._callers, peerd, revoked, hosts)
            yield ResourceChange(ROUTE, routes.name, routes)
        self._revoked = revoked
        for name, since in list(self._unused.items()):
            if self._clock.monotonic() < since + UNUSED_SECONDS:
                break
            del self._unused[name]
            yield ResourceChange(CLUSTER, name, None)

    def _subset_routes(self, commit: Commit, revoked: tuple[str, ...]) -> Iterator[ResourceChange]:
        for authority, routes in commit.subset_routes:
            self._subset_names.pop(authority, None)
            if routes:
                self._subset_names[authority] = routes
        for namespace, refusals in commit.subset_refusals:
            self._refusals.pop(namespace, None)
            if refusals:
                self._refusals[namespace] = refusals
        for _, callers in commit.subset_callers:
            self._subset_callers = callers or HopCallers("", ())
        if self._subset_callers and (
            commit.subset_callers
            or commit.subset_routes
            or commit.subset_refusals
            or revoked != self._revoked
        ):
            closed = {caller: to for each in self._refusals.values() for caller, to in each.items()}
            self._update_subset_hosts(frozenset(target for to in closed.values() for target in to))
            table = encode_subset_routes(self._subset_callers, revoked, self._subset_hosts.values(), closed)
            yield ResourceChange(ROUTE, table.name, table)

    def _update_subset_hosts(self, restricted: frozenset[str]) -> None:
        """Let names with equal routes share a virtual host, so that ports do not repeat the labels."""
        equal: dict[tuple[SubsetRoute, ...], list[str]] = {}
        for authority in sorted(self._subset_names):
            equal.setdefault(self._subset_names[authority], []).append(authority)
        wanted = ((tuple(authorities), routes, restricted) for routes, authorities in equal.items())
        self._subset_hosts = {key: self._subset_hosts.get(key) or subset_host(*key) for key in wanted}

    def _note_routes(self, commit: Commit) -> dict[HopRoute, None]:
        """Return the routes that have gained or lost a name."""
        changed: dict[HopRoute, None] = {}
        for authority, route in commit.hop_routes:
            if before := self._routes.pop(authority, None):
                self._authorities[before].remove(authority)
                changed[before] = None
            if route:
                self._routes[authority] = route
                self._authorities.setdefault(route, set()).add(authority)
                changed[route] = None
        return changed

    def _update_host(self, route: HopRoute) -> Iterator[ResourceChange]:
        if self._authorities[route]:
            for attempts in () if route in self._hosts else sorted(route.attempts):
                self._users[attempts] += 1
                if self._users[attempts] == 1:
                    yield from self._cluster(attempts_cluster(attempts), encode_attempts(attempts))
            self._hosts[route] = virtual_host(route, self._authorities[route])
            return
        del self._authorities[route], self._hosts[route]
        for attempts in sorted(route.attempts):
            self._users[attempts] -= 1
            if not self._users[attempts]:
                del self._users[attempts]
                yield from self._cluster(attempts_cluster(attempts), None)

    def _cluster(self, name: str, cluster: Resource | None) -> Iterator[ResourceChange]:
        self._unused.pop(name, None)
        if cluster is None:
            self._unused[name] = self._clock.monotonic()
        else:
            yield ResourceChange(CLUSTER, name, cluster)
