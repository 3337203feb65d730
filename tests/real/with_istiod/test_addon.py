"""In mode addon, the proxies of an unmodified istiod reach other clusters by ordinary and global names."""

import subprocess
import sys
import time
from collections import Counter
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.real import sample
from tests.real.calls import calling
from tests.real.clusters import NAMESPACE, SYSTEM, conditions, until
from tests.real.pods import named
from tests.real.with_istiod import shop
from tests.real.with_istiod.shop import BEHIND_WAYPOINT, EVERYWHERE, SCOPE, ordinary

NAMES = ordinary, sample.host
SIDECAR = {"sidecar.istio.io/inject": "true", "istio.io/dataplane-mode": "none"}
OUTSIDE = {"istio.io/dataplane-mode": "none"}


def _server(cluster, name, labels=None):
    return shop.pod(name, cluster.context, {name: "yes"} | (labels or {}))


def _answers(cluster, host, count=30, **headers):
    return Counter(
        body if status == 200 else status
        for status, body in shop.ask(cluster, [(host, "/", headers)] * count)
    )


def _until_answered(cluster, host, expected, **headers):
    """Wait until exactly these bodies or error statuses come back."""
    try:
        until(
            lambda: set(_answers(cluster, host, **headers)) == set(expected),
            f"{expected} answer {host}",
            seconds=90,
        )
    except AssertionError as error:
        error.add_note(str(_answers(cluster, host, **headers)))
        raise


def _until_routed(cluster, name, contexts):
    """Wait until exactly these clusters answer the ordinary name, and the status says so."""
    _until_answered(cluster, ordinary(name), contexts)
    shop.expect_routed(cluster, name, contexts)


@contextmanager
def _in_both(pair, name, labels=EVERYWHERE):
    east, west = pair
    with (
        east.applied(shop.service(name, labels), _server(east, name)),
        west.applied(shop.service(name, labels), _server(west, name)),
    ):
        for cluster in pair:
            shop.ready(cluster, name)
        yield


@pytest.fixture(scope="module")
def door(pair):
    """An ingress gateway in east. On a busy machine, istiod sometimes gives a new Pod no listener."""
    east, _ = pair
    east.apply(shop.gateway("door", "istio", name="http", port=80, protocol="HTTP"))
    deployment = until(lambda: east.get("deployment", "door-istio"), "istiod makes the gateway")
    east.settle(deployment)
    if 0 in _answers(east, "door-istio", 1):
        east.roll_out(deployment)


def _peerd(*words):
    command = [
        Path(sys.executable).with_name("peerd"),
        "multicluster",
        *words,
        f"--system-namespace={SYSTEM}",
    ]
    done = subprocess.run(command, capture_output=True, text=True, timeout=400, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.timeout(900)
@pytest.mark.usefixtures("door")
def test_who_reaches_whom(pair):
    """The table of docs/reference/modes.md, by both names."""
    east, west = pair
    kinds = {"ambient": {}, "guarded": OUTSIDE, "sidecar": SIDECAR, "outside": OUTSIDE}
    services = [
        shop.service(each, EVERYWHERE | (BEHIND_WAYPOINT if each == "guarded" else {})) for each in kinds
    ]
    hosts = [name(each) for each in kinds for name in NAMES]
    legacy = _server(east, "legacy", SIDECAR)
    legacy["metadata"]["annotations"] = {
        "proxy.istio.io/config": "proxyMetadata: {ISTIO_META_DNS_CAPTURE: 'true'}"
    }

    def row(caller, *reached, pod=shop.CLIENT):
        requests = [("door-istio" if caller == "ingress" else host, "/", {"to": host}) for host in hosts]
        failure = 0 if caller == "ztunnel" else 503
        shop.expect(
            east, requests, [200 if each in reached else failure for each in kinds for _ in NAMES], pod
        )
        print(f"{caller} reaches {', '.join(reached)}")

    def rows(*, is_bridged):
        all_meshed = ("ambient", "guarded", "sidecar")
        by_hbone = all_meshed if is_bridged else all_meshed[:2]
        row("ztunnel", *by_hbone)
        row("ingress", *all_meshed)
        row("sidecar", *(all_meshed if is_bridged else ["sidecar"]), pod="legacy")
        east.kubectl("label", "service", *kinds, f"istio.io/use-waypoint={shop.WAYPOINT}")
        row("waypoint", *by_hbone)
        east.kubectl("label", "service", *kinds, "istio.io/use-waypoint-")

    with (
        west.applied(*services, *(_server(west, *each) for each in kinds.items())),
        east.applied(
            *(shop.service(each, EVERYWHERE) for each in kinds),
            shop.ingress(*hosts),
            legacy,
        ),
    ):
        shop.ready(west, *kinds)
        shop.ready(east, "legacy")
        print("\nwithout a bridge:")
        rows(is_bridged=False)
        shop.expect_routed(east, "ambient", [west.context])
        west.kubectl("annotate", "service", "ambient", "guarded", "sidecar", "peering.peerd.io/bridge=*")
        print("with a bridge:")
        rows(is_bridged=True)


@pytest.mark.parametrize(
    ("name", "labels", "host"),
    [
        ("plain", EVERYWHERE, ordinary),
        ("behind", EVERYWHERE | BEHIND_WAYPOINT, ordinary),
        ("added", {SCOPE: "global"}, sample.host),
    ],
    ids=["ordinary", "two-waypoints", "global"],
)
def test_calls_move_when_the_last_pod_here_goes_and_returns(pair, name, labels, host):
    east, west = pair
    with _in_both(pair, name, labels), calling(east, host(name), [east]) as caller:
        for change, answering in ((f"{name}-", west), (f"{name}=yes", east)):
            east.kubectl("label", "pod", name, change)
            time.sleep(6)
            calls = caller.calls().between(time.monotonic() - 2)
            assert calls.answered_by(answering)
            shop.expect_routed(east, name, {call.answer for call in calls})
    print(f"\n{caller.calls()}")
    # A waypoint's 503 is an answer, but not that of a cluster.
    lost = [call for call in caller.calls() if call.answer not in {east.context, west.context}]
    # A global name fails over only when peerd has written its ServiceEntry (docs/internals/mirrors.md).
    assert len(lost) <= (0 if host is ordinary else 10)


def test_a_users_workload_entry_stays_in_its_service(pair):
    east, west = pair
    with (
        west.applied(shop.service("mixed", EVERYWHERE), _server(west, "mixed")),
        east.applied(shop.service("mixed", EVERYWHERE), shop.pod("machine", "machine", OUTSIDE)),
    ):
        shop.ready(east, "machine")
        entry = named("networking.istio.io/v1", "WorkloadEntry", "machine", {"mixed": "yes"})
        with east.applied(entry | {"spec": {"address": east.get("pod", "machine")["status"]["podIP"]}}):
            _until_answered(east, ordinary("mixed"), ["machine", west.context])
            shop.expect_routed(east, "mixed", [east.context, west.context])


@pytest.mark.usefixtures("door")
def test_a_peer_joins_no_other_service_and_may_have_named_ports_and_several_accounts(pair):
    east, west = pair
    services = [shop.service(each, EVERYWHERE) for each in ("shared", "unnamed")]
    services[0]["spec"]["ports"] = [{"name": "http", "port": 80, "targetPort": "web"}]
    services[1]["spec"]["ports"] = [{"port": 80, "targetPort": "web"}]
    pods = [shop.pod(each, each, {"shared": "yes", "unnamed": "yes"}) for each in ("here", "one", "two")]
    pods[2]["spec"]["serviceAccountName"] = "server"
    everybody = ["here", "one", "two"]
    expected = {ordinary("shared"): everybody, ordinary("unnamed"): everybody, ordinary("twin"): ["here"]}
    with (
        west.applied(*services, *pods[1:]),
        east.applied(
            *services, pods[0], shop.service("twin", {}, {"shared": "yes"}), shop.ingress(*expected)
        ),
    ):
        for host, answers in expected.items():
            _until_answered(east, host, answers)
            _until_answered(east, "door-istio", answers, to=host)
        shop.expect_routed(east, "shared", [east.context, west.context])


def test_of_two_equal_waypoints_only_the_callers_applies(pair):
    """The second would refuse the first, because the policy admits only the client."""
    east, west = pair
    host, allow = ordinary("equal"), shop.policy("equal", "ALLOW", paths=["/", "/late"])
    allow["spec"]["rules"][0]["from"] = [{"source": {"serviceAccounts": [f"{NAMESPACE}/default"]}}]
    files = shop.service("equal", EVERYWHERE | BEHIND_WAYPOINT), allow
    with east.applied(*files), west.applied(*files, _server(west, "equal")):
        shop.expect(east, [(host, path, {}) for path in ("/", "/late", "/admin")], [200, 200, 403])
        assert shop.explain(pair, host, "/", {})["result"] == "ok"
        with west.applied(shop.policy("late", "DENY", shop.to_service("equal"), paths=["/late"])):
            shop.in_status(west, "equal", "WaypointTakenForCaller")
            shop.expect(east, [(host, "/late", {})] * 10, [403] * 10)
            assert shop.explain(pair, host, "/late", {})["result"] == "failed"
        with east.applied(_server(east, "equal")):
            _until_routed(east, "equal", [east.context, west.context])


def test_weights_export_to_and_a_drain_move_the_calls_of_an_ordinary_name(pair):
    east, west = pair
    host, both = ordinary("moved"), [each.context for each in pair]
    with _in_both(pair, "moved"):
        east.kubectl("annotate", "service", "moved", f"peering.peerd.io/weights={east.id}=10,{west.id}=90")
        until(lambda: 170 <= _answers(east, host, 200)[west.context] <= 190, "west gets 90 %", seconds=60)
        east.kubectl("annotate", "service", "moved", "peering.peerd.io/weights-")
        west.kubectl("annotate", "service", "moved", "peering.peerd.io/export-to=none")
        _until_answered(east, host, both[:1])
        shop.in_status(east, "moved", rf"(?m)is served by clusters {east.id} \(this cluster\)$")
        assert shop.ROUTED not in conditions(east.get("service", "moved"))  # no peer has the name now
        west.kubectl("annotate", "service", "moved", f"peering.peerd.io/export-to={east.id}", "--overwrite")
        _until_routed(east, "moved", both)
        try:
            _peerd("drain", west.id, f"--context={west}")
            _until_routed(east, "moved", both[:1])
        finally:
            _peerd("drain", west.id, "--weight=0", f"--context={west}")
        _until_routed(east, "moved", both)


def test_the_name_of_one_pod_works_without_a_local_service(pair):
    east, west = pair
    service, pod = shop.service("members", {SCOPE: "global"}), _server(west, "members")
    service["spec"]["clusterIP"] = "None"
    pod["spec"] |= {"hostname": "first", "subdomain": "members"}
    with west.applied(service, pod):
        for host in (sample.host("members"), f"first.{west.id}.{sample.host('members')}"):
            _until_answered(east, host, [west.context])


def test_peerd_may_change_no_service_of_a_user(pair):
    east, _ = pair
    with pytest.raises(AssertionError, match="cannot delete resource"):
        east.kubectl(
            "delete",
            "service",
            shop.WAYPOINT,
            "--dry-run=server",
            f"--as=system:serviceaccount:{SYSTEM}:peerd",
        )


def test_the_command_that_tests_links_passes(pair):
    _peerd("test", f"--contexts={','.join(each.context for each in pair)}")
