"""Derived clusters that serve one name, and where the calls of the first one go."""

from collections import Counter
from fractions import Fraction

from peerd.model.address import ip_text
from peerd.model.changes import ProbeChange
from peerd.model.kube.meta import ObjectKey
from peerd.model.routing import Health, Probed, ProbedAddress
from peerd.status.service_conditions import ROUTED, service_conditions
from tests.support.builders import kube_objects
from tests.support.oracles.ztunnel_choice import Client, Ztunnel
from tests.support.rigs.clusters import Cluster, node, pod, put, remote_gateway, service, system
from tests.unit.derive.builders import GLOBAL, waypoint

HOST = "reviews.shop.mesh.internal"
NAME = f"shop/{HOST}"
HALVES = {"west": Fraction(1, 2), "north": Fraction(1, 2)}
ADDRESSES = {"west": "198.51.100.20", "north": "198.51.100.30"}
GOOD, RECOVERING, FAILING = Health.GOOD, Health.RECOVERING, Health.FAILING


def pods(cluster, count=2, **options):
    return [
        pod(f"{cluster}-{n}", "reviews", f"10.{len(cluster)}.{ord(cluster[0])}.{n + 1}", **options)
        for n in range(count)
    ]


def reviews(cluster, labels=GLOBAL, **options):
    return [
        node("n", cluster, f"{cluster}-a"),
        service("reviews", labels, **options),
        *pods(cluster, node="n"),
    ]


def behind_waypoint(cluster, *, ready=True):
    gate = pod(f"wp-{cluster}", "wp", f"10.9.{ord(cluster[0])}.1", account=f"wp-{cluster}", ready=ready)
    labels = {**GLOBAL, "istio.io/use-waypoint": "wp"}
    return [*reviews(cluster, labels), waypoint(), service("wp", ports=(15008,)), gate]


class Mesh:
    """East calls. West and north serve `reviews` with two Pods each, and both answer probes."""

    def __init__(self, east=(), *, flat=False, objects=reviews, of_peers=None, **settings):
        self.flat = flat
        self.east = Cluster("east", [system(self.network("east")), *east], **settings)
        self.peers = {
            name: Cluster(name, [system(self.network(name)), *objects(name)], **of_peers or {})
            for name in ADDRESSES
        }
        for name, peer in self.peers.items():
            self.link(name, ADDRESSES[name])
            self.east.pull(name, peer)
            self.probed(name, GOOD)

    def network(self, name):
        return "flat" if self.flat else name

    def link(self, name, *addresses, **options):
        self.east.apply([remote_gateway(name, self.network(name), *addresses, **options)])

    def probed(self, name, health):
        address = ProbedAddress(f"{ADDRESSES[name]}:15008", GOOD if self.flat else health)
        self.results(name, Probed((address,), health if self.flat else None))

    def results(self, name, probed):
        self.east.apply([ProbeChange(ObjectKey("istio-system", name), probed)])

    def targets(self, host=HOST, **client):
        caller = Client(network=self.network("east"), cluster="east", **client)
        return Ztunnel(self.east.addresses.values()).request(caller, host, 80)

    def shares(self, host=HOST, **client):
        shares = Counter()
        for target in self.targets(host, **client):
            assert not target.problem
            shares[target.workload.cluster_id] += target.share
        return shares

    def gateways(self):
        places = (target.workload.network_gateway.destination for target in self.targets())
        return {getattr(place, "hostname", None) or ip_text(place.address) for place in places}

    def conditions(self):
        conditions = service_conditions("east", [self.east.federation[NAME]], {})
        return {each.type: (f"{each.status}, {each.reason}", each.message) for each in conditions}

    def shown(self):
        return self.east.world.served_names.get(NAME)


SERVICE = "Service/shop/reviews"


def notes(**annotations):
    return {f"peering.peerd.io/{name.replace('_', '-')}": value for name, value in annotations.items()}


def steered(labels=GLOBAL, *, spec=None, **annotations):
    return service("reviews", labels, annotations=notes(**annotations), **(spec or {}))


def shop(**annotations):
    return put("Namespace", kube_objects.kube_object("Namespace", "shop", annotations=notes(**annotations)))


def scale(mesh, name, ready):
    """Give a cluster *ready* ready Pods, and one that is not ready."""
    cluster = mesh.peers.get(name, mesh.east)
    cluster.apply([*pods(name, max(2, ready + 1), ready=False, node="n"), *pods(name, ready, node="n")])
    if name != "east":
        mesh.east.pull(name, cluster)


def change(mesh, name, *objects):
    mesh.peers[name].apply(objects)
    mesh.east.pull(name, mesh.peers[name])


def percent(mesh, host=HOST, **client):
    """Return each cluster's share in whole per cent. A share below one in a million does not count."""
    shares = mesh.shares(host, **client)
    return {cluster: round(100 * share) for cluster, share in shares.items() if share > 1e-6}


def routed_of(cluster, service="shop/reviews"):
    """Return the condition `Routed` of a Service."""
    names = [name for name in cluster.federation.values() if name.service == service]
    conditions = service_conditions(
        cluster.world.mesh.settings.cluster_id, names, cluster.problems(f"Service/{service}")
    )
    return next(each for each in conditions if each.type == ROUTED)
