"""What a failed scenario prints: who used this computer's cores, and peerd's verdicts, second by second.

Full cores excuse no failure, because peerd may be what filled them. The report shows whether it was.
"""

import json
import os
import subprocess
import threading
import time
from collections import Counter, defaultdict, deque
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path

from tests.real.clusters import SYSTEM

_VERDICTS = {"gateway_probed", "service_probed", "connections_renewed", "peer_disconnected", "peer_synced"}
_KEPT_SECONDS = 1800  # no scenario may take longer
_USERS, _VERDICTS_IN_SECOND = 6, 5  # more are not shown
_TICKS = os.sysconf("SC_CLK_TCK")


class CoreUse:
    """Reads the CPU time of this computer's processes each second. Those of kind's Pods are among them."""

    def __init__(self):
        self.seconds = deque(maxlen=_KEPT_SECONDS)  # Unix time, and per cent of one core by user
        self._names = {}
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._follow, daemon=True)
        self._thread.start()

    def close(self):
        self._stop.set()
        self._thread.join()

    def _follow(self):
        before, began = self._read(), time.time()
        while not self._stop.wait(1 - time.time() % 1):
            ticks, now, used = self._read(), time.time(), Counter()
            for process, count in ticks.items():
                used[self._names[process]] += (count - before.get(process, 0)) / _TICKS / (now - began) * 100
            self.seconds.append((int(began), +used))
            self._names = {process: self._names[process] for process in ticks}
            before, began = ticks, now

    def _read(self):
        """Return the clock ticks of each process, by its id and start time."""
        ticks = {}
        for pid in filter(str.isdecimal, os.listdir("/proc")):  # noqa: PTH208 (a Path for each costs more)
            with suppress(OSError):  # it has ended
                head, _, rest = Path("/proc", pid, "stat").read_text(errors="replace").rpartition(")")
                fields = rest.split()
                process = pid, fields[19]
                # A container starts as runc and gets its Pod's name later, so read that name again.
                if process not in self._names or self._names[process].startswith("runc"):
                    self._names[process] = _pod_of(pid) or head.partition("(")[2]
                ticks[process] = int(fields[11]) + int(fields[12])
        return ticks


def _pod_of(pid):
    """Return the name of a process's Pod, or the empty string."""
    try:
        variables = Path("/proc", pid, "environ").read_text(errors="replace").split("\0")
    except OSError:
        return ""
    names = dict(each.partition("=")[::2] for each in variables)
    return names.get("HOSTNAME", "") if "KUBERNETES_SERVICE_HOST" in names else ""


def verdicts(cluster, since):
    """Yield the Unix time and a text for each verdict of a cluster's present replicas of peerd."""
    start = f"--since-time={datetime.fromtimestamp(since, UTC):%Y-%m-%dT%H:%M:%SZ}"
    for name in (pod["metadata"]["name"] for pod in cluster.pods(cluster.peerd())):
        for line in cluster.kubectl("logs", name, start, namespace=SYSTEM).splitlines():
            event = json.loads(line) if line.startswith("{") else {}
            if event.get("event") in _VERDICTS:
                at = datetime.fromisoformat(event.pop("timestamp")).timestamp()
                facts = (
                    f"{key}={value}"
                    for key, value in event.items()
                    if value and key not in {"event", "level"}
                )
                yield int(at), f"{cluster}/{name}: {event['event']} {' '.join(facts)}"


def report(cores, clusters, since):
    """Return the lines of the report for the time after the Unix time *since*."""
    lines, by_second = [], defaultdict(list)
    for cluster in clusters:
        try:
            for second, text in verdicts(cluster, since):
                by_second[second].append(text)
        # The scenario may have broken the cluster.
        except (AssertionError, ValueError, OSError, subprocess.TimeoutExpired) as error:
            lines.append(f"the verdicts of {cluster} cannot be read: {error}")
    used = {second: users for second, users in list(cores.seconds) if second >= int(since)}
    for second in sorted(used.keys() | by_second.keys()):
        users = used.get(second, Counter())
        most = ", ".join(f"{name} {share:.0f}" for name, share in users.most_common(_USERS))
        lines.append(f"{datetime.fromtimestamp(second, UTC):%H:%M:%S} CPU {users.total():3.0f} %: {most}")
        lines += (f"    {text}" for text in by_second[second][:_VERDICTS_IN_SECOND])
        if (more := len(by_second[second]) - _VERDICTS_IN_SECOND) > 0:
            lines.append(f"    and {more} more")
    return lines
