"""Loading modules is most of a command's time, so a command loads only what an ordinary run needs."""

import subprocess
import sys

import pytest

from tests.support.apiserver import kubeconfig
from tests.support.rigs.ports import unused_ports

_PROGRAM = """import atexit, gc, sys
from peerd.cli.main import main
atexit.register(lambda: print(gc.isenabled(), *sys.modules))
main()"""
_RARELY_NEEDED = {
    "grpc",
    "kubernetes_asyncio",
    "peerd.app",
    "peerd.derive.given",
    "peerd.operate.join.plans",
    "peerd.peering.core.session",
    "peerd.world",
}


@pytest.mark.parametrize("line", ["status", "check", "explain reviews --from client"])
def test_a_command_loads_neither_derivation_nor_join_nor_a_generated_client(line, tmp_path):
    closed = {"server": f"https://127.0.0.1:{unused_ports(1)[0]}"}
    file = kubeconfig.write(tmp_path / "config", {"east": (closed, {"token": "t"})})
    command = [sys.executable, "-c", _PROGRAM, *line.split(), f"--kubeconfig={file}"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    collects, *modules = done.stdout.splitlines()[-1].split()
    assert (done.returncode, collects) == (3, "True")
    assert not _RARELY_NEEDED.intersection(modules)
    if "explain" not in line:  # it decodes what ztunnels get
        assert "google.protobuf" not in modules
