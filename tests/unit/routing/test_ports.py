"""A port is served only by the Pods that have it, and a global name has the ports of all clusters."""

import pytest
from msgspec.structs import replace

from peerd.model.changes import ImportChange
from peerd.model.kube.meta import ObjectKey
from tests.support.rigs.addon import ORDINARY, Addon
from tests.support.rigs.clusters import service
from tests.support.rigs.routing import HOST, RECOVERING, SERVICE, Mesh, change
from tests.support.rigs.uneven_pods import ENTRY, NEW, SHARED, WEB, chart, mesh_in, percent, web, workers

both_modes = pytest.mark.parametrize("mode", [Mesh, Addon])
both_names = pytest.mark.parametrize("host", [ORDINARY, HOST])
both_networks = pytest.mark.parametrize("flat", [False, True])


@both_modes
@both_names
@both_networks
def test_a_peer_whose_web_pods_stop_loses_their_port_and_gets_it_back(mode, host, flat):
    mesh = mesh_in(mode, chart("east", 0, 0), flat=flat)
    change(mesh, "west", *web("west", ready=False))
    assert percent(mesh, host) == {"north": 100}
    assert percent(mesh, host, 9090)
    change(mesh, "west", *web("west"))
    assert percent(mesh, host) == {"west": 50, "north": 50}


@both_modes
@both_names
@both_networks
def test_workers_give_a_peer_no_weight_for_a_port_that_they_lack(mode, host, flat):
    mesh = mesh_in(mode, chart("east", 0, 0), lambda name: chart(name, 1, 6 * (name == "west")), flat=flat)
    assert percent(mesh, host) == {"west": 50, "north": 50}


@both_modes
@both_names
@both_networks
@pytest.mark.parametrize(
    ("steering", "shares"),
    [
        ({}, {"west": 50, "north": 50}),
        ({"failover": "north,west"}, {"north": 100}),
        ({"weights": "east=80,west=15,north=5"}, {"west": 75, "north": 25}),
    ],
)
def test_calls_leave_our_cluster_when_only_its_workers_are_ready(mode, host, flat, steering, shares):
    mesh = mesh_in(mode, chart("east", **steering), flat=flat)
    mesh.east.apply(web("east", ready=False))
    assert percent(mesh, host) == shares


@both_modes
@both_names
def test_weights_hold_for_the_port_that_workers_lack(mode, host):
    mesh = mesh_in(
        mode, chart("east", 0, 0, weights="west=20,north=80"), lambda name: chart(name, 1, len(name))
    )
    assert percent(mesh, host) == percent(mesh, host, 9090) == {"west": 20, "north": 80}


@both_modes
def test_our_workers_take_nothing_from_our_weight(mode):
    mesh = mesh_in(mode, chart("east", 1, 4, weights="east=90,west=10"))
    assert percent(mesh, ORDINARY) == {"east": 90, "west": 10}


@both_modes
def test_workers_do_not_count_for_min_ready(mode):
    mesh = mesh_in(mode, chart("east", 1, 4, min_ready="2", failover="west"), lambda name: chart(name, 2))
    assert percent(mesh, ORDINARY) == {"east": 50, "west": 50}


@both_modes
@both_names
def test_healthy_workers_do_not_keep_calls_from_a_recovering_peer(mode, host):
    mesh = mesh_in(mode, chart("east", 0, 9), lambda name: chart(name, int(name == "north"), 9))
    mesh.probed("north", RECOVERING)
    assert percent(mesh, host) == {"north": 100}


def test_where_proxies_choose_by_port_the_workers_keep_their_own():
    mesh = mesh_in(Mesh, [], lambda name: chart(name, int(name == "north")))
    assert percent(mesh, HOST, 9090) == {"west": 40, "north": 60}
    mesh.probed("north", RECOVERING)
    mesh.link("north", "198.51.100.30", annotations={"solo.io/draining-weight": "100"})
    assert (percent(mesh, HOST), percent(mesh, HOST, 9090)) == ({"north": 100}, {"west": 100})
    addon = mesh_in(Addon, chart("east"), lambda name: chart(name, int(name == "north")))
    assert (addon.of_envoys(port=80).keys(), addon.of_envoys(port=9090).keys()) == (
        {"north"},
        {"west", "north"},
    )


@both_modes
def test_probes_ask_only_for_ports_that_have_a_ready_pod(mode):
    mesh = mesh_in(mode, chart("east"), lambda name: chart(name, int(name == "north")))
    probed = {link.rpartition("/")[2]: to.ports for (link, _), to in mesh.east.probed_services.items()}
    assert probed == {"west": (9090,), "north": (80, 9090)}


@pytest.mark.provokes("PortNotReady")
def test_the_service_reports_a_port_whose_pods_are_not_ready():
    mesh = mesh_in(Addon, chart("east"))
    assert mesh.east.codes(SERVICE) == []
    mesh.east.apply(web("east", ready=False))
    assert mesh.east.codes(SERVICE) == ["PortNotReady"]
    assert mesh.conditions()["peering.peerd.io/Reachable"][0] == "False, NotReady"


def test_istiods_global_name_leaves_out_our_workers_and_peers_still_reach_their_port():
    mesh = mesh_in(Addon, chart("east"))
    assert (percent(mesh, HOST), mesh.east.codes(SERVICE)) == ({"east": 100}, [])
    assert {port.number: port.target for port in mesh.east.generated[ENTRY].ports} == {80: 8080, 9090: 9090}


@pytest.mark.parametrize("key", ["", "pod-template-hash", "app.kubernetes.io/version"])
def test_workers_that_no_lasting_label_tells_apart_get_no_call_either(key):
    new, old = ({key: value} if key else {} for value in ("new", "old"))
    mesh = mesh_in(Addon, [*chart("east", 0, 0), *web("east", labels=new), *workers("east", labels=old)])
    assert (percent(mesh, HOST), mesh.east.codes(SERVICE)) == ({"east": 100}, [])


def test_only_a_service_whose_ready_pods_differ_announces_their_ports():
    mesh = mesh_in(Mesh, [], lambda name: chart(name, 1, 2 * (name == "west")))
    west, north = (peer.exports["shop/reviews"] for peer in mesh.peers.values())
    assert [(sorted(to.ports), to.capacity[0].healthy) for to in west.port_sets] == [
        ([80, 9090], 1),
        ([9090], 2),
    ]
    assert (west.capacity[0].healthy, north.port_sets) == (3, ())


@both_modes
@both_names
def test_a_peer_that_does_not_tell_the_ports_of_its_pods_keeps_its_calls(mode, host):
    mesh = mesh_in(mode, chart("east", 0, 0))
    old = replace(mesh.peers["west"].exports["shop/reviews"], port_sets=())
    mesh.east.apply([ImportChange(ObjectKey("istio-system", "west"), "shop/reviews", old)])
    assert percent(mesh, host) == {"west": 75, "north": 25}


def release(cluster, *more_ports, pods=1, created="2026-01-01T00:00:00Z"):
    return [service("reviews", SHARED, ports=(WEB, *more_ports), created=created), *web(cluster, pods)]


@both_modes
@both_networks
def test_a_port_that_only_our_younger_service_has_leads_to_our_pods(mode, flat):
    mesh = mesh_in(mode, release("east", NEW, created="2026-06-01T00:00:00Z"), release, flat=flat)
    assert percent(mesh, HOST, 9000) == {"east": 100}
    mesh.east.apply(web("east", ready=False))
    assert percent(mesh, HOST) == {"west": 50, "north": 50}
    assert mode is Mesh or len(mesh.of_envoys(HOST)) == 2


@both_modes
@both_networks
def test_a_port_that_only_a_younger_peer_has_leads_to_that_peer(mode, flat):
    mesh = mesh_in(mode, [], release, flat=flat)
    change(mesh, "west", *release("west", NEW, created="2026-06-01T00:00:00Z"))
    assert percent(mesh, HOST, 9000) == {"west": 100}
    assert percent(mesh, HOST) == ({"west": 100} if mode is Addon else {"west": 50, "north": 50})


@both_modes
def test_a_peers_new_port_opens_none_on_our_pods(mode):
    mesh = mesh_in(mode, release("east", created="2026-06-01T00:00:00Z"), lambda name: release(name, NEW))
    assert percent(mesh, HOST, 9000) == ({} if mode is Addon else {"west": 50, "north": 50})
    assert "DefinitionsDiffer" in mesh.east.codes(SERVICE)


@both_modes
def test_the_oldest_service_decides_the_number_of_a_port_name(mode):
    mesh = mesh_in(mode, [], lambda name: release(name, NEW))
    change(mesh, "west", *release("west", NEW | {"port": 9001}, created="2026-06-01T00:00:00Z"))
    assert percent(mesh, HOST, 9000) == {"north": 100}
    assert [port.service_port for port in mesh.east.service(f"shop/{HOST}").ports] == [80, 9000]
