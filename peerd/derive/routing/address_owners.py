"""Decides which peer owns the address of a gateway, or of an endpoint on our own network (D15, D31).

A peer never gets an address that one of our own objects has. If several peers send the same address, the peer
with the oldest istio-remote Gateway owns it. The reason is that peerd cannot check what peers send, so a
newer link must not be able to take an address from an older link.
"""

from collections.abc import Iterable
from heapq import nsmallest

from peerd.derive.combined.global_services import GlobalServices
from peerd.derive.imports.network_gateways import NetworkGateways
from peerd.derive.incremental.engine import Collection, Context, Engine, Total
from peerd.derive.local.mesh import Mesh
from peerd.derive.local.own_addresses import OwnAddresses
from peerd.model.address import NetworkAddress, Workload
from peerd.model.federation import NetworkGateway
from peerd.model.kube.meta import oldest_first
from peerd.model.record import Record


class Claimant(Record, frozen=True, order=True):
    """A link (Gateway) whose peer claims an address as its own.

    The claimant that sorts first owns the address.
    """

    created: str
    gateway: str
    cluster: str = ""


class Candidate(Record, frozen=True):
    """A peer's endpoint. Clients receive it only if that peer owns the endpoint's address."""

    workload: Workload
    claimant: Claimant


_Claim = tuple[NetworkAddress, Claimant]


class AddressOwners:
    """Decides whether an address belongs to this cluster or to a peer, and to which peer."""

    def __init__(
        self,
        engine: Engine,
        *,
        mesh: Mesh,
        global_services: GlobalServices,
        gateways: NetworkGateways,
        candidates: Collection[tuple[str, str], Candidate],
        own: OwnAddresses,
        slices: Collection[str, Workload],
        entries: tuple[Collection[NetworkAddress, tuple[str, str]], ...],
        allocated: Collection[bytes, str],
    ) -> None:
        self._entries = entries
        self._mesh = mesh
        self._services = global_services.by_address
        self._own = own
        self._slices = engine.index("slice workloads by address", slices, lambda _uid, each: each.addresses)
        self._allocated = allocated
        self._gateways = engine.index("configured gateways by address", gateways.table, _configured)
        # Equal claims are only counted, so a change has constant cost even if thousands of endpoints share an
        # address.
        sums = engine.aggregate("sums of claimed addresses", (candidates, gateways.table), _claims)
        claims = engine.index(
            "claims by address",
            engine.derive("claimed addresses", sums, _claimant),
            lambda key, _claim: (key[0],),
        )
        self._claimants = engine.derive(
            "claimants of addresses", claims, lambda _c, _k, claimants: tuple(nsmallest(2, claimants))
        )

    def is_ours(self, ctx: Context, address: NetworkAddress, claimant: Claimant) -> bool:
        """Return whether a workload, node, Service or gateway of this cluster has the address.

        A WorkloadEntry or ServiceEntry can name any address, so such an entry counts only if it is older than
        the *claimant*.
        """
        ip, is_on_our_network = address.address, address.network == self._mesh.of(ctx).network
        entries = (ctx.get(first, address) for first in self._entries)
        return bool(
            any(entry is not None and entry[0] < claimant.created for entry in entries)
            or any(workload.network == address.network for workload in ctx.find(self._slices, ip))
            or (is_on_our_network and (ctx.find(self._own.pods, ip) or ctx.find(self._own.nodes, ip)))
            or ctx.find(self._services, address)
            or (is_on_our_network and ctx.get(self._allocated, ip) is not None)
            or ctx.find(self._gateways, address)
        )

    def claimants(self, ctx: Context, address: NetworkAddress) -> tuple[Claimant, ...]:
        """Return the address's owner and the next claimant in line, so that both can get a diagnostic."""
        return ctx.get(self._claimants, address) or ()


def _configured(_key: tuple[str, str, int], gateway: NetworkGateway) -> tuple[NetworkAddress, ...]:
    """Return a gateway's IP address if it comes from our Gateway object, not from the peer."""
    destination = gateway.address.destination
    return (destination,) if isinstance(destination, NetworkAddress) and not gateway.address_from_peer else ()


def _claims(_key: object, source: Candidate | NetworkGateway) -> Iterable[tuple[_Claim, int]]:
    if isinstance(source, Candidate):
        for address in dict.fromkeys(source.workload.addresses):
            yield (NetworkAddress(source.workload.network, address), source.claimant), 1
    elif source.address_from_peer and isinstance(source.address.destination, NetworkAddress):
        yield (source.address.destination, claimant_of(source)), 1


def claimant_of(gateway: NetworkGateway) -> Claimant:
    return Claimant(oldest_first(gateway.created), str(gateway.gateway), gateway.cluster)


def _claimant(_ctx: Context, key: _Claim, total: Total) -> Claimant | None:
    return key[1] if total.records else None
