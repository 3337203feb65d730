"""The cluster in mode addon for which releases wrote their `generated.json`. Do not change its objects."""

from peerd.model.changes import IstiodChange
from peerd.model.generated import IstiodFlags
from peerd.model.mode import RunMode
from tests.support.builders import kube_objects
from tests.support.builders.attached import attached, labelled, waypoint
from tests.support.builders.drafts import running_gateway
from tests.support.rigs.addon import ORDINARY, Addon, mesh_of, ours, routed, twin
from tests.support.rigs.clusters import namespace, pod, put, put_all, service
from tests.support.rigs.routing import Mesh, notes, pods

_GLOBAL = {"istio.io/global": "true"}
_HTTP = {"name": "http", "port": 80, "targetPort": 8080}
WEIGHTED = {"weights": (), "weights and a shared selector": (twin(),)}


def addon_mesh(network):
    """East has `reviews` without Pods and `cart` with one, and lacks `ratings`. West and north serve all."""

    def of_peer(cluster):
        apps = ("reviews", "reviews", "cart", "ratings")
        return [
            *(service(app, _GLOBAL, ports=[_HTTP]) for app in apps[1:]),
            *(
                pod(f"{app}-{number}", app, f"10.{len(cluster)}.0.{number}", account=f"{app}-{number}")
                for number, app in enumerate(apps, 1)
            ),
        ]

    east = [
        namespace("shop", {"istio.io/dataplane-mode": "ambient"}),
        IstiodChange(IstiodFlags(safe=True)),
        *(service(app, _GLOBAL, ports=[_HTTP]) for app in ("reviews", "cart")),
        pod("cart-0", "cart", "10.1.0.1"),
    ]
    return Mesh(east, flat=network == "flat", objects=of_peer, mode=RunMode.ADDON)


def with_databases():
    """Return east with two global names on TCP ports: a Service, and a database outside the mesh."""
    port = {"name": "tcp", "number": 5432, "protocol": "TCP"}
    orders = attached("ServiceEntry", "orders", hosts=["db1.example.com"], resolution="DNS", ports=[port])
    orders = labelled(orders, {"solo.io/service-scope": "global", "istio.io/use-waypoint": "wp"})
    east = addon_mesh("gateways").east
    east.apply(put(tree["kind"], tree) for tree in (*waypoint(), orders))
    east.apply(
        [
            service("cache", _GLOBAL, ports=[{"name": "tcp", "port": 6379}]),
            pod("cache-0", "cache", "10.1.0.3"),
        ]
    )
    return east


def with_weights(sample):
    """East has two Pods of `reviews`, which need WorkloadEntries for their weight."""
    reviews = ours(annotations=notes(weights="east=95,west=5"))
    others = *put_all(*running_gateway()), routed(ORDINARY), *WEIGHTED[sample]
    return mesh_of(reviews, *pods("east", 2), *others, only_asked_names=True)


def with_owned_weights():
    """East's two Pods have uids, so they own their WorkloadEntries. These can then outlast the weights."""
    trees = [kube_objects.pod(f"east-{number}", "reviews", f"10.4.0.{number + 1}") for number in range(2)]
    for tree in trees:
        tree["metadata"]["uid"] = f"uid-of-{tree['metadata']['name']}"
    reviews = ours(annotations=notes(weights="east=95,west=5"))
    return mesh_of(reviews, *put_all(*trees, *running_gateway()), routed(ORDINARY), only_asked_names=True)


def with_workers():
    """A global Service also selects workers, which lack its first port. North lacks the second one."""
    http, admin = _HTTP | {"targetPort": "http"}, {"name": "admin", "port": 81, "targetPort": "admin"}

    def selected(cluster, ports):
        yield service("reviews", kube_objects.GLOBAL, ports=ports)
        for number, part in enumerate(("web", "web", "worker"), 1):
            named = {"http": 8080, "admin": 8081} if part == "web" else {"admin": 8081}
            tree = kube_objects.pod(
                f"{part}-{number}", "reviews", f"10.{len(cluster)}.{ord(cluster[0])}.{number}", ports=named
            )
            yield put("Pod", labelled(tree, {"app.kubernetes.io/component": part}))

    of_peers = {"west": [http, admin], "north": [http]}
    return Addon(*selected("east", [http, admin]), objects=lambda peer: selected(peer, of_peers[peer]))


def with_subsets():
    """East's ingress gateway routes to two versions of `reviews`. West and north have both."""
    versions = "v1", "v2"

    def of_peer(cluster):
        yield ours()
        for version in versions:
            tree = kube_objects.pod(f"reviews-{version}", "reviews", f"10.{len(cluster)}.0.{version[1]}")
            yield put("Pod", labelled(tree, {"version": version}))

    subsets = [{"name": version, "labels": {"version": version}} for version in versions]
    shares = [{"destination": {"host": ORDINARY, "subset": version}, "weight": 50} for version in versions]
    rules = put_all(
        attached("DestinationRule", host=ORDINARY, subsets=subsets),
        attached("VirtualService", hosts=[ORDINARY], gateways=["public"], http=[{"route": shares}]),
    )
    of_peers = {"mode": RunMode.ADDON, "only_asked_names": True}
    return Addon(ours(), *rules, objects=of_peer, of_peers=of_peers, only_asked_names=True)
