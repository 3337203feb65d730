"""Tries the steps of a plan on the API servers, and carries them out."""

import asyncio
import json
import re
from collections.abc import Callable, Iterable, Sequence

from peerd.kube.base import NOT_FOUND, ApiError
from peerd.kube.client import KubeClient
from peerd.model.documents import read_yaml
from peerd.operate.errors import FINDINGS, NotDoneError, errors_of, explain, refusals_of
from peerd.operate.plan import shell, tools
from peerd.operate.plan.steps import MANAGER, Action, Later, Pause, Shell, Step, Try, Upgrade, Wait, Write
from peerd.operate.trees import Tree

REFUSAL = re.compile("denied (the )?request|is forbidden|failed calling webhook")


async def dry_run(steps: Iterable[Step]) -> list[str]:
    """Return what the API servers would refuse. Nothing changes.

    They cannot judge an object whose namespace or kind an earlier step creates.
    """
    return [
        _placed(step, refusal) for step in steps for action in step.actions for refusal in await _try(action)
    ]


async def _try(action: Action) -> list[str]:
    match action:
        case Write():
            try:
                await _write(action.cluster.client.dry_run(), action)
            except ApiError as error:
                return [] if error.status == NOT_FOUND else [explain(error)]
        case Upgrade():
            return await _try_release(action)
        case Later(like=inner) | Try(actions=inner, goes_on=False):
            return [refusal for part in inner for refusal in await _try(part)]
    return []


async def _try_release(action: Upgrade) -> list[str]:
    """Send a release's objects through admission, which Helm's own dry run does not do.

    Only refusals count. Other errors may come from fields that Helm would remove, and an apply keeps.
    """
    apply = f"{action.tools.kubectl} apply --server-side --force-conflicts --dry-run=server --filename -"
    manifest, refusals = "", []
    try:
        manifest = (await asyncio.to_thread(render, action)).get("manifest", "")
        await asyncio.to_thread(tools.run, apply, given=manifest)
    except (NotDoneError, json.JSONDecodeError) as error:
        if REFUSAL.search(str(error)):
            name = action.release.name
            refusals = [f"the API server refuses release {name}; change its values, or this rule:\n{error}"]
    if action.try_later:
        refusals += await action.try_later(list(filter(None, read_yaml(manifest.encode(), strict=False))))
    return refusals


def render(action: Upgrade) -> Tree:
    """Return the release that helm would make. Raises NotDoneError and JSONDecodeError."""
    commands = shell.preamble([action]) + shell.helm_upgrade(action, " --dry-run=server --output json")
    printed = tools.run(commands).strip().rpartition("\n")[2]  # a pull from a registry prints lines too
    release: Tree = json.loads(printed)
    return release


async def carry_out(step: Step, say: Callable[[str], None], patience: float, refused: int = FINDINGS) -> None:
    """Run one step. Each wait may take *patience* seconds. Raises NotDoneError and the client's errors.

    *refused* is the exit code if an API server refuses a write.
    """

    async def run(actions: Iterable[Action]) -> None:
        for action in actions:
            match action:
                case Later():
                    await run(await action.work() or ())
                case Try():
                    try:
                        await run(action.actions)
                    except NotDoneError as error:
                        if not action.goes_on:
                            raise NotDoneError(f"{error}{action.advice}") from None
                        say(f"  warning: {error}{action.advice}")
                        await run(action.otherwise)
                case Write():
                    with refusals_of(str(action.cluster), refused):
                        await _write(action.cluster.client, action)
                case _:
                    if failure := await _do(action, patience):
                        raise NotDoneError(_placed(step, failure))

    with errors_of(step.context):
        await run(step.actions)


async def carry_out_and_tell(steps: Sequence[Step], say: Callable[[str], None], patience: float = 0) -> None:
    """Run a plan that was not shown: first the dry run, then each step, whose title says what it has done."""
    if refusals := await dry_run(steps):
        raise NotDoneError("; ".join(refusals))
    for step in steps:
        await carry_out(step, say, patience)
        for line in step.title.splitlines():
            say(line)


async def _do(action: Upgrade | Shell | Wait | Pause, patience: float) -> str:
    """Return why the action failed, or ""."""
    match action:
        case Upgrade() | Shell():
            try:
                await asyncio.to_thread(tools.run, shell.preamble([action]) + shell.commands(action))
            except NotDoneError as error:
                return str(error)
        case Pause():
            await asyncio.sleep(action.seconds)
        case Wait():
            now = asyncio.get_running_loop().time
            end = now() + patience
            while obstacle := await action.obstacle():
                if now() >= end:
                    return obstacle
                await asyncio.sleep(action.pause)
    return ""


async def _write(client: KubeClient, write: Write) -> None:
    metadata = write.tree["metadata"]
    place = write.resource, metadata.get("namespace", ""), metadata["name"]
    match write.verb:
        case "create":
            await client.create(write.resource, write.tree, manager=MANAGER)
        case "apply":
            await client.apply(write.resource, write.tree, manager=MANAGER)
        case "patch":
            await client.merge(*place, write.tree, manager=MANAGER)
        case "delete":
            await client.delete(*place, uid=metadata.get("uid", ""))


def _placed(step: Step, text: str) -> str:
    return f"context {step.context}: {text}" if step.context else text
