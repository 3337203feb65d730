"""`peerd multicluster card`."""

import click

from peerd.cli.contexts import Session, contexts_option, with_session
from peerd.cli.parameters import choice
from peerd.cli.terminal import say_json
from peerd.model.documents import write_yaml
from peerd.operate.card import write_card
from peerd.operate.describe import describe
from peerd.operate.overview import read_overview


@click.command(epilog="Example: peerd multicluster card --context west > west.yaml")
@with_session
@contexts_option
@click.option("-o", "--output", type=choice("yaml", "json"), default="yaml", help="The format.")
async def card(session: Session, *, contexts: tuple[str, ...], output: str) -> None:
    """Print what other clusters need to know to link to this one.

    The output contains no secrets. Give it to operators who have no access to this cluster. They pass it to
    `peerd join --peer FILE`, or to `peerd multicluster link --peer FILE`.
    """
    for cluster in await session.open(contexts):
        with session.attempt(cluster.context):
            tree = write_card(await describe(cluster, await read_overview(cluster)))
            if output == "json":
                say_json(tree)
            else:
                click.echo(write_yaml([tree]), nl=False)
