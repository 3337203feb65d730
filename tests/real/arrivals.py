"""West begins to serve a Service, and its Pods leave it, again and again under many calls.

Each of these races lasts milliseconds. East has no Pods, and north always serves. The `targetPort` is a name.
"""

import time
from contextlib import contextmanager

from tests.real.clusters import at_once, until
from tests.real.joined.streams import NAMES, Stream, contexts, streaming
from tests.real.joined.waypoints import applied_in
from tests.real.pods import cpu, named, pod_spec

ARRIVING = "arriving"
_PODS = f"{ARRIVING}-1", f"{ARRIVING}-2"
_ROUNDS = 6
_GET = """
import http.client, sys
connection = http.client.HTTPConnection("127.0.0.1", 8080)
connection.request("GET", sys.argv[1])
connection.getresponse().read()
"""
_RATE = 20  # new connections a second, by each name


def _pod(cluster, name):
    spec = pod_spec(
        "witness",
        cluster.context,
        resources=cpu("25m"),
        ports=[{"name": "web", "containerPort": 8080}],
        readinessProbe={
            "httpGet": {"port": 8080},
            "periodSeconds": 1,
            "timeoutSeconds": 5,
            "failureThreshold": 2,
        },
    )
    return named("v1", "Pod", name, {ARRIVING: "yes"}) | {"spec": spec | {"terminationGracePeriodSeconds": 1}}


def _service(labels):
    spec = {"selector": {ARRIVING: "yes"}, "ports": [{"name": "http", "port": 80, "targetPort": "web"}]}
    return named("v1", "Service", ARRIVING, labels) | {"spec": spec}


@contextmanager
def _called(clusters, labels):
    east, west, north = clusters
    plans = {
        name: Stream(east, [host(ARRIVING)], contexts(west, north), rate=_RATE)
        for name, host in NAMES.items()
    }
    with (
        applied_in(clusters, _service(labels)),
        west.applied(*(_pod(west, name) for name in _PODS)),
        north.applied(_pod(north, _PODS[0])),
    ):
        ready = "wait", "pod", f"--selector={ARRIVING}", "--for=condition=Ready", "--timeout=3m"
        at_once(lambda cluster: cluster.kubectl(*ready), [west, north])
        with streaming(plans) as streams:
            yield streams


def _tell(cluster, path):
    at_once(lambda pod: cluster.kubectl("exec", pod, "--", "python3", "-c", _GET, path), _PODS)


def _until_only(streams, cluster):
    """Calls may fail while a peer withdraws, so the next step begins after that."""

    def has_all():
        latest = streams.calls(time.monotonic() - 2).values()
        return all({call.answer for call in calls} == contexts(cluster) for calls in latest)

    until(has_all, f"only {cluster} answers")


def lose_no_call(clusters, labels):
    """*labels* share the Service by both names."""
    _, west, north = clusters
    with _called(clusters, labels) as streams:
        west.kubectl("label", "service", ARRIVING, *(f"{key}-" for key in labels))
        _until_only(streams, north)
        with streams.step("the label"):
            west.kubectl("label", "service", ARRIVING, *map("=".join, labels.items()))
        for turn in range(_ROUNDS):  # often enough that peerd delays its writes of a ServiceEntry
            _tell(west, "/fail")
            west.kubectl("wait", "pod", *_PODS, "--for=condition=Ready=false", "--timeout=1m")
            _until_only(streams, north)
            with streams.step(f"ready again {turn}"):
                _tell(west, "/recover")
        with streams.step("a Pod leaves"):
            for pod in _PODS * _ROUNDS:
                for value in ("no", "yes"):
                    west.kubectl("label", "pod", pod, f"{ARRIVING}={value}", "--overwrite")
                    time.sleep(1.5)
