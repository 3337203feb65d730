"""Find the owners of names and addresses, so that no namespace can take them from another namespace.

ServiceEntries and WorkloadEntries may name any host and address. To resolve an address, ztunnel looks for a
service before it looks for a Pod. It prefers a service in the caller's own namespace, and then the canonical
service (wire-contract §3.2). An entry could thus capture traffic for a host or address that has another
owner. So peerd limits such an entry to its own namespace.
"""

from collections.abc import Callable, Iterable
from typing import Any

from peerd.derive.addresses import parse_address
from peerd.derive.incremental.engine import Collection, Context, Engine, Input, Total
from peerd.derive.local.mesh import Mesh
from peerd.derive.local.own_addresses import OwnAddresses
from peerd.derive.local.pod_facts import PodFacts
from peerd.derive.local.services import ServiceInfo
from peerd.model.address import NetworkAddress
from peerd.model.federation import NetworkGateway
from peerd.model.kube.istio import WorkloadEntry
from peerd.model.kube.meta import oldest_first

# Pods are counted by address prefix, to see whether a CIDR block contains any Pod. For each address length,
# this table lists the prefix lengths that are counted. All lengths are in bytes.
_PREFIXES = {4: (1, 2, 3), 16: (0, 2, 4, 6, 8)}
_FEW = 128  # to search a block, we look up at most this many addresses, or twice as many prefixes


class Claims:
    """Finds who owns the hosts and addresses in a ServiceEntry or WorkloadEntry."""

    def __init__(
        self,
        engine: Engine,
        *,
        mesh: Mesh,
        global_domain: Callable[[Context], str],
        pods: Input[str, PodFacts],
        node_ips: Input[str, tuple[bytes, ...]],
        workload_entries: Input[str, WorkloadEntry],
        own: OwnAddresses,
        services: Collection[str, ServiceInfo],
        allocated: Collection[bytes, str],
        gateways: Collection[Any, NetworkGateway],
    ) -> None:
        self._settings = mesh.settings
        self._mesh = mesh
        self._global_domain = global_domain
        self._named = services
        self._own = own
        self._allocated = allocated
        self._gateways = engine.index("gateways by address", gateways, _gateway_place)
        machines = engine.index("WorkloadEntries by address", workload_entries, _places)
        self._machines = engine.derive("first WorkloadEntries by address", machines, _first_two)
        # Count in two steps, so that most changes of Pods update only one sum.
        longest = engine.aggregate("longest used prefixes", (pods, node_ips), _longest_prefixes)
        used = engine.aggregate("used prefixes", (longest,), _prefixes)
        self._used = engine.derive("prefixes in use", used, lambda _ctx, prefix, _total: prefix)

    def is_operators(self, ctx: Context, namespace: str) -> bool:
        """Whether only operators can write to *namespace*. If so, its entries may serve the whole mesh."""
        return namespace in {self._settings.system_namespace, self._mesh.of(ctx).config.root_namespace}

    def owner_of_host(self, ctx: Context, namespace: str, host: str) -> str:
        """Return an owner of *host* other than *namespace*, or empty. *host* may be a wildcard.

        A name in the cluster's domain belongs to the namespace that appears in the name. A name in the
        segment's domain is free if no cluster exports a service of that name. But a wildcard in that domain
        must not cover names of other namespaces.
        """
        wildcard, name = host.startswith("*"), host.removeprefix("*").removeprefix(".")
        for domain in (f"svc.{self._settings.domain}", self._global_domain(ctx) if wildcard else ""):
            if not domain:
                continue
            if f".{domain}".endswith(f".{name}"):
                # The name is the domain or a parent of the domain. It covers the names of other namespaces
                # only if it is a wildcard.
                return "all namespaces" if wildcard else ""
            if name.endswith(f".{domain}"):
                service, _, owner = name.removesuffix(f".{domain}").rpartition(".")
                # A Service with this name is canonical, so the entry cannot take the Service's traffic.
                is_there = ctx.get(self._named, f"{owner}/{service}") is not None
                return "" if owner == namespace or is_there else f"namespace {owner}"
        return ""

    def owner_of_place(self, ctx: Context, namespace: str, created: str, place: NetworkAddress) -> str:
        """Return who else owns an entry's address or any address in its CIDR block; empty if nobody does.

        Pods and Nodes are owners, because Kubernetes assigns their addresses. WorkloadEntries older than
        *created* are owners too, and so are gateways of other networks.
        """
        if place.length is None:
            return self._at(ctx, namespace, created, place.address)
        free = 8 * len(place.address) - place.length
        if 1 << free <= _FEW:
            first = int.from_bytes(place.address)
            addresses = ((first + at).to_bytes(len(place.address)) for at in range(1 << free))
            return next(
                filter(None, (self._at(ctx, namespace, created, address) for address in addresses)), ""
            )
        for prefix in _covered(place.address, place.length):
            if ctx.get(self._used, prefix) is not None:
                return "Pods or Nodes of this cluster"
            owner = self._far_gateway(ctx, created, prefix) or self._machine(ctx, namespace, created, prefix)
            if owner:
                return owner
        return ""

    def _far_gateway(self, ctx: Context, created: str, place: bytes) -> str:
        """Return another network's gateway at *place*.

        If a peer announced the address, the gateway counts only if it is older than *created*.
        """
        for gateway in ctx.find(self._gateways, place):
            if not gateway.address_from_peer or oldest_first(gateway.created) < created:
                return f"a gateway of network {gateway.network}"
        return ""

    def _machine(self, ctx: Context, namespace: str, created: str, place: bytes) -> str:
        for since, owner in ctx.get(self._machines, place) or ():
            if owner != namespace and since < created:
                return f"a WorkloadEntry of namespace {owner}"
        return ""

    def _at(self, ctx: Context, namespace: str, created: str, address: bytes) -> str:
        for pod in ctx.find(self._own.pods, address):
            if pod.shape.namespace != namespace:
                return f"Pod {pod.shape.namespace}/{pod.name}"
        if ctx.find(self._own.nodes, address):
            return "a Node"
        return self._far_gateway(ctx, created, address) or self._machine(ctx, namespace, created, address)

    def is_infrastructure(self, ctx: Context, place: NetworkAddress, created: str) -> bool:
        """Whether *place* is the address of a Node or of another network's gateway.

        In its own network, a gateway comes before older entries too: all calls to that network depend on it.
        """
        if ctx.find(self._own.nodes, place.address) or self._far_gateway(ctx, created, place.address):
            return True
        networks = {gateway.network for gateway in ctx.find(self._gateways, place.address)}
        return place.network in networks - {self._mesh.of(ctx).network}

    def owner_of_vip(self, ctx: Context, namespace: str, host: str, address: bytes) -> str:
        """Return who else owns *address* (another host, or a Service outside *namespace*), or empty."""
        for info in ctx.find(self._own.services, address):
            if info.service.namespace != namespace:
                return f"Service {info.object}"
        owner = ctx.get(self._allocated, address)
        return "" if owner in {None, host} else f"host {owner}"


def _gateway_place(_key: object, gateway: NetworkGateway) -> tuple[bytes, ...]:
    destination = gateway.address.destination
    return _with_prefixes(destination.address) if isinstance(destination, NetworkAddress) else ()


def _places(_key: str, entry: WorkloadEntry) -> tuple[bytes, ...]:
    address = parse_address(entry.spec.address)
    return () if address is None else _with_prefixes(address)


def _with_prefixes(address: bytes) -> tuple[bytes, ...]:
    return (address, *(address[:length] for length in _PREFIXES[len(address)]))


def _first_two(_ctx: Context, _place: bytes, group: tuple[WorkloadEntry, ...]) -> tuple[tuple[str, str], ...]:
    """Return the first two namespaces that used an address, each with the time of its first use.

    Two are needed, because a look-up skips the namespace of the entry that it checks.
    """
    oldest: dict[str, str] = {}
    for entry in sorted(group, key=lambda entry: (entry.metadata.creation_timestamp, str(entry.key))):
        oldest.setdefault(entry.metadata.namespace, entry.metadata.creation_timestamp)
    return tuple((created, namespace) for namespace, created in list(oldest.items())[:2])


def _longest_prefixes(_key: str, owner: PodFacts | tuple[bytes, ...]) -> Iterable[tuple[bytes, int]]:
    addresses = owner if isinstance(owner, tuple) else owner.addresses
    return [(address[: _PREFIXES[len(address)][-1]], 1) for address in addresses]


def _prefixes(longest: bytes, _total: Total) -> Iterable[tuple[bytes, int]]:
    return [(longest[:length], 1) for length in _PREFIXES[4 if len(longest) < 4 else 16]]


def _covered(address: bytes, length: int) -> Iterable[bytes]:
    """Return the counted prefixes in the block. If there are too many, return one that contains the block."""
    lengths = _PREFIXES[len(address)]
    inner = next((each for each in lengths if 8 * each >= length), lengths[-1])
    free = 8 * inner - length
    if free < 0 or 1 << free > 2 * _FEW:
        outer = max((each for each in lengths if 8 * each <= length), default=0)
        return (address[:outer],)
    first = int.from_bytes(address[:inner])
    return ((first + at).to_bytes(inner) for at in range(1 << free))
