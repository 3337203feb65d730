"""A release adds a port for metrics in west: first to a canary, then to all its Pods. Then west is drained.

East and west have two Pods each, and north has none. A Pod answers with its cluster's context and its name.
The first target port is a number. With a name, any rollout can lose a call (docs/reference/guarantees.md).
"""

import time
from collections import Counter
from contextlib import ExitStack, contextmanager

from tests.real.calls import Calls
from tests.real.clusters import at_once, until
from tests.real.pods import cpu, named, pod_spec

RELEASE = "release"
OLD, NEW = ("old-1", "old-2"), ("new-1", "new-2")
_SECONDS = 20  # for which each state takes calls
_SETTLED = 5  # seconds after which the proxies know of the canary
_PORTS = [
    {"name": "http", "port": 80, "targetPort": 8080},
    {"name": "http-metrics", "port": 9090, "targetPort": "metrics"},
]
_PROBE = {"tcpSocket": {"port": 8080}, "periodSeconds": 2, "timeoutSeconds": 5, "failureThreshold": 6}


def old_answers(*clusters):
    return {f"{cluster.context} {name}" for cluster in clusters for name in OLD}


@contextmanager
def installed(clusters, labels):
    """Run the old version, and yield its `Release`. The Service has these *labels*."""
    with ExitStack() as stack:
        release = Release(clusters, labels, stack)
        for cluster in clusters:
            stack.enter_context(cluster.applied(release.service(_PORTS[:1])))
        at_once(lambda cluster: release.start(cluster, "stable", *OLD), list(clusters)[:2])
        yield release


class Release:
    def __init__(self, clusters, labels, stack):
        self._clusters, self._labels, self._stack = clusters, labels, stack
        self._east, self._west, _ = clusters

    def service(self, ports):
        spec = {"selector": {RELEASE: "yes"}, "ports": ports}
        return named("v1", "Service", RELEASE, self._labels) | {"spec": spec}

    def start(self, cluster, track, *names):
        """Start Pods, and wait until they are ready. Those of the track `stable` lack the new port."""
        ports = {"web": 8080} | ({} if track == "stable" else {"metrics": 9090})
        declared = [{"name": port, "containerPort": number} for port, number in ports.items()]
        for name in names:
            answer = f"{cluster.context} {name}"
            spec = pod_spec("witness", answer, resources=cpu("25m"), ports=declared, readinessProbe=_PROBE)
            # The program is its container's first process, so it ignores SIGTERM and serves for that long.
            spec["terminationGracePeriodSeconds"] = 20
            pod = named("v1", "Pod", f"{RELEASE}-{name}", {RELEASE: "yes", "track": track}) | {"spec": spec}
            self._stack.enter_context(cluster.applied(pod))
        pods = (f"{RELEASE}-{name}" for name in names)
        cluster.kubectl("wait", "pod", *pods, "--for=condition=Ready", "--timeout=3m")

    def faults(self, calls, answering, outside_west, drained):
        """Make the release, and return what went wrong with the calls that were answered.

        *calls* returns the calls since a moment, by caller. *answering* has each caller's clusters
        from the canary on.
        *drained* returns a context manager.
        """
        for cluster in self._clusters:
            cluster.apply(self.service(_PORTS))
        self.start(self._west, "canary", "canary")
        faults = self._uneven("with the canary", calls, answering, time.monotonic() + _SETTLED)
        began = time.monotonic()
        for old, new in zip(OLD, NEW, strict=True):
            self.start(self._west, "next", new)
            self._west.kubectl("delete", "pod", f"{RELEASE}-{old}", "--wait=false")
        faults += self._uneven("in the rollout", calls, answering, began)
        faults += self._uneven("after the rollout", calls, answering, time.monotonic())

        def of_west(start):
            seen = calls(start)
            assert all(seen[title] for title in outside_west), seen
            return {title: west for title in outside_west if (west := seen[title].answered_by(self._west))}

        with drained():
            until(lambda: not of_west(time.monotonic() - 8), "calls leave the drained cluster", seconds=45)
            began = time.monotonic()
            time.sleep(_SECONDS / 2)
            return faults + [f"drained, {title}: {seen}" for title, seen in of_west(began).items()]

    def _uneven(self, state, calls, answering, start):
        """Wait for enough calls. Return the callers that miss a cluster, or give a Pod twice its share."""
        time.sleep(max(0, start + _SECONDS - time.monotonic()))
        faults, pods = [], {self._east: len(OLD), self._west: len(OLD) + 1}
        for title, seen in calls(start).items():
            print(f"\n{state}, {title}: {seen}", end="")
            answered = Calls(call for call in seen if call.answer)
            busiest = max(Counter(call.answer for call in answered).values(), default=0)
            even = len(answered) / sum(pods[cluster] for cluster in answering[title])
            if busiest > 2 * even or answered.answering() != {each.context for each in answering[title]}:
                faults.append(f"{state}, {title}: {seen}")
        return faults
