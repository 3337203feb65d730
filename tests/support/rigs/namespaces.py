"""Run commands with a network or a disk of their own, for tests of default ports and full disks."""

import os
import subprocess
from collections.abc import Sequence

_NAMESPACE = ["unshare", "--net", *(["--map-root-user"] if os.getuid() else [])]
_START = 'ip link set lo up && exec "$@"'


def alone(command: Sequence[str]) -> list[str]:
    """Wrap *command* to run in a new, temporary network namespace that has only loopback."""
    return [*_NAMESPACE, "sh", "-c", _START, "sh", *command]


def beside(pid: int, command: Sequence[str]) -> list[str]:
    """Wrap *command* to run in the network namespace of the process *pid*."""
    return ["nsenter", "--target", str(pid), "--net", *(["--user"] if os.getuid() else []), *command]


def can_be_alone() -> bool:
    try:
        return subprocess.run(alone(["true"]), capture_output=True, check=False).returncode == 0
    except OSError:
        return False


ON_A_DISK_OF_ITS_OWN = ["unshare", "--mount", "sh", "-c"]
"""A prefix for a shell script that mounts something. Only the script's own processes see the mounts."""


def can_mount() -> bool:
    try:
        mount = [*ON_A_DISK_OF_ITS_OWN, "mount -t tmpfs tmpfs /mnt"]
        return subprocess.run(mount, capture_output=True, check=False).returncode == 0
    except OSError:
        return False
