"""`peerd multicluster`: make the gateways of clusters, link clusters, and check the links."""

import click

from peerd.cli.lazy_group import LazyGroup

_HELPS = {
    "expose": "Create the gateway through which other clusters reach this one.",
    "card": "Print what other clusters need to know to link to this one.",
    "link": "Let clusters use each other's global services.",
    "unlink": "Delete links, after showing which names will stop resolving.",
    "drain": "Send new connections to other clusters, for maintenance.",
    "check": "Check that clusters are linked, and that their links work now.",
    "test": "Make real calls between linked clusters.",
}

_EXAMPLES = """\b
Examples:
  peerd multicluster expose --contexts east,west
  peerd multicluster link --contexts east,west
  peerd multicluster check --contexts east,west
  peerd multicluster test --contexts east,west
"""


@click.command(cls=LazyGroup, helps=_HELPS, epilog=_EXAMPLES)
def multicluster() -> None:
    """Link clusters, from any machine that has a kubeconfig."""
