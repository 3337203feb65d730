"""What a cluster must know to call a service without passing its policies (docs/apps/waypoints.md)."""

from collections.abc import Iterable
from enum import IntFlag
from functools import reduce
from hashlib import sha256
from operator import or_

from peerd.model.differences import ANY_ALLOW
from peerd.model.pod_groups import SubsetWays
from peerd.model.record import Record
from peerd.model.route_outline import RouteOutline

CLOSING_RULES = 4
"""Raise this when a release closes more Services, or keeps more calls at home. Its commands list them."""


class RequestPart(IntFlag):
    """What a waypoint can change in a request, and a policy can read. Peers exchange these numbers."""

    CALLER = 1
    TOKEN = 2
    HOST = 4
    PATH = 8
    HEADERS = 16
    PROXY_HEADERS = 32  # those that Envoy writes itself
    DOTS = 64  # this and the next two are the steps of `pathNormalization`
    SLASHES = 128
    ESCAPES = 256


def union_of(parts: Iterable[int]) -> int:
    return int(reduce(or_, parts, 0))


class WaypointRuleSet(Record, frozen=True):
    """The hashes of the single rules that a waypoint applies to one name of a service, sorted."""

    refusals: tuple[int, ...] = ()  # of DENY rules, and ANY_ALLOW
    admissions: tuple[int, ...] = ()  # of ALLOW rules
    others: int = 0  # a digest of all other policies, and of the trust domain

    def is_as_strict_as(self, owner: WaypointRuleSet) -> bool:
        """Return whether these rules refuse every request that those of *owner* refuse."""
        return (
            self.others == owner.others
            and set(self.refusals).issuperset(owner.refusals)
            and (ANY_ALLOW not in owner.refusals or set(owner.admissions).issuperset(self.admissions))
        )


class Enforcement(Record, frozen=True):
    """What a cluster's waypoint does with the requests for one service."""

    service: int = 0  # a digest of `<namespace>/<name>`; in a route parent, 0 stands for all unlisted ones
    policies: int = 0  # a digest of their meaning; 0 if there are none
    settings: int = 0  # a digest of the mesh settings on which they depend; 0: not told
    http_ports: tuple[int, ...] = ()  # this and the next are empty unless a policy reads HTTP
    tcp_ports: tuple[int, ...] = ()
    closed_ports: tuple[int, ...] = ()  # on these, the gateway leads nobody into the waypoint
    local_only: bool = False  # a policy may give another answer at a peer's waypoint
    allows_gaps: bool = False
    changes: int = 0  # the RequestParts that the waypoint changes
    reads: int = 0  # those whose change could let a refused request pass
    reads_locally: int = 0  # the same, for a request that equal policies have already admitted
    # The identities of a route parent's waypoints, if the backend has another namespace and other waypoints.
    foreign_waypoints: tuple[str, ...] = ()
    # For the ordinary name and, if they differ, for the global one. Empty: not told, or there are too many.
    rules: tuple[WaypointRuleSet, ...] = ()
    all_settings: int = 0  # like `settings`, but also of those on which no policy depends yet

    def matches(self, owner: Enforcement) -> bool:
        """Return whether this waypoint is at least as strict as *owner*, and reads requests alike."""
        if not owner.policies or (owner.allows_gaps and self.policies == owner.policies):
            return self.policies == owner.policies
        if self.policies == owner.policies:
            reads_alike = self.settings == owner.settings or not self.settings or not owner.settings
        elif (
            self.rules
            and owner.rules
            and all(self.rules[at].is_as_strict_as(owner.rules[at]) for at in (0, -1))
        ):
            reads_alike = self.settings == owner.settings or self.all_settings == owner.all_settings
        else:
            return False
        return (
            reads_alike
            and set(self.http_ports).isdisjoint(owner.tcp_ports)
            and set(self.tcp_ports).isdisjoint(owner.http_ports)
            # Otherwise a third cluster could enter this waypoint, be misjudged, and be sent on.
            and set(self.closed_ports).issuperset(owner.closed_ports)
        )

    def replaces(self, owner: Enforcement) -> bool:
        """Return whether a request that this waypoint has admitted need not meet the policies of *owner*."""
        return not owner.policies or owner.allows_gaps or (self.matches(owner) and not owner.local_only)

    def covers(self, parent: Enforcement) -> bool:
        """Return whether this service refuses all that its route *parent* in the same cluster refuses."""
        return bool(self.settings) and self.matches(parent) and not parent.closed_ports


class Protection(Record, frozen=True):
    """A part of a service's summary."""

    closed: tuple[str, ...] = ()  # the service's hosts that take no calls, sorted
    waypoint_digest: int = 0  # of all policies at its waypoint; 0 if there are none, or if we are not told
    # A policy at its waypoint refuses some callers, and could admit another waypoint that calls for them.
    needs_caller: bool = False
    # A policy refuses a whole principal, and misses it if the certificate has placeholders (D63).
    needs_single_uri: bool = False
    spreads: bool = False  # while it has ready Pods, its waypoint calls other waypoints only by their grants
    grants: tuple[int, ...] = ()  # the waypoints of peers that go straight to its Pods, sorted
    restricted: bool = False  # only chosen clusters may call
    only_by_grant: bool = False  # its waypoint is down, but the `grants` still lead to ready Pods
    traffic_digests: tuple[int, ...] = ()  # of its waypoint's routes and DestinationRules; empty: not told
    waypoint_meaning: int = 0  # what `waypoint_digest` would be with the usual spellings; 0 if it is the same
    enforcement: Enforcement | None = None
    route_parents: tuple[Enforcement, ...] = ()  # of the other services whose routes lead to this one
    open_by_grant: tuple[str, ...] = ()  # those of `closed` that the waypoints in `grants` may still call
    counted_equal: tuple[int, ...] = ()  # a `grant_for` each cluster and service that may differ now, sorted
    follows_rollouts: bool = False  # it uses the `counted_equal` of its peers
    refuses_waypoints: bool = False  # its policies refuse requests from a peer's waypoint that has no grant
    refused_waypoints: tuple[int, ...] = ()  # a `grant_for` each foreign waypoint that its gateway refuses
    admitted_clusters: tuple[int, ...] = ()  # if `restricted`: a `grant_for` each chosen cluster and its CA
    outline: RouteOutline | None = None  # of the objects behind `traffic_digests`; None: not told
    routed_hosts: tuple[str, ...] = ()  # it has no ready Pod; its capacity is that of these hosts' backends
    routed_in_part: bool = False  # some requests for these hosts may find no endpoint
    subset_ways: SubsetWays | None = None  # None: subsets need a grant

    @property
    def meaning(self) -> int:
        return self.waypoint_meaning or self.waypoint_digest

    @property
    def enforced(self) -> Enforcement:
        """The `enforcement`, or as much of it as an older peer tells."""
        return self.enforcement or Enforcement(
            policies=self.meaning,
            changes=RequestPart.CALLER | RequestPart.PROXY_HEADERS,
            reads=RequestPart.CALLER if self.needs_caller else 0,
        )

    @property
    def closed_ports(self) -> tuple[int, ...]:
        return () if self.enforcement is None else self.enforcement.closed_ports


UNPROTECTED = Protection()


def grant_for(cluster: str, identity: str) -> int:
    """Return how `Protection.grants` names a waypoint. All peers get that list, so it spells out no name."""
    return int.from_bytes(sha256(f"{cluster} {identity}".encode()).digest()[:8])
