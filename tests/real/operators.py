"""An operator's computer: an empty folder, one helm, and a kubeconfig with a context for each role."""

import json
import os
import re
import shutil
import subprocess
import sys
import time
from pathlib import Path

import yaml

from tests.support.rigs.documented import ROOT, commands, run_in_bash

ROLES = ("east", "west", "north")
NAMES = ROLES[:2]
NEW_IMAGE = os.environ.get("PEERD_TEST_NEW_IMAGE", "")
LAST, LAST_IMAGE = "83b445df", os.environ.get("PEERD_TEST_LAST_IMAGE", "")
"""The last release."""
SMALL_PEERD = {"requests": {"cpu": "100m", "memory": "192Mi"}, "limits": {"memory": "768Mi"}}
"""The chart's size `small` with a lower CPU request, so that all Pods fit on a node with two CPUs."""
_PLACES = os.environ.get("PEERD_TEST_PLACES", "")
_GIVEN = yaml.safe_load(Path(_PLACES).read_text()) if _PLACES else None
PLACES = yaml.safe_dump({"version": "1.30.3"} | (_GIVEN or {}))
"""More fields for each install file: Istio's version, and where its charts and images are."""


def tutorial(heading):
    return "".join(commands("docs/platform/standalone-tutorial.md", heading))


def answers(output):
    """Return how many of a tutorial's calls each cluster has answered."""
    return {name: int(count) for count, name in re.findall(r"^ *(\d+) (east|west)$", output, re.MULTILINE)}


class Operator:
    def __init__(self, folder, clusters, helm):
        self.folder = folder
        tools = folder.with_name(f"{folder.name}-tools")
        folder.mkdir()
        tools.mkdir()
        for name, program in {"helm": helm, "kubectl": "kubectl"}.items():
            (tools / name).symlink_to(shutil.which(program))
        config = json.loads(subprocess.check_output(["kubectl", "config", "view", "--flatten", "-o=json"]))
        contexts = {each["name"]: each["context"] for each in config["contexts"]}
        config["contexts"] = [
            {"name": name, "context": contexts[cluster.context]}
            for name, cluster in zip(ROLES, clusters, strict=False)
        ]
        (tools / "config").touch(0o600)
        (tools / "config").write_text(json.dumps(config | {"current-context": ""}))
        self._environment = {
            **{
                name: value for name, value in os.environ.items() if not name.startswith(("PEERD_", "PYTHON"))
            },
            "PATH": f"{folder}/venv/bin:{tools}:{os.environ['PATH']}",
            "KUBECONFIG": str(tools / "config"),
        }

    def use_checkout(self):
        """Run the peerd of these tests, also if their virtual environment belongs to another work tree."""
        (self.folder / "venv").symlink_to(sys.prefix)
        self._environment["PYTHONPATH"] = str(ROOT)

    def unpack(self, commit, folder):
        """Put the command and the charts of an earlier release into *folder*."""
        self.run(f"git -C '{ROOT}' archive {commit} peerd manifests | tar -x -C '{folder}'")

    def run(self, text, code=0):
        """Run shell commands until one fails. Return their output."""
        began = time.monotonic()
        done = run_in_bash(text, self.folder, self._environment)
        print(
            f"\n$ {text.splitlines()[0]}  # {time.monotonic() - began:.0f} s\n{done.stdout[-2500:]}", end=""
        )
        assert done.returncode == code, done.stdout
        return done.stdout
