"""`peerd status`."""

import click

from peerd.cli.contexts import Session, contexts_option, with_session
from peerd.cli.terminal import say
from peerd.operate.check import report
from peerd.operate.check.catalogue import IDS
from peerd.operate.check.gather import gather_all
from peerd.operate.check.status import exit_code, screen
from peerd.operate.clusters import access_options

_EXAMPLES = """\b
Examples:
  peerd status --contexts east,west
  peerd status                        # only the current context

\b
Exit code: 0 no errors; 1 errors; 2 wrong usage; 3 the state of a cluster is not known.
"""


@click.command(epilog=_EXAMPLES)
@with_session
@contexts_option
async def status(session: Session, *, contexts: tuple[str, ...]) -> None:
    """Say whether the mesh is well, and what to do if not.

    It shows the names whose calls fail or have moved, the peers, and the worst problems that `peerd check`
    finds. If you may only read objects, it goes by the conditions that peerd wrote, and says what it has not
    checked.
    """
    clusters = await session.open(contexts)
    mesh = await gather_all(clusters, precheck=False, probes=True)
    result = report.run(mesh, IDS)
    for line in screen(mesh, result, access_options(session.kubeconfig, clusters[0])):
        say(line)
    session.codes.append(exit_code(mesh, result))
