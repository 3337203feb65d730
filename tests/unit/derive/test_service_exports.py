"""The effects of a ServiceExport (KEP-1645): a global service, one more name, and reports of problems."""

import msgspec
import pytest

from peerd.model.address import ip_text
from peerd.model.kube.core import ServicePort
from peerd.model.mode import RunMode
from tests.support.reported import Reported
from tests.support.rigs.clusters import Cluster, gone, namespace, pod, remote_gateway, service, system
from tests.unit.derive.builders import GLOBAL, NAME, manifest

EXPORTED = "shop/reviews.shop.svc.clusterset.local"
EXPORT = manifest("ServiceExport", "reviews")
PLACE = "ServiceExport/shop/reviews"
LINK = remote_gateway("west", "west", "192.0.2.7")
LOCAL_POD, REMOTE_POD = pod("e", "reviews", "10.1.0.1"), pod("w", "reviews", "10.2.0.1")


def cluster(name, *objects, **settings):
    return Cluster(name, [system(name), *objects], **settings)


def linked(*own, west, **settings):
    east = cluster("east", LINK, *own, **settings)
    east.pull("west", cluster("west", *west))
    return east


def clusters_behind(east, name):
    return {workload.cluster_id for workload in east.workloads_of(name)}


def ports(east, name):
    return [port.service_port for port in east.service(name).ports]


def test_a_service_export_works_like_the_label_and_adds_a_name():
    east = cluster("east", service("reviews"), LOCAL_POD)
    assert not east.exports
    east.apply([EXPORT])
    export = east.exports["shop/reviews"]
    assert export.global_host == "reviews.shop.mesh.internal"
    assert export.aliases == ("reviews.shop.svc.clusterset.local",)
    assert clusters_behind(east, NAME) == clusters_behind(east, EXPORTED) == {"east"}
    assert east.service(EXPORTED).addresses
    assert east.problems(PLACE) == []
    east.apply([gone("ServiceExport", "shop", "reviews")])
    assert not east.exports
    assert EXPORTED not in east.addresses


def test_only_clusters_with_a_service_export_serve_its_name():
    """The standard requires this. The global name still leads to all clusters."""
    east = linked(service("reviews", GLOBAL), LOCAL_POD, west=[service("reviews"), EXPORT, REMOTE_POD])
    assert east.exports["shop/reviews"].aliases == ()
    assert clusters_behind(east, NAME) == {"east", "west"}
    assert clusters_behind(east, EXPORTED) == {"west"}
    east.apply([EXPORT])
    assert clusters_behind(east, EXPORTED) == {"east", "west"}
    assert "reviews.shop.svc.clusterset.local:80" in east.gateway_clusters


def with_ports(created, **numbers):
    change = service("reviews", created=created)
    named = tuple(ServicePort(port=number, name=name) for name, number in numbers.items())
    spec = msgspec.structs.replace(change.object.spec, ports=named)
    return msgspec.structs.replace(change, object=msgspec.structs.replace(change.object, spec=spec))


def test_the_name_has_the_ports_of_all_clusters_and_the_oldest_wins_a_conflict():
    in_west = with_ports("2026-02-01T00:00:00Z", http=8080, admin=9000)
    east = linked(with_ports("2026-01-01T00:00:00Z", http=80), EXPORT, west=[in_west, EXPORT, REMOTE_POD])
    assert ports(east, NAME) == ports(east, EXPORTED) == [80, 9000]
    (workload,) = east.workloads_of(EXPORTED)
    (offered,) = [entry.ports for entry in workload.services if entry.service == EXPORTED]
    assert [port.service_port for port in offered] == [9000]
    assert east.problems(PLACE) == [
        Reported("DefinitionsDiffer", " 80/TCP in cluster east", "8080/TCP, 9000/TCP")
    ]


def test_a_headless_service_in_one_cluster_is_a_conflict_only_for_service_exports():
    """Clusters that export the Service with the scope label report no conflict."""
    headless = service("reviews", GLOBAL, clusterIP="None", created="2026-02-01T00:00:00Z")
    east = linked(service("reviews", GLOBAL), pod("a", "reviews", "10.5.0.8"), west=[headless])
    assert east.problems("Service/shop/reviews") == []
    east.apply([EXPORT])
    east.pull("west", cluster("west", headless, EXPORT))
    assert east.problems(PLACE) == [Reported("DefinitionsDiffer", "no cluster IP in cluster west")]


@pytest.mark.provokes("NoService", "InvalidServiceType", "ExportOverruled", "ExportWithoutTcpPort")
@pytest.mark.parametrize(
    ("objects", "reason"),
    [
        ([], "NoService"),
        ([service("reviews", type="ExternalName")], "InvalidServiceType"),
        ([service("reviews", {"solo.io/service-scope": "cluster"})], "ExportOverruled"),
        ([service("reviews", ports=())], "ExportWithoutTcpPort"),
    ],
)
def test_the_reason_why_nothing_is_exported_is_reported_on_the_service_export(objects, reason):
    east = cluster("east", EXPORT, *objects)
    assert east.codes(PLACE) == [reason]
    assert not east.exports
    east.apply([service("reviews")])
    assert east.problems(PLACE) == []
    assert "shop/reviews" in east.exports


@pytest.mark.provokes("ExportOfHeadless", "SessionAffinityIgnored", "NotCopiedToImports")
def test_settings_without_an_effect_are_reported():
    affinity = {"sessionAffinity": "ClientIP", "sessionAffinityConfig": {"clientIP": {"timeoutSeconds": 10}}}
    labelled = manifest("ServiceExport", "reviews", {"exportedLabels": {"team": "blue"}})
    east = cluster("east", service("reviews", clusterIP="None", **affinity), labelled)
    assert east.codes(PLACE) == ["ExportOfHeadless", "NotCopiedToImports", "SessionAffinityIgnored"]
    export = east.exports["shop/reviews"]
    assert (export.headless, export.affinity_seconds) == (True, 10)


@pytest.mark.parametrize(("api_server", "first"), [("10.96.0.1", "240."), ("fd00:96::1", "fdf0:")])
def test_each_cluster_with_the_namespace_has_a_service_import(api_server, first):
    """The ServiceImport has the address of the clusterset.local name, in the IP family that all Pods have."""

    def service_import():
        return east.generated.get("ServiceImport/shop/reviews")

    kubernetes = service("kubernetes", namespace="default", clusterIP=api_server)
    exported = [service("reviews"), EXPORT, REMOTE_POD]
    east = linked(kubernetes, west=exported, mode=RunMode.STANDALONE)
    assert service_import() is None
    east.apply([namespace("shop")])
    (address,) = service_import().addresses
    assert address.startswith(first)
    assert address in [ip_text(each.address) for each in east.service(EXPORTED).addresses]
    assert service_import().clusters == ("west",)
    east.apply([service("reviews", clusterIP="None", created="2025-01-01T00:00:00Z"), EXPORT])
    assert (service_import().headless, service_import().addresses) == (True, ())
    assert service_import().clusters == ("east", "west")


def test_service_exports_can_be_switched_off():
    """Another program can then serve the clusterset.local names, even those that a peer exports."""
    missing = manifest("ServiceExport", "missing")
    exported = [service("reviews"), EXPORT, REMOTE_POD]
    east = linked(service("reviews"), missing, EXPORT, west=exported, service_exports=False)
    assert not east.exports
    assert east.problems("ServiceExport/shop/missing") == []
    assert NAME in east.addresses
    assert EXPORTED not in east.addresses
