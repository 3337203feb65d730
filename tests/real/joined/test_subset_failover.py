"""East routes to the subset v1, but has no Pod. West runs v1 and v2 behind a waypoint."""

import json
import time
from collections import Counter
from contextlib import contextmanager

import pytest
import yaml

from tests.real import load
from tests.real.clusters import NAMESPACE, SYSTEM, conditions, until
from tests.real.joined.subsets import APP, istio, rule, run, version_of, versions
from tests.real.joined.waypoints import applied_in, waypoints
from tests.real.load import Way, summary
from tests.real.pods import pod_spec, programs
from tests.real.with_istiod import shop
from tests.real.with_istiod.shop import BEHIND_WAYPOINT, EVERYWHERE, ordinary

DOOR, AUTHORIZER = f"door-istio.{NAMESPACE}", "authorizer"
ENTERS = "whose own route chooses the version"
RATE = 40
LINGER = 38  # seconds. West's gateway ends a tunnel 30 s after its way has changed


@pytest.fixture(scope="module")
def both(team):
    with team.west.applied(*versions(team.west, v1=2, v2=1)), waypoints(clusters := (team.east, team.west)):
        run(team.west, v1=2, v2=1)
        yield clusters


@pytest.fixture(scope="module")
def caller(both):
    with load.loading(both[0]) as started:
        yield started


def route(name, weights, **more):
    shares = [
        {"destination": {"host": ordinary(name), "subset": to}, "weight": n} for to, n in weights.items()
    ]
    return istio("VirtualService", name, **{"hosts": [ordinary(name)], "http": [{"route": shares}]} | more)


@contextmanager
def shared(both, name, *objects, **of_rule):
    """Give both clusters a Service with subsets, and these *objects*. Print its status if a check fails."""
    subsets = rule(ordinary(name), v1={"version": "v1"}, v2={"version": "v2"})
    subsets["spec"] |= of_rule
    with applied_in(both, subsets, *objects, shop.service(name, EVERYWHERE | BEHIND_WAYPOINT, APP)):
        try:
            yield ordinary(name)
        except Exception:
            for cluster in both:
                for kind, each in conditions(cluster.get("service", name)).items():
                    print(f"\n{cluster}: {kind}={each['status']}: {each['message']}", end="")
            raise


def begin(caller, target, rate):
    """Wait for the first answers from *target*, and for what else both istiods have to push."""
    caller.begin([Way("http", f"{target}:80", "any")], rate)
    time.sleep(3)


def answering(title, calls):
    """Print the figures of some *calls*, and return how many each version has answered."""
    counts = Counter(version_of(call) for call in calls if call.answer)
    print(f"\n{title}: {dict(counts)}; {summary(calls)}", end="")
    return counts


def expect_v1(caller, title, target):
    begin(caller, target, 20)
    counts = answering(title, calls := caller.watch(5))
    assert ({*counts}, calls.failed()) == ({"v1"}, [])


@contextmanager
def authorizer(cluster, refused_path):
    """Run an external authorizer outside the mesh, and add it to the mesh configuration."""

    def configure(text):
        patch = json.dumps({"data": {"mesh": text}})
        cluster.kubectl("patch", "configmap", "istio", "--type=merge", f"--patch={patch}", namespace=SYSTEM)

    mesh = yaml.safe_load(before := cluster.get("configmap", "istio", SYSTEM)["data"]["mesh"])
    provider = {"name": AUTHORIZER, "envoyExtAuthzHttp": {"service": ordinary(AUTHORIZER), "port": 80}}
    mesh["extensionProviders"] = [*mesh.get("extensionProviders", ()), provider]
    pod = shop.pod(AUTHORIZER, "", {AUTHORIZER: "yes", "istio.io/dataplane-mode": "none"})
    pod["spec"] |= pod_spec(AUTHORIZER, cluster.context, refused_path)
    cluster.apply(programs())
    with cluster.applied(pod, shop.service(AUTHORIZER, {})):
        try:
            configure(yaml.safe_dump(mesh))
            shop.ready(cluster, AUTHORIZER)
            yield
        finally:
            configure(before)


def test_an_ingress_gateway_reaches_its_version_beside_a_waypoint_without_rules(both, caller):
    (east, west), name = both, "failover-door"
    server = {"port": {"number": 80, "name": "http", "protocol": "HTTP"}, "hosts": [DOOR]}
    door = istio("Gateway", name, selector={f"{shop.GATEWAY_API}/gateway-name": "door"}, servers=[server])
    with east.applied(door, route(name, {"v1": 100}, hosts=[DOOR], gateways=[name])), shared(both, name):
        expect_v1(caller, "from the ingress gateway", DOOR)
        shop.expect_routed(east, name, {west.context})


def test_west_adds_v2_to_its_route_first(both, caller):
    (east, west), name, steps = both, "failover-canary", []
    with shared(both, name, route(name, {"v1": 100})) as host:
        begin(caller, host, RATE)
        assert {*answering("equal routes", caller.watch(3))} == {"v1"}
        for cluster in (west, east):
            began = time.monotonic()
            cluster.apply(route(name, {"v1": 80, "v2": 20}))
            time.sleep(LINGER)
            calls = caller.since(began)
            steps.append((calls, answering(f"{cluster} adds v2", calls)))
            print(f"; at the seconds {[round(to.began - began, 1) for to in calls.failed()[:20]]}", end="")
            shop.expect_routed(east, name, {west.context})
        for calls, counts in steps:
            assert len(calls.failed()) <= len(calls) / 500
            assert counts["v2"] / len(calls) == pytest.approx(0.2, abs=0.07)


def test_a_sticky_cookie_keeps_its_pod_as_for_wests_own_callers(both, caller):
    (east, west), name = both, "failover-sticky"
    policy = {"loadBalancer": {"consistentHash": {"httpCookie": {"name": "user", "ttl": "0s"}}}}
    with shared(both, name, route(name, {"v1": 100}), trafficPolicy=policy) as host:
        expect_v1(caller, "with a sticky cookie", host)
        remote, home = (
            Counter(shop.ask(to, [(host, "/", {"cookie": "user=ann"})] * 20, "one")) for to in both
        )
        print(f"\none session from east: {dict(remote)}; from west: {dict(home)}", end="")
        assert ({status for status, _ in remote}, remote.keys()) == ({200}, home.keys())
        shop.expect_routed(east, name, {west.context})
        shop.in_status(east, name, ENTERS)


def test_requests_pass_both_authorizers_and_wests_refusal_holds(both, caller):
    (east, west), name = both, "failover-asked"
    policy = shop.policy(name, "CUSTOM")
    policy["spec"] |= {"provider": {"name": AUTHORIZER}, "rules": [{}]}
    with (
        authorizer(east, "/other"),
        authorizer(west, "/admin"),
        shared(both, name, policy, route(name, {"v1": 100})) as host,
    ):
        admin, refusal = (host, "/admin", {}), (403, west.context)
        until(lambda: shop.ask(west, [admin], "one") == [refusal], "west's authorizer refuses at home", 60)
        expect_v1(caller, "with an authorizer", host)
        answers = Counter(shop.ask(east, [admin] * 30, "one"))
        print(f"\n/admin from east: {dict(answers)}", end="")
        assert {*answers} == {refusal}
        shop.expect_routed(east, name, {west.context})
