"""Collects the shares that need an explanation, for status, metrics and pages.

Nearly all clusters simply serve their hostnames, so only the other shares are stored.
"""

from collections.abc import Iterable

from peerd.derive.combined.global_services import GlobalServices
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.model.routing import CallShare, ClusterShare, Reason
from peerd.routing.backends import is_failover_waypoint
from peerd.routing.decision import Routing

SharesByName = Collection[str, tuple[ClusterShare, ...]]
_CallShares = dict[tuple[str, str], ClusterShare]  # by the name's resource name and the link


def override_shares(engine: Engine, names: GlobalServices, failovers: SharesByName) -> SharesByName:
    """Return the collection of shares for hostnames that are closed, or that skip the local waypoint."""

    def closed(ctx: Context, key: str, _closed: object) -> tuple[ClusterShare, ...] | None:
        """Return the share CLOSED for each cluster that defines a closed hostname."""
        definitions = ctx.find(names.definitions, key)
        return (
            tuple(ClusterShare(to.cluster, to.peer, CallShare(Reason.CLOSED, 0)) for to in definitions)
            or None
        )

    of_closed = engine.derive("shares of closed names", names.closed.names, closed)
    return engine.union("overruled shares", of_closed, failovers)


def shares_by_name(engine: Engine, routing: Routing) -> Collection[tuple[str, str], ClusterShare]:
    """Return the collection of the peers' shares that are not the usual one, by hostname and link."""
    return engine.derive_many(
        "shares by name and link",
        routing.call_shares,
        lambda _ctx, key, call_shares: {
            (name, key[0]): to for name, to in call_shares.items() if not is_failover_waypoint(name)
        },
    )


def by_link(_ctx: Context, key: str, call_shares: Iterable[ClusterShare]) -> _CallShares:
    """Return the shares of one hostname, each under the hostname and its link."""
    return {(key, to.peer): to for to in call_shares}
