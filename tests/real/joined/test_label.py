"""With default settings, the label opens nothing and breaks nothing, and an ordinary day moves no calls."""

import json
import time
from contextlib import contextmanager

import pytest

from tests.real import istio, load
from tests.real.clusters import NAMESPACE, at_once, conditions, until
from tests.real.empty import helm
from tests.real.joined.streams import DOOR, REFUSED, Stream, contexts, listed, streaming
from tests.real.joined.team import SERVERS
from tests.real.joined.waypoints import applied_in, waypoints
from tests.real.load import LIMITED, POD_RATE, summary, way
from tests.real.pods import cpu, named, pod_spec
from tests.real.with_istiod import shop
from tests.real.with_istiod.shop import BEHIND_WAYPOINT, EVERYWHERE, ordinary

pytestmark = pytest.mark.timeout(900)

GUARDED, FRONTED, PORTED, CHARTED = "guarded", "fronted", "ported", "istio-ingress"
RETURNS_WITHIN = 30  # seconds


def policy(name, action, *accounts, **target):
    """Return a policy with one rule for each account. By default, it selects the Pods of a Service."""
    principals = (f"cluster.local/ns/{NAMESPACE}/sa/{account}" for account in accounts)
    spec = {
        "action": action,
        "rules": [{"from": [{"source": {"principals": [each]}}]} for each in principals],
    }
    spec |= target or {"selector": {"matchLabels": {name: "yes"}}}
    return named("security.istio.io/v1", "AuthorizationPolicy", name) | {"spec": spec}


def ported(labels, *, has_new_port):
    """The callers use the new port, 80."""
    tree = shop.service(PORTED, labels, SERVERS)
    (new,) = tree["spec"]["ports"]
    tree["spec"]["ports"] = [new | {"name": "http-old", "port": 81}, *[new] * has_new_port]
    return tree


@contextmanager
def charted_ingress(cluster, host):
    """Run an ingress gateway as Istio's guide for Helm installs it, with a route to *host*."""
    gateway, route = (
        named("networking.istio.io/v1", kind, CHARTED) for kind in ("Gateway", "VirtualService")
    )
    server = {"port": {"number": 80, "name": "http", "protocol": "HTTP"}, "hosts": ["*"]}
    gateway["spec"] = {"selector": {"istio": "ingress"}, "servers": [server]}
    http = [{"route": [{"destination": {"host": host}}]}]
    route["spec"] = {"hosts": ["*"], "gateways": [CHARTED], "http": http}
    values = "service.type=ClusterIP,imagePullPolicy=IfNotPresent,resources.requests.cpu=50m"
    flags = f"--namespace={NAMESPACE}", f"--set={values},autoscaling.enabled=false"
    helm(cluster, "install", CHARTED, *istio.source("gateway"), *flags)
    try:
        with cluster.applied(gateway, route):
            cluster.settle(cluster.get("deployment", CHARTED))
            yield
    finally:
        helm(cluster, "uninstall", CHARTED, flags[0])


def follow_advice_for_ingress(cluster):
    key, value = shop.in_status(cluster, FRONTED, r"(gateway.istio.io/managed)[=: ]+([\w.-]+\w)").groups()
    patch = {"spec": {"template": {"metadata": {"labels": {key: value}}}}}
    cluster.kubectl("patch", "deployment", CHARTED, f"--patch={json.dumps(patch)}")
    cluster.settle(cluster.get("deployment", CHARTED))


def test_calls_end_as_before_the_label_until_west_can_take_them(team):
    """Only east has a DENY on its Pods and a new port, and its ingress gateway cannot call peers."""
    east, west = both = team.east, team.west
    deny, here = policy(GUARDED, "DENY", "default"), contexts(east)

    def services(cluster, labels):
        plain = shop.service(GUARDED, labels), shop.service(FRONTED, labels, SERVERS)
        return *plain, ported(labels, has_new_port=cluster is east)

    allowed = {
        "allowed by the DENY": Stream(east, [ordinary(GUARDED)], here, door=DOOR),
        "the chart's ingress": Stream(east, [ordinary(FRONTED)], here, door=ordinary(CHARTED)),
        "the new port": Stream(east, [ordinary(PORTED)], here),
    }
    plans = allowed | {"denied": Stream(east, [ordinary(GUARDED)], {REFUSED})}
    with (
        east.applied(shop.pod(GUARDED, east.context, {GUARDED: "yes"}), deny, *services(east, {})),
        west.applied(shop.pod(GUARDED, west.context, {GUARDED: "yes"}), *services(west, {})),
        east.applied(shop.ingress(ordinary(GUARDED), name=GUARDED)),
        charted_ingress(east, ordinary(FRONTED)),
        streaming(plans) as streams,
    ):
        shop.ready(west, GUARDED)
        began = time.monotonic()
        with streams.step("the label"):
            at_once(lambda cluster: cluster.apply(*services(cluster, EVERYWHERE)), both)
            time.sleep(25)
        print(listed(streams.calls(began)))
        for name in GUARDED, FRONTED, PORTED:
            print(
                listed(
                    {each["type"]: each["message"] for each in conditions(east.get("service", name)).values()}
                )
            )
        assert not any(calls.answered_by(west) for calls in streams.calls().values())

        plans |= {title: plan._replace(answers=contexts(*both)) for title, plan in allowed.items()}
        with west.applied(deny, ported(EVERYWHERE, has_new_port=True)):
            began = time.monotonic()
            with streams.step("west and the ingress catch up"):
                follow_advice_for_ingress(east)
                rolled = time.monotonic()
            seen = streams.calls(began)
    starts = dict.fromkeys(allowed, began) | {"the chart's ingress": rolled}
    waits = {title: seen[title].answered_by(west)[0].began - start for title, start in starts.items()}
    print(f"\nseconds until west answers: {waits}")
    assert max(waits.values()) < RETURNS_WITHIN
    assert not streams.calls()["denied"].answering()


def test_a_sleep_in_pre_stop_and_a_wider_allow_in_west_lose_no_request(team):
    """Only west has Pods. They exit at SIGTERM, without ending their connections."""
    east, west = both = team.east, team.west
    tree, target = load.deployment(west, 3), {"targetRefs": [shop.to_service(LIMITED)]}
    tree["spec"]["strategy"] = {"rollingUpdate": {"maxSurge": "100%"}}
    (container,) = tree["spec"]["template"]["spec"]["containers"]
    container["command"].append("abrupt")
    container["lifecycle"] = {"preStop": {"sleep": {"seconds": 15}}}
    service, failed = load.service(LIMITED, EVERYWHERE | BEHIND_WAYPOINT), {}

    def widen():
        west.apply(policy(LIMITED, "ALLOW", "default", "billing", **target))
        time.sleep(15)

    changes = {
        "a rollout": lambda: west.roll_out(tree),
        "another": lambda: west.roll_out(tree),
        "ALLOW": widen,
    }
    with (
        waypoints(both),
        applied_in(both, service, policy(LIMITED, "ALLOW", "default", **target)),
        west.applied(tree),
    ):
        west.settle(tree)
        with load.loading(east) as caller:
            caller.begin([way(protocol, ordinary(LIMITED)) for protocol in load.PORTS], 1.5 * POD_RATE)
            for title, change in changes.items():
                began = time.monotonic()
                change()
                calls = caller.since(began)
                print(f"\n{title}: {summary(calls)}", end="")
                failed[title] = calls.failed()
    assert not any(failed.values()), listed(failed)


def test_a_further_allow_rule_and_a_rollout_move_no_share(team):
    east, west = both = team.east, team.west
    name, shares = "steady", {}

    def deployment(cluster):
        probe = {"tcpSocket": {"port": 8080}, "periodSeconds": 1, "timeoutSeconds": 5}
        pod = pod_spec("witness", cluster.context, resources=cpu("25m"), readinessProbe=probe)
        template = {
            "metadata": {"labels": {name: "yes"}},
            "spec": pod | {"terminationGracePeriodSeconds": 10},
        }
        spec = {"replicas": 4, "selector": {"matchLabels": {name: "yes"}}, "template": template}
        return named("apps/v1", "Deployment", name) | {"spec": spec}

    changes = {
        "at rest": lambda: None,
        "west allows one more": lambda: west.apply(policy(name, "ALLOW", "billing", "default")),
        "east allows another": lambda: east.apply(policy(name, "ALLOW", "default", "search")),
        "west rolls": lambda: west.roll_out(deployment(west)),
    }
    with (
        applied_in(both, shop.service(name, EVERYWHERE), policy(name, "ALLOW", "default")),
        east.applied(deployment(east)),
        west.applied(deployment(west)),
    ):
        at_once(lambda cluster: cluster.settle(deployment(cluster)), both)
        with streaming({name: Stream(east, [ordinary(name)], contexts(*both), rate=20)}) as streams:
            for title, change in changes.items():
                began = time.monotonic()
                with streams.step(title):
                    change()
                    until(lambda began=began: len(streams.calls(began)[name]) > 250, "enough calls")
                shares[title] = round(100 * streams.calls(began)[name].share(west))
    print(f"\nwest's share: {shares}")
    assert shares == pytest.approx(dict.fromkeys(changes, 50), abs=10)
