"""`peerd status`."""

import asyncio
from collections.abc import Sequence

import click

from peerd.cli.contexts import Session, contexts_option, with_session
from peerd.cli.parameters import choice, namespace_option
from peerd.cli.terminal import say, say_json, say_table
from peerd.operate import shared_services
from peerd.operate.check import report
from peerd.operate.check.catalogue import IDS
from peerd.operate.check.gather import gather_all
from peerd.operate.check.status import exit_code, screen
from peerd.operate.check.status_json import mesh_status
from peerd.operate.clusters import Cluster, access_options

_EXAMPLES = """\b
Examples:
  peerd status --contexts east,west
  peerd status                                  # only the current context
  peerd status --contexts east,west --services  # what is shared, and with whom
  peerd status --namespace shop -o json         # the same for one namespace

\b
Exit code: 0 no errors; 1 errors; 2 wrong usage; 3 the state of a cluster is not known.
"""


@click.command(epilog=_EXAMPLES)
@with_session
@contexts_option
@click.option(
    "--services",
    is_flag=True,
    help="List the shared Services instead: who may import each, who serves it, and whether it is well.",
)
@namespace_option(
    default="",
    help="List the shared Services of this namespace. That needs only the right to list its Services.",
)
@click.option(
    "-o", "--output", default="table", type=choice("table", "json"), help="json: see docs/reference/json.md."
)
async def status(
    session: Session, *, contexts: tuple[str, ...], services: bool, namespace: str, output: str
) -> None:
    """Say whether the mesh is well, and what to do if not.

    It shows the names whose calls fail or have moved, the peers, and the worst problems that `peerd check`
    finds. If you may only read objects, it goes by the conditions that peerd wrote, and says what it has not
    checked.
    """
    clusters = await session.open(contexts)
    if services or namespace:
        await _list_services(session, clusters, namespace, output)
        return
    mesh = await gather_all(clusters, precheck=False, probes=True)
    result = report.run(mesh, IDS)
    if output == "json":
        say_json(mesh_status(mesh, result))
    else:
        for line in screen(mesh, result, access_options(session.kubeconfig, clusters[0])):
            say(line)
    session.codes.append(exit_code(mesh, result))


async def _list_services(session: Session, clusters: Sequence[Cluster], namespace: str, output: str) -> None:
    found = await asyncio.gather(*(shared_services.read_services(each, namespace) for each in clusters))
    session.codes += (each.exit_code for each in found)
    if output == "json":
        say_json(shared_services.ServiceList(1, not any(session.codes), found))
        return
    say_table(shared_services.table(found))
    for line in shared_services.remarks(found):
        say(line, error=True)
