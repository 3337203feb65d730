"""Runs the scripts of a machine's folder."""

import os
import subprocess
from types import SimpleNamespace

from peerd.operate.machines.folder import Access, files_of, write_folder
from peerd.operate.machines.objects import Machine, Port


class Scripts:
    """The folder of a machine, and stubs for the programs that its scripts call."""

    def __init__(self, folder, ports=()):
        self.folder = folder / "ztunnel"
        self._tools = folder / "tools"
        self._tools.mkdir()
        served = tuple(Port(f"tcp-{port}", port, port) for port in ports)
        machine = Machine("shop", "legacy", "203.0.113.5", "legacy", ports=served)
        overview = SimpleNamespace(
            system_namespace="istio-system", cluster="east", network="", cluster_domain="cluster.local"
        )
        write_folder(self.folder, files_of(machine, overview, Access("203.0.113.9:443", "", "first")))

    def tool(self, name, text):
        (self._tools / name).write_text(f"#!/bin/sh\n{text}\n")
        (self._tools / name).chmod(0o755)

    def run(self, name, *words, within=()):
        lines = (self.folder / "ztunnel.env").read_text().splitlines()
        environment = dict(line.split("=", 1) for line in lines)
        environment["PATH"] = f"{self._tools}:{os.environ['PATH']}"
        command = [*within, "sh", self.folder / name, *words]
        return subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
