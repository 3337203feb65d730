"""Puts the waypoints of our WorkloadEntries into each mirror.

istiod copies every WorkloadEntry for each mirror, and looks for the copy's waypoint in that mirror. ztunnels
get the copy if the mirror is on our network, or if the entry names our network. For a call to the entry's
address, they take the copy that came last. So one without a waypoint would skip the waypoint's policies.
"""

from collections.abc import Sequence
from typing import NamedTuple

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.entry_facts import merged_labels
from peerd.derive.local.mesh import ONLY
from peerd.model.address import GatewayAddress, NamespacedHostname, ip_text
from peerd.model.kube.istio import WorkloadEntry
from peerd.model.mirror import Mirrored, MirrorKey, MirrorWaypoint


class _Use(NamedTuple):
    """The entries of the namespace `user` have this waypoint."""

    user: str
    namespace: str
    name: str
    address: str


class EntryWaypoints:
    """Derives these Gateways as `objects` of all *mirrors*.

    `users` has a key in each namespace with such entries, because a Namespace's label may name the waypoint.
    """

    def __init__(self, engine: Engine, given: GivenNames, mirrors: Collection[str, str]) -> None:
        self._given = given
        self._mirrors = engine.index(
            "mirrors that copy entries",
            engine.derive("names of mirrors", mirrors, lambda _ctx, cluster, _network: cluster),
            lambda *_: (ONLY,),
        )
        of_entries = engine.derive("waypoints of entries", given.inputs.workload_entries, self._use)
        uses = engine.distinct("uses of waypoints by entries", (of_entries,), lambda use: [use])
        by_waypoint = engine.index("such uses by waypoint", uses, lambda _key, to: [(to.namespace, to.name)])
        self.objects = engine.derive_many("waypoints in mirrors", by_waypoint, self._gateways)
        self.users = engine.derive_many("users of waypoints in mirrors", uses, self._users)

    def _use(self, ctx: Context, _key: str, entry: WorkloadEntry) -> _Use | None:
        """Return the waypoint of calls to an entry's address, if there is one."""
        given, namespace = self._given, entry.metadata.namespace
        waypoint = given.waypoints.for_workload(ctx, namespace, merged_labels(entry)).waypoint
        if waypoint is None or waypoint.address is None or not ctx.ask(given.mesh.selected, namespace):
            return None
        return _Use(namespace, waypoint.namespace, waypoint.name, self._address(ctx, waypoint.address))

    def _address(self, ctx: Context, address: GatewayAddress) -> str:
        """Prefer a hostname, because istiod would take an IP address for one in the mirror's network."""
        if isinstance(destination := address.destination, NamespacedHostname):
            return destination.hostname
        services = ctx.find(self._given.global_services.by_address, destination)
        return min((to.service.hostname for to in services), default=ip_text(destination.address))

    def _gateways(
        self, ctx: Context, key: tuple[str, str], uses: Sequence[_Use]
    ) -> dict[MirrorKey, Mirrored]:
        """Return one waypoint for each mirror.

        It gets no selector for namespaces. istiod would match that against a Namespace that the mirror may
        lack, and does not check for that.
        """
        waypoint = MirrorWaypoint(uses[0].address, any(use.user != use.namespace for use in uses))
        return {(cluster, "gateways", *key): waypoint for cluster in ctx.find(self._mirrors, ONLY)}

    def _users(self, ctx: Context, _key: _Use, use: _Use) -> dict[MirrorKey, bool]:
        """Return a key in the namespace of the entries, for each mirror."""
        waypoint = f"{use.namespace}/{use.name}"
        return {(cluster, "", use.user, waypoint): True for cluster in ctx.find(self._mirrors, ONLY)}
