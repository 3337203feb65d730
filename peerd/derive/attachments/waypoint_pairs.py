"""Decides whether one cluster's waypoint may send requests to another cluster's service.

A waypoint applies the policies of the service that was called, and then opens a tunnel to the backend of its
route. So a service is judged together with its *route parents*: the services whose routes lead to it. Caller
and owner run the same function on the same summaries. The caller keeps its requests away, and the owner
configures its gateway.

istiod gives all Envoys the same endpoints, so the caller can keep only all of them away. A *foreign* parent,
which has another namespace and another waypoint, must not have that power. It is judged alone, and the
owner's gateway refuses only its waypoint. The owner announces that (foreign_waypoints.py). Until it does, the
policy comes first, and all Envoys stay away.
"""

from collections.abc import Callable, Container, Iterable

from msgspec.structs import replace

from peerd.derive.attachments.protections import Protections
from peerd.derive.attachments.traffic_objects import TrafficObjects
from peerd.derive.attachments.waypoint_rules import WaypointRules
from peerd.derive.given import Given
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.service_entries import Hostnames
from peerd.derive.local.services import ServiceInfo, alias_target, hostname
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.policy.normal_forms import hash_of
from peerd.limits import COMPARED_RULES, ROUTE_PARENTS, hit
from peerd.model.federation import FederatedService, Freshness
from peerd.model.identity import SpiffeId
from peerd.model.protection import Enforcement, Protection, RequestPart, grant_for, union_of
from peerd.model.record import Record
from peerd.model.rollout import ONLY_POLICIES

_SECRET = 1  # in place of a digest that peers are not told
_ALL_OTHERS = Enforcement(policies=2, local_only=True, changes=int(~RequestPart(0)))


class Pairing(Record, frozen=True):
    """How a peer's waypoint may be used with ours, so that no policy of either is lost."""

    in_place_of_ours: bool = True
    behind_ours: bool = True
    is_equal: bool = False  # our waypoint applies all that the peer's would, or counts as if it did
    may_differ: bool = False  # the peer's rollout window covers its routes and policies for the service
    skipped: tuple[str, ...] = ()  # our route parents whose policies or routes in the peer would be skipped
    hidden: int = 0  # as in `PairVerdict`
    foreign: tuple[str, ...] = ()  # our foreign parents whose waypoints it refuses, as `ServiceInfo.where`
    unrefused: tuple[str, ...] = ()  # those that it does not refuse, although their routes are not safe


class PairVerdict(Record, frozen=True):
    """What follows if the caller's waypoint sends requests to the owner's service."""

    is_equal: bool  # it has applied the owner's policies to all of them
    skipped: tuple[int, ...]  # route parents whose policies no waypoint would apply
    hidden: int  # the RequestParts that it changes before the owner's policies read them
    foreign: tuple[Enforcement, ...] = ()  # the foreign parents whose routes are not safe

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
    identities: tuple[str, ...]  # of its waypoints


def judge_pair(
    caller: Enforcement | None,
    parents: Iterable[Enforcement],
    owner: Protection,
    exported: Callable[[int], Enforcement | None],
    excused: Container[int],
) -> PairVerdict:
    """Compare the caller's waypoint for a service, and for its route *parents*, with the owner's.

    *exported* finds another service of the owner, for a route that only the caller has. The rules of the
    *excused* services count as equal (rollouts.py).
    """
    backend = owner.enforced
    routed = {each.service: each for each in owner.route_parents}
    may_differ = backend.service in excused

    def hidden_by(ours: Enforcement) -> int:
        return ours.changes & (backend.reads_locally if ours.matches(backend) else backend.reads)

    skipped, entering, foreign = [], [], []
    for ours in () if backend.allows_gaps else parents:
        theirs = routed.get(ours.service) or exported(ours.service) or routed.get(0)
        if theirs is not None and not ours.replaces(theirs) and ours.service not in excused:
            skips = not backend.covers(theirs)
        elif may_differ and not ours.foreign_waypoints:
            continue
        elif ours.service not in routed and not ours.replaces(backend):
            skips = False  # only the owner's own route may skip the backend's policies
        else:
            continue
        if ours.foreign_waypoints:
            foreign += [ours] if skips or hidden_by(ours) else []
        elif skips:
            skipped.append(ours.service)
        else:
            entering.append(ours)
    hidden = union_of(hidden_by(each) for each in (*entering, None if may_differ else caller) if each)
    is_equal = caller is not None and (may_differ or caller.matches(backend)) and not entering and not skipped
    return PairVerdict(is_equal, tuple(skipped), hidden, tuple(foreign))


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
        self._settings, self._inputs, self._mesh = given.settings, given.inputs, given.mesh
        self._protections, self._traffic, self._scoped = protections, traffic, scoped
        self.table = engine.derive("services behind waypoints", hostnames.table, self._guarded)
        self._by_digest = engine.index(
            "these services by digest", self.table, lambda _key, each: (each.enforcement.service,)
        )
        self._by_backend = engine.index(
            "route parents", self.table, lambda _key, each: sorted({*map(_short_name, each.backends)})
        )

    def add_to(self, ctx: Context, scoped: ScopedService, told: Protection) -> Protection:
        """Return *told* with the enforcement of an exported service, and that of its route parents."""
        guarded = ctx.get(self.table, scoped.info.key) if scoped.waypoint else None
        own = None if guarded is None else self._for_peers(guarded.enforcement)
        if own is None and self._protections.allows_gaps(ctx, scoped.info):
            own = Enforcement(allows_gaps=True)
        parents = [self._for_peers(each.enforcement) for each in self._own_parents(ctx, scoped)]
        if unlisted := parents[ROUTE_PARENTS.value :]:
            hit(ROUTE_PARENTS)
            parents[ROUTE_PARENTS.value :] = [] if unlisted[0].foreign_waypoints else [_ALL_OTHERS]
        if (
            sum(len(to.refusals + to.admissions) for each in parents for to in each.rules)
            > COMPARED_RULES.value
        ):
            hit(COMPARED_RULES)
            parents = [replace(each, rules=()) for each in parents]
        return replace(told, enforcement=own, route_parents=tuple(parents)) if own or parents else told

    def parents_of_import(self, ctx: Context, theirs: FederatedService) -> list[GuardedService]:
        """Return our services whose routes lead to a peer's service."""
        ordinary = hostname(theirs.name, theirs.namespace, self._settings.domain)
        found = self._leading_to(ctx, (ordinary, theirs.global_host, *theirs.aliases))
        return found and self._mark_foreign(ctx, self._local_key(ctx, theirs), found)

    def as_caller(self, ctx: Context, link: str, theirs: FederatedService) -> Pairing | None:
        """Judge our waypoints' requests to a peer's service. Return None if there is nothing to judge."""
        parents = self.parents_of_import(ctx, theirs)
        if not theirs.waypoint and not parents:
            return None
        key = self._local_key(ctx, theirs)
        guarded, told = ctx.get(self.table, key), self._in_our_spelling(ctx, key, theirs.protection)
        own = None if guarded is None else guarded.enforcement
        infos = {each.enforcement.service: each.info for each in parents}

        def exported(service: int) -> Enforcement | None:
            other = ctx.get(self._inputs.imports, (link, str(infos[service].object)))
            return None if other is None else other.protection.enforcement

        excused = self._excused_by(ctx, link, theirs, parents)
        verdict = judge_pair(own, (each.enforcement for each in parents), told, exported, excused)
        refused = [each.enforcement for each in parents if self._is_refused(ctx, link, theirs, each)]
        unrefused = [each for each in verdict.foreign if each not in refused]
        bypassing = [each.enforcement.service for each in parents if self._skips_routes(ctx, link, each)]
        skipped = dict.fromkeys((*verdict.skipped, *(() if told.enforced.allows_gaps else bypassing)))
        needs_ours = own is not None and own.policies and not own.allows_gaps and theirs.waypoint
        return Pairing(
            in_place_of_ours=own is None or not needs_ours or told.enforced.matches(own),
            behind_ours=verdict.is_safe and not unrefused and not skipped,
            is_equal=verdict.is_equal,
            may_differ=told.enforced.service in excused and self._is_listed(theirs, theirs.resource_name),
            skipped=tuple(str(infos[service].object) for service in skipped),
            hidden=verdict.hidden,
            foreign=tuple(infos[each.service].where for each in refused),
            unrefused=tuple(infos[each.service].where for each in unrefused),
        )

    def as_owner(
        self,
        ctx: Context,
        scoped: ScopedService,
        link: str,
        theirs: FederatedService,
        excused: Container[int],
    ) -> PairVerdict:
        """Judge the requests of a peer's waypoints to our service, from the peer's summary of it."""
        key, parents = scoped.info.key, self._own_parents(ctx, scoped)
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
        return judge_pair(told.enforced if theirs.waypoint else None, callers, own, exported, excused)

    def has_same_policies(self, ctx: Context, scoped: ScopedService, theirs: FederatedService) -> bool:
        """Return whether a peer has our policies for a service and for each of its route parents."""
        here, there = (
            [each for each in (side.enforced, *side.route_parents) if not each.foreign_waypoints]
            for side in (self.add_to(ctx, scoped, Protection()), theirs.protection)
        )
        return len(here) == len(there) and all(
            map(Enforcement.matches, here + there, there + here, strict=True)
        )

    def find(self, ctx: Context, services: Iterable[int]) -> list[GuardedService]:
        """Return our services with these digests of their names."""
        return [each for service in services for each in ctx.find(self._by_digest, service)]

    def _skips_routes(self, ctx: Context, link: str, parent: GuardedService) -> bool:
        """Return whether our routes of a *parent* lead past a peer's, which may refuse or change requests."""
        name = str(parent.info.object)
        theirs, scoped = ctx.get(self._inputs.imports, (link, name)), ctx.get(self._scoped, name)
        if theirs is None or scoped is None or parent.enforcement.foreign_waypoints:
            return False
        if theirs.protection.enforced.allows_gaps or WaypointRules(
            ctx, self._traffic, scoped
        ).replace_routes_of(theirs):
            return False
        return not self._excused_by(ctx, link, theirs, [], with_routes=True)

    def _is_refused(self, ctx: Context, link: str, theirs: FederatedService, parent: GuardedService) -> bool:
        """Return whether a peer has announced that it refuses the waypoints of our foreign *parent*.

        That counts only if they have no other way than the HBONE port of its gateway.
        """
        needed = {grant_for(self._settings.cluster_id, each) for each in parent.enforcement.foreign_waypoints}
        if not needed or not needed.issubset(theirs.protection.refused_waypoints):
            return False
        view = ctx.get(self._inputs.views, link)
        if view is None or view.info is None or theirs.sidecars or theirs.bridge:
            return False
        return bool(theirs.waypoint) or view.info.network != self._mesh.of(ctx).network

    def _excused_by(
        self,
        ctx: Context,
        link: str,
        theirs: FederatedService,
        parents: list[GuardedService],
        *,
        with_routes: bool = False,
    ) -> set[int]:
        """Return the services for which a peer counts our waypoint's policies as equal.

        There are none while the peer is stale, because its peerd could not end the window.
        """
        names = []
        for name in (theirs.resource_name, *(str(each.info.object) for each in parents)):
            # A parent's own summary also covers a route of ours that the peer has not heard of yet.
            own = theirs if name == theirs.resource_name else ctx.get(self._inputs.imports, (link, name))
            if self._is_listed(theirs, name) or (
                own and not with_routes and self._is_listed(own, name + ONLY_POLICIES)
            ):
                names.append(name)
        view = ctx.get(self._inputs.views, link) if names else None
        if view is None or view.freshness is not Freshness.FRESH:
            return set()
        return {*map(service_digest, names)}

    def _is_listed(self, theirs: FederatedService, compared: str) -> bool:
        """Return whether a peer's summary counts our waypoint as equal for the service *compared*."""
        listed = theirs.protection.counted_equal
        return bool(listed) and grant_for(self._settings.cluster_id, compared) in listed

    def _own_parents(self, ctx: Context, scoped: ScopedService) -> list[GuardedService]:
        return self._mark_foreign(ctx, scoped.info.key, self._leading_to(ctx, scoped.hosts))

    def _leading_to(self, ctx: Context, hosts: tuple[str, ...]) -> list[GuardedService]:
        """Return our services whose routes lead to one of *hosts*. Only an istiod applies routes."""
        names = sorted({*map(_short_name, hosts)}) if self._settings.mode.has_istiod else ()
        found = {each.info.key: each for name in names for each in ctx.find(self._by_backend, name)}
        return [found[key] for key in sorted(found) if not set(hosts).isdisjoint(found[key].backends)]

    def _mark_foreign(self, ctx: Context, key: str, parents: list[GuardedService]) -> list[GuardedService]:
        """Mark the foreign *parents* of the hostname *key*, and put them last."""
        if not parents:
            return parents
        backend, own, foreign = ctx.get(self.table, key), [], []
        shared = set(() if backend is None else backend.identities)
        for each in parents:
            if each.info.object.namespace == key.partition("/")[0] or shared.intersection(each.identities):
                own.append(each)
            else:
                marked = replace(each.enforcement, foreign_waypoints=each.identities)
                foreign.append(replace(each, enforcement=marked))
        return own + foreign

    def _local_key(self, ctx: Context, theirs: FederatedService) -> str:
        scoped = ctx.get(self._scoped, theirs.resource_name)
        return f"{theirs.namespace}/{theirs.local_host}" if scoped is None else scoped.info.key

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
        return replace(own, policies=own.policies and _SECRET, settings=0, rules=(), all_settings=0)

    def _guarded(self, ctx: Context, _key: str, info: ServiceInfo) -> GuardedService | None:
        if not info.service.has_waypoint:
            return None
        scoped = ctx.get(self._scoped, str(info.object))
        hosts = dict.fromkeys((info.service.hostname, *(() if scoped is None else scoped.hosts)))
        routes = [each for host in hosts for each in self._traffic.with_delegates(ctx, info, host)]
        backends = {self._resolved(ctx, host) for route in routes for host in route.destinations}
        own = self._protections.enforcement(ctx, info)
        changes = union_of((own.changes, *(route.changes for route in routes)))
        own = replace(own, service=service_digest(str(info.object)), changes=changes)
        domain = self._mesh.of(ctx).identity_domain
        identities = {str(SpiffeId(domain, each.namespace, each.service_account)) for each in info.waypoints}
        return GuardedService(info, own, tuple(sorted(backends.difference(hosts))), tuple(sorted(identities)))

    def _resolved(self, ctx: Context, host: str) -> str:
        """Return the target of an ExternalName, or else *host*."""
        return alias_target(ctx, self._inputs.services, host, self._settings.domain) or host


def service_digest(name: str) -> int:
    """Return how an `Enforcement` names the service `<namespace>/<name>`."""
    return hash_of(name)


def _short_name(host: str) -> str:
    """Return the first two labels. The usual names of a service share them, and so need one look-up."""
    return ".".join(host.split(".")[:2])
