"""Servers with a limit, a caller that sends at a fixed rate, and a count for each Pod."""

import time
from collections import Counter
from contextlib import contextmanager
from typing import NamedTuple

from tests.real import sample
from tests.real.calls import Caller
from tests.real.clusters import until
from tests.real.operators import NEW_IMAGE
from tests.real.pods import cpu, named, pod_spec, running
from tests.real.with_istiod import shop

LIMITED = "limited"
POD_RATE = 8
"""The requests a second that one Pod of programs/limited.py can answer.

It is low, so that the Pods are the limit and the cores are not. After a fail-over, each request opens a new
connection for a while. At a higher rate, the TLS handshakes use up the two cores of the test clusters.
"""
PATIENCE = 2
"""The seconds after which a request has failed."""
PORTS = {"http": 80, "grpc": 9000}
_APP = {"app": LIMITED}


class Way(NamedTuple):
    """One kind of request, for programs/load.py."""

    protocol: str
    target: str
    to: str


def way(protocol, host, *, by_ingress=False):
    to = f"{host}:{PORTS[protocol]}"
    return Way(protocol, f"{shop.ordinary('door-istio')}:80" if by_ingress else to, to)


def service(name, labels):
    tree = shop.service(name, labels, _APP)
    tree["spec"]["ports"].append({"name": "grpc", "port": PORTS["grpc"]})
    return tree


def ingress_route(name):
    """Return a route to both ports of both names of a Service."""
    route = shop.ingress(name=name)
    for host in (shop.ordinary(name), sample.host(name)):
        for port in PORTS.values():
            (rule,) = shop.ingress(host)["spec"]["rules"]
            rule["matches"][0]["headers"][0]["value"] = f"{host}:{port}"
            rule["backendRefs"][0]["port"] = port
            route["spec"]["rules"].append(rule)
    return route


def deployment(cluster, replicas, pod_rate=POD_RATE):
    probe = {"tcpSocket": {"port": 8080}, "periodSeconds": 2, "timeoutSeconds": 5}
    pod = pod_spec(
        LIMITED, cluster.context, str(pod_rate), image=NEW_IMAGE, readinessProbe=probe, resources=cpu("75m")
    )
    template = {"metadata": {"labels": _APP}, "spec": pod}
    spec = {"replicas": replicas, "selector": {"matchLabels": _APP}, "template": template}
    return named("apps/v1", "Deployment", LIMITED) | {"spec": spec}


def scale(cluster, replicas, pod_rate=POD_RATE):
    """Run so many servers, and return the names of their Pods."""
    cluster.apply(tree := deployment(cluster, replicas, pod_rate))
    cluster.settle(tree)
    return sorted(pod["metadata"]["name"] for pod in cluster.pods(tree))


@contextmanager
def broken(cluster, pods):
    """Make *pods* answer only with errors. They stay ready."""
    try:
        for pod in pods:
            cluster.kubectl("exec", pod, "--", "touch", "/tmp/broken")
        yield
    finally:
        for pod in pods:
            cluster.kubectl("exec", pod, "--", "rm", "-f", "/tmp/broken")


def by_pod(calls):
    return Counter(call.answer.split()[1] for call in calls if call.answer)


def summary(calls):
    counts = sorted(by_pod(calls).values())
    return f"{len(calls)} requests, by Pod {counts}; failed: {calls.failed() or 'none'}"


class Load(Caller):
    """A running programs/load.py."""

    def __init__(self, program, seconds):
        super().__init__(program, races=None)
        self._seconds = seconds

    def of(self, way):
        """Return a view of the requests of one `Way`."""
        return Caller(self._program, races=None, stream=list(way))

    def send(self, ways, rate):
        self._program.order(self._seconds, ways=ways, rate=rate)

    def begin(self, ways, rate):
        """Wait with a few requests until the *ways* work. Then step to the full *rate* at once."""
        self.send(ways, 5)
        began = time.monotonic()

        def works():
            latest = self.calls(began)[-10:]
            return len(latest) == 10 and not any(call.error for call in latest)

        try:
            until(works, f"{ways} work", seconds=90, pause=0.2)
        except AssertionError as error:
            error.add_note(summary(self.calls(began)))
            raise
        self.send(ways, rate)

    def since(self, start):
        """Return the requests from *start* until now, once all have ended."""
        end = time.monotonic()
        time.sleep(PATIENCE + 0.5)
        return self.calls(start).between(start, end)

    def watch(self, seconds):
        """Return the requests of the next *seconds*."""
        start = time.monotonic()
        time.sleep(seconds)
        return self.since(start)


@contextmanager
def loading(cluster, seconds=3600, cores="300m"):
    """Start a caller in *cluster*, and yield its `Load`."""
    # A caller that waits for CPU time falls behind, and then sends more at once than the servers can answer.
    spec = pod_spec("load", image=NEW_IMAGE, resources=cpu(cores))
    with running(cluster, spec, {"app": "streams"}) as program:
        yield Load(program, seconds)
