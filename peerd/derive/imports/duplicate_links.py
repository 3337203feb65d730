"""Decides which links count if several lead to clusters with the same id."""

from collections.abc import Sequence

from peerd.derive.given import Given
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.problems import keyed
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import Freshness
from peerd.model.keys import CLUSTER, ISSUER
from peerd.model.kube.gateway import Gateway
from peerd.model.kube.meta import oldest_first
from peerd.model.problems.links import LinkProblem
from peerd.model.record import Record


class _Link(Record, frozen=True, order=True):
    """Of the links that count, the first in sort order is used."""

    stale: bool
    created: str
    gateway: str
    cluster: str
    lineage: str | None  # None: no peer is accepted through this link
    is_named: bool  # the id is in the link's label, so it is not only the peer's word
    pin: str


class DuplicateLinks:
    """`displaced` has a record for each link whose id belongs to the peer of another link."""

    def __init__(self, engine: Engine, given: Given, remote: Collection[str, Gateway]) -> None:
        self._views = given.inputs.views
        self._has_mirrors = given.settings.mode.has_istiod
        self._table = engine.derive("links to peers", remote, self._link, joined=(self._views,))
        self._by_cluster = engine.index("links by cluster", self._table, lambda _key, link: (link.cluster,))
        self._preferred = engine.memo("preferred links", self._find_preferred)
        self.displaced = engine.derive_many("displaced links", self._by_cluster, self._displaced)
        self.diagnostics = engine.derive_many("duplicate links", self._table, self._diagnostics)

    def preferred(self, ctx: Context, gateway: str) -> tuple[str, ...]:
        """Return the Gateways that lead to the same cluster as *gateway* and are preferred to it."""
        return ctx.ask(self._preferred, gateway)

    def _link(self, ctx: Context, key: str, gateway: Gateway) -> _Link | None:
        view, meta = ctx.same(self._views), gateway.metadata
        info, named = None if view is None else view.info, meta.labels.get(CLUSTER, "")
        freshness = Freshness.EXPIRED if view is None else view.freshness
        if info is None and not named:
            return None
        return _Link(
            stale=freshness is Freshness.STALE,
            created=oldest_first(meta.creation_timestamp),
            gateway=key,
            cluster=named if info is None else info.cluster,
            lineage=None if info is None or freshness is Freshness.EXPIRED else info.lineage,
            is_named=bool(named),
            pin=ISSUER.read(meta) or "",
        )

    def _counted(self, links: Sequence[_Link]) -> list[_Link]:
        """Return the links that count, among those that lead to one cluster id.

        A mirror has one set of gateways, so it must not mix two clusters, nor go to a newcomer.
        """
        accepted = sorted(link for link in links if link.lineage is not None)
        if not self._has_mirrors:
            return accepted
        named = [link for link in accepted if link.is_named]
        owner = min(named or links, key=lambda link: (link.created, link.gateway))
        entitled = [link for link in accepted if link.is_named or _is_same_peer(link, owner)]
        return [link for link in entitled if link.lineage == entitled[0].lineage] or [owner]

    def _displaced(self, _ctx: Context, _cluster: str, links: Sequence[_Link]) -> dict[str, bool]:
        counted = self._counted(links)
        return {link.gateway: True for link in links if self._has_mirrors and link not in counted}

    def _find_preferred(self, ctx: Context, gateway: str) -> tuple[str, ...]:
        own = ctx.get(self._table, gateway)
        if own is None:
            return ()
        return tuple(
            link.gateway for link in self._counted(ctx.find(self._by_cluster, own.cluster)) if link < own
        )

    def _diagnostics(self, ctx: Context, _key: str, own: _Link) -> dict[str, Diagnostic]:
        group = ctx.find(self._by_cluster, own.cluster)
        counted = self._counted(group)
        links = sorted(link for link in group if link.lineage is not None or link in counted)
        others = ", ".join(link.gateway for link in links if link != own)
        if not others or own not in links:
            return {}
        where, used = f"Gateway/{own.gateway}", counted[0].gateway
        if len({link.lineage for link in links} - {None}) > 1:
            text = f"two clusters have the id {own.cluster}: one behind this Gateway, one behind {others}"
            return keyed([LinkProblem.ClusterIdUsedTwice(where, "spec.addresses", text, used)])
        text = f"{others} leads to the same cluster {own.cluster}"
        return keyed([LinkProblem.ClusterLinkedTwice(where, "spec.addresses", text, used)])


def _is_same_peer(link: _Link, owner: _Link) -> bool:
    """Any peer can copy a lineage, so that counts only without a pin."""
    return link.pin == owner.pin if owner.pin else link.lineage == owner.lineage
