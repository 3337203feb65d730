"""Runs the files of programs/ in Pods."""

import itertools
import json
import math
import os
import subprocess
import threading
import time
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path

from tests.real.clusters import NAMESPACE, until

IMAGE = os.environ.get("PEERD_TEST_IMAGE") or "docker.io/nicolaka/netshoot:v0.14"
OUTSIDE_MESH = {"istio.io/dataplane-mode": "none"}
PLATFORM = f"{NAMESPACE}-platform"
"""The namespace of privileged Pods, so that the applications' namespace can forbid them."""
_RESTRICTED = {
    "runAsNonRoot": True,
    "runAsUser": 65532,
    "allowPrivilegeEscalation": False,
    "capabilities": {"drop": ["ALL"]},
    "seccompProfile": {"type": "RuntimeDefault"},
}
_numbers = itertools.count(int(time.time()) % 100_000)  # a killed run may have left Pods


def named(api_version, kind, name, labels=None, namespace=NAMESPACE):
    metadata = {"name": name, "namespace": namespace, "labels": labels or {}}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata}


def programs(namespace=NAMESPACE):
    files = Path(__file__).with_name("programs").glob("*.py")
    data = {file.name: file.read_text() for file in files}
    return named("v1", "ConfigMap", "programs", namespace=namespace) | {"data": data}


def cpu(amount):
    """Return a container's resources. On full cores, it gets CPU time in proportion to this request."""
    return {"requests": {"cpu": amount}}


def pod_spec(program, *arguments, **container):
    return {
        "containers": [
            {
                "name": "program",
                "image": IMAGE,
                "command": ["python3", f"/programs/{program}.py", *arguments],
                "volumeMounts": [{"name": "programs", "mountPath": "/programs"}],
                "resources": cpu("50m"),
                "securityContext": _RESTRICTED,
                **container,
            }
        ],
        "volumes": [{"name": "programs", "configMap": {"name": "programs"}}],
    }


class Program:
    """A program that waits in its Pod for orders (programs/talk.py)."""

    def __init__(self, cluster, pod, namespace):
        self._cluster = cluster
        self._pod, self._namespace = pod, namespace
        self.lines = []
        self._other_output = []
        self._clock_offset = math.inf
        command = cluster.command("attach", pod, "--stdin", "--quiet", namespace=namespace)
        self._kubectl = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        )
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def _read(self):
        for text in self._kubectl.stdout:
            try:
                line = json.loads(text)
            except ValueError:
                self._other_output.append(text)
                continue
            # The line that travelled fastest says most about the node's clock.
            self._clock_offset = min(self._clock_offset, time.monotonic() - line["now"])
            self.lines.append(line)

    def our_time(self, moment):
        """Convert a time of the program to the test's clock. The clusters' clocks need not agree."""
        return moment + self._clock_offset

    def order(self, seconds, **orders):
        """Start the work. After *seconds* the program ends by itself."""
        print(json.dumps({"seconds": seconds, **orders}), file=self._kubectl.stdin, flush=True)

    def first_line(self):
        until(lambda: self.lines or not self._reader.is_alive(), f"{self._pod} answers", pause=0.05)
        assert self.lines, f"{self._pod} in {self._cluster} has ended: {''.join(self._other_output)}"
        return self.lines[0]

    def end(self):
        """Tell the program to end, and wait for its last line."""
        if self._kubectl.returncode is not None:
            return
        # Closing is not enough: kubectl does not pass that on after a minute without input.
        with suppress(BrokenPipeError), self._kubectl.stdin as orders:
            print("end", file=orders)
        self._reader.join(60)
        self._kubectl.kill()
        self._kubectl.wait()
        self._kubectl.stdout.close()

    def check(self):
        """Fail unless the program has ended well. A program that reached its deadline has not."""
        phase = _leaves(self._cluster, self._pod, self._namespace, "Running")
        log = partial(self._cluster.kubectl, "logs", self._pod, namespace=self._namespace)
        assert phase == "Succeeded", f"{self._pod} in {self._cluster}: {log()}"


def _leaves(cluster, pod, namespace, phase):
    def other_phase():
        now = cluster.get("pod", pod, namespace)["status"]["phase"]
        return now != phase and now

    return until(other_phase, f"Pod {pod} in {cluster} is no longer {phase} (its image is {IMAGE})")


@contextmanager
def running(cluster, spec, labels=None, namespace=NAMESPACE):
    """Start a Pod with a `pod_spec`, and yield its `Program`."""
    (container,) = spec["containers"]
    name = f"{Path(container['command'][1]).stem.replace('_', '-')}-{next(_numbers)}"
    # With stdinOnce, the program's input closes when kubectl goes away.
    container = container | {"stdin": True, "stdinOnce": True}
    spec = spec | {"containers": [container], "restartPolicy": "Never"}
    cluster.apply(named("v1", "Pod", name, labels, namespace) | {"spec": spec})
    try:
        _leaves(cluster, name, namespace, "Pending")
        program = Program(cluster, name, namespace)
        try:
            yield program
        finally:
            program.end()
        program.check()
    finally:
        cluster.kubectl("delete", "pod", name, "--wait=false", namespace=namespace)
