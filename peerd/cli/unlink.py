"""`peerd multicluster unlink`."""

from collections.abc import Sequence
from pathlib import Path

import click

from peerd.cli.contexts import Session, choose_pairs, contexts_option, with_session
from peerd.cli.manifests import directory_option, show_file
from peerd.cli.parameters import Duration
from peerd.cli.questions import confirm
from peerd.cli.terminal import fail, say
from peerd.model.printable import some
from peerd.operate import linked_from
from peerd.operate.errors import FINDINGS
from peerd.operate.links import Link, Side, read_sides
from peerd.operate.plan.files import for_kubectl
from peerd.operate.unlink import (
    Callers,
    callers_of,
    delete_all,
    deletion,
    links_between,
    read_effect,
    sentences,
)

_EXAMPLES = """\b
Examples:
  peerd multicluster unlink --contexts east,west
  peerd multicluster unlink --from east --to west
  peerd multicluster unlink --cluster west --contexts east,north   # west is gone
"""


@click.command(epilog=_EXAMPLES)
@with_session
@contexts_option
@click.option("--from", "source", metavar="CONTEXT", help="Delete a link only in this cluster; needs --to.")
@click.option(
    "--to", "target", metavar="CONTEXT", help="The cluster that the --from cluster may no longer call."
)
@click.option("--cluster", "gone", metavar="ID", help="Delete all links to this cluster, even if it is gone.")
@click.option("--yes", is_flag=True, help="Do not ask.")
@click.option("--generate", is_flag=True, help="Print what to delete, and delete nothing.")
@directory_option
@click.option(
    "--drain",
    "drain_seconds",
    default="0",
    type=Duration(),
    help="Before deleting a link, send new connections to other clusters for this long, for example 5m.",
)
async def unlink(
    session: Session,
    *,
    contexts: tuple[str, ...],
    source: str | None,
    target: str | None,
    gone: str | None,
    yes: bool,
    generate: bool,
    directory: Path | None,
    drain_seconds: float,
) -> None:
    """Delete links, after showing which names lose endpoints or stop resolving.

    With --contexts the clusters are unlinked from each other in both directions. A cluster refuses the calls
    of those that are no longer linked. If a way in stays open, the command names the step that closes it.
    """
    contexts, pairs = choose_pairs(contexts, source, target, other=gone, option="--cluster")
    if directory and not generate:
        fail("--dir: can be used only with --generate")
    clusters = await session.open(contexts)
    sides = await read_sides(clusters, session.attempt)
    pairs = pairs or [(side.cluster.context, gone or "") for side in sides]
    links = links_between(sides, pairs, session.attempt)
    deleted, callers = {side.name: {link.key for link in group} for side, group in links}, []
    for side in sides:
        with session.attempt(side.cluster.context):
            callers.append(await callers_of(side, sides, pairs, deleted))
    if generate:
        await _print(links, callers, directory)
        return
    for side, group in links:
        with session.attempt(side.cluster.context):
            for line in sentences(side, group, await read_effect(side, group)):
                say(line)
    # The one-way link of a cluster that is not named exists only as an entry in `linked-from`.
    named = {side.name for side, _ in links}
    entries = [(name, each.side.name) for each in callers for name in sorted(each.ending - named)]
    for name, called in entries:
        say(f'Ending the one-way link from "{name}" to "{called}"')
    count = sum(len(group) for _, group in links) + len(entries)
    if not count:
        if not session.codes:
            say("There is nothing to unlink.")
            if gone and (peers := sorted({link.peer for side in sides for link in side.links})):
                say(f'No link leads to "{gone}". There are links to {some(peers)}.')
    elif yes or confirm("Delete 1 link?" if count == 1 else f"Delete {count} links?"):
        await delete_all(links, callers, drain_seconds, say, session.attempt)
    else:
        session.codes.append(FINDINGS)


async def _print(
    links: Sequence[tuple[Side, list[Link]]], callers: Sequence[Callers], directory: Path | None
) -> None:
    for side, group in links:
        show_file(for_kubectl(side.name, [deletion(side, link) for link in group]), directory)
    for each in callers:
        if edit := await linked_from.edit(each.side, add=each.staying, remove=each.ending):
            say(f"Note: {'first' if each.staying else 'also'} run `{edit.command}`", error=True)
        for line in each.remarks:
            say(f"Note: {line}", error=True)
