"""An operator does what peerd prints, and no call fails."""

import json
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from peerd.model.keys import TAKEOVER
from tests.real import istio
from tests.real.clusters import GATEWAYS, SYSTEM, until
from tests.real.empty import helm
from tests.real.joined import host_names
from tests.real.joined.later import expect_new_service
from tests.real.joined.streams import Stream, contexts, streaming
from tests.real.joined.team import SERVERS, istiod
from tests.real.pods import named
from tests.real.with_istiod import shop
from tests.support.rigs.newcomer import printed_values

EAST_WEST, LATE_SECONDS = "istio-eastwest", 120
MOVE = "peerd multicluster link --from east --to west --wait 5m --namespace"


@pytest.fixture
def calls(team):
    """East's usual calls, and those to a Service that it takes over."""
    east, west, _ = team.clusters
    usual = {title: plan for title, plan in team.usual_calls(5).items() if plan.cluster is east}
    with (
        west.applied(shop.service("taken", {shop.SCOPE: "global"}, SERVERS)),
        east.applied(shop.service("taken", {TAKEOVER.name: "true"})),
    ):
        yield usual | {"takeover": Stream(east, [shop.ordinary("taken")], contexts(west))}


def test_istiod_is_upgraded_with_the_values_that_join_prints(team, calls, tmp_path):
    east, join = team.east, "peerd join --context east --set-istiod-flags --yes"
    own = helm(east, "get", "values", "istiod", f"--namespace={SYSTEM}", "-o=json")

    def upgrade(*texts):
        files = [tmp_path / f"{number}.yaml" for number in range(len(texts))]
        for file, text in zip(files, texts, strict=True):
            file.write_text(text)
        values = (f"--values={file}" for file in files)
        helm(east, "upgrade", "istiod", *istio.source("istiod"), f"--namespace={SYSTEM}", *values)
        east.settle(istiod(east))

    # An earlier upgrade has dropped all that `join` set, so it prints all values again.
    flags = (f"{name}-" for name in istio.MULTI_NETWORK)
    east.kubectl("set", "env", "deployment/istiod", *flags, namespace=SYSTEM)
    upgrade(own)
    printed = printed_values(team.run(join))
    assert len(printed) == 2
    try:
        with streaming(calls) as streams, streams.step("istiod is upgraded"):
            upgrade(own, *printed, "podAnnotations: {upgraded: 'yes'}")
            assert "There is nothing to do" in team.run(join)
            expect_new_service(team)
    finally:
        upgrade(own)
        team.run(join)


@contextmanager
def pending_gateway(team):
    """Give west a second gateway whose Pods fit on no node. Yield the function that lets them start."""
    west, name = team.west, f"{EAST_WEST}-parameters"
    had_namespace = west.get("namespace", EAST_WEST)
    parameters = named("v1", "ConfigMap", name, namespace=EAST_WEST)
    usual = west.get("configmap", name, SYSTEM)["data"]

    def place(nodes):
        deployment = {"spec": {"replicas": 1, "template": {"spec": {"nodeSelector": nodes}}}}
        west.apply(parameters | {"data": usual | {"deployment": json.dumps(deployment)}})

    west.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": EAST_WEST}})
    place({"kubernetes.io/os": "none"})
    try:
        with host_names.given([west]):
            team.run(f"peerd multicluster expose --context west --namespace {EAST_WEST}")
        yield lambda: place({"kubernetes.io/os": "linux"})
    finally:
        team.run(f"{MOVE} {SYSTEM}")
        west.kubectl("delete", f"{GATEWAYS}/{EAST_WEST}", f"configmap/{name}", namespace=EAST_WEST)
        until(lambda: len(west.gateways()) == 1, "the second gateway is gone")
        for cluster in () if had_namespace else (team.east, west):
            cluster.kubectl("delete", "namespace", EAST_WEST, "--ignore-not-found")


@pytest.mark.timeout(900)
def test_a_link_moves_to_a_gateway_that_is_two_minutes_late(team, calls):
    def namespaces():
        selector = f"--selector=topology.istio.io/cluster={team.west.id}"
        return {to["metadata"]["namespace"] for to in team.east.items(GATEWAYS, selector, "--all-namespaces")}

    with pending_gateway(team) as start, streaming(calls) as streams, ThreadPoolExecutor() as threads:
        with streams.step("the new gateway is pending"):
            moving = threads.submit(team.run, f"{MOVE} {EAST_WEST}")
            time.sleep(LATE_SECONDS)
            assert namespaces() == {SYSTEM, EAST_WEST}
        with streams.step("it starts, and the link moves"):
            start()
            moving.result()
            assert namespaces() == {EAST_WEST}
            expect_new_service(team)
        with streams.step("the link moves back"):
            team.run(f"{MOVE} {SYSTEM}")
