"""A real Prometheus with the shipped rules. It runs on this computer, and scrapes through the API servers."""

import json
import shutil
import subprocess
import threading
import time
from collections import defaultdict
from contextlib import ExitStack, contextmanager, suppress
from http.client import HTTPException
from typing import NamedTuple
from urllib.error import HTTPError
from urllib.parse import urlencode
from urllib.request import ProxyHandler, build_opener

from tests.real.clusters import SYSTEM, until
from tests.support.oracles.prometheus import ALERTS
from tests.support.rigs.ports import unused_ports

INTERVAL = 10
_PODS = f"/api/v1/namespaces/{SYSTEM}/pods"


class Alert(NamedTuple):
    """A time in which an alert's condition held without a break. Times are on the test's clock."""

    labels: dict[str, str]
    began: float
    last_seen: float
    fired: float | None


def _get(port, path, **query):
    url = f"http://127.0.0.1:{port}{path}?{urlencode(query)}"
    try:
        with build_opener(ProxyHandler({})).open(url, timeout=60) as answer:
            return json.load(answer)
    except HTTPError as refusal:
        refusal.close()
        raise


class Prometheus:
    def __init__(self, port):
        self._port = port

    def query(self, text):
        return _get(self._port, "/api/v1/query", query=text)["data"]["result"]

    def clusters(self):
        """Return the contexts in which it reads a ready peerd."""
        try:
            return {series["metric"]["cluster"] for series in self.query("peerd_ready == 1")}
        except OSError:  # it is still starting
            return set()

    def alerts(self):
        """Return all alerts so far, also those that were only pending."""
        offset, samples, alerts = time.monotonic() - time.time(), defaultdict(list), []
        for series in self.query("ALERTS[1d]"):
            fires = series["metric"].pop("alertstate") == "firing"
            samples[frozenset(series["metric"].items())] += (
                (at + offset, fires) for at, _ in series["values"]
            )
        for labels, seen in samples.items():
            runs = []
            for at, fires in sorted(seen):
                if not runs or at - runs[-1][-1][0] > 3.5 * INTERVAL:
                    runs.append([])
                runs[-1].append((at, fires))
            for run in runs:
                fired = next((at for at, fires in run if fires), None)
                alerts.append(Alert(dict(labels), run[0][0], run[-1][0], fired))
        return alerts


@contextmanager
def _running(command, log):
    with log.open("w") as output, subprocess.Popen(command, stdout=output, stderr=output) as process:
        try:
            yield
        finally:
            process.kill()


def _targets(cluster, port):
    """Return peerd's Pods as targets behind the `kubectl proxy` at *port*."""
    pods = _get(port, _PODS, labelSelector="app.kubernetes.io/name=peerd")["items"]
    labels = (
        {
            "cluster": cluster.context,
            "instance": name,
            "__metrics_path__": f"{_PODS}/{name}:15014/proxy/metrics",
        }
        for name in (pod["metadata"]["name"] for pod in pods)
    )
    return [{"targets": [f"127.0.0.1:{port}"], "labels": of_pod} for of_pod in labels]


@contextmanager
def _discovering(cluster, port, file):
    """Keep the targets in *file* current. Debian's Prometheus cannot ask Kubernetes itself."""
    ended, draft = threading.Event(), file.with_suffix(".new")

    def refresh():
        while not ended.wait(INTERVAL / 2):
            with suppress(OSError, HTTPException):
                draft.write_text(json.dumps(_targets(cluster, port)))
                draft.replace(file)

    (thread := threading.Thread(target=refresh)).start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


@contextmanager
def watching(clusters, folder):
    """Yield a `Prometheus` that has judged the present state of all *clusters*. Its logs are in *folder*."""
    assert shutil.which("prometheus"), "the game day needs the program prometheus on the PATH"
    own, *ports = unused_ports(len(clusters) + 1)
    (targets := folder / "targets").mkdir()
    files = {"files": [f"{targets}/*.json"], "refresh_interval": f"{INTERVAL}s"}
    config = {
        "global": dict.fromkeys(("scrape_interval", "evaluation_interval"), f"{INTERVAL}s"),
        "rule_files": [str(ALERTS)],
        "scrape_configs": [{"job_name": "peerd", "file_sd_configs": [files]}],
    }
    (folder / "prometheus.yaml").write_text(json.dumps(config))
    only_reads = (
        f"--accept-paths=^{_PODS}(/[^/]+:15014/proxy/metrics)?$",
        "--reject-methods=^(POST|PUT|PATCH|DELETE)$",
    )
    options = f"--config.file={folder}/prometheus.yaml", f"--storage.tsdb.path={folder}/data"
    with ExitStack() as stack:
        for cluster, port in zip(clusters, ports, strict=True):
            command = cluster.command("proxy", f"--port={port}", *only_reads)
            stack.enter_context(_running(command, folder / f"proxy-{port}.log"))
            stack.enter_context(_discovering(cluster, port, targets / f"{port}.json"))
        command = "prometheus", *options, f"--web.listen-address=127.0.0.1:{own}"
        stack.enter_context(_running(command, folder / "prometheus.log"))
        prometheus = Prometheus(own)
        until(lambda: len(prometheus.clusters()) == len(clusters), f"Prometheus reads all; see {folder}", 120)
        time.sleep(2 * INTERVAL)  # for the other replicas, and then for the rules
        yield prometheus
