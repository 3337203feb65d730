"""Computes the resources that every client must have in the end, by deriving them again from scratch.

No network is involved. First, the exports of each cluster are derived from its objects. Then the resources of
each cluster are derived from its objects and the exports of its peers. Only the addresses of global names
come from the running peerds, because these addresses depend on earlier events.
"""

import msgspec

from peerd.app.pipeline import derivation_settings
from peerd.gateway.envoy_clusters import encode_cluster, encode_endpoints
from peerd.gateway.envoy_listeners import encode_listener
from peerd.gateway.envoy_routes import encode_route
from peerd.model.audience import Audience, KnownCluster
from peerd.model.changes import ImportChange, ImportedWorkloadChange, PeerChange, ProbeChange, TrustChange
from peerd.model.federation import FederationScope, Freshness, PeerView, Trust
from peerd.model.identity import CallerKind
from peerd.model.resource import ADDRESS, AUTHORIZATION, CLUSTER, ENDPOINT, LISTENER, ROUTE
from peerd.model.routing import Health, Probed, ProbedAddress
from peerd.modes import new_world
from peerd.xds.core.address import encode_address
from peerd.xds.core.authorization import encode_policy
from tests.simulation.replica import gateway_key
from tests.support.oracles.ztunnel_rules import world_violations
from tests.support.rigs.worlds import Seen, finish


class Oracle:
    def __init__(self, clusters, truth, fabric):
        self._fabric = fabric
        self._clusters = clusters
        self._truth = truth
        self._inputs = self._versions = None

    def versions(self):
        """Return the resource versions that each replica must serve, by replica, type and name."""
        replicas = {each.name: each for cluster in self._clusters.values() for each in cluster.replicas}
        allocated = {name: each.peerd._allocator.restore() for name, each in replicas.items()}
        admitted = {name: _admitted(each.peerd) for name, each in replicas.items()}
        inputs = [(each.changes, each.older) for each in self._clusters.values()], allocated, admitted
        if inputs != self._inputs:
            own = {name: _Derived(each.cluster, allocated[name]) for name, each in replicas.items()}
            exports = {name: own[each.replicas[0].name].exports() for name, each in self._clusters.items()}
            self._versions = {
                name: each.versions(self._imports(each.cluster, exports), admitted[name])
                for name, each in own.items()
            }
            self._inputs = inputs
        return self._versions

    def _imports(self, cluster, exports):
        changes = []
        for name in sorted(self._truth.links[cluster.name]):
            key, peer, (info, services, pods, segment_pods) = (
                gateway_key(name),
                self._clusters[name],
                exports[name],
            )
            changes.append(PeerChange(key, PeerView(key, info, Freshness.FRESH)))
            changes.append(ProbeChange(key, self._probed(cluster, key)))
            near = self._truth.segments[name] == self._truth.segments[cluster.name]
            changes += [
                ImportChange(key, host, service)
                for host, service in services.items()
                if near or service.scope is FederationScope.GLOBAL
            ]
            # A peer on the same network also exports its Pods, unless it runs the first version (D31).
            if peer.network == cluster.network and not peer.older:
                pods = segment_pods if near else pods
                changes += [ImportedWorkloadChange(key, uid, pod) for uid, pod in pods.items()]
        return changes

    def _probed(self, cluster, key):
        """All faults have ended, but a link may still list addresses that lead nowhere."""
        hosts = [each.value for each in cluster.objects["Gateway", key].object.spec.addresses]
        return Probed(
            tuple(
                ProbedAddress(f"{host}:15008", Health.GOOD if host in self._fabric.names else Health.FAILING)
                for host in hosts
            )
        )


class _Derived:
    """A new derivation of one cluster's objects. *allocated* has the addresses of global names."""

    def __init__(self, cluster, allocated):
        self.cluster = cluster
        self._own = [*cluster.objects.values(), *allocated, TrustChange(Trust(signs=True))]
        self._derive(self._own)

    def _derive(self, changes):
        """Derive everything in one batch, whereas peerd gets many small batches."""
        world, self._seen = new_world(derivation_settings(self.cluster.replicas[0].config())), Seen()
        world.apply(changes)
        self._seen.take(finish(world))

    def exports(self):
        """Return PeerInfo, services, the Pods for other segments, and the Pods for the same segment."""
        info, parts = msgspec.structs.replace(self._seen.info, lineage="any", version="any"), self._seen.parts
        return info, *(dict(parts[part]) for part in ("exports", "flat_exports", "segment_flat_exports"))

    def versions(self, imports, admitted):
        """Return the version of each resource, derived from the cluster's objects and *imports*."""
        self._derive([*self._own, *imports])
        parts = self._seen.parts
        addresses, policies = parts["addresses"], parts["policies"]
        broken = world_violations(addresses.values(), policies.values(), network=self._seen.network)
        assert broken == [], broken
        by_type = {
            ADDRESS: _encoded(addresses, encode_address),
            AUTHORIZATION: _encoded(policies, encode_policy),
        }
        if self.cluster.gateway:
            route = encode_route((), admitted)
            by_type |= {
                CLUSTER: _encoded(parts["gateway_clusters"], encode_cluster),
                ENDPOINT: _encoded(parts["gateway_endpoints"], encode_endpoints),
                LISTENER: _encoded(parts["gateway_listeners"], encode_listener),
                ROUTE: {route.name: route.version},
            }
        return by_type


def _admitted(peerd):
    """Return whom the gateway must admit: the CAs that peerd has learned, and that of each connected peer."""
    linked = peerd.world.inputs.linked.values.get("")
    issuers = sorted(
        {each.caller.issuer_key_sha256 for each in peerd.registry if each.caller.kind is CallerKind.PEER}
    )
    return linked and Audience((*linked.clusters, *(KnownCluster("", issuer) for issuer in issuers)))


def _encoded(records, encode):
    return {name: encode(record).version for name, record in records.items()}
