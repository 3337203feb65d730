"""Runs the real controllers of Argo Rollouts and Flagger on this computer, one for each cluster.

    with argo_rollouts([east, west], tmp_path), east.applied(rollout(deployment, canary)):
        until_phase(east, "rollout", name, "Healthy")

`PEERD_TEST_ARGO_ROLLOUTS` and `PEERD_TEST_FLAGGER` name checkouts of these projects. Each has its CRDs, and
its controller in `out`. The CRDs stay in the clusters.
"""

import os
import subprocess
import threading
from contextlib import ExitStack, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from tests.real.clusters import NAMESPACE, until


def argo_rollouts(clusters, folder):
    """Return a context in which Argo Rollouts serves the tests' namespace. Its logs go into *folder*."""
    checkout = _checkout("ARGO_ROLLOUTS")
    flags = "--namespaced", "--leader-elect=false", "--metricsPort=0", "--healthzPort=0"
    crds = sorted(checkout.glob("manifests/crds/*-crd.yaml"))
    return _controllers(clusters, folder, crds, checkout / "out/rollouts-controller", *flags)


def rollout(deployment, canary):
    """Return a Rollout with the Pods of a *deployment*, and with the strategy *canary*."""
    spec = deployment["spec"] | {"strategy": {"canary": canary}}
    return deployment | {"apiVersion": "argoproj.io/v1alpha1", "kind": "Rollout", "spec": spec}


def until_phase(cluster, kind, name, phase):
    """Wait until a Rollout or a Canary has this *phase*. A Rollout must have seen its latest spec."""

    def has_phase():
        tree = cluster.get(kind, name)
        status, generation = tree.get("status", {}), str(tree["metadata"]["generation"])
        return status.get("phase") == phase and status.get("observedGeneration", generation) == generation

    until(has_phase, f"the {kind} {name} in {cluster} is {phase}", seconds=400, pause=2)


class Webhook(ThreadingHTTPServer):
    """Answers Flagger at `url` with `status`. As a webhook of the type `rollback`, 200 aborts a release."""

    status = 403

    @property
    def url(self):
        return f"http://127.0.0.1:{self.server_port}"


class _Answer(BaseHTTPRequestHandler):
    def do_GET(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.send_response(self.server.status)
        self.end_headers()

    def do_POST(self):
        self.do_GET()

    def log_message(self, *_):
        pass


@contextmanager
def flagger(clusters, folder):
    """Let Flagger serve the tests' namespace, and yield a `Webhook`. Its logs go into *folder*."""
    checkout = _checkout("FLAGGER")
    with Webhook(("127.0.0.1", 0), _Answer) as webhook:
        threading.Thread(target=webhook.serve_forever, daemon=True).start()
        # Flagger asks its metrics server once at its start, and by default that is the host `prometheus`.
        flags = f"--metrics-server={webhook.url}", "--port=0", "--control-loop-interval=1s"
        crds = [checkout / "artifacts/flagger/crd.yaml"]
        try:
            with _controllers(clusters, folder, crds, checkout / "out/flagger", *flags):
                yield webhook
        finally:
            webhook.shutdown()


def _checkout(variable):
    if not (path := os.environ.get(f"PEERD_TEST_{variable}")):
        pytest.skip(f"needs a checkout with the controller in `out`: {variable}=…")
    return Path(path)


@contextmanager
def _controllers(clusters, folder, crds, program, *flags):
    files = [f"--filename={path}" for path in crds]
    with ExitStack() as stack:
        for number, cluster in enumerate(clusters):
            cluster.kubectl("apply", "--server-side", *files)
            cluster.kubectl("wait", "--for=condition=Established", "--timeout=2m", *files)
            kubeconfig = folder / f"{program.name}-{number}.config"
            kubeconfig.touch(0o600)
            stack.callback(kubeconfig.unlink)
            kubeconfig.write_text(cluster.kubectl("config", "view", "--minify", "--flatten"))
            log = stack.enter_context(kubeconfig.with_suffix(".log").open("w"))
            command = program, f"--kubeconfig={kubeconfig}", f"--namespace={NAMESPACE}", *flags
            process = subprocess.Popen(command, stdout=log, stderr=log, env={"POD_NAMESPACE": NAMESPACE})
            stack.enter_context(process)
            stack.callback(process.kill)
        yield
