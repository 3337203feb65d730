"""Runs kubectl and helm on one cluster."""

import json
import os
import shlex
import subprocess
from typing import Any

from peerd.model.record import Record
from peerd.operate.errors import NotDoneError
from peerd.operate.plan.charts import own_charts

GATEWAYS = "gateways.gateway.networking.k8s.io"
_ANSWER_SECONDS = 120


class Tools(Record, frozen=True):
    """If `kubeconfig` or `context` is empty, the tools use their default."""

    kubeconfig: str = ""
    context: str = ""

    @property
    def kubectl(self) -> str:
        return self._command("kubectl", "--context")

    @property
    def helm(self) -> str:
        return self._command("helm", "--kube-context")

    def _command(self, program: str, context_flag: str) -> str:
        file = ["--kubeconfig", self.kubeconfig] if self.kubeconfig else []
        return shlex.join([program, *file, *([context_flag, self.context] if self.context else [])])

    def items(self, kinds: str, namespace: str) -> list[dict[str, Any]]:
        found: list[dict[str, Any]] = json.loads(
            ask(f"{self.kubectl} get {kinds} --namespace {namespace} --output json")
        )["items"]
        return found


def run(commands: str, seconds: float | None = None, given: str | None = None) -> str:
    """Run shell commands on the input *given*, and return their output. Raises NotDoneError if they fail."""
    try:
        done = subprocess.run(  # noqa: S603 (what --generate prints)
            ["sh", "-c", commands],  # noqa: S607
            env={**os.environ, "charts": str(own_charts())},
            input=given,
            capture_output=True,
            encoding="utf-8",
            errors="replace",
            timeout=seconds,
            check=False,
        )
    except subprocess.TimeoutExpired:
        raise NotDoneError(f"no answer within {seconds:.0f} s") from None
    if done.returncode:
        raise NotDoneError((done.stderr or done.stdout).strip() or f"exit code {done.returncode}")
    return done.stdout


def ask(command: str) -> str:
    """Run a command that changes nothing, and so may be cut short."""
    return run(f"exec {command}", _ANSWER_SECONDS)
