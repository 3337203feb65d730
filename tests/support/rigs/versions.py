"""Three derived clusters that run versions of one Service, and the Pods that east's requests reach."""

from collections import Counter

from peerd.model.address import Locality, ip_text
from peerd.model.mode import RunMode
from peerd.model.pod_groups import wider_selectors
from tests.support.builders import kube_objects
from tests.support.builders.attached import attached, labelled
from tests.support.oracles.istiod_model.envoys import Envoys
from tests.support.oracles.through_istiod import objects
from tests.support.rigs import two_waypoints
from tests.support.rigs.addon import (
    BY_RULE,
    ORDINARY,
    Addon,
    for_ztunnels,
    mirrors,
    of_users,
    ours,
)
from tests.support.rigs.clusters import put_all
from tests.support.rigs.routing import ADDRESSES
from tests.support.rigs.subsets import SubsetGateway

CLUSTERS = "east", "west", "north"
VERSIONS = {"v1": {"version": "v1"}, "v2": {"version": "v2"}}


def pod(cluster, version, number, labels=None, **options):
    """Its address tells its cluster and version."""
    address = f"10.{CLUSTERS.index(cluster) + 1}.{version[1:]}.{number + 1}"
    tree = kube_objects.pod(f"{version}-{number}", "reviews", address, node="", **options)
    return labelled(tree, {"version": version} | (labels or {}))


def pods(cluster, versions):
    return put_all(*(pod(cluster, version, number) for number, version in enumerate(versions.split())))


def rule(subsets=VERSIONS, host=ORDINARY, namespace="shop", **more):
    listed = [{"name": name, "labels": labels, **more} for name, labels in subsets.items()]
    return attached("DestinationRule", namespace=namespace, host=host, subsets=listed)


def route(host=ORDINARY, namespace="shop", gateway="public", **weights):
    backends = [{"destination": {"host": host, "subset": to}, "weight": n} for to, n in weights.items()]
    return attached(
        "VirtualService", gateway, namespace, hosts=[host], gateways=[gateway], http=[{"route": backends}]
    )


class Versions(Addon):
    """Each cluster has a Pod for each word of its argument. Only east has the rule and an ingress's route."""

    def __init__(
        self, east, west, north="", *, host=ORDINARY, annotations=None, mode=RunMode.ADDON, **options
    ):
        labels = BY_RULE | ({} if host == ORDINARY else {"solo.io/service-scope": "global"})
        super().__init__(
            ours(labels, annotations=annotations or {}),
            *pods("east", east),
            *put_all(rule(host=host), route(host, v1=90, v2=10)),
            objects=lambda name: [ours(labels), *pods(name, west if name == "west" else north)],
            of_peers={"mode": mode, "only_asked_names": True},
            only_asked_names=True,
            **options,
        )
        self.host, self.gateway = host, SubsetGateway(self.east)

    def endpoints(self, **labels):
        envoys = Envoys([*of_users(self.east).values(), *objects(self.east.generated)], mirrors(self.east))
        records = for_ztunnels(self.east)
        return envoys.preferred(records, records[f"shop/{self.host}"], 80, Locality(), labels)

    def reached(self, **labels):
        """Follow the requests of a subset through both gateways. Return the per cent of each kind of Pod."""
        endpoints, shares = self.endpoints(**labels), Counter()
        for address, weight in endpoints.items():
            behind = self._behind(address)
            for _, cluster, version, _ in (ip.split(".") for ip in behind):
                shares[f"{CLUSTERS[int(cluster) - 1]} v{version}"] += weight / len(behind)
            shares["refused"] += 0 if behind else weight
        return {to: round(100 * share / sum(endpoints.values())) for to, share in shares.items() if share}

    def _behind(self, address):
        way = self.gateway.route(f"{self.host}:80", address)
        ip = (self.gateway.gateway_of(way) if way else address).partition(":")[0]
        peer = next((self.peers[name] for name in self.peers if ADDRESSES[name] == ip), None)
        if peer is None:
            return [ip]
        places = peer.gateway_endpoints[peer.gateway_clusters[f"{self.host}:80"].endpoints].places
        every = (endpoint for place in places for endpoint in place.endpoints)
        return [ip_text(to.address) for to in every if not way or way.selector in wider_selectors(to.group)]


def said(cluster):
    return {each.code: each.message for each in cluster.diagnostics.values() if "Subset" in each.code}


def waypoint_in(namespace):
    """Return a waypoint in a *namespace*, and the Service `front` behind it."""
    gateway, service, server = trees = two_waypoints.waypoint()
    for tree in trees:
        tree["metadata"]["namespace"] = namespace
    gateway["status"]["addresses"][0]["value"] = f"wp.{namespace}.svc.cluster.local"
    service["spec"]["clusterIP"] = "10.96.8.1"
    server = labelled(
        kube_objects.pod("wp", "wp", "10.1.8.1", namespace=namespace, ambient=False),
        server["metadata"]["labels"],
    )
    front = kube_objects.service("front", two_waypoints.BOUND, namespace=namespace, clusterIP="10.96.8.2")
    return [gateway, service, server, front]
