"""A cluster in mode split, with a real istiod, is a member like the standalone ones."""

import json
import subprocess
import sys
import time
from pathlib import Path

import pytest

from tests.real import sample
from tests.real.clusters import GATEWAYS, NAMESPACE, SYSTEM, at_once, conditions, until
from tests.real.pods import named, pod_spec

CLIENT = "split-client"
WAYPOINT = "split-waypoint"
GLOBAL = {"solo.io/service-scope": "global"}


@pytest.fixture(scope="module")
def pair(mesh):
    """A cluster in mode split and another one. Each has a Pod that calls, and answers as `in-<role>`."""
    split = next((each for each in reversed(mesh) if each.mode == "split"), None)
    if split is None:
        pytest.skip("needs a cluster that was installed with `mode: split`")
    other = next(each for each in mesh if each is not split)
    with split.applied(*_client(split, "in-split")), other.applied(*_client(other, "in-other")):
        for cluster in (split, other):
            cluster.kubectl("wait", "pod", CLIENT, "--for=condition=Ready", "--timeout=3m")
        yield split, other


def _service(name, labels):
    spec = {"selector": {"app": CLIENT}, "ports": [{"name": "http", "port": 80, "targetPort": 8080}]}
    return named("v1", "Service", name, labels) | {"spec": spec}


def _client(cluster, service):
    spec = pod_spec("server", cluster.context, resources={}) | {"terminationGracePeriodSeconds": 0}
    return named("v1", "Pod", CLIENT, {"app": CLIENT}) | {"spec": spec}, _service(service, GLOBAL)


def _wait_for(answer, caller, service):
    def call():
        host = sample.host(service)
        return json.loads(caller.kubectl("exec", CLIENT, "--", "python3", "/programs/once.py", host))[host]

    until(lambda: call() == answer, f"{service} answers {answer!r} to {caller}", seconds=90, pause=2)


def _peerd(mesh, *words):
    contexts = ",".join(each.context for each in mesh)
    command = [Path(sys.prefix, "bin/peerd"), *words, f"--contexts={contexts}"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=180, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def test_calls_go_both_ways_and_the_commands_agree(mesh, pair):
    split, other = pair
    for caller, callee, service in ((split, other, "in-other"), (other, split, "in-split")):
        _wait_for(callee.context, caller, service)
        order = [caller, *(each for each in mesh if each is not caller)]
        report = _peerd(order, "explain", sample.host(service), f"--from={NAMESPACE}/{CLIENT}")
        assert f"answered in {callee.id}" in report
    _peerd(mesh, "multicluster", "check", "--only=env,pods,roots,certs")


def test_istiod_and_peerd_do_not_overwrite_each_other(pair):
    """Both write, or may write, all of these objects."""
    split, other = pair
    _wait_for(other.context, split, "in-other")

    def versions():
        trees = [
            *split.items("configmaps,serviceentries,workloadentries,services"),
            *split.items(f"gatewayclasses,{GATEWAYS}", namespace=SYSTEM),
            *split.items("configmaps", "--field-selector=metadata.name=istio-ca-root-cert", namespace=SYSTEM),
        ]
        return {
            (each["kind"], each["metadata"].get("namespace"), each["metadata"]["name"]): version
            for each in trees
            if (version := each["metadata"]["resourceVersion"])
        }

    def is_quiet():
        before = versions()
        time.sleep(15)  # a fight slows down to one write in 10 s
        return versions() == before

    until(is_quiet, f"nothing in {split} is written for 15 s", seconds=45)


def test_a_waypoint_of_istiod_applies_its_policy_to_another_cluster(pair):
    split, other = pair
    listener = {"name": "mesh", "port": 15008, "protocol": "HBONE"}
    waypoint = named("gateway.networking.k8s.io/v1", "Gateway", WAYPOINT)
    waypoint["spec"] = {"gatewayClassName": "istio-waypoint", "listeners": [listener]}
    policy = named("security.istio.io/v1", "AuthorizationPolicy", WAYPOINT)
    policy["spec"] = {
        "targetRefs": [{"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": WAYPOINT}],
        "action": "DENY",
        "rules": [{"to": [{"operation": {"methods": ["GET"]}}]}],
    }
    behind = GLOBAL | {"istio.io/use-waypoint": WAYPOINT}
    # The split cluster has no Pod of `onward`, so its waypoint must call the other cluster.
    onward = _service("onward", behind)
    onward["spec"]["selector"] = {"app": "nobody"}
    # istiod's proxies cannot call Pods of another trust domain. Then the status must say why.
    is_trusted = split.trust_domain() == other.trust_domain()
    calls = [
        (split.context, other, "behind"),
        (split.context, split, "behind"),
        (other.context if is_trusted else "no healthy upstream", split, "onward"),
    ]

    def status_agrees():
        routed = conditions(split.get("service", "onward"))["peering.peerd.io/Routed"]
        return routed["status"] == str(is_trusted) and (is_trusted or "trust domain" in routed["message"])

    with (
        split.applied(waypoint, _service("behind", behind), onward),
        other.applied(_service("onward", GLOBAL)),
    ):
        at_once(lambda call: _wait_for(*call), calls)
        until(status_agrees, "the status of onward agrees with its calls", 30)
        with split.applied(policy):
            at_once(lambda call: _wait_for("RBAC: access denied", *call[1:]), calls)
