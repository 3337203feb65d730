"""The status of a global name lists its clusters and the workloads outside the mesh. It rarely changes."""

from peerd.limits import STATUS_NAMES
from peerd.model.federation import FederatedName
from peerd.model.kube.meta import ObjectKey
from peerd.model.mode import RunMode
from peerd.model.service_details import Importers
from tests.support.rigs.clusters import Cluster, gone, pod, remote_gateway, service, system
from tests.unit.derive.builders import GLOBAL, NAME, east


def a_cluster(*objects):
    """Return cluster east, configured as if it had an API server."""
    return Cluster("east", [system("east"), *objects], mode=RunMode.STANDALONE)


def exporter(cluster, *pods):
    return Cluster(cluster, [system(cluster), service("reviews", GLOBAL), *pods])


def test_the_status_names_our_own_export_and_peers():
    cluster = a_cluster(
        service("reviews", GLOBAL), pod("a", "reviews", "10.5.0.1"), remote_gateway("west", "west")
    )
    assert cluster.federation == {
        NAME: FederatedName(
            "shop/reviews", "reviews.shop.mesh.internal", True, (), 0, importers=Importers(("*",))
        )
    }
    cluster.pull("west", exporter("west"))
    assert cluster.federation[NAME].clusters == ("west",)
    cluster.apply([gone("Service", "shop", "reviews")])
    assert (cluster.federation[NAME].own, cluster.federation[NAME].clusters) == (False, ("west",))
    cluster.apply([gone("Gateway", "istio-system", "west")])
    assert cluster.federation == {}


def test_many_clusters_are_counted():
    names = [f"c{i:02}" for i in range(STATUS_NAMES.value + 5)]
    cluster = a_cluster(*(remote_gateway(name, name, f"198.51.100.{i}") for i, name in enumerate(names)))
    for name in names:
        cluster.pull(name, exporter(name, pod("a", "reviews", "10.5.0.1")))
    assert cluster.federation[NAME].others == len(names)
    assert cluster.federation[NAME].clusters == tuple(names[: STATUS_NAMES.value])
    drained = {"solo.io/draining-weight": "100"}
    cluster.apply(
        [remote_gateway(names[i], names[i], f"198.51.100.{i}", annotations=drained) for i in (0, 24)]
    )
    status = cluster.federation[NAME]
    assert (status.others, status.called, status.more_called) == (25, tuple(names[1:21]), 3)


def test_the_status_does_not_change_when_pods_are_replaced():
    """For workloads outside the mesh, the status lists only the name of their controller (D27)."""
    inside = [pod(f"in-{i}", "reviews", f"10.5.0.{i + 1}") for i in range(3)]
    outside = [pod(f"out-{i}", "reviews", f"10.5.1.{i + 1}", ambient=False) for i in range(3)]
    cluster = a_cluster(service("reviews", GLOBAL), *inside, *outside)
    before = dict(cluster.federation)
    assert before[NAME].obstacles
    for i in range(1, 3):
        cluster.apply([gone("Pod", "shop", f"in-{i}"), pod(f"in-{i}x", "reviews", f"10.6.0.{i + 1}")])
    assert cluster.federation == before
    cluster.apply([gone("Pod", "shop", f"out-{i}") for i in range(3)])
    assert cluster.federation[NAME].obstacles == ()


def test_the_status_is_derived_without_an_api_server_too():
    """The dashboard and the metrics print it."""
    cluster = Cluster("east", [system("east")])
    cluster.world.apply([service("reviews", GLOBAL)])
    assert cluster.world.work()
    ((key, name),) = cluster.world.commit().federation
    assert (key, name.service, name.own, name.clusters) == (NAME, "shop/reviews", True, ())


def test_the_addresses_of_a_link_are_known_for_probes():
    cluster = east()
    ((key, way),) = cluster.paths.items()
    assert key == ("istio-system", "west", "198.51.100.20:15008")
    assert (way.value, way.address.hbone_mtls_port) == ("198.51.100.20", 15008)
    assert way.gateway == ObjectKey("istio-system", "west")
    cluster.apply([gone("Gateway", "istio-system", "west")])
    assert cluster.paths == {}
