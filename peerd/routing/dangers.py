"""Finds the peers that some callers of a name cannot reach. port_plans.py adds those that lack a port.

Hostnames are looked at only while this cluster has such a gateway, link or NetworkPolicy.
"""

from collections.abc import Iterator
from typing import Any

from msgspec.structs import replace

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.services import ServiceInfo
from peerd.derive.names.global_names import GlobalName
from peerd.model.dangers import Danger, Proxies
from peerd.routing.facts import RoutingFacts

FoundDangers = dict[tuple[str, str, str], tuple[str, tuple[Danger, ...]]]  # by link, service and hostname


class Dangers:
    """Keeps the dangers in `table`, by import. A subclass that knows more of them names their *causes*."""

    def __init__(
        self, engine: Engine, given: GivenWorkloads, facts: RoutingFacts, *causes: Collection[Any, Any]
    ) -> None:
        self._given, self._names, self._facts = given, given.global_services, facts
        names = engine.while_any(
            engine.union("causes of dangers", facts.outbound.dangers, *causes), self._names.names
        )
        found = engine.derive_many("dangers of names", names, self._of_name, joined=(given.hostnames.table,))
        self.table = engine.index("dangers by import", found, lambda key, _dangers: (key[:2],))

    def _of_name(self, ctx: Context, key: str, name: GlobalName) -> FoundDangers:
        ordinary, service = ctx.same(self._given.hostnames.table), f"{name.namespace}/{name.name}"
        if not name.peers or (own := ordinary or self._names.own_service(ctx, name)) is None:
            return {}
        imports, found = self._names.offers_of(ctx, key), {}
        for to in imports:
            dangers = list(self._of_peer(ctx, name, own, to, imports))
            # Behind a waypoint, only Envoys choose. A global name gives all proxies the same Pods.
            if own.service.has_waypoint or (to.is_direct and not ordinary):
                dangers = [replace(each, proxies=Proxies.ALL) for each in dangers]
            if dangers:
                found[to.origin.peer, service, key] = key, tuple(dangers)
        return found

    def _of_peer(
        self, ctx: Context, name: GlobalName, _own: ServiceInfo, to: Import, _imports: list[Import]
    ) -> Iterator[Danger]:
        dropped = ctx.get(self._facts.outbound.dangers, f"{name.namespace}/{name.name}") or {}
        yield from dropped.get(to.origin.peer, ())
