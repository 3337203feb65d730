"""Prints a plan as a shell script. The executor runs the same commands for releases."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from peerd.model.documents import write_yaml
from peerd.model.printable import printable
from peerd.operate.plan.steps import MANAGER, Action, Shell, Step, Upgrade, Wait, Write
from peerd.operate.plan.tools import Tools

_REUSING = """\
set -eu
# Keep values that were set by hand. Helm 4 applies as Helm 3 does: on the server, it would stop at
# every field that another tool has changed.
case "$(helm version --short)" in
  v3.[0-9].* | v3.1[0-3].*) manner=--reuse-values ;;
  v3.*) manner=--reset-then-reuse-values ;;
  *) manner='--reset-then-reuse-values --server-side=false' ;;
esac
"""
_RESETTING = """\
set -eu
case "$(helm version --short)" in
  v3.*) manner=--reset-values ;;
  *) manner='--reset-values --server-side=false' ;;
esac
"""


def script(header: Iterable[str], steps: Sequence[Step], tools: Tools) -> str:
    """Return the script. A step that it cannot express is a comment."""
    actions = [action for step in steps for action in step.actions]
    has_own_charts = any(isinstance(action, Upgrade) and not action.release.charts for action in actions)
    charts = "charts=${charts:-$(peerd charts)}\n" if has_own_charts else ""
    parts = [f"#!/bin/sh\n{comment(*header)}{preamble(actions)}{charts}"]
    for step in steps:
        text = "".join(_printed(action, tools) for action in step.actions)
        parts.append(comment(step.title) + text if text else left_out(step))
    return "\n".join(parts)


def _printed(action: Action, tools: Tools) -> str:
    match action:
        case Write(verb="apply"):
            flags = f"--server-side --field-manager={MANAGER} --force-conflicts"
            return f"{tools.kubectl} apply {flags} --filename - {inline(action.manifest)}"
        case Upgrade() | Shell() | Wait():
            return commands(action)
    return ""


def comment(*texts: str) -> str:
    return "".join(f"# {printable(line)}\n" for text in texts for line in text.splitlines())


def left_out(step: Step) -> str:
    return comment(f"BY HAND: {step.title}", step.effect and f"  Calls: {step.effect}")


def preamble(actions: Iterable[Action]) -> str:
    """Return the commands that *actions* need first."""
    resets = any(isinstance(action, Upgrade) and action.has_all_values for action in actions)
    return _RESETTING if resets else _REUSING


def commands(action: Upgrade | Shell | Wait) -> str:
    if not isinstance(action, Upgrade):
        return action.commands
    # helm never upgrades CustomResourceDefinitions.
    crds = (
        f"helm show crds {action.chart} |\n"
        f"  {action.tools.kubectl} apply --server-side --force-conflicts --filename -\n"
    )
    return (crds if action.release.name == "peerd" else "") + helm_upgrade(action)


def helm_upgrade(action: Upgrade, flags: str = "") -> str:
    release = action.release
    flags += " --take-ownership" if action.takes_ownership else ""
    flags += ' "$@"' if action.more_flags else ""
    return (
        f"{action.more_flags}{action.tools.helm} upgrade --install {release.name} {action.chart} \\\n"
        f"  --namespace {release.namespace} $manner{flags} --values - {inline(release.values)}"
    )


def inline(tree: Mapping[str, Any]) -> str:
    """Return a here-document. Multi-line strings are indented, so no line in them is read as `END`."""
    return f"<<'END'\n{write_yaml([tree], marked=False)}END\n"
