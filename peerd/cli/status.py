"""`peerd status`."""

import click

from peerd.cli.contexts import Session, contexts_option, with_session
from peerd.cli.terminal import say
from peerd.operate.check import report
from peerd.operate.check.catalogue import IDS
from peerd.operate.check.gather import gather_all
from peerd.operate.check.status import exit_code, screen

_EXAMPLES = """\b
Examples:
  peerd status
  peerd status --contexts east,west

\b
Exit code: 0 no errors; 1 errors; 2 wrong usage; 3 a cluster or its peerd could not be asked.
"""


@click.command(epilog=_EXAMPLES)
@with_session
@contexts_option
async def status(session: Session, *, contexts: tuple[str, ...]) -> None:
    """Say whether the mesh is well, and what to do if not.

    It shows the peers with their versions, and the worst problems that `peerd check` finds.
    """
    mesh = await gather_all(await session.open(contexts), precheck=False, probes=True)
    result = report.run(mesh, IDS)
    for line in screen(mesh, result):
        say(line)
    session.codes.append(exit_code(mesh, result))
