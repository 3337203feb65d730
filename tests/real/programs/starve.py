"""Gives another Pod of this node little CPU time, and can stop it once a minute. It ends both when it ends.

The Pod with the `uid` gets `cores`. If there is a `first` stop, it comes after that many seconds, and each
lasts for `stop`.
"""

import os
import signal
from pathlib import Path

import talk

PERIOD = 100_000  # microseconds, as the kubelet sets it


def quota_of(uid):
    """Return the file with the CPU limit of a Pod's cgroup, in version 1 or 2."""
    for folder, _, files in os.walk("/proc/1/root/sys/fs/cgroup"):
        for name in {"cpu.cfs_quota_us", "cpu.max"}.intersection(files):
            if uid in Path(folder).name.replace("_", "-"):
                return Path(folder, name)
    raise SystemExit(f"Pod {uid} has no cgroup on this node")


def send(number):
    """Signal all processes of the Pod, and return how many there are."""
    lists = quota.parent.rglob("cgroup.procs")
    processes = [int(word) for file in lists for word in file.read_text().split()]
    for process in processes:
        os.kill(process, number)
    return len(processes)


orders = talk.orders()
quota = quota_of(orders["uid"])
# The Pod comes first. In version 1, its limit may never be below that of one of its containers.
before = {
    file: file.read_text() for file in sorted(quota.parent.rglob(quota.name), key=lambda to: len(to.parts))
}
try:
    for file in reversed(before):
        file.write_text(str(round(orders["cores"] * PERIOD)))
    talk.say()
    pause = orders.get("first")
    while talk.is_wanted(pause):
        if not send(signal.SIGSTOP):
            raise SystemExit("the Pod has no process")
        talk.is_wanted(orders["stop"])
        send(signal.SIGCONT)
        pause = 60 - orders["stop"]
finally:
    talk.finish_undisturbed()
    send(signal.SIGCONT)
    for file, text in before.items():
        file.write_text(text)
