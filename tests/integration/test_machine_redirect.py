"""Runs a machine's `redirect` script in a network namespace, to see which traffic goes through ztunnel."""

import os
import subprocess

import pytest

from tests.support.rigs.installed.network import ip, missing
from tests.support.rigs.machine_scripts import Scripts

_MISSING = missing()
pytestmark = pytest.mark.skipif(bool(_MISSING), reason=_MISSING)
CONNECT = """
import socket, sys
for address in sys.argv[1:]:
    with socket.socket() as dialled:
        dialled.setblocking(False)
        dialled.connect_ex((address, 8080))
"""


@pytest.fixture
def networks():
    """A machine, and a neighbour whose router is that machine."""
    machine, neighbour = (f"peerd-{os.getpid()}-{name}" for name in ("machine", "neighbour"))
    for name in (machine, neighbour):
        ip("netns", "add", name)
    ip("-n", machine, "link", "add", "eth0", "type", "veth", "peer", "eth0", "netns", neighbour)
    for name, address in ((machine, "203.0.113.5"), (neighbour, "203.0.113.6")):
        ip("-n", name, "-batch", "-", lines=[f"address add {address}/24 dev eth0", "link set eth0 up"])
    ip("-n", neighbour, "route", "add", "default", "via", "203.0.113.5")
    yield machine, neighbour
    for name in (machine, neighbour):
        ip("netns", "del", name)


def test_only_connections_to_the_machine_itself_go_through_ztunnel(networks, tmp_path):
    """Connections that the machine forwards, such as those of its containers, bypass ztunnel."""
    machine, neighbour = (["ip", "netns", "exec", name] for name in networks)
    scripts = Scripts(tmp_path, ports=(8080,))
    scripts.tool("curl", "exit 0")
    done = scripts.run("redirect", "on", within=machine)
    assert done.returncode == 0, done.stderr

    def redirected():
        rules = [*machine, "iptables", "-t", "nat", "-L", "ZTUNNEL_IN", "-v", "-n", "-x"]
        *_, rule = subprocess.run(rules, check=True, capture_output=True, text=True).stdout.splitlines()
        return int(rule.split()[0])

    for address, count in (("198.51.100.1", 0), ("203.0.113.5", 1)):
        subprocess.run([*neighbour, "python3", "-c", CONNECT, address], check=True)
        assert redirected() == count


def test_the_applications_ports_stay_closed_until_the_machine_leaves_the_mesh(networks, tmp_path):
    machine, scripts = ["ip", "netns", "exec", networks[0]], Scripts(tmp_path, ports=(8080,))
    scripts.tool("curl", "exit 0")
    on_stop = (scripts.folder / "ztunnel.service").read_text().partition("ExecStopPost=")[2].split()[2]

    def chains_after(word, is_enabled=True):
        scripts.tool("systemctl", f"exit {int(not is_enabled)}")
        done = scripts.run("redirect", word, within=machine)
        assert done.returncode == 0, done.stderr
        rules = subprocess.check_output([*machine, "iptables", "-t", "nat", "-S"], text=True).splitlines()
        return [rule.split()[-1] for rule in rules if "-j ZTUNNEL" in rule]

    for word, is_enabled in ((on_stop, False), ("off", True)):
        assert chains_after("on") == ["ZTUNNEL_IN", "ZTUNNEL_OUT"]
        assert chains_after(on_stop) == ["ZTUNNEL_IN"]
        assert chains_after("on") == ["ZTUNNEL_IN", "ZTUNNEL_OUT"]
        assert chains_after(word, is_enabled) == []
