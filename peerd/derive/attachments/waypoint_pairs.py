"""Decides whether one cluster's waypoint may send requests to another cluster's service.

A waypoint applies the policies of the service that was called, and then opens a tunnel to the backend of its
route. So a service is judged together with its *route parents*: the services whose routes lead to it. Caller
and owner run the same function on the same summaries. The caller keeps its requests away, and the owner
configures its gateway.
"""

from collections.abc import Callable, Iterable

from msgspec.structs import replace

from peerd.derive.attachments.protections import Protections
from peerd.derive.attachments.traffic_objects import TrafficObjects
from peerd.derive.given import Given
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.service_entries import Hostnames
from peerd.derive.local.services import ServiceInfo
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.policy.normal_forms import hash_of
from peerd.limits import ROUTE_PARENTS, hit
from peerd.model.federation import FederatedService
from peerd.model.protection import Enforcement, Protection, RequestPart, union_of
from peerd.model.record import Record

_SECRET = 1  # in place of a digest that peers are not told
_ALL_OTHERS = Enforcement(policies=2, local_only=True, changes=int(~RequestPart(0)))


class Pairing(Record, frozen=True):
    """How a peer's waypoint may be used with ours, so that no policy of either is lost."""

    in_place_of_ours: bool = True
    behind_ours: bool = True
    is_equal: bool = False  # our waypoint applies all that the peer's would
    skipped: tuple[str, ...] = ()  # our route parents whose policies in the peer would be skipped
    hidden: int = 0  # as in `PairVerdict`


class PairVerdict(Record, frozen=True):
    """What follows if the caller's waypoint sends requests to the owner's service."""

    is_equal: bool  # it has applied the owner's policies to all of them
    skipped: tuple[int, ...]  # route parents whose policies no waypoint would apply
    hidden: int  # the RequestParts that it changes before the owner's policies read them

    @property
    def is_safe(self) -> bool:
        return not self.skipped and not self.hidden

    @property
    def has_own_problem(self) -> bool:
        """Whether more is wrong than that unequal policies would take the waypoint for the caller."""
        return not self.is_safe and (bool(self.skipped) or self.is_equal or self.hidden != RequestPart.CALLER)


class GuardedService(Record, frozen=True):
    """One of our services that has a waypoint."""

    info: ServiceInfo
    enforcement: Enforcement
    backends: tuple[str, ...]  # the hosts of other services to which its routes lead


def judge_pair(
    caller: Enforcement | None,
    parents: Iterable[Enforcement],
    owner: Protection,
    exported: Callable[[int], Enforcement | None],
) -> PairVerdict:
    """Compare the caller's waypoint for a service, and for its route *parents*, with the owner's.

    *exported* finds another service of the owner, for a route that only the caller has.
    """
    backend = owner.enforced
    routed = {each.service: each for each in owner.route_parents}
    skipped, entering = [], []
    for ours in () if backend.allows_gaps else parents:
        theirs = routed.get(ours.service) or exported(ours.service) or routed.get(0)
        if theirs is not None and not ours.replaces(theirs):
            if backend.covers(theirs):
                entering.append(ours)
            else:
                skipped.append(ours.service)
        elif ours.service not in routed and not ours.replaces(backend):
            entering.append(ours)  # only the owner's own route may skip the backend's policies
    hidden = union_of(
        each.changes & (backend.reads_locally if each.matches(backend) else backend.reads)
        for each in (*entering, caller)
        if each is not None
    )
    is_equal = caller is not None and caller.matches(backend) and not entering and not skipped
    return PairVerdict(is_equal, tuple(skipped), hidden)


class WaypointPairs:
    """`table` is keyed like `hostnames.table`."""

    def __init__(
        self,
        engine: Engine,
        given: Given,
        hostnames: Hostnames,
        *,
        protections: Protections,
        traffic: TrafficObjects,
        scoped: Collection[str, ScopedService],
    ) -> None:
        self._settings, self._inputs = given.settings, given.inputs
        self._protections, self._traffic, self._scoped = protections, traffic, scoped
        self.table = engine.derive("services behind waypoints", hostnames.table, self._guarded)
        self._by_digest = engine.index(
            "these services by digest", self.table, lambda _key, each: (each.enforcement.service,)
        )
        self._by_backend = engine.index(
            "route parents", self.table, lambda _key, each: sorted({*map(_service_of, each.backends)})
        )

    def add_to(self, ctx: Context, scoped: ScopedService, told: Protection) -> Protection:
        """Return *told* with the enforcement of an exported service, and that of its route parents."""
        guarded = ctx.get(self.table, scoped.info.key) if scoped.waypoint else None
        own = None if guarded is None else self._for_peers(guarded.enforcement)
        if own is None and self._protections.allows_gaps(ctx, scoped.info):
            own = Enforcement(allows_gaps=True)
        parents = [self._for_peers(each.enforcement) for each in self.parents(ctx, _hosts_of(scoped))]
        if len(parents) > ROUTE_PARENTS.value:
            hit(ROUTE_PARENTS)
            parents[ROUTE_PARENTS.value :] = [_ALL_OTHERS]
        return replace(told, enforcement=own, route_parents=tuple(parents)) if own or parents else told

    def parents(self, ctx: Context, hosts: Iterable[str]) -> list[GuardedService]:
        """Return our services whose routes lead to one of *hosts*."""
        keys = sorted({*map(_service_of, hosts)}) if self._settings.mode.has_istiod else ()
        found = {each.info.key: each for key in keys for each in ctx.find(self._by_backend, key)}
        return [found[key] for key in sorted(found)]

    def as_caller(self, ctx: Context, link: str, theirs: FederatedService) -> Pairing | None:
        """Judge our waypoints' requests to a peer's service. Return None if there is nothing to judge."""
        parents = self.parents(ctx, (theirs.local_host, *theirs.aliases))
        if not theirs.waypoint and not parents:
            return None
        scoped = ctx.get(self._scoped, theirs.resource_name)
        key = f"{theirs.namespace}/{theirs.local_host}" if scoped is None else scoped.info.key
        guarded, told = ctx.get(self.table, key), self._in_our_spelling(ctx, key, theirs.protection)
        own = None if guarded is None else guarded.enforcement
        names = {each.enforcement.service: str(each.info.object) for each in parents}

        def exported(service: int) -> Enforcement | None:
            other = ctx.get(self._inputs.imports, (link, names[service]))
            return None if other is None else other.protection.enforcement

        verdict = judge_pair(own, (each.enforcement for each in parents), told, exported)
        needs_ours = own is not None and own.policies and not own.allows_gaps and theirs.waypoint
        return Pairing(
            in_place_of_ours=own is None or not needs_ours or told.enforced.matches(own),
            behind_ours=verdict.is_safe,
            is_equal=verdict.is_equal,
            skipped=tuple(names[service] for service in verdict.skipped),
            hidden=verdict.hidden,
        )

    def as_owner(
        self, ctx: Context, scoped: ScopedService, link: str, theirs: FederatedService
    ) -> PairVerdict:
        """Judge the requests of a peer's waypoints to our service, from the peer's summary of it."""
        key, parents = scoped.info.key, self.parents(ctx, _hosts_of(scoped))
        guarded, told = ctx.get(self.table, key), self._in_our_spelling(ctx, key, theirs.protection)
        bare = Enforcement(allows_gaps=self._protections.allows_gaps(ctx, scoped.info))
        own = Protection(
            enforcement=bare if guarded is None else guarded.enforcement,
            route_parents=tuple(each.enforcement for each in parents),
        )

        def exported(service: int) -> Enforcement | None:
            found = ctx.find(self._by_digest, service)
            return next((each.enforcement for each in found if self._is_exported(ctx, each.info)), None)

        callers = told.route_parents or tuple(self._of_older_peer(ctx, link, parents))
        return judge_pair(told.enforced if theirs.waypoint else None, callers, own, exported)

    def find(self, ctx: Context, services: Iterable[int]) -> list[ServiceInfo]:
        """Return our services with these digests of their names."""
        return [each.info for service in services for each in ctx.find(self._by_digest, service)]

    def _of_older_peer(self, ctx: Context, link: str, parents: list[GuardedService]) -> Iterable[Enforcement]:
        """Guess the route parents of a peer that tells none: those of ours for which it has any route."""
        for parent in parents:
            other = ctx.get(self._inputs.imports, (link, str(parent.info.object)))
            if other is not None and other.waypoint and other.protection.enforcement is None:
                told = self._in_our_spelling(ctx, parent.info.key, other.protection)
                if told.traffic_digests[:1] != (0,):
                    yield replace(told.enforced, service=parent.enforcement.service)

    def _in_our_spelling(self, ctx: Context, key: str, told: Protection) -> Protection:
        """Give a peer's policies our digest if their text is equal. Releases differ in the other digest."""
        own = ctx.get(self._protections.table, key)
        if own is None or not own.digest or own.digest != told.waypoint_digest:
            return told
        return replace(told, enforcement=replace(told.enforced, policies=own.meaning))

    def _is_exported(self, ctx: Context, info: ServiceInfo) -> bool:
        scoped = ctx.get(self._scoped, str(info.object))
        return scoped is not None and scoped.definition is not None

    def _for_peers(self, own: Enforcement) -> Enforcement:
        if self._settings.sends_digests:
            return own
        return replace(own, policies=own.policies and _SECRET, settings=0)

    def _guarded(self, ctx: Context, _key: str, info: ServiceInfo) -> GuardedService | None:
        if not info.service.has_waypoint:
            return None
        scoped = ctx.get(self._scoped, str(info.object))
        hosts = dict.fromkeys((info.service.hostname, *(() if scoped is None else _hosts_of(scoped))))
        routes = [each for host in hosts for each in self._traffic.with_delegates(ctx, info, host)]
        backends = {self._resolved(ctx, host) for route in routes for host in route.destinations}
        own = self._protections.enforcement(ctx, info)
        changes = union_of((own.changes, *(route.changes for route in routes)))
        own = replace(own, service=hash_of(str(info.object)), changes=changes)
        return GuardedService(info, own, tuple(sorted(backends.difference(hosts))))

    def _resolved(self, ctx: Context, host: str) -> str:
        """Return the target of an ExternalName, or else *host*."""
        service = ctx.get(self._inputs.services, _service_of(host))
        return ("" if service is None else service.spec.external_name.rstrip(".")) or host


def _hosts_of(scoped: ScopedService) -> tuple[str, ...]:
    definition = scoped.definition
    return scoped.info.service.hostname, *(() if definition is None else (definition.host,)), *scoped.aliases


def _service_of(host: str) -> str:
    """Return `<namespace>/<name>` for both the ordinary and the global name of a service."""
    return "/".join(reversed(host.split(".")[:2]))
