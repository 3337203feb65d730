"""Neither another namespace's route nor our own gateway takes a caller past a policy that denies it."""

import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from threading import Event

import pytest

from tests.real import sample
from tests.real.clusters import GATEWAYS, NAMESPACE, SYSTEM, until
from tests.real.joined import strict
from tests.real.joined.streams import DOOR
from tests.real.joined.team import SERVERS
from tests.real.joined.waypoints import applied_in, waypoints
from tests.real.pods import named
from tests.real.with_istiod import shop
from tests.real.with_istiod.shop import BEHIND_WAYPOINT, EVERYWHERE, WAYPOINT
from tests.support.builders.link_kinds import PIN
from tests.support.builders.network_policies import network_policy, to_namespace, to_ranges

NAME, GUEST, LAB = "owned", "guest", f"{NAMESPACE}-lab"
HOST, FRONT = shop.ordinary(NAME), f"front.{LAB}.svc.cluster.local"
DIRECT, BY_ROUTE, BY_INGRESS = (HOST, "/", {}), (FRONT, "/", {}), (DOOR, "/", {"to": HOST})
SECONDS = 15  # longer than the gateway keeps a refusal that it no longer announces

pytestmark = pytest.mark.skipif(strict.IS_WANTED, reason="it needs its own namespace and NetworkPolicies")


def in_lab(tree):
    return tree | {"metadata": tree["metadata"] | {"namespace": LAB}}


@contextmanager
def guest_in(cluster):
    pod = shop.pod(GUEST, GUEST, {"app": GUEST})
    pod["spec"]["serviceAccountName"] = GUEST
    with cluster.applied(named("v1", "ServiceAccount", GUEST), pod):
        shop.ready(cluster, GUEST)
        yield
    until(lambda: not cluster.get("pod", GUEST), "the guest is gone")


@contextmanager
def asking(cluster, request, caller):
    """Repeat a request during the block, and count the bodies, or the statuses of errors."""
    answers, is_done = Counter(), Event()

    def repeat():
        while not is_done.is_set():
            found = shop.ask(cluster, [request] * 50, caller)
            answers.update(body if status == 200 else status for status, body in found)

    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(repeat)
        try:
            yield answers
        finally:
            is_done.set()
        running.result()


@contextmanager
def unpinned(west, east):
    link = west.link_to(east)["metadata"]
    command = "annotate", "--overwrite", GATEWAYS, link["name"]
    west.kubectl(*command, f"{PIN}-", namespace=link["namespace"])
    try:
        yield
    finally:
        west.kubectl(*command, f"{PIN}={link['annotations'][PIN]}", namespace=link["namespace"])


@contextmanager
def not_exported(_west, east):
    east.kubectl("annotate", "service", NAME, "peering.peerd.io/export-to=none")
    yield
    east.kubectl("annotate", "service", NAME, "peering.peerd.io/export-to-")


def test_a_denied_caller_gets_no_answer_through_the_route_of_another_namespace(team):
    east, west = team.east, team.west
    labels = east.get("namespace", NAMESPACE)["metadata"]["labels"] | {"kubernetes.io/metadata.name": LAB}
    lab = (
        named("v1", "Namespace", LAB, labels, namespace=""),
        in_lab(shop.gateway(WAYPOINT, "istio-waypoint", name="mesh", port=15008, protocol="HBONE")),
        in_lab(shop.service("front", BEHIND_WAYPOINT)),
    )
    route = named("networking.istio.io/v1", "VirtualService", "front", namespace=LAB)
    route["spec"] = {"hosts": [FRONT], "http": [{"route": [{"destination": {"host": HOST}}]}]}
    deny = shop.policy(NAME, "DENY")
    deny["spec"]["rules"] = [{"from": [{"source": {"principals": [f"*/sa/{GUEST}"]}}]}]
    with (
        east.applied(*lab, shop.service(NAME, EVERYWHERE), shop.ingress(HOST, name=NAME)),
        waypoints([west]),
        west.applied(shop.service(NAME, EVERYWHERE | BEHIND_WAYPOINT, SERVERS)),
        guest_in(east),
    ):
        with east.applied(route):
            shop.answered_by(east, FRONT, {west.context}, GUEST)
        with west.applied(deny):
            shop.expect(east, [DIRECT, BY_ROUTE], [403, 503], GUEST)
            shop.expect(east, [DIRECT, BY_INGRESS], [200, 200], "one")
            with asking(east, BY_INGRESS, "one") as answers:
                time.sleep(3)
                east.apply(route)
                until(lambda: "fails in" in str(east.get("service", "front", LAB)["status"]), "it is refused")
                time.sleep(SECONDS)
            print(f"\nthe owner's ingress while the route is added: {dict(answers)}", end="")
            expect_only_the_route_to_fail(east, west)
            for change in (unpinned, not_exported):
                with asking(east, BY_ROUTE, GUEST) as answers:
                    with change(west, east):
                        shop.in_status(east, NAME, "has not announced")
                        time.sleep(SECONDS)
                        shop.expect(east, [DIRECT], [200], "one")
                    shop.expect(east, [BY_INGRESS], [200], "one")
                print(f"\nthe guest, {change.__name__} and back: {dict(answers)}", end="")
                assert answers[503]
                assert west.context not in answers


def expect_only_the_route_to_fail(east, west):
    of_guest = Counter(status for status, _ in shop.ask(east, [BY_ROUTE] * 50, GUEST))
    of_owner = Counter(shop.ask(east, [DIRECT, BY_INGRESS] * 50, "one"))
    print(f"\npinned: the guest gets {dict(of_guest)}, and the owner's callers {dict(of_owner)}", end="")
    assert (set(of_guest), set(of_owner)) == ({503}, {(200, west.context)})


def test_a_denied_caller_moves_no_mixed_name_and_does_not_pass_our_own_gateway(team):
    if team.is_flat:
        pytest.skip("ztunnels use our own gateway only beside other networks")
    east, west = team.east, team.west
    host, both = sample.host("spread"), {east.context, west.context}
    service = shop.service("spread", {shop.SCOPE: "global"}, SERVERS)
    service["metadata"]["annotations"] = {"networking.istio.io/traffic-distribution": "Any"}
    gateways = (f"{each['value']}/32" for each in east.link_to(west)["spec"]["addresses"])
    rules = [to_namespace(SYSTEM), to_namespace("kube-system"), to_ranges(*gateways)]
    with applied_in([east, west], service), east.applied(network_policy(GUEST, NAMESPACE, egress=rules)):
        shop.answered_by(east, host, both, count=30)
        with asking(east, (host, "/", {}), "one") as others, guest_in(east):
            answers = shop.ask(east, [(host, "/", {})] * 60, GUEST)
            of_guest = Counter(body if status else "refused" for status, body in answers)
            shop.answered_by(east, host, both, count=30)
            east.apply(network_policy(GUEST, NAMESPACE, egress=[*rules, to_namespace(NAMESPACE)]))
            shop.answered_by(east, host, both, GUEST, count=30)
    print(f"\nthe guest: {dict(of_guest)}; another caller: {dict(others)}", end="")
    assert (set(of_guest), set(others)) == ({west.context, "refused"}, both)
