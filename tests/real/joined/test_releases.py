"""Releases as in docs/apps/releases.md, while east sends more requests than its own Pod can answer."""

import json
import time
from contextlib import ExitStack, contextmanager
from itertools import pairwise

import pytest
import yaml

from peerd.status.conditions import PROBLEM
from tests.real import load
from tests.real.clusters import NAMESPACE, at_once, conditions, until
from tests.real.joined.recordings import recording
from tests.real.joined.release_tools import argo_rollouts, flagger, rollout, until_phase
from tests.real.joined.waypoints import applied_in, waypoints
from tests.real.load import LIMITED, POD_RATE, by_pod, summary, way
from tests.real.with_istiod import shop
from tests.real.with_istiod.shop import BEHIND_WAYPOINT, EVERYWHERE, ROUTED, ordinary
from tests.support.rigs.documented import BLOCK, ROOT

RATE = 1.5 * POD_RATE
WAYS = [way(protocol, ordinary(LIMITED)) for protocol in load.PORTS]
CANARY = f"{LIMITED}-canary"
PODS = 1, 3  # in east and west
PACES = 14, 10  # the seconds of a step there; Flagger takes at least 10


def from_guide(word):
    """Return the objects in the guide's block with this *word*. Services also get the port for gRPC."""
    page = (ROOT / "docs/apps/releases.md").read_text("utf-8")
    (text,) = (block for _, block in BLOCK.findall(page) if word in block)
    trees = list(yaml.safe_load_all(text.replace("reviews", LIMITED).replace("shop", NAMESPACE)))
    for tree in trees:
        if tree.get("kind") == "Service":
            tree["spec"]["ports"].append({"name": "grpc", "port": load.PORTS["grpc"]})
    return trees


def container(tree):
    return tree["spec"]["template"]["spec"]["containers"][0]


def patch(cluster, kind, changes, *options):
    cluster.kubectl("patch", kind, LIMITED, "--type=merge", f"--patch={json.dumps(changes)}", *options)


def release(cluster, kind, version):
    patch(cluster, kind, {"spec": {"template": {"metadata": {"annotations": {"version": version}}}}})


def until_canary_gets(cluster, least):
    def weight():
        return cluster.get("virtualservice", LIMITED)["spec"]["http"][0]["route"][1].get("weight", 0)

    until(lambda: weight() >= least, f"the canary in {cluster} gets {least} %")


def servers(cluster):
    return cluster.items("pod", f"--selector=app in ({LIMITED},{LIMITED}-primary,{CANARY})")


@pytest.fixture(scope="module")
def with_waypoints(team):
    with waypoints([team.east, team.west]):
        yield team.east, team.west


@pytest.fixture
def both(with_waypoints):
    yield with_waypoints
    until(lambda: not any(map(servers, with_waypoints)), "the servers are gone", pause=2)


@contextmanager
def warm_caller(east, west, rate=RATE):
    with load.loading(east) as caller:
        caller.begin(WAYS, rate)
        until(lambda: caller.calls().answered_by(west), "west answers")
        time.sleep(5)  # connections open
        yield caller


@contextmanager
def judged_steps(east, west, path):
    """Send requests, record the objects in *path*, and yield a function that begins the next step."""
    starts = {}
    with recording({"east": east, "west": west}, LIMITED, path) as note, warm_caller(east, west) as caller:

        def step(title):
            note(title)
            starts[title] = time.monotonic()

        yield step
        time.sleep(10)  # the last Pods stop
        times = [*starts.values(), time.monotonic()]
        calls = caller.since(times[0])
    steps = [calls.between(*span) for span in pairwise(times)]
    for title, part in zip(starts, steps, strict=True):
        print(f"\n{title}: west has {part.share(west):.0%} of {summary(part)}", end="")
    print(f"\nthe objects are in {path}", end="")
    assert len(calls) > 0.95 * RATE * (times[-1] - times[0])
    assert len(calls.failed()) <= len(calls) / 500
    assert all(part.share(west) > 0.5 for part in steps)


def test_one_canary_step_in_west_moves_none_of_easts_requests(both):
    east, west = both
    *services, route = from_guide("VirtualService")
    services[1]["spec"]["selector"] = {"app": CANARY}
    with (
        applied_in(both, *services, route),
        east.applied(load.deployment(east, PODS[0])),
        west.applied(load.deployment(west, PODS[1]), shop.pod(CANARY, "new version", {"app": CANARY})),
    ):
        stable = load.scale(east, PODS[0]) + load.scale(west, PODS[1])
        with warm_caller(east, west) as caller:
            began = time.monotonic()
            for backend in route["spec"]["http"][0]["route"]:
                backend["weight"] = 50
            west.apply(route)
            shop.in_status(west, LIMITED, f"the backend {ordinary(CANARY)} is served by this cluster")
            time.sleep(15)
            calls = caller.since(began)
        print(f"\nwest has {calls.share(west):.0%} of {summary(calls)}", end="")
        assert not calls.failed()
        assert calls.share(west) > 0.5
        assert set(by_pod(calls)) <= set(stable)
        assert (200, "new version") in shop.ask(west, [(ordinary(LIMITED), "/", {})] * 20, "one")
        for cluster in both:
            assert PROBLEM not in conditions(cluster.get("service", LIMITED))


def guides_rollout(cluster, pods, pace, **changes):
    canary = from_guide("stableService")[0]["strategy"]["canary"] | changes
    canary["steps"] = [{"pause": {"duration": pace}} if "pause" in each else each for each in canary["steps"]]
    return rollout(load.deployment(cluster, pods), canary)


def test_argo_rollouts_releases_and_aborts(both, tmp_path):
    east, west = both

    def until_healthy():
        for cluster, pods in zip(both, PODS, strict=True):
            until_phase(cluster, "rollout", LIMITED, "Healthy")
            until(lambda to=cluster, n=pods: len(servers(to)) == n, "the old Pods are gone", pause=2)

    with argo_rollouts(both, tmp_path), applied_in(both, *from_guide("VirtualService")), ExitStack() as stack:
        for cluster, pods, pace in zip(both, PODS, PACES, strict=True):
            delays = {"scaleDownDelaySeconds": 10, "abortScaleDownDelaySeconds": 5}
            stack.enter_context(cluster.applied(guides_rollout(cluster, pods, pace, **delays)))
        until_healthy()
        with judged_steps(east, west, tmp_path / "argo-rollouts.jsonl") as step:
            step("west releases")
            release(west, "rollout", "2")
            until_healthy()
            step("both release")
            for cluster in both:
                release(cluster, "rollout", "3")
            until_healthy()
            step("west aborts")
            release(west, "rollout", "4")
            until_canary_gets(west, 5)
            patch(west, "rollout", {"status": {"abort": True}}, "--subresource=status")
            until_phase(west, "rollout", LIMITED, "Degraded")


def test_flagger_releases_and_aborts(both, tmp_path):
    east, west = both

    def promote(version, *clusters):
        for cluster in clusters:
            release(cluster, "deployment", version)
        for phase in ("Progressing", "Succeeded"):
            at_once(lambda cluster, wanted=phase: until_phase(cluster, "canary", LIMITED, wanted), clusters)

    with flagger(both, tmp_path) as rollback, ExitStack() as stack:
        for cluster, pods, pace in zip(both, PODS, PACES, strict=True):
            deployment, (canary,) = load.deployment(cluster, pods), from_guide("kind: Canary")
            container(deployment)["ports"] = [{"name": "grpc", "containerPort": load.PORTS["grpc"]}]
            canary["spec"]["service"]["portDiscovery"] = True
            webhooks = [{"name": "abort", "type": "rollback", "url": rollback.url}]
            canary["spec"]["analysis"] |= {"interval": f"{pace}s", "webhooks": webhooks}
            stack.enter_context(cluster.applied(deployment, canary))
        for cluster in both:
            until_phase(cluster, "canary", LIMITED, "Initialized")
        with judged_steps(east, west, tmp_path / "flagger.jsonl") as step:
            step("west releases")
            promote("2", west)
            step("both release")
            promote("3", east, west)
            step("west aborts")
            release(west, "deployment", "4")
            until_canary_gets(west, 5)
            rollback.status = 200
            until_phase(west, "canary", LIMITED, "Failed")


def test_a_cluster_with_only_the_service_is_answered_while_no_stable_pod_is_left(both, tmp_path):
    east, west = both
    tree = guides_rollout(west, 1, 30, dynamicStableScale=True, steps=[{"setWeight": 100}, {"pause": {}}])
    tree["spec"]["template"] = load.deployment(west, 1, 4 * POD_RATE)["spec"]["template"]  # for two callers
    with (
        argo_rollouts([west], tmp_path),
        east.applied(load.service(LIMITED, EVERYWHERE)),
        west.applied(*from_guide("VirtualService"), tree),
    ):
        until_phase(west, "rollout", LIMITED, "Healthy")
        with warm_caller(east, west, 4) as caller, warm_caller(west, west, 4) as local:
            began = time.monotonic()
            release(west, "rollout", "2")
            until_canary_gets(west, 100)
            until(lambda: len(servers(west)) == 1, "the stable Pod is gone")
            gone = time.monotonic()
            time.sleep(5)
            on_new_connections = shop.ask(east, [(ordinary(LIMITED), "/", {})] * 10, "one")
            assert {status for status, _ in on_new_connections} == {200}
            assert conditions(east.get("service", LIMITED))[ROUTED]["status"] == "True"
            assert west.get("rollout", LIMITED)["status"]["phase"] == "Paused"
            until_phase(west, "rollout", LIMITED, "Healthy")
            calls, own = caller.since(began), local.since(began)
    print(f"\neast: {summary(calls)}\nwest: {summary(own)}", end="")
    # Argo stops the last stable Pod as it changes the route, which can fail west's own requests too.
    assert all(own.between(call.began - 1, call.began + 1).failed() for call in calls.failed())
    assert not calls.between(gone + 5).failed()


def test_with_the_guides_recipe_a_server_that_exits_at_once_loses_no_request(both):
    east, west = both
    tree = load.deployment(west, 3)
    tree["spec"]["strategy"] = {"rollingUpdate": {"maxSurge": "100%"}}
    container(tree).update(*from_guide("preStop"))
    container(tree)["command"].append("abrupt")

    def roll(title):
        began = time.monotonic()
        west.roll_out(tree)
        calls = caller.since(began)
        print(f"\n{title}: {summary(calls)}", end="")
        return calls.failed()

    with applied_in(both, load.service(LIMITED, EVERYWHERE | BEHIND_WAYPOINT)), west.applied(tree):
        west.settle(tree)
        with warm_caller(east, west) as caller:
            assert not any(roll("with only the sleep") for _ in range(3))
