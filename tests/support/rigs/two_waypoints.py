"""East and west in mode addon, each with the Service `reviews` behind a waypoint."""

from peerd.model.changes import IstiodChange
from peerd.model.federation import Freshness
from peerd.model.gateway_config import PAST_WAYPOINT
from peerd.model.generated import IstiodFlags
from peerd.model.mode import RunMode
from peerd.peering.core.resources import decode_federated_service, service_payload
from peerd.status.service_conditions import service_conditions
from tests.support.builders import audiences
from tests.support.builders.attached import (
    HTTP,
    ORDINARY,
    SERVER,
    TO_ENTRY,
    TO_SERVICE,
    labelled,
    policy,
    waypoint,
)
from tests.support.builders.kube_objects import namespace, pod, service
from tests.support.rigs.clusters import Cluster, put, system

GLOBAL, BOUND = {"istio.io/global": "true"}, {"istio.io/use-waypoint": "wp"}
NAME, WAYPOINT, SERVICE = f"shop/{ORDINARY}", "shop/wp.shop.svc.cluster.local", "Service/shop/reviews"
DENY, OTHER_DENY = policy(TO_SERVICE, TO_ENTRY), policy(TO_SERVICE, TO_ENTRY, paths=["/other"])
UNREADY = pod("reviews-1", "reviews", "10.1.0.1", ports={"http": 8080}, ready=False)
SHARED_WAYPOINT, DEAD_WAYPOINT = labelled(waypoint()[1], GLOBAL), waypoint(ready=False)[2]


def reviews(**notes):
    annotations = {f"peering.peerd.io/{key}": value for key, value in notes.items()}
    return service("reviews", GLOBAL | BOUND, ports=[HTTP], annotations=annotations)


def allow(*accounts):
    principals = [f"cluster.local/ns/shop/sa/{account}" for account in accounts]
    return policy(TO_SERVICE, TO_ENTRY, action="ALLOW", source={"principals": principals})


def conditions(cluster):
    """Return the conditions of `reviews`, by the last part of their type."""
    names = [name for name in cluster.federation.values() if name.service == "shop/reviews"]
    found = service_conditions(cluster.info.cluster, names, cluster.problems(SERVICE))
    return {each.type.rpartition("/")[2]: each for each in found}


def write(cluster, *trees):
    cluster.apply([put(tree["kind"], tree) for tree in trees])


def learn(cluster, peer, freshness=Freshness.FRESH):
    for name, export in peer.exports.items():
        peer.exports[name] = decode_federated_service(service_payload(export))
    cluster.pull(f"istio-remote-peer-{peer.info.cluster}", peer, freshness)


def settle(east, west):
    for cluster, peer in ((east, west), (west, east), (east, west)):
        learn(cluster, peer)


def new_cluster(name, peer, trees, *, mode=RunMode.ADDON, ca=None, network="", **settings):
    link = audiences.link(peer, ca=ca, network=network)
    changes = [system(network or f"{name}-net"), IstiodChange(IstiodFlags(safe=True)), link]
    cluster = Cluster(name, changes, mode=mode, **settings)
    write(cluster, namespace("shop"), *waypoint(), reviews(), SERVER)
    write(cluster, *trees)
    return cluster


def linked(east=(), west=(), network="", **of_west):
    clusters = (
        new_cluster("east", "west", east, network=network),
        new_cluster("west", "east", west, network=network, **of_west),
    )
    settle(*clusters)
    return clusters


def calls_peer(cluster, name=NAME):
    return any(workload.network_gateway and not workload.addresses for workload in cluster.workloads_of(name))


def gateway(cluster):
    """Return what the gateway does with the other cluster's waypoint."""
    way = cluster.gateway_clusters[f"{PAST_WAYPOINT}{ORDINARY}:80"]
    if way.audience.issuers:
        return "passes"
    return "refused" if any(caller.identity in way.waypoints for caller in way.refused) else "enters"


def routes(cluster, name=NAME):
    return {to.cluster: to.call_share for (key, _), to in cluster.call_shares.items() if key == name}
