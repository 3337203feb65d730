"""A machine outside Kubernetes: a network namespace next to the clusters' nodes, with a separate `/etc`.

machine = Machine(internet, "203.0.113.5", Path("/usr/local/bin/ztunnel"), tmp_path)
shell.add_tools(machine.tools)                # the operator's `ssh` and `scp` reach it
shell.run("scp -r legacy root@203.0.113.5:/etc/ztunnel")
machine.get("http://reviews.shop.mesh.internal/")
"""

import itertools
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any, NamedTuple

from tests.support.rigs.installed import systemctl
from tests.support.rigs.installed.ambient import APPLICATION
from tests.support.rigs.installed.network import Internet, ip

_numbers = itertools.count()

_SSH = """#!/bin/sh
# ssh USER@HOST COMMAND…: everybody may log in.
shift
exec {enter} sh -c "$*"
"""
_SCP = """#!/bin/sh
# scp [-r] FROM… USER@HOST:TO
for word; do
  shift
  case $word in *@*:*) word="{root}${{word#*:}}" ;; esac
  set -- "$@" "$word"
done
exec cp "$@"
"""
_SYSTEMCTL = """#!/bin/sh
exec {python} {program} "$@"
"""


class Lan(NamedTuple):
    """A bridge, and the routes of its machines. An empty `namespace` is that of the test."""

    namespace: str
    bridge: str
    routes: tuple[str, ...]


class Machine:
    """*address* must be in the /24 of *lan*. *root* is an empty directory for the machine's files."""

    def __init__(self, lan: Internet | Lan, address: str, ztunnel: Path, root: Path) -> None:
        self.address = address
        self.root = root
        self._network = f"peerd-{os.getpid()}-m{next(_numbers)}"
        self._processes: list[subprocess.Popen[Any]] = []
        if isinstance(lan, Internet):
            # The default gateway does not exist, so only this subnet is reachable.
            lan = Lan(lan.namespace, "net", ("default via 203.0.113.1",))
        self._in_lan = ("-n", lan.namespace) if lan.namespace else ()
        self._cable = f"m{address.rpartition('.')[2]}"
        ip("netns", "add", self._network)
        cable = f"link add {self._cable} up master {lan.bridge} type veth peer eth0 netns {self._network}"
        ip(*self._in_lan, *cable.split())
        lines = ["link set lo up", f"address add {address}/24 dev eth0", "link set eth0 up"]
        ip("-n", self._network, "-batch", "-", lines=[*lines, *(f"route add {each}" for each in lan.routes)])
        shutil.copytree("/etc", root / "etc", symlinks=True, ignore_dangling_symlinks=True)
        (root / "etc" / "resolv.conf").unlink(missing_ok=True)
        (root / "etc" / "resolv.conf").write_text("nameserver 203.0.113.53\n")
        enter = (
            f"nsenter --net=/run/netns/{self._network} unshare --mount sh -c 'mount --bind {root}/etc /etc;"
            f' mount --bind {root}/bin /usr/local/bin; exec "$@"\' sh'
        )
        (root / "bin").mkdir()
        (root / "bin" / "ztunnel").symlink_to(ztunnel)
        self.tools = root / "tools"
        self.tools.mkdir()
        program = Path(systemctl.__file__)
        for path, text in (
            (self.tools / "ssh", _SSH.format(enter=enter)),
            (self.tools / "scp", _SCP.format(root=root)),
            (root / "bin" / "systemctl", _SYSTEMCTL.format(python=sys.executable, program=program)),
        ):
            path.write_text(text)
            path.chmod(0o755)

    def run(self, command: str, seconds: float = 30.0) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [self.tools / "ssh", "root", command],
            capture_output=True,
            text=True,
            timeout=seconds,
            check=False,
        )

    def begin(self, command: str) -> subprocess.Popen[str]:
        process = subprocess.Popen([self.tools / "ssh", "root", command], stdout=subprocess.PIPE, text=True)
        self._processes.append(process)
        return process

    def get(self, url: str) -> str:
        """Send a GET request. Return the answer, or the reason for the failure."""
        done = self.run(f"curl --silent --show-error --max-time 10 --fail {url}")
        return done.stdout if done.returncode == 0 else f"failed: {done.stderr.strip()}"

    def serve(self, text: str) -> None:
        """Start an application on port 8080 that answers with *text*."""
        command = ["setpriv", "--pdeathsig=KILL", "nsenter", f"--net=/run/netns/{self._network}"]
        command += [sys.executable, "-c", APPLICATION, text]
        self._processes.append(subprocess.Popen(command, stderr=subprocess.DEVNULL))  # it logs each request

    def unplug(self) -> None:
        """Drop all packets from now on, as after a loss of power."""
        ip(*self._in_lan, "link", "set", self._cable, "down")

    def words(self) -> str:
        logs = (self.root / "etc/systemd/running").glob("*.log")
        return "\n".join(log.read_text("utf-8", "replace")[-6000:] for log in logs)

    def close(self) -> None:
        for file in (self.root / "etc/systemd/running").glob("*.pid"):
            os.kill(int(file.read_text()), signal.SIGKILL)
        for process in self._processes:
            process.kill()
            process.wait()
        ip(*self._in_lan, "link", "del", self._cable)
        ip("netns", "del", self._network)
