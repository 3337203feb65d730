"""Which clusters `export-to` and `importers` admit, and what objects say if that cannot be enforced."""

import pytest

from peerd.limits import LISTED_CLUSTERS
from peerd.model.audience import Audience, KnownCluster
from peerd.model.changes import ObjectChange, PeerChange, TrustChange
from peerd.model.diagnostic import Level
from peerd.model.federation import Freshness, PeerInfo, PeerView, Trust
from peerd.model.keys import EXPORT_TO, IMPORTERS
from peerd.sources.malformed import file_may_restrict
from peerd.sources.manifests import parse
from tests.support.builders import kube_objects
from tests.support.builders.audiences import GLOBAL, exported, key_of, link, shop, system
from tests.support.builders.kube_objects import kube_object
from tests.support.builders.neighbours import waypoint_manifests
from tests.support.oracles.golden import changes
from tests.support.reported import Reported
from tests.support.rigs.clusters import Cluster, namespace, pod, put, service, sidecar

PAY = "Service/shop/pay"


def west(*objects, **settings):
    pay = pod("pay-0", "pay", "10.5.9.9")
    return Cluster("west", [system(), link("east"), link("north"), pay, *objects], **settings)


def gets(cluster, name="shop/pay"):
    audience = cluster.exports[name].audience
    return "everybody" if audience is None else list(audience.names)


@pytest.mark.parametrize(
    ("of_namespace", "of_service", "expected"),
    [
        (None, None, "everybody"),
        (None, "east", ["east"]),
        (None, " north ,\n east,east, ", ["east", "north"]),
        *((None, f"east{between}north\n", ["east", "north"]) for between in (" ", "\r\n", "; ")),
        (None, "east,west", ["east"]),
        (None, "none", []),
        ("east", None, ["east"]),
        ("east", "north", ["north"]),
        ("east", "*", "everybody"),
    ],
)
def test_the_annotation_of_a_service_wins_over_that_of_its_namespace(of_namespace, of_service, expected):
    cluster = west(shop(of_namespace), exported("pay", of_service))
    assert (gets(cluster), cluster.problems(PAY)) == (expected, [])


def entry(annotations=None, labels=GLOBAL):
    spec = {
        "hosts": ["db.example.org"],
        "ports": [{"number": 5432, "name": "sql", "protocol": "TCP"}],
        "resolution": "STATIC",
        "endpoints": [{"address": "10.9.0.1"}],
    }
    tree = kube_object("ServiceEntry", "db", "shop", labels=labels, annotations=annotations, spec=spec)
    return put("ServiceEntry", tree)


def test_a_service_entry_has_its_own_list_or_that_of_its_namespace():
    assert gets(west(shop("east"), entry()), "shop/db") == ["east"]
    assert gets(west(shop("east"), entry({EXPORT_TO.name: "north"})), "shop/db") == ["north"]
    assert gets(west(entry({"peering.peerd.io/exportTo": "north"})), "shop/db") == []


TOO_MANY = ",".join(["east", *map(str, range(LISTED_CLUSTERS.value))])
VALUES = [
    "",
    " , ",
    "[east]",
    "east,*",
    "east,none",
    f"east={'a' * 64}",
    TOO_MANY,
]
KEYS = [
    *(
        f"{start}export-to"
        for start in ("", "solo.io/", "peering/", "peerd.io/", "peering.peerd.io.", "istio.io/")
    ),
    *(
        f"peering.peerd.io/{end}"
        for end in ("exportTo", "export-only-to", "exports", "exprt-too", "importers")
    ),
]
MISTAKES = [
    *({"annotations": {EXPORT_TO.name: value}} for value in VALUES),
    *({"annotations": {key: "east"}} for key in KEYS),
    {"labels": {EXPORT_TO.name: "east"}},
]


@pytest.mark.parametrize("metadata", MISTAKES, ids=lambda each: str(each)[:70])
def test_a_mistake_exports_to_nobody_and_leaves_the_name_to_our_own_callers(metadata):
    labels = GLOBAL | metadata.get("labels", {})
    own = west(service("pay", labels, annotations=metadata.get("annotations")))
    inherited = west(put("Namespace", kube_object("Namespace", "shop", **metadata)), exported("pay"))
    for cluster in (own, inherited):
        assert gets(cluster) == []
        assert cluster.codes(PAY) == ["UnreadableRestriction"]
        assert cluster.service("shop/pay.shop.mesh.internal")
    assert len(inherited.problems("Namespace/shop")) == 1


def test_the_annotation_on_a_service_export_exports_to_nobody():
    annotations = {EXPORT_TO.name: "east", "peering.peerd.io/failover": "east"}
    export = put("ServiceExport", kube_object("ServiceExport", "pay", "shop", annotations=annotations))
    cluster = west(service("pay"), export)
    assert gets(cluster) == []
    assert cluster.codes(PAY) == ["UnreadableRestriction"]
    assert cluster.codes("ServiceExport/shop/pay") == ["KeyOnWrongKind"] * 2
    cluster.apply([service("pay", annotations={EXPORT_TO.name: "north"})])
    assert gets(cluster) == ["north"]


def test_the_system_namespace_says_that_its_list_is_no_default():
    cluster = west(
        put("Namespace", kube_object("Namespace", "istio-system", annotations={EXPORT_TO.name: "east"}))
    )
    assert list(cluster.diagnostics.values()) == [Reported("KeyOnWrongKind", "the Namespace of each service")]


@pytest.mark.parametrize("key", ["peering.peerd.io/exportTo", "peering.peerd.io.export-to"])
def test_peerd_does_not_start_without_an_unreadable_file_that_has_a_misspelt_list(key):
    assert file_may_restrict(f"apiVersion: v1\nkind: Namespace\nmetadata: {{annotations: {{{key}: [".encode())


def test_istios_export_to_is_another_annotation():
    assert (
        gets(west(service("pay", GLOBAL, annotations={"networking.istio.io/exportTo": "*"}))) == "everybody"
    )


@pytest.mark.parametrize(
    "rest",
    [
        *(f"  annotations:\n    KEY: {value}" for value in ("[east, north]", "", "true", "{east: yes}")),
        "annotations:\n  KEY: east",
        "  annotations:\n  KEY: east",
        "  annotation:\n    KEY: east",
        "  annotations:\n  - KEY: east",
        "  annotations:\n    KEY=east",
        "  annotations:\n    KEY: east\n  annotations:\n    team: a",
        "  annotations:\n    KEY: east\n    KEY: '*'",
        "  annotations:\n    team:\n      KEY: east",
        "  labels:\n    annotations:\n      KEY: east",
        "  labels: {year: 2026}\n  annotations:\n    KEY: east",
        "spec:\n  annotations:\n    KEY: east",
    ],
)
def test_a_mistake_in_a_file_exports_to_nobody(rest):
    text = f"apiVersion: v1\nkind: Namespace\nmetadata:\n  name: shop\n{rest}\n".replace(
        "KEY", EXPORT_TO.name
    )
    objects = parse("shop.yaml", text.encode(), 0).objects
    cluster = west(*(ObjectChange(*key, each) for key, each in objects.items()), exported("pay"))
    assert gets(cluster) == []
    assert {each.code for each in cluster.diagnostics.values() if each.object == PAY} == {
        "UnreadableRestriction"
    }
    assert file_may_restrict(f"{text}\t[".encode()), "peerd does not start without this file"


def test_a_service_waits_for_its_namespace_if_the_source_has_all_of_them():
    cluster = west(exported("pay"), has_namespaces=True)
    assert gets(cluster) == []
    cluster.apply([shop()])
    assert gets(cluster) == "everybody"


@pytest.mark.provokes("ExportToNotGlobal")
def test_the_annotation_alone_makes_nothing_global():
    cluster = west(
        service("pay", annotations={EXPORT_TO.name: "east"}), entry({EXPORT_TO.name: "east"}, labels=None)
    )
    assert cluster.exports == {}
    for place in (PAY, "ServiceEntry/shop/db"):
        assert cluster.codes(place) == ["ExportToNotGlobal"]


@pytest.mark.provokes("ClusterNotImporter", "ClusterNotLinked", "ClusterNotPinned", "ClusterSharesCa")
@pytest.mark.parametrize(
    ("objects", "problem"),
    [
        ([], Reported("ClusterNotLinked", "south")),
        ([link("south", ca="")], Reported("ClusterNotPinned", "south")),
        ([link("south", automatic=True)], Reported("ClusterNotPinned", "south")),
        ([link("south", labelled=False)], Reported("ClusterNotLinked", "south")),
        ([link("south", ca="north")], Reported("ClusterSharesCa", "south (like north)")),
        (
            [link("south"), link("twin", ca="south", automatic=True)],
            Reported("ClusterSharesCa", "south (like twin)"),
        ),
        ([link("south"), system("east,north")], Reported("ClusterNotImporter", "south")),
    ],
)
def test_a_cluster_that_cannot_be_verified_is_left_out_and_the_others_stay(objects, problem):
    cluster = west(exported("pay", "east,south"), *objects)
    assert gets(cluster) == ["east"]
    (reported,) = cluster.problems(PAY)
    assert (reported.severity, reported.field) == (Level.ERROR, EXPORT_TO.field)
    assert reported == problem


def test_a_cluster_cannot_hide_a_shared_ca_by_saying_that_it_is_us():
    twin = link("twin", ca="east", labelled=False)
    view = PeerView(twin.key, PeerInfo("west", "twin-net", "cluster.local", "lineage"), Freshness.FRESH)
    assert gets(west(twin, PeerChange(twin.key, view), exported("pay", "east"))) == []


def test_clusters_that_share_a_ca_can_be_chosen_together():
    assert gets(west(link("south", ca="north"), exported("pay", "north,south"))) == ["north", "south"]


def test_a_cluster_without_a_link_is_pinned_in_the_list_of_importers():
    cluster = west(system(f"*, south={key_of('south').upper()}"), exported("pay", "south"))
    assert cluster.exports["shop/pay"].audience == Audience((KnownCluster("south", key_of("south")),))
    assert cluster.importers == {}


@pytest.mark.provokes("UnpinnedMayCall", "SameNetworkMayCall")
@pytest.mark.parametrize(
    ("other", "warning"),
    [(link("south", ca=""), "UnpinnedMayCall"), (link("south", network="west-net"), "SameNetworkMayCall")],
)
def test_a_cluster_that_the_gateway_may_not_stop_is_named(other, warning):
    cluster = west(other, exported("pay", "east"), system("east"))
    assert gets(cluster) == ["east"]
    for place in (PAY, "Namespace/istio-system"):
        assert cluster.problems(place) == [Reported(warning, "south")]


@pytest.mark.parametrize(
    ("objects", "admitted"),
    [([], True), ([link("south", ca="west")], False), ([link("south", ca="")], False)],
)
def test_our_own_ca_passes_the_gateway_unless_another_cluster_may_have_it(objects, admitted):
    cluster = west(TrustChange(Trust(), key_of("west")), exported("pay", "east"), *objects)
    issuers = cluster.gateway_clusters["chosen/pay.shop.mesh.internal:80"].audience.issuers
    assert set(issuers) == {key_of("east"), *([key_of("west")] if admitted else [])}


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        ("east", ["east"]),
        ("none", []),
        ("east,south=abc", []),
        (f"south={'a' * 64},north", ["north", "south"]),
    ],
)
def test_the_list_of_importers(value, expected):
    assert list(west(system(value)).importers[""].names) == expected


def test_importers_are_listed_only_on_the_system_namespace():
    cluster = west(put("Namespace", kube_object("Namespace", "shop", annotations={IMPORTERS.name: "east"})))
    assert cluster.importers == {}


def gateway_for_sidecars():
    listeners = [
        {"name": "mesh", "port": 15008, "protocol": "HBONE"},
        {"name": "tls", "port": 15443, "protocol": "TLS", "tls": {"mode": "Passthrough"}},
    ]
    spec = {"gatewayClassName": "istio-eastwest", "listeners": listeners}
    return put("Gateway", kube_object("Gateway", "eastwest", "istio-system", spec=spec))


def test_every_way_through_the_gateway_has_the_audience():
    """The ways are the global name, the ordinary name, an alias, and the port for sidecars."""
    alias = put("ServiceExport", kube_object("ServiceExport", "pay", "shop"))
    pods = pod("pay-1", "pay", "10.0.0.1"), sidecar("pay-2", "pay", "10.0.0.2")
    cluster = west(gateway_for_sidecars(), exported("pay"), alias, *pods)
    open_ways = set(cluster.gateway_clusters)
    assert {"pay.shop.svc.clusterset.local:80", "sidecars/outbound_.80_._.pay.shop.mesh.internal"} < open_ways

    cluster.apply([exported("pay", "east")])

    assert set(cluster.gateway_clusters) == {f"chosen/{way}" for way in open_ways if "sidecars" not in way}
    assert {each.audience.names for each in cluster.gateway_clusters.values()} == {("east",)}
    assert cluster.exports["shop/pay"].sidecars == ()
    assert Reported("Sidecars", "cannot enforce export-to") in cluster.problems(PAY)


@pytest.mark.provokes("SidecarPortClosed", "SidecarPortAdmitsAll")
def test_a_list_of_importers_closes_the_port_for_sidecars_until_the_operator_opens_it():
    cluster = west(gateway_for_sidecars(), exported("pay"), sidecar("pay-2", "pay", "10.0.0.2"))
    for value, is_open in (("", False), ("open", True), ("opne", False)):
        cluster.apply([system("east", {"peering.peerd.io/sidecar-port": value})])
        assert any(name.startswith("sidecars/") for name in cluster.gateway_clusters) == is_open
        assert bool(cluster.exports["shop/pay"].sidecars) == is_open
        code = "SidecarPortAdmitsAll" if is_open else "SidecarPortClosed"
        assert code in cluster.codes("Namespace/istio-system")


def test_the_names_of_a_cluster_and_of_a_pod_have_the_audience():
    annotations = {EXPORT_TO.name: "east,south", "peering.peerd.io/cluster-names": "true"}
    tree = kube_objects.pod("pay-0", "pay", "10.0.0.1")
    tree["spec"] |= {"hostname": "pay-0", "subdomain": "pay"}
    cluster = west(service("pay", GLOBAL, annotations=annotations, clusterIP="None"), put("Pod", tree))
    hosts = {f"chosen/{name}.shop.mesh.internal:80" for name in ("pay", "west.pay", "pay-0.west.pay")}
    assert hosts <= cluster.gateway_clusters.keys()
    assert {each.audience.names for each in cluster.gateway_clusters.values()} == {("east",)}
    assert (list(cluster.exports), cluster.segment_flat_exports) == (["shop/pay"], {})
    assert [each.object for each in cluster.diagnostics.values()] == [PAY]


@pytest.mark.provokes("ExportToBypassed")
def test_a_wider_export_with_the_same_pods_is_a_way_round():
    metrics = {"selector": {"app": "pay"}}
    cluster = west(exported("pay", "east"), exported("metrics", **metrics), pod("pay-1", "pay", "10.0.0.1"))
    assert cluster.problems(PAY) == [Reported("ExportToBypassed", "shop/metrics", "the Pods that")]
    assert (gets(cluster, "shop/metrics"), cluster.problems("Service/shop/metrics")) == ("everybody", [])

    for change, is_open in (
        (exported("metrics", "east,north", **metrics), True),
        (exported("metrics", "east", **metrics), False),
        (exported("metrics"), False),
        (service("metrics", **metrics), False),
        (exported("metrics", **metrics), True),
        (system("east"), False),
    ):
        cluster.apply([change])
        assert bool(cluster.problems(PAY)) == is_open, change


USES = {"istio.io/use-waypoint": "waypoint"}


@pytest.mark.parametrize(
    ("objects", "wider"),
    [
        ([exported("pay", "east", USES), exported("web", None, USES)], "shop/web"),
        ([exported("pay", "east", USES), namespace("shop", GLOBAL)], "shop/waypoint"),
        (
            [
                exported("pay", "east"),
                exported("web", None, USES),
                service("b", USES, selector={"app": "pay"}),
            ],
            "shop/web",
        ),
        ([exported("pay", "east", USES), exported("web")], None),
        ([exported("pay", "east"), exported("web", None, USES)], None),
    ],
)
def test_a_wider_export_with_the_same_waypoint_is_a_way_round(objects, wider):
    waypoint = changes(waypoint_manifests("waypoint", "10.0.0.9").encode())
    cluster = west(*waypoint, pod("pay-1", "pay", "10.0.0.1"), *objects)
    assert cluster.problems(PAY) == ([Reported("ExportToBypassed", wider, "the waypoint")] if wider else [])


def test_other_services_and_their_pods_cause_no_work_for_a_restricted_one():
    def work(*objects):
        cluster = west(exported("web"), pod("pay-1", "pay", "10.0.0.1"), *objects)
        before = cluster.world.transformations
        cluster.apply([pod("web-1", "web", "10.0.0.2")])
        return cluster.world.transformations - before

    assert work(exported("pay", "east")) == work(exported("pay"))
