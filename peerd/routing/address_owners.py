"""Decides which peer owns the address of a gateway, or of an endpoint on our own network (D15, D31).

A peer never gets an address that Kubernetes has assigned in this cluster, unless our Pod seems dead and the
peer's Pod is ready. Among peers, Pods and gateways come before what tenants have written. Then the peer with
the oldest istio-remote Gateway wins: peerd cannot check what peers send, so a newer link must not be able to
take an address from an older link.

An address that a tenant has written never removes an endpoint from its services, nor is it removed by a peer.
Such a conflict decides only who gets the calls to the address itself. But istiod gives those calls to any
endpoint with the address, so where it serves the ztunnels, the peer's endpoint that loses is left out.
"""

from collections.abc import Iterable
from enum import IntEnum, auto
from heapq import nsmallest
from typing import Any

from msgspec.structs import replace

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.model.address import NetworkAddress, NetworkMode, Workload, WorkloadStatus
from peerd.model.federation import NetworkGateway
from peerd.model.kube.meta import oldest_first
from peerd.model.record import Record


class AddressProof(IntEnum):
    """The evidence that a peer has an IP address. The strongest comes first."""

    IN_USE = auto()  # by a ready Pod or a gateway
    UNREADY_POD = auto()  # it may be dead, and its address given away
    WRITTEN = auto()  # in a WorkloadEntry or ServiceEntry

    @classmethod
    def of(cls, exported: Workload) -> AddressProof:
        """Return the evidence of a peer's endpoint: a ready Pod, an unready Pod, or a written entry."""
        if not exported.uid.startswith(f"{exported.cluster_id}//Pod/"):
            return cls.WRITTEN
        return cls.IN_USE if exported.status is WorkloadStatus.HEALTHY else cls.UNREADY_POD


class Claimant(Record, frozen=True, order=True):
    """A link (Gateway) whose peer claims an address as its own.

    The claimant that sorts first owns the address.
    """

    proof: AddressProof
    created: str
    gateway: str
    cluster: str = ""


class ClaimedEndpoint(Record, frozen=True):
    """A peer's endpoint with the link that sent it, before its address is checked."""

    workload: Workload
    claimant: Claimant


class AddressOwners:
    """Decides whether an address belongs to this cluster or to a peer, and to which peer."""

    def __init__(
        self, engine: Engine, given: GivenWorkloads, candidates: Collection[tuple[str, str], ClaimedEndpoint]
    ) -> None:
        self._entries = given.ownership.first, given.entries.first
        self._mesh = given.mesh
        self._can_hide = not given.settings.mode.has_istiod
        self._services = given.global_services.by_address
        self._own = given.own_addresses
        self._allocated = given.inputs.allocated
        self._gateways = engine.index("configured gateways by address", given.gateways.table, _configured)
        # Equal claims are only counted, so a change has constant cost even if thousands of endpoints share an
        # address.
        sources: tuple[Collection[Any, Any], ...] = candidates, given.gateways.table
        claims = engine.distinct("claimed addresses", sources, _claims)
        by_address = engine.index("claims by address", claims, lambda claim, _claim: claim[:1])
        self._claimants = engine.derive(
            "claimants of addresses", by_address, lambda _c, _k, to: tuple(by for _, by in nsmallest(2, to))
        )

    def endpoint(self, ctx: Context, _key: object, candidate: ClaimedEndpoint) -> Workload | None:
        """Return a peer's endpoint as clients get it, or None if its address belongs to someone else.

        If the address may be shared, the endpoint gets the mode HOST_NETWORK: ztunnel then never finds it by
        address.
        """
        workload, claimant = candidate.workload, candidate.claimant
        for ip in workload.addresses:
            address = NetworkAddress(workload.network, ip)
            first = self.claimants(ctx, address)[0]
            is_first = first.gateway == claimant.gateway
            may_share = claimant.proof is AddressProof.WRITTEN and (
                self._can_hide or first.proof is AddressProof.WRITTEN
            )
            if self.is_ours(ctx, address, claimant) or not (is_first or may_share):
                return None
            # Networks may overlap, so a Pod can have the IP address of another network's gateway.
            hides_gateway = claimant.proof is AddressProof.WRITTEN and ctx.find(self._gateways, ip)
            if not is_first or hides_gateway or self._is_in_entry(ctx, address, claimant):
                workload = replace(workload, network_mode=NetworkMode.HOST_NETWORK)
        return workload

    def is_ours(self, ctx: Context, address: NetworkAddress, claimant: Claimant) -> bool:
        """Return whether something of this cluster has the address, and cannot share it with *claimant*."""
        if not self._can_hide and self._is_in_entry(ctx, address, claimant):
            return True
        networks = {each.network for each in ctx.find(self._gateways, address.address)}
        if address.network in networks or ctx.find(self._services, address):
            return True
        if address.network != self._mesh.of(ctx).network:
            return False
        # Our unready Pod stays as it is. For calls to the address itself, ztunnel prefers it.
        pods = ctx.find(self._own.pods, address.address)
        has_pod = any(
            pod.healthy or pod.host_network or claimant.proof is not AddressProof.IN_USE for pod in pods
        )
        return has_pod or bool(ctx.find(self._own.nodes, address.address))

    def _is_in_entry(self, ctx: Context, address: NetworkAddress, claimant: Claimant) -> bool:
        """Return whether a global name, or an entry that comes before *claimant*, has the address."""
        if address.network != self._mesh.of(ctx).network:
            return False
        entries = (ctx.get(first, address) for first in self._entries)
        is_written = claimant.proof is AddressProof.WRITTEN
        is_before = any(
            entry is not None and (is_written or entry[0] < claimant.created) for entry in entries
        )
        return is_before or ctx.get(self._allocated, address.address) is not None

    def is_closed_to(self, ctx: Context, address: NetworkAddress, gateway: NetworkGateway) -> bool:
        """Return whether a peer's gateway may not have an address, because something in this cluster has it.

        ztunnel must be able to find a gateway by its address.
        """
        claimant = claimant_of(gateway)
        has_pod = address.network == self._mesh.of(ctx).network and ctx.find(self._own.pods, address.address)
        return (
            bool(has_pod) or self.is_ours(ctx, address, claimant) or self._is_in_entry(ctx, address, claimant)
        )

    def claimants(self, ctx: Context, address: NetworkAddress) -> tuple[Claimant, ...]:
        """Return the address's owner and the next claimant in line, so that both can get a diagnostic."""
        return ctx.get(self._claimants, address) or ()


def _configured(_key: tuple[str, str, int], gateway: NetworkGateway) -> tuple[bytes, ...]:
    """Return a gateway's IP address if it comes from our Gateway object, not from the peer."""
    destination = gateway.address.destination
    if gateway.address_from_peer or not isinstance(destination, NetworkAddress):
        return ()
    return (destination.address,)


def _claims(source: ClaimedEndpoint | NetworkGateway) -> Iterable[tuple[NetworkAddress, Claimant]]:
    """Yield each address that a peer's endpoint or gateway claims, with the claiming link."""
    if isinstance(source, ClaimedEndpoint):
        for address in dict.fromkeys(source.workload.addresses):
            yield NetworkAddress(source.workload.network, address), source.claimant
    elif source.address_from_peer and isinstance(source.address.destination, NetworkAddress):
        yield source.address.destination, claimant_of(source)


def claimant_of(gateway: NetworkGateway) -> Claimant:
    """Return the claim of the link that announces a gateway, as for an address that is in use."""
    return Claimant(AddressProof.IN_USE, oldest_first(gateway.created), str(gateway.gateway), gateway.cluster)
