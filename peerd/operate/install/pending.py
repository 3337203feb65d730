"""Finds the steps of `install` that would change something. A real run takes all steps."""

import json
from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from peerd.operate.errors import NotDoneError
from peerd.operate.plan import executor, tools
from peerd.operate.plan.steps import Action, Shell, Step, Upgrade

_RESTARTS = "if its Pods change, open connections through them end"


def pending_steps(steps: Iterable[Step], context: str) -> Iterator[Step]:
    """Yield each such step with its reason. Raises NotDoneError if a release cannot be rendered."""
    for step in steps:
        if reasons := [reason for action in step.actions if (reason := _why_pending(action))]:
            is_release = any(isinstance(action, Upgrade) for action in step.actions)
            title, effect = "\n".join((step.title, *reasons)), _RESTARTS if is_release else "none fails"
            yield replace(step, title=title, context=context, effect=effect)


def _why_pending(action: Action) -> str:
    match action:
        case Shell():
            return "" if _succeeds(action.is_done) else "it is missing, or differs"
        case Upgrade():
            return _of_release(action)
    return ""


def _of_release(action: Upgrade) -> str:
    name, namespace = action.release.name, action.release.namespace
    try:
        installed = json.loads(tools.ask(f"{action.tools.helm} status {name} -n {namespace} --output json"))
    except NotDoneError:
        return "the release is not installed"
    if (state := installed["info"]["status"]) != "deployed":
        return f"the release has the status {state}"
    wanted = executor.render(action)
    if any(wanted.get(part) != installed.get(part) for part in ("manifest", "config")):
        return "its chart or its values have changed"
    # Helm also puts back what somebody has edited or deleted.
    diff = f"{action.tools.kubectl} diff --server-side --force-conflicts --filename -"
    is_same = "\nkind:" not in wanted["manifest"] or _succeeds(diff, wanted["manifest"])
    return "" if is_same else "objects in the cluster differ from the release"


def _succeeds(commands: str, given: str | None = None) -> bool:
    try:
        tools.run(commands, given=given)
    except NotDoneError:
        return False
    return True
