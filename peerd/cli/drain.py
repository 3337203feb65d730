"""`peerd multicluster drain`."""

import click

from peerd.cli.contexts import Session, contexts_option, with_session
from peerd.cli.parameters import Duration, Percent
from peerd.cli.terminal import fail, say
from peerd.operate.cluster_loss import read_loss
from peerd.operate.clusters import has_context
from peerd.operate.drain import find_side, gateways_of, plan_weight, report_connections
from peerd.operate.errors import CommandError
from peerd.operate.links import read_sides
from peerd.operate.plan.executor import carry_out_and_tell

_EXAMPLES = """\b
Examples:
  peerd multicluster drain west --dry-run      # what if west died now?
  peerd multicluster drain west                # no new connections from any cluster
  peerd multicluster drain west --grace 30s    # and open ones end after 30 s
  peerd multicluster drain west --from east    # no new connections from east
  peerd multicluster drain west --weight 0     # as before
"""


@click.command(epilog=_EXAMPLES)
@click.argument("cluster")
@click.option(
    "--weight",
    default=100,
    type=Percent(),
    help="The percentage by which to reduce the traffic to CLUSTER; 0 ends the drain.",
)
@click.option(
    "--grace",
    type=Duration(),
    help="End the open connections through CLUSTER's gateway after this time, and wait for that.",
)
@click.option("--from", "source", metavar="PEER", help="Drain only connections from the cluster PEER.")
@click.option("--dry-run", is_flag=True, help="Only list the names that would suffer if CLUSTER died now.")
@with_session
@contexts_option
async def drain(
    session: Session,
    *,
    cluster: str,
    weight: int,
    grace: float | None,
    source: str | None,
    dry_run: bool,
    contexts: tuple[str, ...],
) -> None:
    """Send new connections to other clusters, before maintenance of CLUSTER.

    CLUSTER and PEER are ids of clusters. Use --context if the name of the kubeconfig context differs from the
    cluster id.
    """
    if grace is not None and (source or weight < 100):
        fail("--grace: ends the connections of all callers; leave out --from and --weight")
    seconds = 0 if grace is None else max(1, int(grace))  # in the annotation, 0 means never

    where = source or cluster
    clusters = await session.open(contexts or ((where,) if has_context(session.kubeconfig, where) else ()))
    sides = await read_sides(clusters, session.attempt)
    if len(sides) < len(clusters) and find_side(sides, where) is None:
        return  # it may be the cluster that could not be read, whose error has been printed
    side, gateways = await gateways_of(sides, cluster, source)
    drained = cluster if source else side.name
    for viewer in ([side] if source else sides) if weight or dry_run else ():
        try:
            lines = await read_loss(viewer, drained)
        except CommandError as error:
            if dry_run:
                raise
            lines = [f'The names that only "{drained}" serves cannot be listed: {error}']
        for line in lines:
            say(line, error=not dry_run)
    if dry_run:
        say("Nothing was changed.")
        return
    for gateway in gateways:
        with session.attempt(side.cluster.context):
            await carry_out_and_tell([plan_weight(side, gateway, weight, seconds)], say)
    if weight == 100 and not source and not session.codes:
        await report_connections(side, gateways, seconds, say)
