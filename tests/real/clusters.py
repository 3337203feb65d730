"""A real cluster with peerd, as kubectl shows it."""

import json
import os
import re
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import cached_property
from pathlib import Path

import pytest
import yaml

NAMESPACE = os.environ.get("PEERD_TEST_NAMESPACE") or "peerd-test"
SYSTEM = os.environ.get("PEERD_TEST_SYSTEM_NAMESPACE") or "istio-system"
FOR_TESTS = "peerd.io/for-tests"
"""The label by which an operator offers a cluster to these tests. It also marks the tests' namespace."""

GATEWAYS = "gateways.gateway.networking.k8s.io"
_GET = "import sys, urllib.request as r; sys.stdout.buffer.write(r.urlopen(sys.argv[1]).read())"
_PEERD = "app.kubernetes.io/name=peerd"


def until(look, what, seconds=180, pause=1.0):
    """Call *look* until its result is true, and return that result."""
    end = time.monotonic() + seconds
    while not (seen := look()):
        assert time.monotonic() < end, f"not within {seconds} s: {what}"
        time.sleep(pause)
    return seen


def at_once(work, items):
    with ThreadPoolExecutor() as threads:
        return list(threads.map(work, items))


def conditions(tree):
    return {each["type"]: each for each in tree.get("status", {}).get("conditions", ())}


def offered(context):
    """Return the cluster of a context, if its operator has offered it to these tests."""
    cluster = Cluster(context)
    if cluster.get("namespace", "kube-system")["metadata"]["labels"].get(FOR_TESTS) != "true":
        pytest.exit(
            f"these tests interrupt all mesh traffic of {cluster}. If it is a cluster for tests, run:"
            f" kubectl --context {cluster} label namespace kube-system {FOR_TESTS}=true",
            2,
        )
    return cluster


class Cluster:
    def __init__(self, context):
        self.context = context

    def __repr__(self):
        return self.context

    def command(self, *words, namespace=NAMESPACE):
        return ["kubectl", "--context", self.context, "--namespace", namespace, *words]

    def kubectl(self, *words, namespace=NAMESPACE, text=None):
        command = self.command(*words, namespace=namespace)
        done = subprocess.run(command, input=text, capture_output=True, text=True, timeout=330, check=False)
        assert done.returncode == 0, f"{' '.join(command)}: {done.stderr}"
        return done.stdout

    def get(self, kind, name, namespace=NAMESPACE):
        """Return an object, or None."""
        text = self.kubectl("get", kind, name, "--ignore-not-found", "--output=json", namespace=namespace)
        return json.loads(text) if text else None

    def items(self, kind, *options, namespace=NAMESPACE):
        return json.loads(self.kubectl("get", kind, *options, "--output=json", namespace=namespace))["items"]

    def apply(self, *objects):
        """Apply objects. Each names its namespace, if it has one."""
        text = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
        self.kubectl("apply", "--server-side", "--filename=-", text=text, namespace="")

    @contextmanager
    def applied(self, *objects):
        self.apply(*objects)
        try:
            yield
        finally:
            text = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
            self.kubectl(
                "delete", "--filename=-", "--wait=false", "--ignore-not-found", text=text, namespace=""
            )

    # -- what is installed -------------------------------------------------------------------------------

    def peerd(self):
        return self._only("deployment", _PEERD, SYSTEM)

    @cached_property
    def id(self):
        return self._flag("--cluster-id=")

    @property
    def mode(self):
        return self._flag("--mode=")

    def _flag(self, start):
        arguments = self.peerd()["spec"]["template"]["spec"]["containers"][0]["args"]
        (value,) = (each.removeprefix(start) for each in arguments if each.startswith(start))
        return value

    def ztunnel(self):
        return self._only("daemonset", "app.kubernetes.io/name=ztunnel")

    def _only(self, kind, selector, namespace=""):
        where = f"--namespace={namespace}" if namespace else "--all-namespaces"
        found = self.items(kind, "--selector", selector, where)
        assert len(found) == 1, f"{self} needs one {kind} with the label {selector}, but has {len(found)}"
        return found[0]

    def gateways(self, kind="deployment"):
        """Return the Deployments, or the Services, that peerd made for its east-west gateways."""
        selector = "gateway.networking.k8s.io/gateway-name,peerd.io/generated"
        return self.items(kind, "--selector", selector, "--all-namespaces")

    def card(self):
        command = [str(Path(sys.prefix, "bin/peerd")), "multicluster", "card", "--context", self.context]
        return yaml.safe_load(subprocess.check_output(command, timeout=120))

    def trust_domain(self):
        return self.card()["trustDomain"]

    def link_to(self, other):
        """Return this cluster's Gateway for the cluster *other*."""
        selector = f"topology.istio.io/cluster={other.id}"
        for gateway in self.items(GATEWAYS, "--selector", selector, "--all-namespaces"):
            if gateway["spec"]["gatewayClassName"] == "istio-remote":
                return gateway
        raise AssertionError(f"{self} has no link with the label {selector}: run `peerd multicluster link`")

    # -- Deployments and DaemonSets ----------------------------------------------------------------------

    def pods(self, workload):
        """Return the Pods of a workload, with those that are stopping."""
        selector = ",".join(map("=".join, workload["spec"]["selector"]["matchLabels"].items()))
        pods = self.items("pod", "--selector", selector, namespace=workload["metadata"]["namespace"])
        return [pod for pod in pods if pod["status"]["phase"] not in {"Succeeded", "Failed"}]

    def metric(self, pod, name):
        """Return a metric without labels from a Pod of peerd or istiod."""
        path = f"/api/v1/namespaces/{SYSTEM}/pods/{pod['metadata']['name']}:15014/proxy/metrics"
        return float(re.search(rf"^{name} (.+)$", self.kubectl("get", f"--raw={path}"), re.MULTILINE)[1])

    def page(self, path):
        """Return a page of peerd. Only its own Pod reads it without a token."""
        deployment, url = f"deployment/{self.peerd()['metadata']['name']}", f"http://127.0.0.1:15014{path}"
        return self.kubectl("exec", deployment, "--", "python3", "-c", _GET, url, namespace=SYSTEM)

    def roll_out(self, workload):
        """Replace all Pods as an upgrade does. Return when the last old Pod is gone."""
        self._rollout(workload, "restart")
        self.settle(workload)

    def settle(self, workload):
        """Wait until all Pods of a workload are ready, and none is stopping."""
        self._rollout(workload, "status", "--timeout=5m")
        until(
            lambda: not any("deletionTimestamp" in pod["metadata"] for pod in self.pods(workload)),
            f"the old Pods of {workload['metadata']['name']} in {self} are gone",
            pause=2,
        )

    def settle_on(self, image):
        """Wait until peerd and its gateways have only Pods of *image*. The gateways follow peerd."""
        self.settle(self.peerd())
        until(lambda: repr(image) in repr(self.gateways()), f"the gateway of {self} has {image}", pause=2)
        for workload in (self.peerd(), *self.gateways()):
            self.settle(workload)
            assert all(repr(image) in repr(pod["spec"]) for pod in self.pods(workload))

    def _rollout(self, workload, *words):
        meta = workload["metadata"]
        self.kubectl("rollout", *words, f"{workload['kind']}/{meta['name']}", namespace=meta["namespace"])
