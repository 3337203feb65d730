"""East calls subsets by version, through its waypoint and ingress gateway. The first scenario is short."""

import statistics
import time
from collections import Counter

import pytest

from tests.real import faults, load, sample
from tests.real.clusters import NAMESPACE, until
from tests.real.joined.game_day.judge import documented_costs
from tests.real.joined.release_tools import argo_rollouts, rollout
from tests.real.joined.streams import Stream, listed, streaming
from tests.real.joined.subsets import (
    APP,
    VERSIONED,
    expect_v1_of,
    istio,
    routed_to_v1,
    rule,
    run,
    servers,
    version_of,
    version_pod,
    versions,
)
from tests.real.joined.waypoints import applied_in, waypoints
from tests.real.load import Way, summary
from tests.real.with_istiod import shop
from tests.real.with_istiod.shop import BEHIND_WAYPOINT, EVERYWHERE, WITH_GLOBAL_NAME, ordinary

HASH = "rollouts-pod-template-hash"
GUARDED, OPEN, DOOR = "reviews", "reviews-open", f"door-istio.{NAMESPACE}"
WAYPOINT, INGRESS = "waypoint", "ingress"
TARGETS = {WAYPOINT: ordinary(GUARDED), INGRESS: DOOR}
RATE, REQUESTS = 50, 2000
PUSH = 10  # seconds in which Envoys learn of an edited DestinationRule, on full cores


def rules_to(host, prefix="", **weights):
    """The header `to` names a subset, as `end-user` does in Istio's task. With `split`, weights decide."""

    def to(subset):
        return {"destination": {"host": host, "subset": subset}}

    routes = {name: [to(name)] for name in weights} | {
        "split": [to(n) | {"weight": weights[n]} for n in weights]
    }
    return [
        {"name": prefix + name, "match": [{"headers": {"to": {"exact": prefix + name}}}], "route": route}
        for name, route in routes.items()
    ]


def sent(caller, target, to, count, rate=RATE):
    caller.begin([Way("http", f"{target}:80", to)], rate)
    calls = caller.watch(count / rate)
    answers = Counter(f"{call.answer.split()[0]} {version_of(call)}" for call in calls if call.answer)
    print(f"\n{target}, {to}: {dict(answers)}; {summary(calls)}", end="")
    assert not calls.failed()
    return calls


@pytest.fixture(scope="module")
def both(team):
    with waypoints(clusters := (team.east, team.west)):
        yield clusters


@pytest.fixture(scope="class")
def caller(both):
    """Only east has the rules of the Service without a waypoint. Yield a caller in east."""
    east, west = both
    before = gateway_pods(east)
    subsets, weights = {"v1": {"version": "v1"}, "v2": {"version": "v2"}}, {"v1": 80, "v2": 20}
    everywhere = [
        shop.service(GUARDED, WITH_GLOBAL_NAME | BEHIND_WAYPOINT, APP),
        shop.service(OPEN, WITH_GLOBAL_NAME, APP),
    ]
    for host in (ordinary(GUARDED), sample.host(GUARDED)):
        everywhere += (
            rule(host, **subsets),
            istio("VirtualService", host, hosts=[host], http=rules_to(host, **weights)),
        )
    server = {"port": {"number": 80, "name": "http", "protocol": "HTTP"}, "hosts": [DOOR]}
    http = rules_to(ordinary(OPEN), **weights) + rules_to(sample.host(OPEN), "global-", **weights)
    of_ingress = (
        istio("Gateway", OPEN, selector={f"{shop.GATEWAY_API}/gateway-name": "door"}, servers=[server]),
        istio("VirtualService", OPEN, hosts=[DOOR], gateways=[OPEN], http=http),
        *(rule(host, **subsets) for host in (ordinary(OPEN), sample.host(OPEN))),
    )
    with (
        applied_in((east, west), *everywhere),
        east.applied(*of_ingress, *versions(east, v1=1, v2=0)),
        west.applied(*versions(west, v1=2, v2=2)),
        load.loading(east) as caller,
    ):
        run(east, v1=1)
        run(west, v1=2, v2=2)
        time.sleep(PUSH)  # west announces the second Pod of a version only after a quiet time
        yield caller
    assert gateway_pods(east) == before, "a DestinationRule must replace no Pod of the gateway"


def gateway_pods(cluster):
    return {pod["metadata"]["uid"] for pod in cluster.pods(*cluster.gateways())}


class TestBookinfo:
    def test_a_version_that_only_west_runs_gets_its_requests_by_both_names(self, both, caller):
        east, west = both
        for target, to in (
            *((host, "v2") for host in (*TARGETS.values(), sample.host(GUARDED))),
            (DOOR, "global-v2"),
        ):
            calls = sent(caller, target, to, 40, rate=20)
            assert {*map(version_of, calls)} == {"v2"}
        calls = sent(caller, TARGETS[WAYPOINT], "v1", 40, rate=20)
        assert ({*map(version_of, calls)}, calls.answering()) == ({"v1"}, {east.context, west.context})

    @pytest.mark.timeout(1200)
    def test_routes_give_the_versions_that_one_cluster_gives(self, both, caller):
        east, _ = both
        for in_east in ({"v1": 1, "v2": 0}, {"v1": 1, "v2": 1}, {"v1": 0, "v2": 0}):
            print(f"\neast runs {in_east}", end="")
            run(east, **in_east)
            for target in TARGETS.values():
                assert {*map(version_of, sent(caller, target, "v2", 100))} == {"v2"}
                calls = sent(caller, target, "split", REQUESTS)
                assert Counter(map(version_of, calls))["v2"] / len(calls) == pytest.approx(0.2, abs=0.03)
                assert len(load.by_pod(calls)) == 4 + sum(in_east.values())

    def test_a_subset_is_about_as_fast_as_a_service_for_its_version(self, both, caller):
        alone = shop.service("reviews-v2", EVERYWHERE | BEHIND_WAYPOINT, APP | {"version": "v2"})
        seconds = {ordinary(GUARDED): [], ordinary("reviews-v2"): []}
        with applied_in(both, alone):
            for target in [*seconds] * 2:
                seconds[target] += [call.seconds for call in sent(caller, target, "v2", 250, rate=25)]
        by_subset, by_service = map(statistics.median, seconds.values())
        print(
            f"\nmedian by the subset {1000 * by_subset:.1f} ms, by a Service {1000 * by_service:.1f} ms",
            end="",
        )
        assert by_subset <= 1.2 * by_service


@pytest.mark.parametrize("protocol", load.PORTS)
def test_requests_spread_over_the_pods_of_a_version(both, protocol):
    """They need 60 % of what west's four Pods of v1 can answer."""
    (east, west), host = both, ordinary(load.LIMITED)
    pods = load.deployment(west, 4)
    pods["spec"]["template"]["metadata"] = {"labels": {"app": load.LIMITED, "version": "v1"}}
    route = [{"destination": {"host": host, "subset": "v1"}}]
    objects = (
        load.service(load.LIMITED, EVERYWHERE | BEHIND_WAYPOINT),
        rule(host, v1={"version": "v1"}),
        istio("VirtualService", load.LIMITED, hosts=[host], http=[{"route": route}]),
    )
    with applied_in(both, *objects), west.applied(pods), load.loading(east) as caller:
        west.settle(pods)
        time.sleep(PUSH)
        caller.begin([load.way(protocol, host)], 0.6 * 4 * load.POD_RATE)
        print(f"\n{summary(calls := caller.watch(24))}", end="")
    assert (calls.failed(), len(load.by_pod(calls))) == ([], 4)
    assert max(load.by_pod(calls).values()) <= 2 * len(calls) / 4


def test_the_first_route_to_a_subset_loses_no_request(both):
    """East has no Pod, so the subset is empty until peerd has seen the route too."""
    (east, west), host = both, ordinary(OPEN)
    server = {"port": {"number": 80, "name": "http", "protocol": "HTTP"}, "hosts": [DOOR]}
    door = istio("Gateway", OPEN, selector={f"{shop.GATEWAY_API}/gateway-name": "door"}, servers=[server])

    def route(**subset):
        http = [{"route": [{"destination": {"host": host, **subset}}]}]
        return istio("VirtualService", OPEN, hosts=[DOOR], gateways=[OPEN], http=http)

    with (
        applied_in(both, shop.service(OPEN, EVERYWHERE, APP)),
        east.applied(door, route(), rule(host, v1={"version": "v1"})),
        west.applied(*versions(west, v1=1, v2=1)),
        load.loading(east) as caller,
    ):
        run(west, v1=1, v2=1)
        time.sleep(PUSH)
        caller.begin([Way("http", f"{DOOR}:80", "any")], RATE)
        began = time.monotonic()
        east.apply(route(subset="v1"))
        time.sleep(PUSH)
        print(f"\n{summary(calls := caller.since(began))}", end="")
        assert {*map(version_of, caller.watch(2))} == {"v1"}
    assert not calls.failed()


@pytest.mark.parametrize("role", ["east", "west"])
def test_no_request_reaches_another_version_while_a_peerd_is_away(team, both, role):
    """Meanwhile v3 replaces west's v1, so requests to west may fail."""
    east, west = both
    plan = Stream(east, [ordinary(VERSIONED)], {f"{cluster} v1" for cluster in both}, rate=10)
    with routed_to_v1(*both), streaming({"v1": plan}) as streams:
        began = time.monotonic()
        with faults.peerd_stopped(getattr(team, role)), west.applied(version_pod(west, "v3")):
            shop.ready(west, "v3")
            time.sleep(5)
            assert not streams.wrong(began)
            west.kubectl("delete", "pod", "v1")
            time.sleep(PUSH)
        expect_v1_of(east, east)
    print(listed(calls := streams.calls(began)))
    assert {call.answer for call in calls["v1"]} - {""} == plan.answers


def release(cluster, number):
    """Return a Rollout whose template is the same in all clusters."""
    routing = {
        "virtualService": {"name": GUARDED, "routes": ["split"]},
        "destinationRule": {
            "name": ordinary(GUARDED),
            "stableSubsetName": "stable",
            "canarySubsetName": "canary",
        },
    }
    steps = [{"setWeight": 30}, {"pause": {"duration": PUSH + 5}}]
    canary = {"trafficRouting": {"istio": routing}, "steps": steps, "scaleDownDelaySeconds": PUSH}
    return rollout(servers(cluster, GUARDED, {}, 1, f"release-{number}"), canary)


class Releases:
    """Releases, and notes meanwhile which hashes east's subsets have, and which Pods west has."""

    def __init__(self, east, west):
        self._east, self._west, self._hashes, self.pods_of_west = east, west, [], set()

    def run(self, number, *clusters):
        for cluster in clusters:
            cluster.apply(release(cluster, number))
        until(lambda: self._note() or all(map(self._is_done, clusters)), f"release {number}", 400, pause=2)

    def wrong(self, calls, *subsets):
        """Return the *calls* whose Pod was in none of east's *subsets* at about that time."""

        def allowed(moment):
            return {hashes[to] for at, hashes in self._hashes if abs(at - moment) < PUSH for to in subsets}

        return [call for call in calls if call.answer and version_of(call) not in allowed(call.began)]

    def _note(self):
        subsets = self._east.get("destinationrule", ordinary(GUARDED))["spec"]["subsets"]
        self._hashes.append((time.monotonic(), {to["name"]: to["labels"].get(HASH) for to in subsets}))
        self.pods_of_west |= {pod["metadata"]["name"] for pod in self._west.items("pods", "-lapp=reviews")}

    @staticmethod
    def _is_done(cluster):
        tree = cluster.get("rollout", GUARDED)
        status = tree.get("status", {})
        is_current = status.get("observedGeneration") == str(tree["metadata"]["generation"])
        return is_current and status.get("phase") == "Healthy" and status.get("replicas") == 1


@pytest.mark.timeout(1800)
def test_argo_rollouts_releases_by_subsets_and_they_leave_a_peer_that_is_cut_off(team, both, tmp_path):
    (east, west), host, releases = both, ordinary(GUARDED), Releases(*both)
    objects = (
        shop.service(GUARDED, EVERYWHERE | BEHIND_WAYPOINT, APP),
        rule(host, stable=APP, canary=APP),
        istio("VirtualService", GUARDED, hosts=[host], http=rules_to(host, stable=100, canary=0)),
    )
    with (
        argo_rollouts(both, tmp_path),
        applied_in(both, *objects, release(east, 0)),
        load.loading(east, cores="150m") as users,
        load.loading(east, cores="100m") as pinned,
    ):
        releases.run(0, east, west)
        users.begin([Way("http", f"{host}:80", "split")], 20)
        pinned.begin([Way("http", f"{host}:80", "stable")], 10)
        for number, steps in enumerate(([both], [[west], [east]], [[east], [west]]), 1):
            began = time.monotonic()
            for clusters in steps:
                releases.run(number, *clusters)
            ended = time.monotonic()
            split, stable = users.since(began), pinned.calls(began).between(began, ended)
            in_west = sum(count for pod, count in load.by_pod(split).items() if pod in releases.pods_of_west)
            print(f"\n{steps}: {summary(split)}; {in_west} in west; to stable: {summary(stable)}", end="")
            assert releases.wrong(split, "stable", "canary") + releases.wrong(stable, "stable") == []
            assert len(split.failed() + stable.failed()) <= len(split + stable) / 500
            assert in_west
        promised = documented_costs()["a peer's packets vanish"].direct
        with faults.cut_off(west, faults.VANISH, [east, team.north]) as fault:
            time.sleep(promised + 10)
            failed = users.since(fault.began).failed()
        print(f"\nthe last failure began {failed[-1].began - fault.complete:.1f} s after the cut", end="")
        assert not failed.between(fault.complete + promised)
