"""Derived clusters in mode addon, and where the proxies of their istiod would send calls."""

from collections import Counter
from functools import partial

from peerd.addon.mirror_server.manifests import manifest
from peerd.model.address import Workload, ip_text
from peerd.model.changes import IstiodChange, ObjectChange
from peerd.model.generated import Istiod, IstiodFlags
from peerd.model.mirror import IDENTITIES
from peerd.model.mode import RunMode
from tests.support.builders.attached import route_to
from tests.support.oracles.istiod_model import Flags
from tests.support.oracles.istiod_model.envoys import remote_endpoints
from tests.support.oracles.istiod_model.remote_clusters import RemoteCluster
from tests.support.oracles.through_istiod import SAFE, objects, sent_by_istiod
from tests.support.oracles.ztunnel_choice import Client, RefusedError, Ztunnel
from tests.support.rigs.clusters import namespace, put, service, sidecar
from tests.support.rigs.hop import HOP_IPS
from tests.support.rigs.routing import ADDRESSES, Mesh, change, pods, reviews
from tests.support.rigs.tenants import gateway_with_hop

FLAGS = Flags(services_select_entries=True, multi_network=True)
BY_RULE = {"istio.io/global": "true"}
IN_MESH = {"istio.io/dataplane-mode": "ambient"}
HTTP = {"name": "http", "port": 80, "targetPort": 8080}
TWIN = "twin.shop.svc.cluster.local"
GUARDED = BY_RULE | {"istio.io/use-waypoint": "wp"}
ORDINARY = "reviews.shop.svc.cluster.local"


def of_users(cluster):
    changes = {
        (each.kind, each.key): each.object for each in cluster.inputs if isinstance(each, ObjectChange)
    }
    return {key: each for key, each in changes.items() if each is not None}


def mirrors(cluster):
    return remote_clusters(cluster.mirrored)


def peer_mirrors(cluster):
    return [mirror for mirror in mirrors(cluster) if mirror.name != IDENTITIES]


def remote_clusters(mirrored):
    trees = {}
    for key, record in mirrored.items():
        trees.setdefault(key[0], []).append(manifest(key, record))
    return [
        RemoteCluster(name, trees[name])
        for name in sorted(trees, key=lambda name: (name == IDENTITIES, name))
    ]


def for_ztunnels(cluster):
    users = of_users(cluster).values()
    return sent_by_istiod(users, cluster.generated, "east", FLAGS, remotes=mirrors(cluster))


def routed(host):
    return put("HTTPRoute", route_to(host))


def for_envoys(cluster, host, port=80, *, sidecar=False):
    """Return the weight of each `address:port` of a peer. A gateway first gets its route to a global name."""
    if not sidecar and not host.endswith(".svc.cluster.local"):
        cluster.apply([routed(host)])
    local = [*of_users(cluster).values(), *objects(cluster.generated)]
    return remote_endpoints(local, mirrors(cluster), host, port, sidecar=sidecar)


class Addon(Mesh):
    """A `Mesh` whose calling cluster runs in mode addon."""

    def __init__(self, *east, **options):
        super().__init__(
            [namespace("shop", IN_MESH), IstiodChange(SAFE), *east], mode=RunMode.ADDON, **options
        )

    def targets(self, host=ORDINARY):
        caller = Client(network=self.network("east"), cluster="east")
        try:
            return Ztunnel(for_ztunnels(self.east).values()).request(caller, host, 80)
        except RefusedError:
            return []

    def dialled(self, host=ORDINARY):
        """Return the share of each address to which ztunnels connect."""
        caller = Client(network=self.network("east"), cluster="east")
        try:
            return Ztunnel(for_ztunnels(self.east).values()).dialled(caller, host, 80)
        except RefusedError:
            return {}

    def percent(self, host=ORDINARY):
        """Return each cluster's share of the calls of ztunnels."""
        shares = Counter()
        for address, share in self.dialled(host).items():
            shares[self._owner(address)] += share
        return {cluster: round(100 * share) for cluster, share in shares.items() if round(100 * share)}

    def of_envoys(self, host=ORDINARY, port=80, *, sidecar=False):
        """Return the weight of each peer."""
        weights = Counter()
        for address, weight in for_envoys(self.east, host, port, sidecar=sidecar).items():
            weights[self._owner(address.rpartition(":")[0])] += weight
        return weights

    def _owner(self, address):
        if address in HOP_IPS:
            return "hop"
        for name, peer in self.peers.items():
            pods = (record for record in peer.addresses.values() if isinstance(record, Workload))
            if address in {ADDRESSES[name], *(ip_text(ip) for pod in pods for ip in pod.addresses)}:
                return name
        return "east"


def ours(labels=BY_RULE, ports=(HTTP,), **options):
    return service("reviews", labels, ports=ports, **options)


def twin(labels=None, **spec):
    return service("twin", labels, ports=(HTTP,), selector={"app": "reviews"}, **spec)


def istiods_of(*versions):
    istiods = tuple(Istiod(str(version), version, has_flags=True) for version in versions)
    return IstiodChange(IstiodFlags(True, istiods=istiods))


def mesh_of(*east, **options):
    return Addon(*east, **{"objects": partial(reviews, labels=BY_RULE), **options})


def with_sidecars(**options):
    """West has three Pods with a sidecar, and none in ambient."""
    mesh, old = mesh_of(ours(), **options), [sidecar(f"old-{n}", "reviews", f"10.7.0.{n}") for n in (1, 2, 3)]
    change(mesh, "west", *gateway_with_hop(), *pods("west", ready=False), *old)
    return mesh


PROFILE = """serviceScopeConfigs:
- scope: GLOBAL
  servicesSelector: {matchLabels: {istio.io/global: "true"}}
"""
"""The scope rule of Istio's ambient profile."""
