"""`peerd multicluster`: make the gateways of clusters, link clusters, and check the links."""

import click

from peerd.cli.lazy_group import LazyGroup

_HELPS = {
    "expose": "Create the gateway through which other clusters reach this one.",
    "card": "Print what other clusters need to know to link to this one.",
    "link": "Let clusters use each other's global services.",
    "unlink": "Delete links, after showing which names will stop resolving.",
    "drain": "Send new connections to other clusters, for maintenance.",
    "check": "The same as `peerd check`.",
    "test": "Make real calls between linked clusters.",
}

_EXAMPLES = """\b
Examples:
  peerd multicluster test --contexts east,west
  peerd multicluster unlink --from east --to west
  peerd multicluster link --contexts east,west
"""


@click.command(cls=LazyGroup, helps=_HELPS, epilog=_EXAMPLES)
def multicluster() -> None:
    """Test, drain, link and unlink clusters that have peerd.

    `peerd join` makes gateways and links by itself.
    """
