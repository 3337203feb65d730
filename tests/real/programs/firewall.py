"""Sets firewall rules inside other Pods of this node, and removes them when it ends.

Each of the `pods` has a uid, its IP families, and rules as iptables writes them. In a Pod's network namespace
packets have passed the load balancer and kube-proxy, so the rules need no addresses. The node's own rules
are never touched. With a `delay`, packets that the rules send to NFQUEUE wait for so many seconds.
"""

import subprocess
import time
from contextlib import suppress
from pathlib import Path

import talk


def network_of(uid):
    """Open a Pod's network namespace. The kubelet puts the uid into the name of the Pod's cgroup."""
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # the process has ended
            if uid in (process / "cgroup").read_text().replace("_", "-"):
                network = process / "ns/net"
                if not network.samefile("/proc/1/ns/net"):
                    return network.open()
    raise SystemExit(f"no process of Pod {uid} has a network of its own on this node")


def inside(network, *command):
    return ["nsenter", f"--net=/proc/self/fd/{network.fileno()}", *command]


def change(network, family, action, rules):
    """Insert or delete all rules at once. Return whether that worked."""
    lines = ["*filter", *(f"{action} {rule}" for rule in rules), "COMMIT", ""]
    command = inside(network, f"{family}-restore", "--noflush")
    done = subprocess.run(
        command, input="\n".join(lines), text=True, pass_fds=[network.fileno()], check=False
    )
    return done.returncode == 0


orders = talk.orders()
pods = {network_of(pod["uid"]): pod for pod in orders["pods"]}
changes = [(network, family, pod["rules"]) for network, pod in pods.items() for family in pod["families"]]
delay = "python3", "/programs/delay.py", str(orders["delay"])
delays = [
    subprocess.Popen(inside(each, *delay), pass_fds=[each.fileno()]) for each in pods if orders["delay"]
]
try:
    began = time.monotonic()
    for network, family, rules in changes:
        if not change(network, family, "--insert", rules):
            raise SystemExit("the rules could not be set")
    talk.say(began=began, complete=time.monotonic())
    talk.is_wanted()
finally:
    talk.finish_undisturbed()
    removed = [change(network, family, "--delete", rules) for network, family, rules in changes]
    for process in delays:
        process.kill()
if not all(removed):
    raise SystemExit("the rules could not be removed")
