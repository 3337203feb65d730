"""Limits the workloads and waypoints whose address a user wrote to what that user's namespace owns.

Callers in this cluster reach every endpoint through its services, as in Kubernetes. But only the owner of an
address gets the calls to that address, and only the owner may offer it to other clusters.
"""

from msgspec.structs import replace

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.address_rights import Right
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.services import ServiceInfo
from peerd.derive.local.waypoints import Waypoint
from peerd.derive.workloads.endpoints import takes_names
from peerd.derive.workloads.workload_entries import Written
from peerd.model.address import NetworkAddress, NetworkMode, Withheld, Workload
from peerd.model.kube.gateway import EAST_WEST_CLASS, Gateway


class Ownership:
    """`workloads` has the tables of *entries* and *slices*, as they are served.

    `first` has, for each address, the creation time and the namespace of the entry that owns it.
    *gateways* has our east-west gateways under `ONLY`.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenNames,
        *,
        gateways: Collection[str, tuple[Gateway, ...]],
        entries: tuple[Collection[str, Written], ...],
        slices: Collection[str, Workload],
    ) -> None:
        self._mesh = given.mesh
        self._services = given.own_addresses.services
        self._rights = given.rights
        self._claims = given.claims
        self._has_gateway = engine.derive("whether peerd configures a gateway", gateways, _has_own)
        by_place = engine.index("entries by address", entries, lambda _uid, written: written.places)
        self.first = engine.derive("first entries by address", by_place, self._first)
        self.workloads: tuple[Collection[str, Workload], ...] = (
            *(engine.derive(f"limited {table.name}", table, self._entry) for table in entries),
            engine.derive("limited slice workloads", slices, self._offer),
        )

    def has_foreign_waypoint(self, ctx: Context, info: ServiceInfo) -> bool:
        """Whether a waypoint of a service has an IP address to which our gateways must not lead."""
        return any(self._is_foreign(ctx, each) for each in info.waypoints)

    def _is_foreign(self, ctx: Context, waypoint: Waypoint) -> bool:
        place = None if waypoint.address is None else waypoint.address.destination
        if not isinstance(place, NetworkAddress):
            return False  # a host name is looked up in the waypoint's own namespace
        # A gateway does not connect to the address of a Service, but to its endpoints.
        with_service = {info.service.namespace for info in ctx.find(self._services, place.address)}
        return waypoint.namespace not in with_service and bool(self._withheld(ctx, waypoint.namespace, place))

    def _right(self, ctx: Context, namespace: str, place: NetworkAddress) -> Right:
        right = self._rights.of(ctx, namespace, place.address)
        is_elsewhere = place.network != self._mesh.of(ctx).network  # networks may overlap
        return Right.NONE if right is Right.FOREIGN and is_elsewhere else right

    def _first(self, ctx: Context, place: NetworkAddress, entries: tuple[Written, ...]) -> tuple[str, str]:
        """Return the age and namespace of the claim that wins an address.

        The right comes before the age, because a user can write a new address into an old entry.
        """
        claims = sorted({(each.created, each.workload.namespace) for each in entries})
        return min(claims, key=lambda claim: self._right(ctx, claim[1], place))

    def _entry(self, ctx: Context, uid: str, written: Written) -> Workload:
        """Ztunnel finds a workload of mode HOST_NETWORK only through its services, never by address."""
        workload = self._offer(ctx, uid, written.workload)
        for place in written.places:
            if (
                self._other_owner(ctx, workload.namespace, place)
                or self._right(ctx, workload.namespace, place) is Right.FOREIGN
                or self._claims.is_infrastructure(ctx, place, written.created)
            ):
                return replace(workload, network_mode=NetworkMode.HOST_NETWORK)
        return workload

    def _other_owner(self, ctx: Context, namespace: str, place: NetworkAddress) -> str:
        first = ctx.get(self.first, place)
        return "" if first is None or first[1] == namespace else first[1]

    def _offer(self, ctx: Context, _uid: str, workload: Workload) -> Workload:
        by_name = any(takes_names(workload, entry) for entry in workload.services)
        if not (by_name or workload.sidecar) or workload.network != self._mesh.of(ctx).network:
            return workload  # other clusters do not get it anyway
        why = self.why_withheld(ctx, workload, any_port=not by_name)
        return replace(workload, withheld=why) if why else workload

    def why_withheld(self, ctx: Context, workload: Workload, *, any_port: bool = False) -> Withheld | None:
        """Return why other clusters may not reach an address that a user wrote, or None if they may."""
        # An Envoy dials an address directly if its network has no gateway, so the network does not count.
        places = (NetworkAddress(self._mesh.of(ctx).network, address) for address in workload.addresses)
        reasons = (self._withheld(ctx, workload.namespace, to, any_port=any_port) for to in places)
        return next(filter(None, reasons), None)

    def _withheld(
        self, ctx: Context, namespace: str, place: NetworkAddress, *, any_port: bool = False
    ) -> Withheld | None:
        """*any_port* is true if the gateway would connect to a port of the user's choice, not to HBONE's."""
        right = self._right(ctx, namespace, place)
        if right is Right.FOREIGN:
            return Withheld.FOREIGN
        # Without a gateway, peers call the address themselves, and check the identity that answers.
        if right is Right.OWN or not ctx.get(self._has_gateway, ONLY):
            return None
        other = self._other_owner(ctx, namespace, place)
        is_taken = bool(other) and self._right(ctx, other, place) <= right
        needed = Right.SHARED if any_port else Right.MACHINES
        return Withheld.NOT_ALLOWED if is_taken or right > needed else None


def _has_own(_ctx: Context, _key: str, gateways: tuple[Gateway, ...]) -> bool:
    return any(each.spec.gateway_class_name == EAST_WEST_CLASS for each in gateways)
