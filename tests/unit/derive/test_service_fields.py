"""`publishNotReadyAddresses` and `ipFamilies` mean in other clusters what they mean in the Service's own."""

import pytest

from peerd.model.address import IPFamilies, WorkloadStatus, ip_text
from peerd.model.changes import IstiodChange
from peerd.model.generated import IstiodFlags
from peerd.model.mode import RunMode
from tests.support.builders import kube_objects
from tests.support.reported import Reported
from tests.support.rigs.clusters import Cluster, pod, put, remote_gateway, service, system
from tests.unit.derive.builders import GLOBAL, GLOBAL_ONLY, LOCAL, NAME, east, linked, waypoint, west

UNREADY = pod("starting", "reviews", "10.5.0.9", ready=False)
PLACE = "Service/shop/reviews"
SAFE = IstiodChange(IstiodFlags(True))


def dual_stack(*ips):
    tree = kube_objects.pod("dual", "reviews", ips[0])
    tree["status"]["podIPs"] = [{"ip": ip} for ip in ips]
    return put("Pod", tree)


def behind_gateway(cluster):
    places = cluster.gateway_endpoints["shop/reviews:80"].places
    return [ip_text(each.address) for place in places for each in place.endpoints]


def near(exporter, *objects, **settings):
    """Return a cluster on west's network that imports from it."""
    link = remote_gateway("west", "west", "192.0.2.7")
    return linked(Cluster("near", [system("west"), link, *objects], **settings), exporter)


@pytest.mark.parametrize(("publishes", "pods"), [(False, ["10.5.0.1"]), (True, ["10.5.0.1", "10.5.0.9"])])
def test_peers_and_the_gateway_count_unready_pods_only_if_the_service_publishes_them(publishes, pods):
    exporter = west(UNREADY, pods=1, publishNotReadyAddresses=publishes)
    assert behind_gateway(exporter) == pods
    assert [each.capacity for each in linked(east(), exporter).workloads_of(NAME)] == [len(pods)]


def test_in_one_network_an_unready_pod_serves_only_the_service_that_publishes_it():
    members = service("members", GLOBAL, selector={"app": "reviews"}, publishNotReadyAddresses=True)
    importer = near(west(members, UNREADY, pods=0))
    assert [each.status for each in importer.workloads_of("shop/members.shop.mesh.internal")] == [
        WorkloadStatus.HEALTHY
    ]
    assert importer.workloads_of(NAME) == []


def test_unready_pods_behind_a_waypoint_are_not_offered():
    labels = GLOBAL | {"istio.io/use-waypoint": "wp"}
    objects = [waypoint(), service("wp", ports=[15008]), pod("wp", "wp", "10.5.1.1"), UNREADY]
    exporter = west(*objects, labels=labels, pods=1, publishNotReadyAddresses=True)
    assert [each.healthy for each in exporter.exports["shop/reviews"].capacity] == [1]


@pytest.mark.parametrize(
    ("families", "address", "kept"),
    [
        (["IPv4"], "10.5.0.1", IPFamilies.IPV4_ONLY),
        (["IPv6"], "fd00::1", IPFamilies.IPV6_ONLY),
    ],
)
@pytest.mark.parametrize("ips", [("10.5.0.1", "fd00::1"), ("fd00::1", "10.5.0.1")])
def test_a_single_stack_service_is_called_on_its_family(families, address, kept, ips):
    exporter = west(dual_stack(*ips), pods=0, ipFamilies=families)
    assert behind_gateway(exporter) == [address]
    assert exporter.service(NAME).ip_families is kept
    both = near(exporter, service("reviews", GLOBAL_ONLY, ipFamilies=["IPv4", "IPv6"]))
    assert both.service(NAME).ip_families is both.service(LOCAL).ip_families is kept
    generated = near(exporter, SAFE, mode=RunMode.ADDON).generated
    assert [each.address for key, each in generated.items() if key.startswith("Workload")] == [address]


def test_callers_behind_a_gateway_may_have_the_other_family():
    exporter = west(ipFamilies=["IPv4"])
    importer = near(exporter)
    importer.apply([system("east")])
    assert importer.service(NAME).ip_families is IPFamilies.AUTOMATIC
    importer = linked(east(service("reviews", GLOBAL, ipFamilies=["IPv6"])), exporter)
    assert importer.service(NAME).ip_families is IPFamilies.IPV6_ONLY
    assert importer.problems(PLACE) == []


@pytest.mark.provokes("IPFamilyConflict")
def test_two_families_in_one_network_are_a_conflict_that_our_service_wins():
    exporter = west(ipFamilies=["IPv4"], created="2020-01-01T00:00:00Z")
    importer = near(exporter, service("reviews", GLOBAL, ipFamilies=["IPv6"]))
    assert importer.service(NAME).ip_families is IPFamilies.IPV6_ONLY
    assert Reported("IPFamilyConflict", "west") in importer.problems(PLACE)


@pytest.mark.provokes("UnreadyPodsSkipped", "IpFamilyIgnored")
@pytest.mark.parametrize("mode", [RunMode.STANDALONE, RunMode.ADDON])
def test_fields_that_a_service_entry_lacks_are_told_with_an_istiod(mode):
    reviews = service("reviews", GLOBAL, ipFamilies=["IPv4"], publishNotReadyAddresses=True)
    cluster = Cluster("west", [system("west"), SAFE, reviews, UNREADY], mode=mode)

    def fields():
        return sorted(each.field for each in cluster.diagnostics.values() if each.object == PLACE)

    assert fields() == (["spec.publishNotReadyAddresses"] if mode.has_istiod else [])
    cluster.apply([dual_stack("10.5.0.1", "fd00::1")])
    assert ("spec.ipFamilies" in fields()) == mode.has_istiod
