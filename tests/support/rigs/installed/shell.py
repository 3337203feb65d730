"""A shell that runs helm, kubectl and peerd commands exactly as the documentation shows them."""

import os
import sys
from pathlib import Path

from tests.support.apiserver.kubeconfig import write
from tests.support.helm.build import built
from tests.support.rigs.documented import run_in_bash
from tests.support.rigs.installed.cluster import InstalledCluster
from tests.support.rigs.installed.images import ROOT


class Shell:
    """An operator's shell. By default, each context of the manual leads to *cluster*, as an administrator."""

    def __init__(self, cluster: InstalledCluster, directory: Path, kubeconfig: Path | None = None) -> None:
        self.directory = directory
        self._cluster = cluster
        directory.mkdir(parents=True, exist_ok=True)
        for name in ("manifests", "Dockerfile", "image"):
            (directory / name).symlink_to(ROOT / name)
        if kubeconfig is None:
            contexts = dict.fromkeys((directory.name, "east", "west", "north"), cluster.api.access())
            kubeconfig = write(directory / "kubeconfig", contexts)
        self._environment = {
            "PATH": f"{built()}:{Path(sys.prefix) / 'bin'}:{os.environ['PATH']}",
            "HOME": str(directory / "home"),
            "KUBECONFIG": str(kubeconfig),
        }

    def add_tools(self, folder: Path) -> None:
        self._environment["PATH"] = f"{folder}:{self._environment['PATH']}"

    def run(self, text: str) -> str:
        """Run the lines in order, until one fails. Return their output."""
        done = run_in_bash(text, self.directory, self._environment)
        if done.returncode:
            message = f"{text}\nended with code {done.returncode}: {done.stdout}"
            raise AssertionError(f"{message}\n{self._cluster.trouble()}")
        return done.stdout
