"""The names of one cluster and of one Pod. The scenarios `names-of-*` follow calls to them."""

import msgspec
import pytest

from peerd.limits import POD_NAMES
from peerd.model.address import ip_text
from peerd.model.changes import IstiodChange
from peerd.model.generated import IstiodFlags
from peerd.model.mode import RunMode
from tests.support.builders import kube_objects
from tests.support.oracles.paths import answers
from tests.support.oracles.ztunnel_choice import Client, Ztunnel
from tests.support.reported import Reported
from tests.support.rigs.clusters import Cluster, gone, put, remote_gateway, service, system
from tests.unit.derive.builders import GLOBAL, east, linked, manifest, waypoint

ASKS = {"peering.peerd.io/cluster-names": "true"}
PLACE = "Service/shop/db"
FIRST, SECOND = (f"shop/db-{number}.west.db.shop.mesh.internal" for number in (0, 1))
OF_WEST = "shop/west.db.shop.mesh.internal"
POD_LABEL = "statefulset.kubernetes.io/pod-name"


def headless(labels=GLOBAL, **fields):
    return service("db", labels, clusterIP="None", **fields)


def member(number, *, name="", labels=None, status=None, ports=None, ready=True, **spec):
    """Return a Pod of the StatefulSet db."""
    name = name or f"db-{number}"
    tree = kube_objects.pod(name, "db", f"10.5.{number // 200}.{number % 200 + 1}", ports=ports, ready=ready)
    tree["metadata"]["labels"] |= {POD_LABEL: name} if labels is None else labels
    tree["spec"] |= {"hostname": name, "subdomain": "db", **spec}
    return put("Pod", tree | ({"status": status} if status else {}))


def west(*objects, cluster_id="west", **settings):
    return Cluster(cluster_id, [system("west"), *objects], **settings)


def near(exporter):
    """Return a cluster on west's network that imports from it."""
    return linked(Cluster("near", [system("west"), remote_gateway("west", "west", "192.0.2.7")]), exporter)


def per_pod(cluster):
    return sorted(key for key in cluster.addresses if ".db.shop." in key and key.startswith("shop/"))


def behind_gateway(cluster, key):
    name = cluster.gateway_clusters[f"{key.partition('/')[2]}:80"].endpoints
    return [
        ip_text(each.address) for place in cluster.gateway_endpoints[name].places for each in place.endpoints
    ]


def test_the_gateway_leads_each_name_to_its_own_pods():
    exporter = west(headless(annotations=ASKS), member(0), member(1))
    assert behind_gateway(exporter, FIRST) == ["10.5.0.1"]
    assert behind_gateway(exporter, SECOND) == ["10.5.0.2"]
    assert behind_gateway(exporter, OF_WEST) == ["10.5.0.1", "10.5.0.2"]
    assert list(exporter.exports) == ["shop/db"], "older peers refuse names with dots"
    assert {each.service for pod in exporter.flat_exports.values() for each in pod.services} == {
        "shop/db.shop.mesh.internal"
    }


def test_a_named_target_port_is_that_of_the_pod():
    ports = [{"port": 80, "targetPort": "sql"}]
    exporter = west(headless(ports=ports), member(0, ports={"sql": 5432}), member(1, ports={"sql": 5433}))
    for cluster in (exporter, near(exporter)):
        (pod,) = cluster.workloads_of(SECOND)
        assert [each.ports[0].target_port for each in pod.services if each.service == SECOND] == [5433]


@pytest.mark.parametrize(
    "objects",
    [
        pytest.param([service("db", GLOBAL), member(0)], id="not headless"),
        pytest.param([headless({}), member(0)], id="not global"),
        pytest.param([headless(), member(0, subdomain="other")], id="another subdomain"),
        pytest.param([headless(), member(0, hostname="")], id="no hostname"),
        pytest.param([headless(), member(0, labels={"app": "other"})], id="not selected"),
        pytest.param([headless(), member(0, status={"phase": "Succeeded"})], id="finished"),
    ],
)
def test_only_pods_with_a_name_in_their_own_cluster_get_one(objects):
    exporter = west(*objects)
    assert per_pod(exporter) == per_pod(linked(east(), exporter)) == []
    assert {*exporter.codes(PLACE)} <= {"SelectorMatchesNothing"}


def test_pods_with_one_hostname_share_the_name():
    twins = [member(number, name=f"db-x{number}", hostname="db-0") for number in (0, 1)]
    exporter = west(headless(), *twins, member(2, name="db-0", hostname="db-1"))
    for cluster in (exporter, near(exporter)):
        assert sorted(ip_text(pod.addresses[0]) for pod in cluster.workloads_of(FIRST)) == [
            "10.5.0.1",
            "10.5.0.2",
        ]
        assert [ip_text(pod.addresses[0]) for pod in cluster.workloads_of(SECOND)] == ["10.5.0.3"]


def test_the_name_stays_while_a_new_pod_waits_for_its_address():
    exporter = west(headless(), member(0))
    importer = linked(east(), exporter)
    before = importer.service(FIRST).addresses
    exporter.apply([member(0, status={"phase": "Pending"})])
    importer.pull("west", exporter)
    assert importer.service(FIRST).addresses == before
    assert importer.workloads_of(FIRST) == []
    exporter.apply([gone("Pod", "shop", "db-0")])
    importer.pull("west", exporter)
    assert per_pod(exporter) == per_pod(importer) == []


def test_peers_call_a_pod_only_after_its_own_cluster_knows_the_name():
    exporter = west(headless())
    exporter.apply([member(0)], allocate=False)
    assert linked(east(), exporter).workloads_of(FIRST) == []
    exporter.apply([])
    assert linked(east(), exporter).workloads_of(FIRST)


@pytest.mark.provokes("TooManyPodNames")
def test_pods_over_the_quota_get_no_name():
    exporter = west(headless(), *map(member, range(POD_NAMES.value + 2)))
    assert [pod.hostname for pod in exporter.exports["shop/db"].pods] == [
        f"db-{number}" for number in range(POD_NAMES.value)
    ]
    assert exporter.problems(PLACE) == [
        Reported("TooManyPodNames", "db-256.west.db.shop.mesh.internal and 1 more")
    ]


@pytest.mark.provokes("PeerIdNoDnsLabel", "ClusterIdNoDnsLabel")
@pytest.mark.parametrize("cluster_id", ["Kubernetes", "eu.west", "arn:aws:eks/west"])
def test_a_cluster_id_that_is_no_dns_label_is_reported_on_both_sides(cluster_id):
    exporter = west(headless(annotations=ASKS), member(0), cluster_id=cluster_id)
    importer = linked(east(), exporter)
    assert per_pod(exporter) == per_pod(importer) == []
    assert importer.workloads_of("shop/db.shop.mesh.internal")
    assert "ClusterIdNoDnsLabel" in exporter.codes(PLACE)
    assert Reported("PeerIdNoDnsLabel", repr(cluster_id)) in importer.problems("Gateway/istio-system/west")


@pytest.mark.provokes("HostnameNoDnsLabel")
def test_a_bad_hostname_costs_only_its_own_name():
    exporter = west(headless(), member(0), member(1, hostname="db.north"))
    assert per_pod(exporter) == per_pod(linked(east(), exporter)) == [FIRST]
    assert "HostnameNoDnsLabel" in exporter.codes(PLACE)


@pytest.mark.provokes("NameTooLong")
def test_a_name_that_is_too_long_for_dns_is_reported():
    long = "x" * 63
    pod = kube_objects.pod(long, long, "10.5.0.1", namespace=long)
    pod["spec"] |= {"hostname": long, "subdomain": long}
    exporter = west(service(long, GLOBAL, clusterIP="None", namespace=long), put("Pod", pod), cluster_id=long)
    assert exporter.exports[f"{long}/{long}"].pods == ()
    assert "NameTooLong" in exporter.codes(f"Service/{long}/{long}")


USES = {"istio.io/use-waypoint": "wp"}


def test_a_service_with_a_waypoint_has_no_per_pod_names():
    exporter = west(waypoint(), headless(GLOBAL | USES, annotations=ASKS), member(0))
    assert per_pod(exporter) == per_pod(linked(east(), exporter)) == []
    assert not [authority for authority in exporter.gateway_clusters if "west." in authority]
    assert "NameBypassesWaypoint" in exporter.codes(PLACE)


@pytest.mark.provokes("NameBypassesWaypoint")
def test_a_pod_with_a_waypoint_of_its_own_has_no_name():
    for_pods = msgspec.structs.replace(
        (wp := waypoint()).object.metadata, labels={"istio.io/waypoint-for": "workload"}
    )
    wp = msgspec.structs.replace(wp, object=msgspec.structs.replace(wp.object, metadata=for_pods))
    exporter = west(wp, headless(), member(0), member(1, labels=USES))
    assert per_pod(exporter) == per_pod(linked(east(), exporter)) == [FIRST]
    assert "NameBypassesWaypoint" in exporter.codes(PLACE)


@pytest.mark.provokes("PeerNamesBypassWaypoint")
def test_callers_cannot_go_around_the_waypoint_of_their_own_cluster():
    importer = linked(east(waypoint(), headless(GLOBAL | USES)), west(headless(annotations=ASKS), member(0)))
    assert per_pod(importer) == []
    assert "PeerNamesBypassWaypoint" in importer.codes(PLACE)
    importer.apply([headless()])
    assert per_pod(importer) == [FIRST, OF_WEST]


@pytest.mark.provokes("HostIsGlobalName")
@pytest.mark.parametrize("key", [FIRST, OF_WEST])
def test_a_service_entry_of_another_namespace_cannot_take_the_name(key):
    host = key.partition("/")[2]
    spec = {"hosts": [host], "ports": [{"number": 80, "name": "tcp"}], "resolution": "DNS"}
    importer = east(manifest("ServiceEntry", "mine", spec, namespace="other"))
    importer.pull("west", west(headless(annotations=ASKS), member(0)))
    assert not importer.service(f"other/{host}").canonical
    assert Ztunnel(importer.addresses.values()).named(Client("east"), host).namespace == "shop"


def test_a_takeover_concerns_only_the_whole_service():
    namespace = put("Namespace", kube_objects.namespace("shop", {"solo.io/service-scope": "global-only"}))
    importer = linked(east(namespace), west(headless(annotations=ASKS), member(0)))
    assert per_pod(importer) == [FIRST, OF_WEST]
    assert importer.diagnostics == {}


def test_a_service_entry_can_ask_for_the_name_of_its_cluster():
    spec = {
        "hosts": ["db.example.com"],
        "ports": [{"number": 80, "name": "tcp"}],
        "resolution": "STATIC",
        "workloadSelector": {"labels": {"app": "db"}},
    }
    exporter = west(manifest("ServiceEntry", "db", spec, labels=GLOBAL, annotations=ASKS), member(0))
    assert per_pod(linked(east(), exporter)) == [OF_WEST]
    assert behind_gateway(exporter, OF_WEST) == ["10.5.0.1"]


def test_a_service_export_adds_the_standards_name_for_pods_only():
    objects = [put("Namespace", kube_objects.namespace("shop")), manifest("ServiceExport", "db")]
    exporter = west(*objects, headless({}, annotations=ASKS), member(0), mode=RunMode.STANDALONE)
    standard = "shop/db-0.west.db.shop.svc.clusterset.local"
    for cluster in (exporter, near(exporter), linked(east(), exporter)):
        assert per_pod(cluster) == [FIRST, standard, OF_WEST]
        assert cluster.workloads_of(standard) == cluster.workloads_of(FIRST) != []
    assert behind_gateway(exporter, standard) == ["10.5.0.1"]
    assert [key for key in exporter.generated if key.startswith("ServiceImport")] == ["ServiceImport/shop/db"]


@pytest.mark.parametrize("network", ["west", "east"])
@pytest.mark.parametrize(
    ("weights", "own_share"), [("east=1,west=0", 1), ("east=0,west=1", 0), ("east=3,west=1", 0.75)]
)
def test_steering_does_not_apply_to_per_pod_names(network, weights, own_share):
    """No Pod is ready, so the shares also show that steering counts the published ones."""
    steered = {"peering.peerd.io/weights": weights}
    db = headless(annotations=ASKS | steered, publishNotReadyAddresses=True)
    exporter = west(db, member(0, ready=False), member(1, ready=False))
    link = remote_gateway("west", "west", "192.0.2.7")
    importer = linked(Cluster("east", [system(network), link, db, member(7, ready=False)]), exporter)

    def shares(front):
        clusters, client = {"east": importer, "west": exporter}, Client(network, cluster="east")
        return answers(clusters, client, f"{front}db.shop.mesh.internal", 80)

    assert shares("")["east"] == pytest.approx(own_share, abs=0.01)
    assert [shares(front) for front in ("west.", "db-0.west.", "db-1.west.")] == [{"west": 1}] * 3
    assert [shares(front) for front in ("east.", "db-7.east.")] == [{"east": 1}] * 2


# -- with istiod -----------------------------------------------------------------------------------------

SAFE = IstiodChange(IstiodFlags(True))


def selected_by(cluster, key):
    """Return the selector of a name's ServiceEntry, and the WorkloadEntries that match it."""
    host = key.partition("/")[2]
    (entry,) = (each for each in cluster.generated.values() if host in getattr(each, "hosts", ()))
    remote = [each for key, each in cluster.generated.items() if key.startswith("WorkloadEntry")]
    return dict(entry.selector), [each for each in remote if set(entry.selector) <= set(each.labels)]


def test_istiod_gives_each_name_only_its_own_endpoints():
    own = [headless(annotations=ASKS), member(7)]
    link = remote_gateway("west", "west", "192.0.2.7")
    namespace = put("Namespace", kube_objects.namespace("shop"))
    importer = Cluster("east", [system("west"), link, namespace, SAFE, *own], mode=RunMode.ADDON)
    importer.pull("west", west(headless(annotations=ASKS), member(0), member(1)))
    assert [each.weight for each in selected_by(importer, FIRST)[1]] == [1]
    assert sum(each.weight for each in selected_by(importer, OF_WEST)[1]) == 2
    assert selected_by(importer, "shop/db-7.east.db.shop.mesh.internal") == (
        {"app": "db", POD_LABEL: "db-7"},
        [],
    )
    selector, remote = selected_by(importer, "shop/east.db.shop.mesh.internal")
    assert "app" not in selector
    assert remote == []


@pytest.mark.provokes("NameNeedsPortNumbers", "NameOnlyForPeers")
@pytest.mark.parametrize(
    ("target", "code", "made"),
    [
        (8080, "NameOnlyForPeers", True),
        ("sql", "NameNeedsPortNumbers", False),
    ],
)
def test_what_istiod_cannot_select_is_told_on_the_service(target, code, made):
    db = headless(annotations=ASKS, ports=[{"port": 80, "targetPort": target}])
    exporter = west(SAFE, db, member(0), member(1, labels={}), mode=RunMode.ADDON)
    assert per_pod(exporter) == ([FIRST, SECOND, OF_WEST] if made else [FIRST])
    (problem,) = [each for each in exporter.problems(PLACE) if each.code != "NoTargetPort"]
    assert problem == Reported(code, "west.db.shop.mesh.internal and 1 more")
