"""`peerd charts`."""

import click

from peerd.operate.plan.charts import own_charts


@click.command(epilog="Example: peerd charts")
def charts() -> None:
    """Print the folder with the Helm charts that come with this peerd.

    Use it as in: helm show values "$(peerd charts)/peerd"
    """
    click.echo(own_charts())
