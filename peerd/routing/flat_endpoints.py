"""Builds the endpoints of peers on our own network, which is called a flat network (decision D31).

Each endpoint becomes one Workload, which clients reach at the endpoint's own address.

The importer has already refused a peer's self-contradictory data (peerd/peering/core/validation.py). This
file adds two rules. An endpoint serves only names that we import from the endpoint's peer. The endpoint's
address must have no other owner.
"""

import hashlib
from itertools import chain

import msgspec

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.imports.imported_services import Import, import_key
from peerd.derive.imports.network_gateways import gateway_workload
from peerd.derive.imports.per_pod_imports import per_pod_keys
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.problems import keyed
from peerd.model.address import Locality, NetworkAddress, Port, ServicePorts, Workload, ip_text
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import NetworkGateway
from peerd.model.kube.meta import oldest_first
from peerd.model.mesh import API_SERVER
from peerd.model.problems.links import LinkProblem
from peerd.model.record import Record, shared
from peerd.routing.address_owners import AddressOwners, AddressProof, Claimant, ClaimedEndpoint
from peerd.routing.decision import Routing
from peerd.routing.traffic_distribution import fill_locality

_NO_PORTS = frozenset[int]()


class _FlatService(Record, frozen=True):
    """The parts of an import that its endpoints need. Other changes do not derive the endpoints again."""

    key: str  # `<namespace>/<global host>`
    namespace: str
    trust_domain: str
    claimant: Claimant
    names: tuple[ServicePorts, ...]  # the local Services whose calls go to the endpoints now
    required: tuple[frozenset[int], ...]  # for each of the `names`, the ports that an endpoint must have
    locality: Locality  # of the Gateway
    per_pod: dict[str, tuple[str, str]] | None  # the result of `per_pod_keys`


class FlatEndpoints:
    """Keeps the Workloads of peers on our network in `wire`, by uid.

    A uid is `autogenflat.<cluster>.<namespace>.<name>.<12 hex>`. `gateways` are the Workloads of gateways
    into other networks. They are derived here because peers can send gateway addresses too, and these need
    the same check of ownership.
    """

    def __init__(self, engine: Engine, given: GivenWorkloads, routing: Routing) -> None:
        self._global_services = given.global_services
        self._gateways = given.gateways
        self._local_services = given.inputs.services
        self._routing = routing
        self._is_addon = given.settings.mode.has_istiod
        self._created = engine.derive(
            "ages of links",
            given.gateways.remote,
            lambda _c, _k, gateway: oldest_first(gateway.metadata.creation_timestamp),
        )
        imports = engine.filter(
            "imports from our network", (given.global_services.flat_imports,), lambda each: each.is_direct
        )
        # All endpoints of a name come or go in one batch. Otherwise, a few of them could receive nearly all
        # requests for a moment.
        self._services = engine.derive(
            "services on our network", imports, self._service, joined=(routing.call_shares,)
        )
        # The key is the Gateway's key and the uid that the endpoint has in the exporting cluster.
        candidates = engine.derive(
            "endpoints on our network", given.inputs.imported_workloads, self._claimed_endpoint
        )
        self._owners = AddressOwners(engine, given, candidates)
        self.gateways = engine.union(
            "gateway workloads",
            engine.derive_many("present gateway workloads", given.gateways.table, self._gateway),
            engine.derive_many(
                "old gateways of imports", given.gateways.gradual.replaced, self._old_gateways
            ),
            engine.derive_many(
                "old gateways of workloads", given.gateways.chosen.replaced, self._old_gateways
            ),
        )
        self.owned = engine.derive("endpoints that own their address", candidates, self._owners.endpoint)
        self.wire = engine.derive_many("flat workloads", self.owned, lambda _c, _k, each: {each.uid: each})
        self.diagnostics = (
            engine.derive_many("address conflicts", candidates, self._check_addresses),
            engine.derive_many("gateway address conflicts", given.gateways.table, self._check_gateway),
        )

    def _service(self, ctx: Context, key: tuple[str, str], imported: Import) -> _FlatService | None:
        """Return what the endpoints of a same-network import need, above all their hostnames."""
        origin = imported.origin
        created = ctx.get(self._created, origin.peer)
        if created is None:
            return None
        taken_over = ctx.get(self._global_services.taken_over, key)
        names = self._global_services.served_names(ctx, imported, taken_over)
        if not names:
            return None  # none of the import's names has an address yet
        names = self._routing.called(ctx, names)
        return _FlatService(
            key=imported.key,
            namespace=imported.service.namespace,
            trust_domain=origin.trust_domain,
            claimant=shared(Claimant(AddressProof.IN_USE, created, origin.peer, origin.cluster)),
            names=tuple(names),
            required=tuple(self._required_ports(ctx, imported, name) for name in names),
            locality=origin.locality,
            per_pod=per_pod_keys(imported) or None,
        )

    def _required_ports(self, ctx: Context, imported: Import, name: ServicePorts) -> frozenset[int]:
        """Return the ports without which a Pod gets no calls of a hostname, because istiod cannot choose.

        ztunnels choose by port only for an ordinary name with a named target port. A peer's weight is divided
        among the same Pods for all ports.
        """
        if not self._is_addon or not imported.service.port_sets:
            return _NO_PORTS
        is_ordinary = ctx.get(self._global_services.local_ports, name.service) is not None
        chooses = is_ordinary and ctx.get(self._routing.plans, name.service) is None
        ports = (port.service_port for port in name.ports if port.target_port or not chooses)
        return imported.main_ports.intersection(ports)

    def _claimed_endpoint(
        self, ctx: Context, key: tuple[str, str], workload: Workload
    ) -> ClaimedEndpoint | None:
        """Turn a peer's endpoint into a Workload with local hostnames, and claim its address.

        The result is None if it serves no service that this cluster imports from that peer.
        """
        served = [
            (service, entry)
            for entry in workload.services
            if (service := self._imported_service(ctx, key[0], entry)) is not None
            and _is_allowed(workload, service)
        ]
        if not served:
            return None
        served += [
            (per_pod, entry)
            for service, entry in served
            for per_pod in self._per_pod_services(ctx, service, workload.name)
        ]
        # An endpoint that gets no calls stays, but serves no Service (see `remote_workloads`).
        used = [(each, entry) for each, entry in served if each.names]
        services = [
            _with_targets(name, entry)
            for service, entry in used
            for name, required in zip(service.names, service.required, strict=True)
            if entry.ports and (not required or required <= {port.service_port for port in entry.ports})
        ]
        first = (used or served)[0][0]
        claimant = shared(msgspec.structs.replace(first.claimant, proof=AddressProof.of(workload)))
        uid = _uid(first.claimant.cluster, workload)
        locality = fill_locality(workload.locality or Locality(), first.locality)
        workload = msgspec.structs.replace(
            workload,
            uid=uid,
            # ztunnel finds its own Pods by name and node, so a peer's endpoint must not have the name and
            # node of a local Pod (§3.1).
            name=uid,
            node="",
            addresses=self._local_family_first(ctx, workload.addresses),
            network_gateway=self._gateways.into(ctx, workload.network),  # like all workloads of this network
            services=shared(tuple(sorted(services, key=lambda joined: joined.service))),
            locality=None if locality == Locality() else shared(locality),
            labels=workload.labels if self._is_addon else (),  # ztunnels need none
        )
        return ClaimedEndpoint(workload, claimant)

    def _local_family_first(self, ctx: Context, addresses: tuple[bytes, ...]) -> tuple[bytes, ...]:
        """Sort a dual-stack Pod's addresses so that the first is of the IP family that all local Pods have.

        Probes and WorkloadEntries use only the first, and this cluster may lack the other family.
        """
        api_server = ctx.get(self._local_services, API_SERVER) if len(addresses) > 1 else None
        if api_server is None:
            return addresses
        size = 16 if ":" in api_server.spec.cluster_ip else 4
        return tuple(sorted(addresses, key=lambda address: len(address) != size))

    def _imported_service(self, ctx: Context, peer: str, entry: ServicePorts) -> _FlatService | None:
        """Return the import from *peer* that an endpoint's *entry* names, or None if there is none."""
        service = ctx.get(self._services, import_key(peer, entry.service))
        return service if service is not None and service.key == entry.service else None

    def _per_pod_services(self, ctx: Context, whole: _FlatService, pod: str) -> list[_FlatService]:
        """Return the per-cluster and per-Pod names of the service *whole* that *pod* serves too."""
        keys = whole.per_pod or {}
        found = (ctx.get(self._services, keys[name]) for name in ("", pod) if name in keys)
        return [service for service in found if service is not None]

    def _gateway(
        self, ctx: Context, _key: tuple[str, str, int], gateway: NetworkGateway
    ) -> dict[str, Workload]:
        """Return the Workload of a peer's gateway by uid, or nothing if someone else owns its address."""
        workload = gateway_workload(gateway)
        return {workload.uid: workload} if self._owns_gateway(ctx, gateway, workload) else {}

    def _old_gateways(
        self, ctx: Context, _network: str, replaced: tuple[tuple[NetworkGateway, ...], ...]
    ) -> dict[str, Workload]:
        """Return each replaced gateway that endpoints still use, unless its address has a new owner."""
        workloads = {}
        for gateway in chain.from_iterable(replaced):
            address = gateway.address.destination
            if not isinstance(address, NetworkAddress) or not (
                self._owners.is_closed_to(ctx, address, gateway) or self._owners.claimants(ctx, address)
            ):
                workload = gateway_workload(gateway)
                workloads[workload.uid] = workload
        return workloads

    def _owns_gateway(self, ctx: Context, gateway: NetworkGateway, workload: Workload) -> bool:
        """Return whether a gateway may use its addresses: the link lists them, or its claim is the best."""
        addresses = (NetworkAddress(workload.network, ip) for ip in workload.addresses)
        return not gateway.address_from_peer or all(
            not self._owners.is_closed_to(ctx, address, gateway)
            and self._owners.claimants(ctx, address)[0].gateway == str(gateway.gateway)
            for address in addresses
        )

    def _check_gateway(
        self, ctx: Context, _key: tuple[str, str, int], gateway: NetworkGateway
    ) -> dict[str, Diagnostic]:
        """Return a problem for a link whose peer announces a gateway address that belongs to someone else."""
        workload = gateway_workload(gateway)
        if self._owns_gateway(ctx, gateway, workload):
            return {}
        addresses = ", ".join(map(ip_text, workload.addresses))
        where = f"Gateway/{gateway.gateway}"
        return keyed([LinkProblem.GatewayAddressTaken(where, "spec.addresses", addresses)], addresses)

    def _check_addresses(
        self, ctx: Context, _key: tuple[str, str], own: ClaimedEndpoint
    ) -> dict[str, Diagnostic]:
        """Return the problems of a peer's endpoint whose address this cluster or another peer has too.

        There is one for each pair of clusters, because thousands of addresses may conflict.
        """
        problems: dict[str, Diagnostic] = {}
        where, field = f"Gateway/{own.claimant.gateway}", "spec.addresses"
        for ip in own.workload.addresses:
            address = NetworkAddress(own.workload.network, ip)
            theirs = own.workload.cluster_id, ip_text(ip)
            if self._owners.is_ours(ctx, address, own.claimant):
                problems.update(keyed([LinkProblem.PodAddressesOverlap(where, field, *theirs)]))
            claimants = self._owners.claimants(ctx, address)
            other = next((each for each in claimants if each.gateway != own.claimant.gateway), None)
            if other is not None and other.proof is own.claimant.proof is not AddressProof.WRITTEN:
                others = other.cluster, claimants[0].cluster
                problem = LinkProblem.PeerAddressesOverlap(where, field, *theirs, *others)
                problems |= keyed([problem], other.gateway)
        return problems


def _is_allowed(workload: Workload, service: _FlatService) -> bool:
    """Return whether an endpoint has the cluster, trust domain and namespace of its service (D23)."""
    return (
        workload.cluster_id == service.claimant.cluster
        and (workload.trust_domain or "cluster.local") == service.trust_domain
        and workload.namespace == service.namespace
    )


def _with_targets(name: ServicePorts, entry: ServicePorts) -> ServicePorts:
    """Return the ports of the local Service *name*, with the target ports of an endpoint's *entry* (§3.3)."""
    targets = {port.service_port: port.target_port or port.service_port for port in entry.ports}
    numbers = (port.service_port for port in name.ports)
    return ServicePorts(name.service, tuple(Port(each, targets[each]) for each in numbers if each in targets))


def _uid(cluster: str, workload: Workload) -> str:
    """Return the local uid of a peer's endpoint, which no endpoint of another cluster can have."""
    digest = hashlib.sha256(workload.uid.encode()).hexdigest()[:12]
    return f"autogenflat.{cluster}.{workload.namespace}.{workload.name}.{digest}"
