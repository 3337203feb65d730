"""Assembles the objects of all mirrors, and adds the Namespaces and Nodes that they refer to."""

from collections.abc import Iterable
from typing import Any

from msgspec.structs import replace

from peerd.addon.mirrors.addressable_pods import AddressablePods
from peerd.addon.mirrors.endpoint_groups import Spread
from peerd.addon.mirrors.entry_waypoints import EntryWaypoints
from peerd.addon.mirrors.gateway_entries import entry_selector, gateway_entries, missing_entries
from peerd.addon.mirrors.identities import IdentityMirror
from peerd.addon.mirrors.local_mirror import LOCAL_NETWORK, local_gateway, local_pods
from peerd.addon.mirrors.networks import MirrorNetworks
from peerd.addon.mirrors.same_network_pods import SameNetworkPods, port_name
from peerd.addon.mirrors.synthetic_pods import SyntheticPods
from peerd.addon.routing.assignment import LoadAssignment, MirroredAssignment, mirrored_assignments_of
from peerd.addon.subsets.records import PeerMembers
from peerd.derive import labels
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.names.istiod_scope import matching_labels
from peerd.model.address import Locality, Workload
from peerd.model.federation import NetworkGateway
from peerd.model.generated import istiod_versions
from peerd.model.keys import NETWORK
from peerd.model.mirror import (
    LOCAL,
    WEIGHTED,
    MirrorConfig,
    Mirrored,
    MirrorKey,
    MirrorNamespace,
    MirrorNode,
    MirrorPod,
    MirrorUse,
    node_name,
)

_Objects = dict[MirrorKey, Mirrored]


class MirrorContents:
    """Derives all that the mirrors contain from the load assignments.

    `tables` have the mirrored objects, and `uses` says which peers get a Service's calls. `entries` and
    `weighted_pods` become WorkloadEntries in our own cluster.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenWorkloads,
        assignments: Collection[str, LoadAssignment],
        networks: MirrorNetworks,
        spreads: Collection[tuple[str, str], Spread],
        *,
        same_network_pods: Collection[tuple[str, str], Workload],
        subsets: Collection[tuple[str, str], PeerMembers],
        groups: Collection[MirrorKey, Mirrored],
        own_gateway: Collection[str, NetworkGateway],
        local_weights: Collection[MirrorKey, Mirrored],
    ) -> None:
        self._settings = given.settings
        self._mesh = given.mesh
        self._direct = given.global_services.flat_endpoints
        self._flags = given.inputs.istiod
        self._spreads, self._subsets = spreads, subsets
        mirrored_assignments = engine.derive_many(
            "mirrored assignments", assignments, mirrored_assignments_of
        )
        addressable = AddressablePods(engine, given, mirrored_assignments, same_network_pods)
        same_network = SameNetworkPods(engine, given, mirrored_assignments, addressable.table, subsets)
        identities = IdentityMirror(engine, assignments, networks.mirrors)
        # istiod keeps our own mirrors when they are empty, and still copies each WorkloadEntry for them.
        kept = engine.derive_many("own mirrors that istiod keeps", given.inputs.taken, self._kept_networks)
        # Two mirrors stand for no peer: one on our network, and one that leads to our own gateway.
        in_use = engine.distinct(
            "mirror of weights", (local_weights, networks.node_ports), lambda _: [WEIGHTED]
        )
        near = engine.derive("network of that mirror", in_use, lambda ctx, *_: self._mesh.of(ctx).network)
        local = engine.derive_many("network of our gateway", own_gateway, lambda *_: {LOCAL: LOCAL_NETWORK})
        of_own = identities.network, local, near, kept
        of_ztunnels = engine.union("networks of all mirrors", networks.of_ztunnels, *of_own)
        waypoints = EntryWaypoints(engine, given, of_ztunnels)
        self.weighted_pods = same_network.weighted
        objects: tuple[Collection[MirrorKey, Any], ...] = (
            groups,
            engine.derive_many(
                "objects of mirrored assignments",
                mirrored_assignments,
                self._objects,
                joined=(self._spreads, subsets),
            ),
            *same_network.objects,
            identities.objects,
            engine.derive_many("our gateway in its mirror", own_gateway, local_gateway),
            engine.derive_many("local Pods in synthetic waypoints", assignments, local_pods),
            local_weights,
            networks.gateways,
            networks.node_ports,
            waypoints.objects,
        )
        namespaces = engine.aggregate(
            "namespaces in mirrors", (*objects, waypoints.users), self._namespace_of
        )
        localities = engine.aggregate("localities in mirrors", objects, _locality_of)
        self.tables: list[Collection[MirrorKey, Any]] = [
            engine.derive_many("system namespaces of mirrors", of_ztunnels, self._system_namespace),
            engine.derive_many("namespaces of mirrors", namespaces, self._namespace),
            engine.derive_many("nodes of mirrors", localities, _node),
            *objects,
        ]
        self.uses = engine.derive_many("uses of mirrors", mirrored_assignments, self._use)
        self.entries = engine.derive_many(
            "entries for gateways on our network", mirrored_assignments, gateway_entries
        )
        missing = engine.derive_many("peers without such entries", assignments, missing_entries)
        self.diagnostics = missing, addressable.diagnostics, identities.diagnostics

    def _kept_networks(self, ctx: Context, _key: str, taken: dict[str, bool]) -> dict[str, str]:
        """Return a network for each of our own mirrors that istiod has taken."""
        networks = {WEIGHTED: self._mesh.of(ctx).network, LOCAL: LOCAL_NETWORK}
        return {cluster: network for cluster, network in networks.items() if cluster in taken}

    def _objects(self, ctx: Context, _key: tuple[str, str], mirrored: MirroredAssignment) -> _Objects:
        """Return one Service of a peer's mirror and, for a peer behind a gateway, its synthetic Pods."""
        key, service = _service_key(mirrored), mirrored.target.service
        if mirrored.peer.ztunnel_weight and mirrored.target.needs_entries(mirrored.peer.facts.imported):
            ports = tuple(replace(port, target=port.number) for port in service.ports)  # entries name no port
            service = replace(service, ports=ports, entries=entry_selector(mirrored))
        if not mirrored.peer.is_direct:
            istiods = (
                istiod_versions(ctx.get(self._flags, ONLY)) if mirrored.peer.envoy.sidecar_weight else []
            )
            if divided := ctx.same(self._subsets):
                mirrored = replace(mirrored, peer=mirrored.peer.with_envoy(weight=divided.rest))
            pods = SyntheticPods(mirrored, self._mesh.of(ctx).network, istiods, ctx.same(self._spreads))
            return {key: service, **pods.objects}
        ports = tuple(replace(port, target=port_name(port.number)) for port in service.ports)
        return {key: replace(service, ports=ports)}

    def _use(
        self, ctx: Context, _key: tuple[str, str], mirrored: MirroredAssignment
    ) -> dict[MirrorKey, MirrorUse]:
        """Return whether a peer gets the calls of a Service without local Pods, and on which terms.

        mirror_server/overlap.py decides from this whether the peer's endpoints may stay while another takes
        over.
        """
        target, peer, imported = mirrored.target, mirrored.peer, mirrored.peer.facts.imported
        if not peer.may_overlap:
            return {}
        bridged = imported.bridge_of_envoys(behind_our_waypoint=target.has_waypoint)
        ports = sorted(peer.envoy_ports)
        terms = (target, bridged, peer.envoy.is_eligible), *peer.identities, *ports
        pods = ctx.get(self._direct, (peer.link, imported.service.resource_name)) if peer.is_direct else None
        return {_service_key(mirrored): MirrorUse(peer.weight > 0, terms, pods.amount if pods else 0)}

    def _namespace_of(self, key: MirrorKey, _record: Mirrored) -> Iterable[tuple[tuple[str, str], int]]:
        """Return the cluster and namespace of a mirrored object, to be counted. Skip the system namespace."""
        cluster, _, namespace, _ = key
        return () if namespace == self._settings.system_namespace else [((cluster, namespace), 1)]

    def _namespace(self, ctx: Context, key: tuple[str, str], _objects: object) -> _Objects:
        """Return the Namespace object that a mirror needs because it has objects in that namespace."""
        cluster, name = key
        return {(cluster, "namespaces", "", name): MirrorNamespace(labels.freeze(self._labels(ctx, name)))}

    def _system_namespace(self, ctx: Context, cluster: str, network: str) -> _Objects:
        """Return a mirror's system Namespace, labelled with its Istio network, and its mesh ConfigMap."""
        name, mesh = self._settings.system_namespace, self._mesh.of(ctx)
        if network == mesh.network:  # istiod may know our network by no name
            own = ctx.get(self._mesh.namespaces, name)
            network = "" if own is None else own.labels.get(NETWORK, "")
        namespace = MirrorNamespace(labels.freeze(self._labels(ctx, name) | {NETWORK: network}))
        return {
            (cluster, "namespaces", "", name): namespace,
            (cluster, "configmaps", name, "istio"): MirrorConfig(mesh.identity_domain),
        }

    def _labels(self, ctx: Context, namespace: str) -> dict[str, str]:
        """Return the labels of a mirrored Namespace: those of the local one.

        If istiod's `discoverySelectors` would not select it with those, return labels that they select.
        """
        if ctx.ask(self._mesh.discovered, namespace):
            facts = ctx.get(self._mesh.namespaces, namespace)
            return {} if facts is None else facts.labels
        return dict(matching_labels(self._mesh.of(ctx).config.discovery_selectors) or ())


def _service_key(mirrored: MirroredAssignment) -> MirrorKey:
    """Return the key of the Service in its peer's mirror: cluster, kind, namespace and name."""
    return mirrored.peer.cluster, "services", mirrored.target.namespace, mirrored.target.name


def _locality_of(key: MirrorKey, record: Mirrored) -> Iterable[tuple[tuple[str, Locality], int]]:
    """Return the cluster and locality of a mirrored Pod that needs a Node, to be counted."""
    return [((key[0], record.locality), 1)] if isinstance(record, MirrorPod) and record.has_node else ()


def _node(_ctx: Context, key: tuple[str, Locality], _pods: object) -> _Objects:
    """Return the Node that gives a mirror's Pods one locality."""
    cluster, locality = key
    return {(cluster, "nodes", "", node_name(locality)): MirrorNode(locality)}
