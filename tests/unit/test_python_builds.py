"""peerd starts on a build of Python that lacks all optional constants and functions.

conda-forge builds Python with old headers, so it lacks some that today's Linux has.
"""

import socket
import subprocess
import sys
from urllib.request import urlopen

import pytest

from peerd.gateway.envoy_sockets import SocketOption
from tests.support.builders.manifests import service
from tests.support.rigs.ports import unused_ports
from tests.support.waiting import PATIENCE, eventually

POOR_PYTHON = r"""
import fcntl, importlib, os, pkgutil, re, resource, select, signal, socket, sys, time

# What peerd may use stays. Every build has SOMAXCONN, but its value depends on the headers.
OPTIONAL = {
    socket: r"TCP_(?!NODELAY$).*|SO_(?!(BROADCAST|ERROR|KEEPALIVE|REUSEADDR|TYPE)$).*|IP_.*"
    r"|IPV6_(?!V6ONLY$).*|MSG_.*|SOCK_(CLOEXEC|NONBLOCK)|SOMAXCONN",
    os: r"(memfd|pidfd|eventfd|timerfd|sched|MFD|EFD|CLONE|RWF|SPLICE)_.*|eventfd|.*xattr|getrandom|pipe2"
    r"|splice|copy_file_range|unshare|setns|fdatasync|posix_f.*|O_(DIRECT|NOATIME|PATH|TMPFILE)",
    fcntl: r"F_(?!(GETF[DL]|SETF[DL])$).*",
    resource: r"prlimit|RUSAGE_THREAD|RLIMIT_(?!NOFILE$).*",
    select: r"epoll|EPOLL.*|POLLRDHUP",
    signal: r"pidfd_send_signal|sigwaitinfo|sigtimedwait|SIGRTM..",
    time: r"CLOCK_(BOOTTIME|TAI)",
}
for module, pattern in OPTIONAL.items():
    for name in [name for name in vars(module) if re.fullmatch(pattern, name)]:
        delattr(module, name)
        if name in getattr(module, "__all__", ()):
            module.__all__.remove(name)
os.process_cpu_count = os.cpu_count  # as `os` defines it without sched_getaffinity

import peerd

for found in pkgutil.walk_packages(peerd.__path__, "peerd."):
    if not found.name.endswith("__main__"):
        importlib.import_module(found.name)
sys.modules["peerd.cli.main"].main()
"""


def test_each_module_imports_and_peerd_serves_a_manifest(tmp_path):
    (tmp_path / "manifests").mkdir()
    (tmp_path / "manifests/shop.yaml").write_text(service("cart", 1, everywhere=True))
    xds, peer, http = (f"127.0.0.1:{port}" for port in unused_ports(3))
    command = [sys.executable, "-c", POOR_PYTHON, "serve", "--source=dir:manifests", "--state-dir=state"]
    command += ["--log-format=json", f"--xds-addr={xds}", f"--peer-addr={peer}", f"--http-addr={http}"]
    log = tmp_path / "log"
    with log.open("wb") as file:
        process = subprocess.Popen(command, cwd=tmp_path, stdout=file, stderr=file)
    try:
        eventually(lambda: process.poll() is not None or '"ready"' in log.read_text())
        assert process.poll() is None, log.read_text()
        with urlopen(f"http://{http}/debug/names", timeout=PATIENCE) as answer:
            assert b"cart.shop.mesh.internal" in answer.read(), log.read_text()
    finally:
        process.terminate()
        process.wait(PATIENCE)
    assert process.returncode == 0, log.read_text()


@pytest.mark.parametrize("option", SocketOption, ids=lambda option: option.name)
def test_envoy_gets_the_numbers_of_linux(option):
    if sys.platform != "linux" or not hasattr(socket, option.name):
        pytest.skip("this Python does not know the number")
    level = socket.SOL_SOCKET if option.name.startswith("SO_") else socket.IPPROTO_TCP
    message = option.set_to(5)
    assert (message.level, message.name, message.int_value) == (level, getattr(socket, option.name), 5)
