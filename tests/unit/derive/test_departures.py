"""Peers replace their connections only if these lead to a Pod that has left, and that does not end them."""

import pytest
from msgspec.structs import replace

from peerd.model.mode import RunMode
from tests.support.builders import kube_objects
from tests.support.builders.kube_objects import SYSTEM
from tests.support.rigs.addon import BY_RULE, HTTP, ours
from tests.support.rigs.clusters import (
    CREATED,
    Cluster,
    eastwest_gateway,
    gone,
    pod,
    put,
    remote_gateway,
    service,
    system,
)
from tests.support.rigs.worlds import finish
from tests.unit.derive.builders import waypoint

GATEWAY = eastwest_gateway()
OF_GATEWAY = {"gateway.networking.k8s.io/gateway-name": GATEWAY.key.name}
NOW = ["shop/reviews"]


def edited(name="blue", address="10.0.0.1", *, ready=True, **metadata):
    tree = kube_objects.pod(name, "reviews", address, ready=ready)
    tree["metadata"] |= metadata
    return put("Pod", tree)


def gateway_pod(namespace=SYSTEM, **metadata):
    return edited("edge", "10.0.1.1", namespace=namespace, labels=OF_GATEWAY, **metadata)


CASES = {
    "a new Pod": (pod("new", "reviews", "10.0.0.3"), []),
    "a new Pod that is not ready": (pod("new", "reviews", "10.0.0.3", ready=False), []),
    "a Pod terminates": (edited(deletionTimestamp=CREATED), []),
    "a Pod is gone": (gone("Pod", "shop", "blue"), []),
    "a Pod gains a label": (edited(labels={"app": "reviews", "team": "a"}), []),
    "another Service's Pod turns unready": (pod("green", "green", "10.0.0.2", ready=False), []),
    "a Pod turns unready": (pod("blue", "reviews", "10.0.0.1", ready=False), NOW),
    "a Pod loses its label": (edited(labels={}), NOW),
    "the selector moves": (ours(selector={"app": "green"}), NOW),
    "the Service gets a waypoint": (ours(BY_RULE | {"istio.io/use-waypoint": "wp"}), NOW),
}


@pytest.mark.parametrize(("change", "reconnects"), CASES.values(), ids=list(CASES))
def test_which_changes_replace_connections(change, reconnects):
    database = service("database", BY_RULE, ports=[HTTP | {"name": "tcp"}], selector={"app": "reviews"})
    objects = [ours(), database, edited(), pod("green", "green", "10.0.0.2"), waypoint()]
    west = Cluster("west", [system("west"), GATEWAY, *objects], mode=RunMode.ADDON)
    west.world.apply([change])
    assert list(finish(west.world).reconnects) == reconnects


def stopping(*hooks, name="blue", address="10.0.0.1", app="reviews"):
    """Return a terminating Pod that has one container for each `preStop` hook."""
    tree = kube_objects.pod(name, app, address)
    tree["metadata"]["deletionTimestamp"] = CREATED
    [container] = tree["spec"]["containers"]
    tree["spec"]["containers"] = [container | {"lifecycle": {"preStop": hook}} for hook in hooks]
    return put("Pod", tree)


def command(*words):
    return {"exec": {"command": list(words)}}


@pytest.mark.parametrize(
    ("hooks", "seconds"),
    [
        ([{"sleep": {"seconds": 30}}], 30),
        ([command("/bin/sleep", "15")], 15),
        ([command("sh", "-c", "sleep 7.5 && nginx -s quit")], 7),
        ([command("sleep", "1m")], 60),
        ([command("sh", "-c", "sleep $DELAY")], 5),
        ([{"httpGet": {"path": "/drain", "port": 8080}}], 5),
        ([{"sleep": {"seconds": 30}}, command("sleep", "10"), {"sleep": {"seconds": 0}}], 10),
        ([{"sleep": {"seconds": 0}}], None),
    ],
)
def test_callers_must_leave_a_terminating_pod_before_its_hook_ends(hooks, seconds):
    west = Cluster("west", [system("west"), GATEWAY, ours(), edited()], mode=RunMode.ADDON)
    west.world.apply([stopping(*hooks)])
    commit = finish(west.world)
    assert (dict(commit.stopping).get("shop/reviews"), commit.reconnects) == (seconds, ())
    west.world.apply([gone("Pod", "shop", "blue")])
    commit = finish(west.world)
    assert (commit.stopping, commit.reconnects) == ((), ())


@pytest.mark.parametrize(("mode", "reconnects"), [(RunMode.ADDON, True), (RunMode.STANDALONE, False)])
def test_mode_standalone_asks_for_reconnects_only_while_a_peer_has_envoys(mode, reconnects):
    east = Cluster("east", [system("east"), GATEWAY], mode=mode)
    shared = service("reviews", kube_objects.GLOBAL, ports=[HTTP])
    objects = [system("west"), GATEWAY, remote_gateway("east", "east", "192.0.2.1"), shared, edited()]
    west = Cluster("west", objects, mode=RunMode.STANDALONE)
    west.pull("east", east)
    west.world.apply([stopping({"sleep": {"seconds": 30}})])
    assert bool(finish(west.world).stopping) == reconnects


def failing_its_probe(change):
    status = change.object.status
    conditions = *status.conditions, replace(status.conditions[0], type="ContainersReady")
    return replace(change, object=replace(change.object, status=replace(status, conditions=conditions)))


@pytest.mark.parametrize(
    ("change", "states"),
    [
        (gateway_pod(deletionTimestamp=CREATED), ["stopping"]),
        (gateway_pod(ready=False), [None]),
        (failing_its_probe(gateway_pod(ready=False)), ["busy"]),
        (gone("Pod", SYSTEM, "edge"), [None]),
        (gateway_pod("shop", deletionTimestamp=CREATED), []),
    ],
    ids=["stops", "its node is lost", "fails its probe", "vanishes", "a tenant's Pod with its label stops"],
)
def test_each_way_in_which_a_replica_of_the_gateway_goes_is_noticed(change, states):
    west = Cluster("west", [system("west"), GATEWAY, gateway_pod()], mode=RunMode.ADDON)
    west.world.apply([change])
    assert [state for _, state in finish(west.world).gateway_replicas] == states


def replica(**options):
    return edited("wp-1", "10.0.2.1", labels={"app": "wp"}, **options)


@pytest.mark.parametrize(
    ("change", "reconnects", "is_busy"),
    [
        (failing_its_probe(replica(ready=False)), [], True),
        (failing_its_probe(replica(ready=False, deletionTimestamp=CREATED)), [], False),
        (stopping({"sleep": {"seconds": 30}}, name="wp-1", address="10.0.2.1", app="wp"), [], False),
        (replica(ready=False), NOW, False),
        (failing_its_probe(edited(ready=False)), NOW, False),
    ],
    ids=["fails its probe", "stops", "sleeps first", "its node is lost", "a Pod behind it fails its probe"],
)
def test_a_busy_replica_of_a_waypoint_reconnects_nothing(change, reconnects, is_busy):
    guarded = ours(BY_RULE | {"istio.io/use-waypoint": "wp"}), edited(), waypoint()
    replicas = service("wp", ports=(15008,)), replica(), pod("wp-2", "wp", "10.0.2.2")
    west = Cluster("west", [system("west"), GATEWAY, *guarded, *replicas], mode=RunMode.ADDON)
    west.world.apply([change])
    commit = finish(west.world)
    assert (list(commit.reconnects), len(commit.busy_waypoints)) == (reconnects, is_busy)
    assert not commit.stopping
    if is_busy:
        [(key, state)] = commit.busy_waypoints
        west.world.apply([replica()])
        assert (key[0], state, finish(west.world).busy_waypoints) == ("shop/reviews", True, ((key, False),))
