"""Compares the routes and DestinationRules that our waypoint applies to a shared service with a peer's.

A caller's waypoint can apply its own in place of the owner's (past_waypoints.py) if they are equal, or if
they differ only in how they share out or deliver requests (peerd/model/route_outline.py).
"""

from collections.abc import Iterator

from peerd.derive.attachments.routes import TrafficObject
from peerd.derive.attachments.traffic_objects import TrafficObjects
from peerd.derive.incremental.engine import Context
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.policy.normal_forms import hash_of
from peerd.model.federation import FederatedPort, FederatedService
from peerd.model.protection import Protection
from peerd.model.route_outline import NOTHING_APPLIED, RouteOutline, routes_replace


class WaypointRules:
    """`digests` has one number for the routes and one for the DestinationRules; 0 if there are none.

    They are apart, so that a caller may add settings of its own to our routes, or routes to our settings.
    """

    def __init__(self, ctx: Context, traffic: TrafficObjects, scoped: ScopedService) -> None:
        applied = [(host, each) for host, found in traffic.by_host(ctx, scoped).items() for each in found]
        self._ports = () if scoped.definition is None else scoped.definition.ports
        routes, written = (
            [(host, each) for host, each in applied if each.kind != "DestinationRule"],
            [(host, each) for host, each in applied if each.kind == "DestinationRule"],
        )
        self.digests = tuple(
            hash_of(sorted({(host, each.digest) for host, each in group})) if group else 0
            for group in (routes, written)
        )
        self.outline = ctx.ask(traffic.outlines, str(scoped.info.object)) if applied else RouteOutline()
        in_effect = traffic.at_waypoint(ctx, scoped) if written else []
        self._groups = routes, [(host, rule) for host, rules in in_effect for rule in rules]
        self._sticky_hosts = {
            host
            for host, rule in self._groups[1]
            if rule.is_sticky and traffic.requests(ctx, scoped.info, host, only_owners=False).are_sticky
        }

    def missed_by(self, caller: Protection) -> list[TrafficObject]:
        """Return the objects that a peer's waypoint cannot replace with its own.

        None can hash over our Pods, because it sees only our gateway.
        """
        return [
            each
            for host, each, is_lacking in self._compared_with(caller)
            if is_lacking or (each.is_sticky and host in self._sticky_hosts)
        ]

    def differ_from(self, caller: Protection) -> bool:
        """Return whether a peer's waypoint may lack something of ours that refuses or changes requests."""
        return any(is_lacking for _, _, is_lacking in self._compared_with(caller))

    def _compared_with(self, caller: Protection) -> Iterator[tuple[str, TrafficObject, bool]]:
        """Yield each of our objects with its host, and whether a peer's waypoint may lack its effect."""
        replaced = _replaced(caller.outline, self.outline, self._ports)
        for group, digest, is_replaced in zip(self._groups, self.digests, replaced, strict=True):
            differs = not (is_replaced or digest in caller.traffic_digests)
            yield from ((host, each, differs or bool(each.delegates)) for host, each in group)

    def replace_routes_of(self, owner: FederatedService) -> bool:
        """Return whether our routes can apply in place of a peer's, as far as it has told them."""
        told = owner.protection
        has_same = {0, self.digests[0]}.issuperset(told.traffic_digests[:1])
        return has_same or _replaced(self.outline, told.outline, owner.ports)[0]

    def are_all_in(self, caller: Protection) -> bool:
        """Return whether a peer's waypoint has all our routes and DestinationRules, with the same weights."""
        has_rules = caller.outline and _covers(caller.outline.applied_rules, self.outline.applied_rules)
        return {0, *caller.traffic_digests}.issuperset(self.digests[:1] if has_rules else self.digests)

    def replace_those_of(self, owner: FederatedService) -> bool:
        """Return whether our routes and DestinationRules can apply in place of a peer's."""
        told = owner.protection
        replaced = _replaced(self.outline, told.outline, owner.ports)
        harmless = (digest for digest, is_so in zip(told.traffic_digests, replaced, strict=False) if is_so)
        return {0, *self.digests, *harmless}.issuperset(told.traffic_digests)

    def has_settings_of(self, peer: Protection) -> bool:
        """Return whether a peer's waypoint has our DestinationRules, apart from subsets and pools."""
        if peer.outline is not None and self.outline.settings == peer.outline.settings != 0:
            return True
        if peer.outline and self.outline.applied_settings == peer.outline.applied_settings > NOTHING_APPLIED:
            return True
        return bool(self.digests[1]) and self.digests[1] in peer.traffic_digests


def _replaced(
    caller: RouteOutline | None, owner: RouteOutline | None, ports: tuple[FederatedPort, ...]
) -> tuple[bool, bool]:
    """Return whether the caller's routes replace the owner's, and whether its DestinationRules do."""
    if caller is None or owner is None:
        return False, False
    numbers = tuple(port.number for port in ports)
    has_settings = _covers(caller.applied_settings, owner.applied_settings)
    return routes_replace(caller, owner, numbers), has_settings or owner.settings in {0, caller.settings}


def _covers(caller: int, owner: int) -> bool:
    """Return whether the owner has told what its waypoint applies, and the caller's lacks none of that."""
    return owner == NOTHING_APPLIED or owner == caller != 0
