"""The first `peerd serve` on a machine: with default addresses, and with a full disk."""

import subprocess
import sys

import pytest

from tests.support.rigs.namespaces import ON_A_DISK_OF_ITS_OWN, alone, beside, can_be_alone, can_mount
from tests.support.waiting import eventually

# A script that waits until each port answers over IPv4 and IPv6, and then prints the answer of /ready.
REACH = """
import socket, sys, time, urllib.request
def once():
    for host in ("127.0.0.1", "::1"):
        for port in (15012, 15013, 15014):
            socket.create_connection((host, port), 5).close()
    return urllib.request.urlopen("http://127.0.0.1:15014/ready", timeout=5).read().decode()
for _ in range(600):
    try:
        print(once())
        break
    except OSError as error:
        problem = error
        time.sleep(0.1)
else:
    sys.exit(f"not reached: {problem}")
"""


@pytest.mark.skipif(not can_be_alone(), reason="default ports take a network namespace")
@pytest.mark.parametrize("ipv6", [True, False], ids=["both families", "no IPv6"])
def test_peerd_starts_with_its_default_addresses(tmp_path, ipv6):
    """ztunnels, peers and operators are served on every interface."""
    (tmp_path / "manifests").mkdir()
    command = [sys.executable, "-m", "peerd.cli.main", "serve"]
    command += ["--source", f"dir:{tmp_path / 'manifests'}", "--state-dir", str(tmp_path / "state")]
    reach = REACH
    if not ipv6:
        off = 'echo 1 > /proc/sys/net/ipv6/conf/all/disable_ipv6 && exec "$@"'
        command = ["sh", "-c", off, "sh", *command]
        reach = REACH.replace(', "::1"', ",")
    with (tmp_path / "log").open("wb") as log:
        peerd = subprocess.Popen(alone(command), stdout=log, stderr=log)
    try:
        eventually(lambda: peerd.poll() is not None or "started" in (tmp_path / "log").read_text())
        assert peerd.poll() is None, (tmp_path / "log").read_text()
        answer = subprocess.run(
            beside(peerd.pid, [sys.executable, "-c", reach]), capture_output=True, text=True, check=False
        )
        assert answer.stdout.startswith("ready"), answer.stderr + (tmp_path / "log").read_text()
    finally:
        peerd.terminate()
        assert peerd.wait(60) == 0


@pytest.mark.skipif(not can_mount(), reason="a disk of its own takes a mount namespace")
@pytest.mark.parametrize(
    ("disk", "path"),
    [
        ("size=4k", "disk/state/lineage: cannot be used"),
        ("size=12k", "disk/state/ca: a self-signed CA cannot be kept there"),
        ("size=1m,nr_inodes=2", "disk/state: cannot be used as state directory"),
        ("size=1m,nr_inodes=5", "disk/state/allocations: cannot be opened"),
        ("size=1m,nr_inodes=11", "disk/state/ca: a self-signed CA cannot be kept there"),
    ],
)
def test_a_full_disk_prints_one_line_and_exits_with_2(tmp_path, disk, path):
    """In each case, the disk runs out of space at a different file of the state directory."""
    (tmp_path / "manifests").mkdir()
    (tmp_path / "disk").mkdir()
    mount = f"mount -t tmpfs -o {disk} tmpfs disk && exec {sys.executable} -m peerd.cli.main serve"
    flags = "--source dir:manifests --state-dir disk/state"
    done = subprocess.run(
        [*ON_A_DISK_OF_ITS_OWN, f"{mount} {flags}"], cwd=tmp_path, capture_output=True, text=True, check=False
    )
    assert done.returncode == 2, done.stderr
    (line,) = done.stderr.splitlines()
    assert f"{path}: No space left on device; free some space" in line


@pytest.mark.skipif(not can_mount(), reason="a disk of its own takes a mount namespace")
def test_a_demo_on_a_full_disk_says_so(tmp_path):
    (tmp_path / "disk").mkdir()
    script = (
        "mount -t tmpfs -o size=12k tmpfs disk"
        f" && COLUMNS=300 TMPDIR=$PWD/disk exec {sys.executable} -m peerd.cli.main demo"
    )
    done = subprocess.run(
        [*ON_A_DISK_OF_ITS_OWN, script], cwd=tmp_path, capture_output=True, text=True, check=False
    )
    assert (done.returncode, done.stderr) == (1, "")
    assert "No space left on device" in done.stdout
