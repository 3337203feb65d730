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
_ROUNDS = 8
_RATE = 20  # new connections a second, by each name


def _pod(cluster, name):
    spec = pod_spec(
        "witness",
        cluster.context,
        resources=cpu("25m"),
        ports=[{"name": "web", "containerPort": 8080}],
        readinessProbe={"tcpSocket": {"port": 8080}, "periodSeconds": 2, "failureThreshold": 6},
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


def _select(cluster, pods, value):
    cluster.kubectl("label", "pod", *pods, f"{ARRIVING}={value}", "--overwrite")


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
        for turn in range(_ROUNDS):
            west.kubectl("label", "service", ARRIVING, *(f"{key}-" for key in labels))
            _until_only(streams, north)
            with streams.step(f"label {turn}"):
                west.kubectl("label", "service", ARRIVING, *map("=".join, labels.items()))
            _select(west, _PODS, "no")
            _until_only(streams, north)
            with streams.step(f"first Pods {turn}"):
                _select(west, _PODS, "yes")
        with streams.step("a Pod leaves"):
            for _ in range(_ROUNDS):
                for pod in _PODS:
                    _select(west, [pod], "no")
                    _select(west, [pod], "yes")
                    time.sleep(2)
