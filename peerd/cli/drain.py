"""`peerd multicluster drain`."""

from functools import partial

import click

from peerd.cli.contexts import (
    contexts_option,
    kubeconfig_option,
    open_contexts,
    reported,
    run,
    system_namespace_option,
    worst,
)
from peerd.cli.parameters import Percent
from peerd.cli.terminal import say
from peerd.operate.clusters import has_context
from peerd.operate.drain import gateways_of, set_weight
from peerd.operate.links import read_sides

_EXAMPLES = """\b
Examples:
  peerd multicluster drain west --weight 100               # no new connections from any cluster
  peerd multicluster drain west --weight 100 --from east   # only none from east
  peerd multicluster drain west --weight 0                 # as before
"""


@click.command(epilog=_EXAMPLES)
@click.argument("cluster")
@click.option(
    "--weight",
    required=True,
    type=Percent(),
    help="The percentage by which to reduce the traffic to CLUSTER; 0 ends the drain. Open connections stay.",
)
@click.option("--from", "source", metavar="PEER", help="Drain only connections from the cluster PEER.")
@kubeconfig_option
@system_namespace_option
@contexts_option
def drain(
    *, cluster: str, weight: int, source: str | None, kubeconfig: str, contexts: tuple[str, ...]
) -> None:
    """Send new connections to other clusters, before maintenance of CLUSTER.

    CLUSTER and PEER are ids of clusters. Use --context if the name of the kubeconfig context differs from the
    cluster id.
    """

    async def command() -> int:
        codes = [0]
        where = source or cluster
        names = contexts or ((where,) if has_context(kubeconfig, where) else ())
        async with open_contexts(kubeconfig, names) as clusters:
            sides = await read_sides(clusters, partial(reported, codes))
            with reported(codes):
                side, gateways = await gateways_of(sides, cluster, source)
                for gateway in gateways:
                    with reported(codes):
                        say(await set_weight(side, gateway, weight))
        return worst(codes)

    run(command)
