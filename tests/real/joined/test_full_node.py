"""On a full node, the scheduler makes room for a new Pod of peerd, but not by evicting a gateway."""

import json
from contextlib import ExitStack

import pytest

from peerd.model.units import parse_quantity
from tests.real.clusters import SYSTEM, until
from tests.real.empty import helm
from tests.real.joined.streams import streaming
from tests.real.joined.team import ROOT
from tests.real.operators import SMALL_PEERD
from tests.real.pods import cpu, named, pod_spec
from tests.real.with_istiod import shop

pytestmark = pytest.mark.timeout(900)

_SPARE, _FOR_PEERD = 300, 400
"""Thousandths of a CPU: room for one more gateway, but not for the upgraded peerd."""


def _requested(pod):
    requests = (each.get("resources", {}).get("requests", {}) for each in pod["spec"]["containers"])
    return sum(1000 * parse_quantity(each.get("cpu", "0")) for each in requests)


def _fill(cluster, undo):
    """Put a Pod of ordinary priority on each node, which leaves only `_SPARE` free."""
    pods = cluster.items("pod", "--all-namespaces", "--field-selector=status.phase=Running")
    for number, node in enumerate(cluster.items("node")):
        name = node["metadata"]["name"]
        used = sum(_requested(pod) for pod in pods if pod["spec"]["nodeName"] == name)
        free = int(1000 * parse_quantity(node["status"]["allocatable"]["cpu"]) - used) - _SPARE
        spec = pod_spec("witness", "filler", resources=cpu(f"{max(free, 1)}m"))
        spec |= {"nodeName": name, "terminationGracePeriodSeconds": 0}
        undo.enter_context(cluster.applied(named("v1", "Pod", f"filler-{number}") | {"spec": spec}))
        shop.ready(cluster, f"filler-{number}")


def _change(cluster, chart, setting):
    flags = f"--namespace={SYSTEM}", "--reuse-values", f"--set-json={setting}"
    helm(cluster, "upgrade", chart, ROOT / "manifests/charts" / chart, *flags)


def _ask_for_cpu(cluster, amount):
    _change(cluster, "peerd", f'resources.requests.cpu="{amount}"')
    cluster.settle(cluster.peerd())


def _give_class(cluster, name):
    """Name the gateway's class in its parameters."""
    _change(cluster, "peering", f"eastwest.deployment.priorityClassName={json.dumps(name)}")

    def has_it():
        return cluster.gateways()[0]["spec"]["template"]["spec"].get("priorityClassName", "") == name

    until(has_it, "the gateway has its class")
    cluster.settle(cluster.gateways()[0])


def _fill_and_restart_gateway(cluster, undo):
    """Make the gateway the youngest Pod, which the scheduler evicts first."""
    _fill(cluster, undo)
    (gateway,) = cluster.gateways()
    cluster.kubectl("rollout", "restart", "deployment", gateway["metadata"]["name"], namespace=SYSTEM)
    cluster.settle(gateway)


def _upgrade(cluster):
    """Give peerd new Pods that do not fit. Return a function that names the Pods evicted so far."""
    before = {pod["metadata"]["uid"] for pod in cluster.items("pod", "--all-namespaces")}
    _change(cluster, "peerd", f'resources.requests.cpu="{_FOR_PEERD}m"')

    def victims():
        events = cluster.items("event", "--all-namespaces", "--field-selector=reason=Preempted")
        return {each["involvedObject"]["name"] for each in events if each["involvedObject"]["uid"] in before}

    until(victims, "the scheduler makes room")
    return victims


def test_an_upgrade_of_peerd_evicts_no_gateway(team):
    west = team.west
    with ExitStack() as undo:
        undo.callback(_ask_for_cpu, west, SMALL_PEERD["requests"]["cpu"])
        _fill_and_restart_gateway(west, undo)
        with streaming(team.usual_calls()) as streams, streams.step("peerd is upgraded on west's full node"):
            victims = _upgrade(west)
            west.settle(west.peerd())
        assert all(name.startswith("filler-") for name in victims()), victims()


def test_without_the_priority_the_same_upgrade_evicts_the_gateway(team):
    west = team.west
    with ExitStack() as undo:
        undo.callback(_give_class, west, "system-cluster-critical")
        undo.callback(_ask_for_cpu, west, SMALL_PEERD["requests"]["cpu"])
        _give_class(west, "")
        _fill_and_restart_gateway(west, undo)
        victims = _upgrade(west)()
        assert any(name.startswith("istio-eastwest-") for name in victims), victims
