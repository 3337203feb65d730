"""A release that adds a port moves no call of the main port, and overrules no wish of the user."""

import pytest

from tests.support.rigs.addon import ORDINARY, Addon
from tests.support.rigs.clusters import service
from tests.support.rigs.routing import FAILING, HOST, SERVICE, Mesh, change, notes, routed_of
from tests.support.rigs.uneven_pods import ENTRY, METRICS, NEW, SHARED, WEB, members, mesh_in, percent

ADMIN = {"name": "http-admin", "port": 6060, "targetPort": "admin"}
OLD, WITH_METRICS, WITH_ADMIN = {"http": 8080}, {"http": 8080, "metrics": 9090}, {"http": 8080, "admin": 6060}
ANYWHERE = {"networking.istio.io/traffic-distribution": "Any"}
DEPLOYMENT = "ReplicaSet", "reviews"
both_modes = pytest.mark.parametrize("mode", [Mesh, Addon])
both_networks = pytest.mark.parametrize("flat", [False, True])


def app(cluster, old, new=0, *, ports=(WEB, METRICS), of_new=WITH_METRICS, annotations=None):
    own = service("reviews", SHARED, ports=ports, annotations=ANYWHERE | (annotations or {}))
    return [own, *members(cluster, "old", old, OLD), *members(cluster, "canary1", new, of_new)]


def drain(mesh, peer, weight):
    address = {"west": "198.51.100.20", "north": "198.51.100.30"}[peer]
    mesh.link(peer, address, annotations={"solo.io/draining-weight": str(weight)})


def selected(mesh):
    return dict(mesh.east.generated[ENTRY].selector)


@pytest.mark.parametrize(("ports", "of_new"), [((METRICS, WEB), WITH_METRICS), ((WEB, ADMIN), WITH_ADMIN)])
def test_a_canary_with_a_new_port_leaves_the_other_pods_in_the_global_name(ports, of_new):
    mesh = mesh_in(Addon, app("east", 9, 1, ports=ports, of_new=of_new), lambda to: app(to, 9, ports=ports))
    assert selected(mesh) == {"app": "reviews"}
    assert "PodsLackPort" in mesh.east.codes(SERVICE)


def test_an_exporter_does_not_take_the_global_name_although_its_port_comes_first():
    east = [*app("east", 3, ports=(METRICS, WEB)), *members("east", "exporter", 1, {"metrics": 9090})]
    assert selected(mesh_in(Addon, east, lambda to: app(to, 1)))["component"] == "old"


def test_a_pod_that_is_not_ready_lets_no_worker_in_nor_does_it_when_it_is():
    mesh = mesh_in(Addon, [*app("east", 1), *members("east", "worker", 2, {})], lambda to: app(to, 1))
    mesh.east.apply(members("east", "canary1", 1, OLD, ready=False))
    assert "a worker" not in percent(mesh, HOST)
    mesh.east.apply(members("east", "canary1", 1, OLD))
    assert "a worker" not in percent(mesh, HOST)


@both_modes
@both_networks
def test_a_canary_in_a_peer_counts_as_one_more_pod(mode, flat):
    mesh = mesh_in(mode, app("east", 2), lambda to: app(to, 4, int(to == "west") * 10), flat=flat)
    assert percent(mesh, ORDINARY) == {"east": 10, "west": 70, "north": 20}


@both_modes
def test_our_canary_counts_for_min_ready(mode):
    east = app("east", 3, 1, annotations=notes(failover="west", min_ready="4"))
    assert percent(mesh_in(mode, east, lambda to: app(to, 4)), ORDINARY) == {"east": 100}


@pytest.mark.parametrize("has_service", [False, True])
def test_one_service_names_the_main_port_for_all_clusters(has_service):
    """North lists the port first that only one of its Pods has, but its Service is the youngest."""

    def objects(cluster):
        ports, created = ((ADMIN, WEB), "2026-06") if cluster == "north" else ((WEB, ADMIN), "2026-01")
        own = service("reviews", SHARED, ports=ports, created=f"{created}-01T00:00:00Z")
        return [own, *app(cluster, 3 * (cluster == "north"), 1, of_new=WITH_ADMIN)[1:]]

    mesh = mesh_in(Addon, app("east", 0, ports=(WEB, ADMIN)) * has_service, objects)
    assert percent(mesh, HOST) == {"west": 20, "north": 80}


@pytest.mark.parametrize(("port", "of_new"), [(METRICS, WITH_METRICS), (ADMIN, WITH_ADMIN)])
def test_a_port_that_only_a_peer_serves_takes_no_call_from_our_pods(port, of_new):
    ports = WEB, port
    east = app("east", 1, ports=ports, annotations=dict.fromkeys(ANYWHERE, "PreferNetwork"))
    mesh = mesh_in(Addon, east, lambda to: app(to, 0, 9, ports=ports, of_new=of_new))
    assert percent(mesh, HOST) == {"east": 100}


def only_west_has(port, *, west=2, north=2, annotations=None):
    def objects(cluster):
        ports = (WEB, port) if cluster == "west" else (WEB,)
        return app(cluster, 0, west if cluster == "west" else north, ports=ports, annotations=annotations)

    return mesh_in(Addon, app("east", 0, ports=(WEB, port), annotations=annotations), objects)


@pytest.mark.parametrize("host", [ORDINARY, HOST])
def test_without_a_pod_here_another_port_takes_a_peer_out_unless_a_load_would_more_than_double(host):
    assert percent(only_west_has(NEW), host) == {"west": 100}
    mesh = only_west_has(NEW, north=3)
    assert percent(mesh, host) == {"west": 40, "north": 60}
    routed = routed_of(mesh.east)
    assert (routed.reason, "north fails some calls, because it lacks port 9000" in routed.message) == (
        "CallsFail",
        True,
    )


def test_metrics_steering_and_a_drain_let_no_port_take_a_peer_out():
    assert percent(only_west_has(METRICS), HOST) == {"west": 50, "north": 50}
    assert percent(only_west_has(NEW, annotations=notes(failover="north")), HOST) == {"north": 100}
    mesh = only_west_has(NEW)
    drain(mesh, "west", 50)
    assert percent(mesh, HOST) == {"west": 25, "north": 75}
    drain(mesh, "west", 0)
    mesh.probed("west", FAILING)
    assert percent(mesh, HOST) == {"north": 100}


def test_the_service_reports_a_port_that_only_a_standby_serves():
    mesh = only_west_has(NEW, annotations=notes(failover="north"))
    routed = routed_of(mesh.east)
    assert (routed.status, "port 9000 fail" in routed.message) == ("False", True)


@pytest.mark.parametrize("canaries", [0, 1])
def test_a_port_that_our_pods_lack_cancels_no_weights(canaries):
    east = app("east", 2, canaries, annotations=notes(weights="east=0,west=100"))
    mesh = mesh_in(Addon, east, lambda to: app(to, 3), flat=True)
    assert "WeightsAreRounded" not in mesh.east.codes(SERVICE)
    assert (
        sum(key.startswith("WorkloadEntry/") and bool(to.pod) for key, to in mesh.east.generated.items()) > 1
    )


@both_modes
@pytest.mark.parametrize("idle", ["drained", "only workers"])
def test_a_peer_that_gets_no_calls_does_not_deepen_a_drain(mode, idle):
    mesh = mesh_in(mode, app("east", 40), lambda to: app(to, 80 * (to == "west")))
    if idle == "drained":
        change(mesh, "north", *members("north", "old", 99, OLD))
        drain(mesh, "north", 100)
    else:
        change(mesh, "north", *members("north", "worker", 99, {"metrics": 9090}))
    drain(mesh, "west", 50)
    assert percent(mesh, ORDINARY) == {"east": 67, "west": 33}


def test_a_peers_own_port_undoes_its_drain_only_for_that_port():
    mesh = mesh_in(Mesh, app("east", 1), lambda to: app(to, 0, 3 * (to == "west")), flat=True)
    drain(mesh, "west", 99)
    assert percent(mesh, ORDINARY) == {"east": 99, "west": 1}
    assert percent(mesh, ORDINARY, 9090) == {"west": 100}


@pytest.mark.provokes("TooManyPorts")
@pytest.mark.parametrize("flat", [False, True])
def test_a_peer_with_hundreds_of_ports_displaces_no_other_and_leaves_the_entries_valid(flat):
    media = [{"name": f"tcp-{at}", "port": 20000 + at, "targetPort": 30000 + at} for at in range(300)]
    mesh = mesh_in(Addon, [], lambda to: app(to, 1, ports=media if to == "north" else (WEB,)), flat=flat)
    ports = [port.number for port in mesh.east.generated[ENTRY].ports]
    assert (len(ports), sorted(ports)[:2]) == (256, [80, 20000])
    assert all(len(to.ports) <= 128 for key, to in mesh.east.generated.items() if key.startswith("WorkloadE"))
    assert "TooManyPorts" in mesh.east.codes(ENTRY)


def test_a_canary_does_not_round_a_drained_peer_up():
    mesh = mesh_in(Mesh, app("east", 1), lambda to: app(to, int(to == "west"), int(to == "west")))
    drain(mesh, "west", 75)
    assert percent(mesh, ORDINARY) == {"east": 83, "west": 17}


def test_peers_that_have_none_of_our_ports_yield_to_a_dead_one_that_has():
    east = [*app("east", 0), *members("east", "old", 1, OLD, ready=False)]
    mesh = mesh_in(Addon, east, lambda to: app(to, 1, ports=(NEW,)))
    mesh.probed("west", FAILING)
    change(mesh, "west", *app("west", 1))
    assert percent(mesh, HOST) == {"west": 100}


@both_networks
def test_a_partial_drain_takes_its_percentage_of_each_port(flat):
    """West would have 80 % of the calls to the main port, and half of those to the other."""
    exporters = members("east", "exporter", 8, {"metrics": 9090})
    mesh = mesh_in(
        Mesh, [*app("east", 0, 4), *exporters], lambda to: app(to, 4, 12) if to == "west" else [], flat=flat
    )
    drain(mesh, "west", 50)
    assert percent(mesh, ORDINARY, 9090) == {"east": 75, "west": 25}
    assert percent(mesh, ORDINARY)["west"] == 40


def rollout(cluster, old, new, *, ports=(ADMIN, WEB), ready=True, annotations=None):
    """The Service lists the new port, and one Deployment has the *old* and the *new* Pods."""
    own = app(cluster, 0, ports=ports, annotations=annotations)
    old_pods = members(cluster, "old", old, OLD, owner=DEPLOYMENT)
    return [*own, *old_pods, *members(cluster, "canary1", new, WITH_ADMIN, ready=ready, owner=DEPLOYMENT)]


@both_modes
@both_networks
@pytest.mark.parametrize(
    "pods",  # old and new ones of east, west and north
    [
        ((3, 1), (1, 3), (2, 2)),
        ((4, 0), (3, 1), (3, 1)),
        ((0, 4), (3, 1), (0, 4)),
        ((3, 1), (4, 0), (4, 0)),
        ((0, 0), (3, 1), (4, 0)),
    ],
)
@pytest.mark.parametrize("steering", [{}, {"weights": "east=20,west=80"}, {"min_ready": "4"}])
def test_during_a_rollout_the_place_of_its_new_port_is_no_matter(mode, flat, pods, steering):
    counts = dict(zip(("east", "west", "north"), pods, strict=True))

    def shares(*ports):
        def objects(cluster):
            return rollout(cluster, *counts[cluster], ports=ports, annotations=notes(**steering))

        mesh = mesh_in(mode, objects("east"), objects, flat=flat)
        return [percent(mesh, host, port) for host in (ORDINARY, HOST) for port in (80, 6060)]

    assert shares(ADMIN, WEB) == shares(WEB, ADMIN)


@both_modes
def test_old_pods_count_until_the_rollout_ends(mode):
    mesh = mesh_in(mode, rollout("east", 3, 1), lambda to: rollout(to, 7, 1) if to == "west" else [])
    assert percent(mesh, ORDINARY) == {"east": 33, "west": 67}
    assert mesh.peers["west"].exports["shop/reviews"].new_ports == (6060,)
    change(mesh, "west", *members("west", "old", 7, WITH_ADMIN, owner=DEPLOYMENT))
    assert percent(mesh, ORDINARY) == {"east": 33, "west": 67}
    assert mesh.peers["west"].exports["shop/reviews"].new_ports == ()


def test_a_new_pod_that_is_not_ready_keeps_our_old_pods_from_being_replaced():
    east = rollout("east", 9, 1, ready=False)
    mesh = mesh_in(Addon, east, lambda to: rollout(to, 0, 1) if to == "west" else [])
    assert percent(mesh, ORDINARY) == {"east": 90, "west": 10}


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (("ReplicaSet", "worker"), DEPLOYMENT),
        (("RayCluster", "reviews"), ("RayCluster", "reviews")),
        (("StatefulSet", "reviews"), DEPLOYMENT),
    ],
)
def test_pods_of_another_template_stay_workers(old, new):
    def objects(cluster):
        with_port = members(cluster, "canary1", 1, WITH_ADMIN, owner=new)
        others = members(cluster, "old", 6 * (cluster == "west"), OLD, owner=old)
        return [*app(cluster, 0, ports=(ADMIN, WEB)), *with_port, *others]

    assert percent(mesh_in(Addon, objects("east"), objects), ORDINARY) == {
        "east": 33,
        "west": 33,
        "north": 33,
    }


def test_a_rollout_lets_no_worker_count_that_has_its_old_port():
    west = [*rollout("west", 1, 1), *members("west", "worker", 6, OLD, owner=("ReplicaSet", "worker"))]
    mesh = mesh_in(Addon, rollout("east", 0, 1), lambda to: west if to == "west" else [])
    assert percent(mesh, ORDINARY) == {"east": 50, "west": 50}


def test_routed_is_false_while_the_port_of_our_workers_keeps_the_main_one_from_failing_over():
    east = [*app("east", 0, ports=(WEB, ADMIN)), *members("east", "worker", 1, {"admin": 6060})]
    mesh = mesh_in(Addon, east, lambda to: app(to, 2, ports=(WEB, ADMIN)))
    routed = routed_of(mesh.east)
    assert percent(mesh, ORDINARY, 6060) == {"east": 100}
    assert (routed.status, "port 80 fail" in routed.message) == ("False", True)
    mesh.east.apply([*members("east", "old", 1, OLD)])
    assert routed_of(mesh.east).status == "True"


def test_routed_is_false_while_the_main_port_fails_over_to_peers_that_lack_our_new_port():
    east = [*app("east", 0, ports=(WEB, ADMIN)), *members("east", "worker", 1, {"admin": 6060})]
    mesh = mesh_in(Addon, east, lambda to: app(to, 2, ports=(WEB,)))
    assert percent(mesh, ORDINARY) == {"west": 50, "north": 50}
    assert routed_of(mesh.east).status == "False"
