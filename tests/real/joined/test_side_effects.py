"""A backup Pod with an egress policy, and a port that only east has, move no call against the weights."""

import time
from collections import Counter

from tests.real.clusters import NAMESPACE, at_once
from tests.real.joined import strict
from tests.real.with_istiod import shop
from tests.support.builders.network_policies import IN_NAMESPACE, network_policy

NAME, BACKUP = "steered", "backup"
HOST = shop.ordinary(NAME)
SECONDS = 15  # longer than an edit needs to reach the proxies


def expect_calls_in(west, east, when):
    """With the weight 0, east's Pod still gets about one call in 200, because istiod cannot leave it out."""
    answers, end = Counter(), time.monotonic() + SECONDS
    while time.monotonic() < end or answers.total() < 400:
        answers.update(shop.ask(east, [(HOST, "/", {})] * 100, "one"))
    print(f"\n{when}: {dict(answers)}", end="")
    assert {status for status, _ in answers} == {200}
    assert answers[200, west.context] >= 0.975 * answers.total()


def test_a_backup_pod_and_a_new_port_move_no_call(team):
    east, west = both = team.east, team.west
    service = shop.service(NAME, shop.EVERYWHERE, {"pod": NAME})
    service["metadata"]["annotations"] = {"peering.peerd.io/weights": f"{east.id}=0,{west.id}=100"}
    with (
        east.applied(service, shop.pod(NAME, east.context)),
        west.applied(service, shop.pod(NAME, west.context)),
    ):
        at_once(lambda cluster: shop.ready(cluster, NAME), both)
        shop.answered_by(east, HOST, {west.context})
        expect_calls_in(west, east, "before")
        wall = network_policy(BACKUP, NAMESPACE, egress=[IN_NAMESPACE])
        with east.applied(wall, shop.pod(BACKUP, BACKUP, {"app": BACKUP})):
            expect_calls_in(west, east, "while the backup starts")
            if not strict.IS_WANTED:  # there, the guide's policy lets each Pod out
                shop.in_status(east, NAME, f"drops connections from {NAMESPACE}/{BACKUP}")
            expect_calls_in(west, east, "while it runs")
        service["spec"]["ports"].append({"name": "http-metrics", "port": 9090, "targetPort": 8080})
        east.apply(service)
        expect_calls_in(west, east, "with a new port")
        shop.in_status(east, NAME, "because it lacks port 9090")
