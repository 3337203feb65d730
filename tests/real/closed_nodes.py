"""A peer whose announced nodes are closed to us, while the address in our link is open. For all modes."""

import json
import time
from contextlib import contextmanager

import yaml

from peerd.model.keys import PREFERRED_SERVICE_TYPE, SERVICE_TYPE
from tests.real import faults
from tests.real.clusters import GATEWAYS, until
from tests.real.pods import named

WITHIN = 60  # seconds


@contextmanager
def only_the_link_open(east, west, program):
    """Let *east* prefer the nodes that *west* announces, which its peerd and its *program* cannot reach.

    Yield when that began, once it has lasted long enough to judge. Both clusters end as they began.
    """
    with _announcing_nodes(west) as nodes:
        running = east.items("pod", "--field-selector=status.phase=Running")
        callers = [
            pod
            for pod in running
            if pod["metadata"]["name"].startswith(f"{program}-")
            and "deletionTimestamp" not in pod["metadata"]
        ]
        assert callers, f"{east} runs no {program}"
        prefers_nodes = {"metadata": {"annotations": {PREFERRED_SERVICE_TYPE.name: "nodeport"}}}
        with (
            faults.address_dead(east, [*east.pods(east.peerd()), *callers], *nodes),
            _patched(east, east.link_to(west), prefers_nodes),
        ):
            linked = time.monotonic()
            time.sleep(WITHIN + 10)
            yield linked


def expect_answers(calls, linked, west):
    """Judge the *calls* since *linked*."""
    last = max((call.began - linked for call in calls.failed()), default=0)
    print(f"\n{calls}\nthe last failed call began {last:.1f} s after the link preferred the nodes")
    late = calls.between(linked + WITHIN)
    assert (late.answering(), len(late.failed())) == ({west.context}, 0), late


def _announced(cluster):
    return {address["value"] for address in cluster.card()["gateway"]["addresses"]}


@contextmanager
def _announcing_nodes(cluster):
    """Let a cluster announce its node ports, and yield the nodes' addresses.

    Its load balancer stays, as a way to the gateway that the cluster itself does not announce.
    """
    (deployment,) = cluster.gateways()
    namespace = deployment["metadata"]["namespace"]
    name = deployment["metadata"]["labels"]["gateway.networking.k8s.io/gateway-name"]
    gateway, balancer = cluster.get(GATEWAYS, name, namespace), _announced(cluster)
    reference = gateway["spec"].get("infrastructure", {}).get("parametersRef")
    data = cluster.get("configmap", reference["name"], namespace)["data"] if reference else {}
    service = yaml.safe_load(data.get("service", "{}"))
    service.setdefault("spec", {})["type"] = "LoadBalancer"
    parameters = named("v1", "ConfigMap", "keeps-its-balancer", namespace=namespace)
    reference = {"group": "", "kind": "ConfigMap", "name": parameters["metadata"]["name"]}

    def nodes():
        return (now := _announced(cluster)).isdisjoint(balancer) and sorted(now)

    def has_parameters():
        (tree,) = cluster.gateways("service")
        return "keeps-its-balancer" in tree["metadata"].get("annotations", {})

    service.setdefault("metadata", {}).setdefault("annotations", {})["keeps-its-balancer"] = "true"
    with (
        cluster.applied(parameters | {"data": data | {"service": json.dumps(service)}}),
        _patched(cluster, gateway, {"spec": {"infrastructure": {"parametersRef": reference}}}),
    ):
        until(has_parameters, f"peerd in {cluster} has read the parameters", 60)
        with _patched(cluster, gateway, {"metadata": {"annotations": {SERVICE_TYPE.name: "nodeport"}}}):
            addresses = until(nodes, f"{cluster} announces its nodes", 60)
            cluster.settle(deployment)
            yield addresses
        until(lambda: _announced(cluster) == balancer, f"{cluster} announces its load balancer again", 60)
    cluster.settle(deployment)


@contextmanager
def _patched(cluster, gateway, change):
    """Change a Gateway for a while. Its fields get their owners back too, or Helm could not change them."""
    name, namespace = gateway["metadata"]["name"], gateway["metadata"]["namespace"]
    options = "--show-managed-fields", "--output=json"
    before = json.loads(cluster.kubectl("get", GATEWAYS, name, *options, namespace=namespace))

    def patch(tree):
        cluster.kubectl(
            "patch", GATEWAYS, name, "--type=merge", f"--patch={json.dumps(tree)}", namespace=namespace
        )

    patch(change)
    try:
        yield
    finally:
        patch(_undoing(change, before))
        patch({"metadata": {"managedFields": before["metadata"]["managedFields"]}})


def _undoing(change, before):
    """Return the merge patch that takes a *change* back."""
    return {
        key: _undoing(value, before[key]) if isinstance(value, dict) and key in before else before.get(key)
        for key, value in change.items()
    }
