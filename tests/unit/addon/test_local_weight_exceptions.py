"""Our own Pods get no entry that would change how they are called, and their entries say where they run."""

from functools import partial

import pytest

from peerd.addon.local_weights.pod_weight import WeightedPeer, pod_weight
from peerd.model.changes import IstiodChange, MirrorSyncChange, RefusedWeightsChange
from peerd.model.generated import LOCAL_WEIGHT_PREFIX, IstiodFlags
from peerd.model.mirror import WEIGHTED
from tests.support.builders import kube_objects
from tests.support.builders.attached import labelled
from tests.support.builders.drafts import running_gateway
from tests.support.oracles.through_istiod import manifests
from tests.support.rigs.addon import BY_RULE, HTTP, mesh_of, ours, routed
from tests.support.rigs.clusters import put_all
from tests.support.rigs.routing import HOST, SERVICE, notes, reviews
from tests.support.rigs.versions import route, rule

FIVE = notes(weights="east=95,west=5")
ADMIN = {"name": "admin", "port": 81, "targetPort": "admin"}


def server(number=1, ip="", **options):
    tree = kube_objects.pod(f"east-{number}", "reviews", ip or f"10.9.0.{number}", **options)
    tree["metadata"]["uid"] = f"uid-{number}"
    return tree


def weighted(*trees, ports=(HTTP,), **spec):
    of_peers = partial(reviews, labels=BY_RULE)
    own = ours(ports=ports, annotations=FIVE, **spec)
    return mesh_of(own, *put_all(*trees or [server()]), objects=of_peers, only_asked_names=True)


def entries(mesh):
    return [tree for key, tree in manifests(mesh.east.generated).items() if LOCAL_WEIGHT_PREFIX in key]


@pytest.mark.parametrize("label", ["topology.istio.io/locality", "istio-locality"])
def test_an_entry_has_the_locality_of_its_pods_label(label):
    mesh = weighted(labelled(server(), {label: "eu.a.rack"}))
    assert {tree["spec"]["locality"] for tree in entries(mesh)} == {"eu/a/rack"}


def test_a_pod_on_the_hosts_network_gets_no_entry_because_it_shares_its_address():
    tree = server()
    tree["spec"]["hostNetwork"] = True
    mesh = weighted(tree)
    assert (entries(mesh), mesh.east.codes(SERVICE)) == ([], ["WeightsAreRounded"])


def test_no_entry_is_written_for_a_headless_service():
    assert entries(weighted(clusterIP="None")) == []


def test_no_entry_is_written_while_istiod_lacks_its_flags():
    mesh = weighted()
    assert any(tree["spec"].get("weight") for tree in entries(mesh))
    mesh.east.apply([IstiodChange(IstiodFlags(False))])
    assert not any(tree["spec"].get("weight") for tree in entries(mesh))


def test_weights_hold_for_a_service_that_publishes_unready_addresses():
    assert weighted(publishNotReadyAddresses=True).percent()["west"] == 5


def test_ztunnels_keep_their_ports_if_a_target_port_has_the_name_of_another_port():
    ports = HTTP, {"name": "admin", "port": 81, "targetPort": "http"}
    mesh = weighted(server(ports={"http": 9090}), ports=ports)
    mesh.east.apply([MirrorSyncChange({"west": True, "north": True, WEIGHTED: True})])
    local = (to.workload for to in mesh.targets() if to.workload.addresses)
    found = {(to.service_port, to.target_port) for pod in local for to in pod.services[0].ports}
    assert found == {(80, 8080), (81, 9090)}


@pytest.mark.parametrize(
    "edit", [server(ip="10.9.0.7"), server(ambient=False)], ids=["new address", "out of the mesh"]
)
def test_an_unneeded_entry_goes_when_it_no_longer_stands_for_its_pod(edit):
    mesh = weighted()
    mesh.east.apply([ours()])
    assert entries(mesh)
    mesh.east.apply(put_all(edit))
    assert entries(mesh) == []


def test_a_retry_keeps_the_weights_of_pods_that_have_them_already():
    mesh = weighted(server(1), server(2))
    mesh.east.writes = False
    mesh.east.apply([*put_all(server(3)), RefusedWeightsChange("shop/reviews", "no", is_retrying=True)])
    heavy = {tree["spec"]["address"] for tree in entries(mesh) if tree["spec"].get("weight")}
    assert heavy == {"10.9.0.1", "10.9.0.2", "10.9.0.3"}


@pytest.mark.parametrize("target", [8080, "http", "web"])
def test_subsets_that_repeat_the_selector_keep_the_share_with_any_target_port(target):
    labels = {"app": "reviews", "version": "v1"}
    tree = labelled(server(ports={"http": 8080, "web": 8080}), labels)
    mesh = weighted(tree, rule({"v1": labels}), route(v1=100), ports=[HTTP | {"targetPort": target}])
    assert (mesh.percent()["west"], "WeightsAreRounded" in mesh.east.codes(SERVICE)) == (5, False)
    assert {port for tree in entries(mesh) for port in tree["spec"].get("ports", {}).values()} == {8080}


def test_our_pods_need_no_weight_while_no_peer_has_a_share():
    assert pod_weight(3, 95, ()) == 1
    assert pod_weight(3, 95, (WeightedPeer(5, 1),)) > 1


def test_a_global_name_has_rounded_shares_if_our_pods_differ_in_a_target_port():
    trees = (server(number, ports={"admin": 9000 + number}) for number in (1, 2))
    mesh = weighted(*trees, ports=(HTTP, ADMIN))
    mesh.east.apply([ours(kube_objects.GLOBAL, (HTTP, ADMIN), annotations=FIVE), routed(HOST)])
    assert "WeightsAreRounded" in mesh.east.codes(SERVICE)


def test_no_entry_gives_a_pod_a_port_that_it_lacks():
    metrics = ADMIN | {"name": "metrics"}
    mesh = weighted(server(1, ports={"admin": 9000}), server(2), ports=(HTTP, metrics))
    of_second = [
        tree["spec"].get("ports", {}) for tree in entries(mesh) if tree["spec"]["address"] == "10.9.0.2"
    ]
    assert not any(ports.keys() & {"admin", "metrics"} for ports in of_second)


def test_a_port_without_a_name_is_no_problem_while_only_ztunnels_call():
    mesh = weighted(ports=[{"port": 80}])
    assert (mesh.percent()["west"], mesh.east.codes(SERVICE)) == (5, [])


def test_a_refusal_changes_nothing_for_a_name_that_needs_no_entry():
    mesh = weighted(server(), *running_gateway())
    mesh.east.apply([ours(kube_objects.GLOBAL, annotations=FIVE), RefusedWeightsChange("shop/reviews", "no")])
    assert (mesh.percent(HOST)["west"], mesh.east.codes(SERVICE)) == (5, [])
