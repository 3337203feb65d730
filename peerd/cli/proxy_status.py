"""`peerd proxy-status`."""

from typing import Any

import click

from peerd.cli.contexts import Session, contexts_option, with_session
from peerd.cli.parameters import choice
from peerd.cli.terminal import say, say_json, say_table
from peerd.operate import proxy_status as read
from peerd.operate.errors import FINDINGS
from peerd.operate.pages import MESH, TRAFFIC, Flows, MeshRow

_EXAMPLES = """\b
Examples:
  peerd proxy-status
  peerd proxy-status --contexts east,west --stale
  peerd proxy-status --all
  peerd proxy-status ztunnel-5f8rb.istio-system
  peerd proxy-status ds/ztunnel

\b
SYNCED          the client has accepted everything
STALE           it has not answered yet
ERROR           it has rejected something
NOT SENT        there is nothing of this type
IGNORED         it does not ask for this type
NOT CONNECTED   no control plane serves this ztunnel
FSDS,SGDS,WDS   the client is the control plane of another cluster
"""


@click.command(epilog=_EXAMPLES)
@click.argument("name", required=False, metavar="[POD.NAMESPACE]")
@with_session
@contexts_option
@click.option("-v", "--verbosity", type=click.IntRange(0, 1), default=0, help="1: a column for each type.")
@click.option("-o", "--output", type=choice("table", "json"), default="table", help="The format.")
@click.option(
    "--all",
    "mesh",
    is_flag=True,
    help="Also show all clusters of the mesh, and the traffic between them, as the first context sees them.",
)
@click.option("--stale", is_flag=True, help="Show only clients that are stale, failed or not connected.")
@click.option(
    "--fail-on",
    type=choice("stale", "error"),
    help="With `error`, exit with code 1 if a client has failed or is not connected."
    " With `stale`, also do so if a client has not answered yet.",
)
async def proxy_status(
    session: Session,
    *,
    name: str | None,
    contexts: tuple[str, ...],
    verbosity: int,
    output: str,
    mesh: bool,
    stale: bool,
    fail_on: str | None,
) -> None:
    """Show whether ztunnels, gateways and peers are up to date.

    The ones that are not up to date are listed first.
    """
    clusters = await session.open(contexts)
    clients: list[read.Client] = []
    view: dict[str, Any] = {"mesh": [], "traffic": {"flows": None, "clusters": []}}
    for cluster in clusters:
        with session.attempt(cluster.context):
            clients += await read.read_clients(cluster)
    with session.attempt():
        view = await read.read_mesh(clusters[0]) if mesh else view
    if name:
        clients = await read.named(name, clients, clusters)
        if not clients and not session.codes:
            say(f"peerd: error: no control plane serves {name}", error=True)
            session.codes.append(FINDINGS)
            return
    if any(client.failed or (client.late and fail_on == "stale") for client in clients) and fail_on:
        session.codes.append(FINDINGS)
    total = len(clients)
    if stale:
        clients = [client for client in clients if client.failed or client.late]
    if output == "json":
        for document in (*read.documents(clients), *([view] if mesh else [])):
            say_json(document)
        return
    if name:
        for client in clients:
            say(f"{client.name} in cluster {client.cluster}, served by {client.replica or 'nobody'}")
            say_table(read.details(client))
    elif clients:
        say_table(read.rows(clients, verbose=verbosity > 0))
    elif not session.codes:
        say(f"All {total} clients are up to date." if total else "There are no clients.")
    with session.attempt(clusters[0].context):
        _say_mesh(MESH.decode(view["mesh"]), TRAFFIC.decode(view["traffic"]))


def _say_mesh(members: list[MeshRow], traffic: Flows) -> None:
    if members:
        say("")
        say_table(read.mesh_rows(members))
    if traffic.flows is not None:
        say("")
        say_table(read.flow_rows(traffic.flows))
        for note in read.flow_notes(traffic):
            say(note)
