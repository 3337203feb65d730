"""Where the annotations failover, weights and min-ready send calls, as a model of ztunnel sees it."""

from collections import Counter

import pytest

from peerd.limits import STEERED_CLUSTERS
from peerd.model.changes import ImportedWorkloadChange, PeerChange
from peerd.model.diagnostic import Level
from peerd.model.federation import Freshness, PeerView
from peerd.model.kube.meta import ObjectKey
from peerd.model.mode import RunMode
from peerd.model.routing import Affected, Reason
from peerd.model.steering import Steering
from peerd.observe.page import verdicts
from peerd.peering.core.resources import decode_federated_service, service_payload
from peerd.status.service_conditions import ROUTED
from tests.support.builders import kube_objects
from tests.support.oracles.ztunnel_choice import Client, Ztunnel
from tests.support.reported import Reported
from tests.support.rigs.clusters import Cluster, gone, node, put, remote_gateway, service, system
from tests.support.rigs.routing import (
    ADDRESSES,
    FAILING,
    GOOD,
    HOST,
    NAME,
    RECOVERING,
    SERVICE,
    Mesh,
    behind_waypoint,
    change,
    notes,
    percent,
    pods,
    reviews,
    scale,
    shop,
    steered,
)
from tests.unit.derive.builders import GLOBAL

LOCAL_HOST = "reviews.shop.svc.cluster.local"
CLUSTERS = ("east", "west", "north")
NETWORKS = pytest.mark.parametrize("flat", [False, True], ids=["gateways", "flat"])


def three(*, flat=False, mode=RunMode.STANDALONE, **annotations):
    """East, west and north have two Pods each. East's Service has the *annotations*."""
    return Mesh([*reviews("east"), steered(**annotations)], flat=flat, mode=mode)


# -- weights -------------------------------------------------------------------------------------------------


@NETWORKS
@pytest.mark.parametrize(("east", "west"), [(1, 1), (1, 40), (40, 1)])
def test_weights_give_shares_whatever_the_number_of_pods(flat, east, west):
    mesh = three(flat=flat, weights="east=90,west=10")
    scale(mesh, "east", east)
    scale(mesh, "west", west)
    assert percent(mesh) == {"east": 90, "west": 10}
    assert percent(mesh, LOCAL_HOST) == {"east": 100}
    assert not mesh.east.problems(SERVICE)


@NETWORKS
def test_the_share_of_a_dead_cluster_goes_to_the_others_and_then_to_those_without_weight(flat):
    mesh = three(flat=flat, weights="east=20,west=50,north=30")
    mesh.probed("west", FAILING)
    assert percent(mesh) == {"east": 40, "north": 60}
    assert mesh.east.affected == {"istio-system/west": Affected(moved=1)}
    mesh.east.apply([steered(weights="west=100")])
    assert percent(mesh) == {"east": 100}
    scale(mesh, "east", 0)
    assert percent(mesh) == {"north": 100}
    mesh.probed("west", GOOD)
    assert percent(mesh) == {"west": 100}


@NETWORKS
@pytest.mark.parametrize("probes", [True, False])
def test_a_cluster_that_does_not_let_us_import_loses_its_share(flat, probes):
    mesh = Mesh(
        [*reviews("east"), steered(weights="east=20,west=50,north=30")], flat=flat, probe_failover=probes
    )
    for name in () if probes else ADDRESSES:
        mesh.results(name, None)
    key = ObjectKey("istio-system", "west")
    view = PeerView(key, mesh.peers["west"].info, Freshness.FRESH, barred=True)
    mesh.east.apply([PeerChange(key, view)])
    assert percent(mesh) == {"east": 40, "north": 60}
    mesh.east.apply([gone("Service", "shop", "reviews")])
    assert percent(mesh) == {"north": 100}


@NETWORKS
def test_services_with_overlapping_pods_keep_their_own_shares(flat):
    def wide(**annotations):
        return service("wide", GLOBAL, selector={"app": "reviews"}, annotations=notes(**annotations))

    plain = service("plain", GLOBAL, selector={"app": "reviews"}, trafficDistribution="Any")
    east = [*reviews("east"), steered(weights="east=90,west=10"), wide(weights="east=25,north=75"), plain]
    mesh = Mesh(east, flat=flat, objects=lambda name: [*reviews(name), wide(), plain])
    assert percent(mesh) == {"east": 90, "west": 10}
    assert percent(mesh, "wide.shop.mesh.internal") == {"east": 25, "north": 75}
    assert percent(mesh, "plain.shop.mesh.internal") == {"east": 33, "west": 33, "north": 33}


def test_without_weight_our_pods_still_take_calls_to_a_named_port():
    port = {"port": 80, "targetPort": "web", "protocol": "TCP"}
    ours = pods("east", ports={"web": 9090})
    mesh = Mesh([*ours, steered(weights="east=0,west=100", spec={"ports": [port]})])
    plain = Mesh([*ours, steered(spec={"ports": [port]})])
    assert percent(mesh) == {"west": 100}
    assert {(each.workload.cluster_id, each.port) for each in mesh.targets(LOCAL_HOST)} == {("east", 9090)}
    # Peers call the global name, and our ztunnel finds the port in the Pod's entry for that name.
    for uid in ("east//Pod/shop/east-0", "east//Pod/shop/east-1"):
        assert mesh.east.addresses[uid] == plain.east.addresses[uid]
    assert mesh.east.gateway_endpoints == plain.east.gateway_endpoints


def test_a_copy_is_never_taken_for_its_pod():
    """The copy has no policies, so a ztunnel that took it for the callee would let everybody in."""
    mesh = three(weights="east=1,west=1")
    pod = mesh.east.addresses["east//Pod/shop/east-0"]
    (copy,) = (each for each in mesh.east.workloads_of(NAME) if each != pod and pod.uid in each.uid)
    assert Ztunnel([copy]).at(pod.network, pod.addresses[0]) is None
    assert copy.name != pod.name
    assert copy.node != pod.node


def test_weights_come_before_the_traffic_distribution_and_apply_to_a_name_that_is_taken_over():
    spec = {"trafficDistribution": "PreferClose"}
    takeover = {"solo.io/service-scope": "global-only"}
    mesh = Mesh([*reviews("east"), steered(takeover, weights="east=30,west=70", spec=spec)])
    here = mesh.east.addresses["east//Pod/shop/east-0"].locality
    for host in (HOST, LOCAL_HOST):
        assert percent(mesh, host, locality=here) == {"east": 30, "west": 70}


def test_one_of_many_pods_comes_and_the_others_are_not_sent_again():
    mesh = three(weights="east=90,west=10")
    many = [
        put("Pod", kube_objects.pod(f"p{n}", "reviews", f"10.7.{n // 200}.{n % 200}")) for n in range(606)
    ]
    mesh.east.apply(many[:600])
    sizes = []
    for each in many[600:]:
        mesh.east.apply([each])
        sizes.append(len(mesh.east.changed))
    assert sizes.count(2) >= 3
    assert percent(mesh) == {"east": 90, "west": 10}


# -- failover and min-ready ----------------------------------------------------------------------------------


@NETWORKS
def test_calls_follow_the_order_as_clusters_fail_and_return(flat):
    mesh = three(flat=flat, failover="north,east")
    assert percent(mesh) == {"east": 100}
    scale(mesh, "east", 0)
    scale(mesh, "west", 4)
    for health, cluster in ((GOOD, "north"), (FAILING, "west"), (RECOVERING, "west"), (GOOD, "north")):
        mesh.probed("north", health)
        assert percent(mesh) == {cluster: 100}
    scale(mesh, "east", 1)
    assert percent(mesh) == {"east": 100}


def test_the_next_cluster_is_in_place_before_it_is_needed_and_no_pod_has_a_copy():
    mesh = three(failover="north,west")
    assert Counter(each.cluster_id for each in mesh.east.workloads_of(NAME)) == {"east": 2, "north": 1}


@NETWORKS
def test_a_cluster_with_too_few_pods_keeps_that_fraction_of_its_calls(flat):
    mesh = three(flat=flat, failover="west,north", min_ready="4")
    for east, west, north, expected in (
        (4, 9, 9, {"east": 100}),
        (3, 9, 9, {"east": 75, "west": 25}),
        (2, 2, 9, {"east": 50, "west": 25, "north": 25}),
        (2, 2, 0, {"east": 67, "west": 33}),
        (1, 0, 0, {"east": 100}),
    ):
        for name, ready in (("east", east), ("west", west), ("north", north)):
            mesh.peers.get(name, mesh.east).apply(pods(name, 10, ready=False, node="n"))
            scale(mesh, name, ready)
        assert percent(mesh) == expected


def test_min_ready_alone_keeps_the_traffic_distribution_until_too_few_pods_are_near():
    mesh = three(min_ready="2")
    assert percent(mesh) == {"east": 100}
    scale(mesh, "east", 1)
    assert percent(mesh) == {"east": 50, "west": 25, "north": 25}
    flat = three(flat=True, min_ready="3")
    assert percent(flat) == {"east": 33, "west": 33, "north": 33}


def test_a_weighted_cluster_with_too_few_pods_gives_to_the_others():
    mesh = three(weights="east=90,west=10", failover="north", min_ready="2")
    scale(mesh, "east", 1)
    assert percent(mesh) == {"east": 45, "west": 55}
    scale(mesh, "west", 1)
    assert percent(mesh) == {"east": 45, "west": 5, "north": 50}


@NETWORKS
@pytest.mark.parametrize(
    ("annotations", "drained", "expected"),
    [
        ({"weights": "west=50,north=50"}, "60", {"west": 20, "north": 80}),
        ({"weights": "west=50,north=50"}, "100", {"north": 100}),
        ({"failover": "west,north"}, "60", {"west": 40, "north": 60}),
        ({"failover": "west,north"}, "100", {"north": 100}),
    ],
)
def test_draining_takes_its_percentage_of_a_clusters_share(flat, annotations, drained, expected):
    mesh = Mesh([shop(**annotations)], flat=flat)
    mesh.link("west", ADDRESSES["west"], annotations={"solo.io/draining-weight": drained})
    assert percent(mesh) == expected
    mesh.probed("north", FAILING)
    assert percent(mesh) == {"west": 100}


@NETWORKS
def test_a_port_that_only_a_waiting_cluster_has_keeps_its_endpoints(flat):
    mesh = Mesh([shop(failover="north")], flat=flat)
    change(mesh, "west", service("reviews", GLOBAL, ports=(80, 81), created="2020-01-01T00:00:00Z"))
    assert percent(mesh) == {"north": 100}
    caller = Client(network=mesh.network("east"), cluster="east")
    targets = Ztunnel(mesh.east.addresses.values()).request(caller, HOST, 81)
    assert {each.workload.cluster_id for each in targets} == {"west"}


def test_a_peer_whose_pods_have_not_arrived_replaces_nobody():
    mesh = Mesh([shop(failover="west")], flat=True)
    link = ObjectKey("istio-system", "west")
    mesh.east.apply([ImportedWorkloadChange(link, uid, None) for uid in mesh.peers["west"].flat_exports])
    assert percent(mesh) == {"north": 100}


@pytest.mark.provokes("NetworksUnnamed")
def test_a_peer_that_may_be_on_our_unnamed_network_replaces_nobody():
    mesh = Mesh([shop(failover="west")])
    mesh.east.apply([system(""), remote_gateway("west", "", ADDRESSES["west"])])
    change(mesh, "west", system(""))
    assert {each.cluster_id for each in mesh.east.workloads_of(NAME)} == {"north"}


# -- whose annotations count ---------------------------------------------------------------------------------


def test_the_service_wins_over_its_namespace_one_annotation_at_a_time():
    mesh = Mesh([*reviews("east"), shop(weights="west=1", min_ready="4"), steered(weights="north=1")])
    assert percent(mesh) == {"north": 57, "east": 29, "west": 14}
    mesh.east.apply([steered(weights="none", min_ready="none")])
    assert percent(mesh) == {"east": 100}


def test_a_global_service_entry_can_have_the_annotations_too():
    spec = {
        "hosts": ["reviews.example"],
        "ports": [{"number": 80, "name": "http", "protocol": "HTTP"}],
        "resolution": "STATIC",
        "workloadSelector": {"labels": {"app": "reviews"}},
    }
    annotations = notes(weights="east=30,west=70")
    entry = kube_objects.kube_object(
        "ServiceEntry", "reviews", "shop", labels=GLOBAL, annotations=annotations, spec=spec
    )
    mesh = Mesh([*pods("east"), put("ServiceEntry", entry)])
    assert percent(mesh) == {"east": 30, "west": 70}
    assert mesh.east.exports["shop/reviews"].steering == Steering(weights=(("east", 30), ("west", 70)))


def test_a_caller_without_annotations_follows_the_oldest_service_that_has_some():
    mesh = Mesh()
    change(mesh, "west", steered(weights="west=80,north=20"))
    assert percent(mesh) == {"west": 80, "north": 20}
    change(mesh, "north", shop(failover="north"), service("reviews", GLOBAL, created="2020-01-01T00:00:00Z"))
    assert percent(mesh) == {"north": 100}
    assert mesh.shown().steered_by == "north"
    mesh.east.apply([shop(failover="west")])
    assert percent(mesh) == {"west": 100}
    mesh.east.apply([shop(allow_steering="false")])
    assert percent(mesh) == {"west": 50, "north": 50}


@NETWORKS
@pytest.mark.parametrize("annotations", [{"weights": "west=1"}, {"min_ready": "9999", "failover": "west"}])
def test_a_peer_takes_no_calls_from_our_ready_pods(flat, annotations):
    mesh = three(flat=flat)
    before = dict(mesh.east.addresses)
    change(mesh, "west", steered(**annotations))
    assert mesh.east.addresses == before


def test_a_peer_steers_among_the_others_once_we_have_no_ready_pod():
    mesh = three()
    change(mesh, "west", steered(weights="east=50,west=40,north=10"))
    scale(mesh, "east", 0)
    assert percent(mesh) == {"west": 80, "north": 20}


@pytest.mark.parametrize(
    ("on_service", "on_namespace", "on_link", "is_allowed"),
    [
        ("true", "", "", True),
        ("", "true", "", True),
        ("", "", "true", True),
        ("false", "true", "true", False),
        ("", "false", "true", False),
        ("yes", "", "", False),
    ],
)
def test_our_service_namespace_or_link_may_allow_it(on_service, on_namespace, on_link, is_allowed):
    mesh = three(allow_steering=on_service)
    mesh.east.apply([shop(allow_steering=on_namespace)])
    mesh.link("west", ADDRESSES["west"], annotations=notes(allow_steering=on_link))
    change(mesh, "west", steered(weights="east=25,west=75"))
    assert percent(mesh) == ({"east": 25, "west": 75} if is_allowed else {"east": 100})


def test_a_link_allows_only_its_own_peer():
    mesh = three()
    mesh.link("west", ADDRESSES["west"], annotations=notes(allow_steering="true"))
    change(mesh, "north", steered(weights="north=1"))
    assert percent(mesh) == {"east": 100}


# -- mistakes and limits -------------------------------------------------------------------------------------


@pytest.mark.provokes("SteeringNamesUnlinked", "SingleWeight", "WeightsNameUnlinked")
@pytest.mark.parametrize(
    ("annotations", "told"),
    [
        ({"weights": "east,west"}, Reported("InvalidKeyValue", "CLUSTER=WEIGHT")),
        ({"weights": "east=90"}, Reported("SingleWeight", "90")),
        ({"weights": "west=10%"}, Reported("InvalidKeyValue", "add up to 10")),
        ({"weights": "east=-1,west=10"}, Reported("InvalidKeyValue", "'-1'")),
        ({"weights": "east=0,west=0"}, Reported("InvalidKeyValue", "are 0")),
        ({"weights": "west=1,west=2"}, Reported("InvalidKeyValue", "'west' twice")),
        ({"weights": "West=1"}, Reported("WeightsNameUnlinked", "'West'")),
        ({"failover": "[west]"}, Reported("InvalidKeyValue", "cluster id")),
        ({"failover": ","}, Reported("InvalidKeyValue", "empty")),
        (
            {"failover": ",".join(f"c{n}" for n in range(STEERED_CLUSTERS.value + 1))},
            Reported("InvalidKeyValue", "more than 64"),
        ),
        ({"failover": "south"}, Reported("SteeringNamesUnlinked", "'south'")),
        ({"min_ready": "50%"}, Reported("InvalidKeyValue", "whole number")),
        ({"min_ready": "9" * 5000}, Reported("InvalidKeyValue", "whole number")),
        ({"allow_steering": "yes"}, Reported("InvalidKeyValue", "'yes'")),
    ],
)
def test_a_mistake_is_told_on_its_object_and_calls_go_on(annotations, told):
    for where, mistaken in ((SERVICE, steered(**annotations)), ("Namespace/shop", shop(**annotations))):
        mesh = Mesh([*reviews("east"), mistaken])
        assert mesh.east.problems(where) == [told]
        assert percent(mesh) == {"east": 100}
        scale(mesh, "east", 0)
        assert percent(mesh) == {"west": 50, "north": 50}


@pytest.mark.parametrize(
    "weights", ["east=90\nwest=10\n", "east=90 west=10", "east: 90; west: 10", "east = 90 %, west = 10 %"]
)
def test_weights_are_read_as_people_type_them(weights):
    mesh = three(weights=weights)
    assert (percent(mesh), mesh.east.problems(SERVICE)) == ({"east": 90, "west": 10}, [])


@pytest.mark.parametrize(("weights", "west"), [("West=9,north=1", 90), ("west=9,north=1,far=5", 90)])
def test_a_peers_weights_may_misspell_it_or_name_clusters_that_we_lack(weights, west):
    mesh = three()
    scale(mesh, "east", 0)
    change(mesh, "west", steered(weights=weights))
    assert percent(mesh) == {"west": west, "north": 100 - west}


@pytest.mark.parametrize(
    ("weights", "shares", "code"),
    [
        ("east=50,gone=50,north=0", {"east": 100}, "SteeringNamesUnlinked"),
        ("east=0,gone=50,west=40,north=10", {"west": 80, "north": 20}, "SteeringNamesUnlinked"),
        ("East=90,west=10", {"east": 90, "west": 10}, "WeightsNameUnlinked"),
    ],
)
def test_a_cluster_without_a_link_counts_as_dead_unless_it_may_be_ours(weights, shares, code):
    mesh = three(weights=weights)
    assert (percent(mesh), mesh.east.codes(SERVICE)) == (shares, [code])


@pytest.mark.provokes("NamespaceWeightsWin")
def test_an_order_that_loses_to_the_namespaces_weights_is_told_the_edit_that_works():
    mesh = Mesh([*reviews("east"), shop(weights="east=1,north=1"), steered(failover="west")])
    assert mesh.east.problems(SERVICE) == [Reported("NamespaceWeightsWin", "shop")]
    mesh.east.apply([steered(failover="west", weights="none")])
    assert (percent(mesh), mesh.east.codes(SERVICE)) == ({"east": 100}, [])


def test_a_peers_invalid_value_is_ignored_and_its_service_is_still_imported():
    exported = three(weights="east=9,west=1", failover="north").east.exports["shop/reviews"]
    assert decode_federated_service(service_payload(exported)) == exported
    imported = decode_federated_service(service_payload(exported).replace(b"east=9", b"east=x"))
    assert imported.steering == Steering(failover=("north",))


def test_spaces_per_cent_signs_and_a_last_comma_are_no_mistake():
    mesh = three(weights=" east = 90%,\n west=10 % , ")
    assert percent(mesh) == {"east": 90, "west": 10}


@pytest.mark.provokes("SteeringNotGlobal", "WeightWithoutService", "SteeringStaysOnNode")
def test_annotations_without_effect_are_told():
    alone = Cluster("east", [system("east"), node("n", "r", "z"), steered({}, failover="east")])
    assert alone.codes(SERVICE) == ["SteeringNotGlobal"]
    mesh = three(weights="east=1,west=1")
    change(mesh, "west", gone("Service", "shop", "reviews"))
    assert mesh.east.problems(SERVICE) == [Reported("WeightWithoutService", "'west'")]
    mesh.east.apply([steered(weights="north=1", spec={"internalTrafficPolicy": "Local"})])
    assert percent(mesh, node="n") == {"east": 100}
    assert mesh.east.codes(SERVICE) == ["SteeringStaysOnNode"]


def test_nothing_is_left_of_annotations_that_were_removed():
    mesh = three(weights="east=1,west=1")
    mesh.east.apply([steered()])
    assert mesh.east.addresses == three().east.addresses


# -- what users see ------------------------------------------------------------------------------------------


def test_status_and_page_show_shares_and_reasons():
    mesh = three(weights="east=90,west=10", min_ready="2")
    scale(mesh, "east", 1)
    state, message = mesh.conditions()[ROUTED]
    assert state == "True, AsUsual"
    assert message == (
        f"calls to {HOST} go to this cluster, west; this cluster has fewer ready Pods than min-ready and gets"
        " 45 %; west gets 55 %; north has no weight; the annotations in cluster east decide"
        ": peering.peerd.io/weights, peering.peerd.io/min-ready on Service shop/reviews"
    )
    assert [(each.cluster, each.percent, each.reason) for each in mesh.shown().clusters] == [
        ("east", 45, Reason.FEW_READY),
        ("north", 0, Reason.NO_WEIGHT),
        ("west", 55, Reason.SERVING),
    ]
    assert verdicts.served_name(mesh.shown())[0].severity is Level.OK
    mesh.east.apply([steered(weights="west=1")])
    assert mesh.conditions()[ROUTED][1].startswith(f"calls to {HOST} go to west;")


# -- waypoints and istiod ------------------------------------------------------------------------------------


@NETWORKS
def test_weights_reach_the_waypoints_of_other_clusters(flat):
    mesh = Mesh([shop(weights="west=80,north=20")], flat=flat, objects=behind_waypoint)
    assert percent(mesh) == {"west": 80, "north": 20}


@pytest.mark.provokes("SteeringBehindWaypoint")
def test_our_waypoint_keeps_calls_here_and_its_failover_waypoint_follows_the_weights():
    mesh = Mesh([*behind_waypoint("east"), shop(weights="west=80,north=20")], objects=behind_waypoint)
    assert not any("weighted" in name for name in mesh.east.addresses)
    assert "SteeringBehindWaypoint" in mesh.east.codes(SERVICE)
    mesh.east.apply(behind_waypoint("east", ready=False))
    assert percent(mesh) == {"west": 80, "north": 20}
