"""Keeps egress NetworkPolicies in force on the way through our gateway's addresses for subsets.

The network plugin sees only a connection within the cluster. So the gateway refuses a caller that could not
reach the peer without it. It goes by the service account, because addresses change with each rollout, and
an Envoy, unlike a ztunnel, runs in the caller's own Pod and could claim any workload name.
"""

from msgspec.structs import replace

from peerd.addon.routing.tables import IstiodTables
from peerd.addon.subsets.addresses import SubsetAddresses
from peerd.derive.attachments.ingresses import runs_envoy
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.network.ends import Group
from peerd.derive.network.rules import Direction, Drop, End, selects
from peerd.limits import SUBSET_REFUSALS, hit
from peerd.model.hop import HOP_PORT
from peerd.model.record import Record
from peerd.model.subset_addresses import Refusals, subset_target


class _Account(Record, frozen=True):
    """A service account, and the policies that close some links to it."""

    namespace: str
    name: str
    envoys: tuple[str, ...]  # the names of its waypoints and gateways, as in `End`
    drops: dict[str, tuple[Drop, ...]]  # by link


class SubsetEgress:
    """`refusals` has the gateway's rules by namespace. They exist before a route needs them."""

    def __init__(self, engine: Engine, tables: IstiodTables, addresses: SubsetAddresses) -> None:
        self._ends, self._hop, self._links = tables.ends, tables.hop, addresses.links
        pods = engine.index(
            "equal Pods by account", tables.ends.groups, lambda _key, to: [(to.shape.namespace, to.account)]
        )
        accounts = engine.derive("egress of accounts", pods, self._account)
        self._by_envoy = engine.index("such accounts by Envoy", accounts, lambda _key, to: to.envoys)
        by_namespace = engine.index("such accounts by namespace", accounts, lambda key, _to: key[:1])
        self.refusals = engine.derive("refusals for subsets", by_namespace, _refusals)

    def drops(self, ctx: Context, caller: End, link: str) -> list[Drop]:
        """Return the connections to a peer whose policies make our gateway refuse the Envoy *caller*."""
        return [drop for to in ctx.find(self._by_envoy, caller.name) for drop in to.drops.get(link, ())]

    def _account(self, ctx: Context, key: tuple[str, str], groups: tuple[Group, ...]) -> _Account | None:
        """Close a link if one Envoy of the account may not call it. Without Envoys, if none of its Pods may.

        So a Job that borrows a gateway's account stops no request.
        """
        if not (links := ctx.find(self._links, ONLY)):
            return None
        envoys = [group for group in groups if runs_envoy(group.shape)]
        callers = [self._ends.of_group(ctx, group) for group in envoys or groups]
        drops = {}
        for link in links if any(self._is_restricted(ctx, caller) for caller in callers) else ():
            by_caller = [self._on_usual_way(ctx, caller, link) for caller in callers]
            if any(by_caller) if envoys else all(by_caller):
                drops[link] = tuple(drop for each in by_caller for drop in each)
        names = tuple(sorted({caller.name for caller in callers})) if envoys else ()
        return _Account(*key, names, drops) if names or drops else None

    def _is_restricted(self, ctx: Context, caller: End) -> bool:
        return any(selects(each, Direction.EGRESS, caller) for each in self._ends.policies_of(ctx, caller))

    def _on_usual_way(self, ctx: Context, caller: End, link: str) -> list[Drop]:
        """Return the drops of a *caller* that reaches no address of a peer, nor a local hop to it."""
        ends, peer = self._ends, ctx.get(self._ends.peers, link)
        relays = ends.gateways(ctx) if ctx.get(self._hop.in_use, link) else ()
        if peer is None or any(not ends.drops(ctx, caller, relay, HOP_PORT) for relay, _ in relays):
            return []
        by_address = [
            ends.drops(ctx, caller, replace(to, name=f"{to.name}, also through ours"), port)
            for to, port in peer.gateways
        ]
        return [drop for drops in by_address for drop in drops] if all(by_address) else []


def _refusals(_ctx: Context, namespace: str, accounts: tuple[_Account, ...]) -> Refusals | None:
    """Return the rules of a namespace. Over the limit, Envoys keep their own, and the others share one."""
    links = {f"{namespace}/{to.name}": set(to.drops) for to in accounts if to.drops}
    if len(links) > SUBSET_REFUSALS.value:
        hit(SUBSET_REFUSALS)
        envoys = [to for to in accounts if to.envoys][: SUBSET_REFUSALS.value]
        links = {f"{namespace}/{to.name}": set(to.drops) for to in envoys}
        links[namespace] = {link for to in accounts for link in to.drops}
    return {caller: tuple(map(subset_target, sorted(links[caller]))) for caller in links} or None
