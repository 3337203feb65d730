"""Derives which clusters serve each hostname and which get its calls, for the status of its Service."""

from collections.abc import Sequence
from itertools import takewhile
from typing import Any

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.exports.obstacles import Obstacles
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.services import SERVICE
from peerd.derive.names.generated_names import is_per_pod_or_cluster
from peerd.derive.names.global_names import Definition
from peerd.derive.names.istiod_scope import IstiodScope
from peerd.limits import STATUS_NAMES
from peerd.model.audience import EVERYBODY
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import FederatedName, FederatedService, FederationScope, RouteStatus
from peerd.model.record import shared
from peerd.model.routing import ClusterShare, Effect, Reason, effect_of
from peerd.model.service_details import Importers
from peerd.routing.tables import RoutingTables
from peerd.routing.unusual_shares import SharesByName
from peerd.status.call_status import DROPPED_BY

_NO_ROUTES = RouteStatus()
_FOR_ALL = {only: Importers((EVERYBODY,), segment_only=only) for only in (False, True)}


class NameStatus:
    """Keeps one FederatedName for each shared hostname in `table`, under `<namespace>/<host>`."""

    def __init__(
        self,
        engine: Engine,
        given: GivenNames,
        tables: RoutingTables,
        obstacles: Obstacles,
        call_shares: SharesByName,
        *,
        problems: Sequence[Collection[str, Diagnostic]],
        backends: Collection[str, RouteStatus] | None = None,
    ) -> None:
        self._bridges = tables.exports.bridges
        self._routed = tables.exports.routed.table
        self._local_host = given.global_services.local_host
        self._routing = tables.routing
        self._cluster = given.settings.cluster_id
        self._has_pods = tables.exports.has_pods
        self._imports = given.global_services.imports
        self._mode = given.settings.mode
        self._only_asked_names = given.settings.only_asked_names
        self._scoped = given.global_services.scoped
        self._scope = IstiodScope(given)
        self._backends = backends
        self._audiences = tables.exports.audiences
        self._rollouts = given.global_services.rollouts
        self._grants = tables.grants
        self._unusual = call_shares
        self._obstacles = obstacles.table
        drops = engine.distinct("drops of calls", problems, lambda to: [to] if to.code in DROPPED_BY else [])
        self._drops = engine.index("drops of calls by object", drops, lambda _key, drop: [drop.object])
        joined: tuple[Collection[str, Any], ...] = (
            call_shares,
            tables.routing.plans,
            *([backends] if backends else []),
        )
        self.table = engine.derive(
            "status of names", given.global_services.definitions, self._status, joined=joined
        )

    def _status(self, ctx: Context, key: str, definitions: tuple[Definition, ...]) -> FederatedName:
        """Return what a Service's conditions say of a hostname: who exports it, who gets calls, and why."""
        first = definitions[0]
        service = f"{first.namespace}/{first.name}"
        # The clusters that serve a name appear only in a Service's status, not in a ServiceEntry's status.
        ours = list(takewhile(lambda each: not each.peer, definitions))  # they sort first
        own = any(each.source == SERVICE for each in ours)
        call_shares, plan = ctx.same(self._unusual) or (), ctx.same(self._routing.plans)
        is_local = first.host == self._local_host(first.name, first.namespace)
        is_serving = bool(ours or is_local) and self._routing.local_state(ctx, service, key) is Reason.SERVING
        is_passed_over = any(not each.peer and not each.call_share.is_called for each in call_shares)
        left_out = {each.cluster for each in call_shares if each.peer and not each.call_share.is_called}
        # Thousands of peers may arrive one by one, so those that no list shows are only counted.
        end = len(ours) + STATUS_NAMES.value + len(left_out)
        clusters = sorted({each.cluster for each in definitions[len(ours) : end]})
        unread = max(0, len(definitions) - end)
        called = [cluster for cluster in clusters if cluster not in left_out]
        unread_called = max(0, unread - len(left_out.difference(clusters)))
        idle = sorted(
            {
                each.cluster
                for each in call_shares
                if each.peer and each.call_share.reason is Reason.NO_ENDPOINTS
            }
        )
        # Faults come first, and then parts, so that a long list still shows them.
        unusual = sorted(
            (
                to
                for to in call_shares
                if to.call_share.reason is not Reason.SERVING or to.call_share.part or to.call_share.dangers
            ),
            key=lambda each: (
                not each.call_share.is_called_despite_loss,
                each.call_share.effect is Effect.NONE,
                not each.call_share.failing,
                not each.call_share.part,
                each.cluster,
            ),
        )
        offers = self._idle_offers(ctx, service, unusual[: STATUS_NAMES.value])
        unready = [cluster for cluster, offer in offers.items() if offer.pods_unready]
        scoped = None if is_serving else ctx.get(self._scoped, service)
        if scoped is not None and self._has_pods(ctx, scoped.info.key):
            unready.append(self._cluster)
        return FederatedName(
            service=service,
            host=first.host,
            own=own,
            clusters=shared(tuple(clusters[: STATUS_NAMES.value])),
            others=len(clusters) + unread,
            obstacles=(ctx.get(self._obstacles, service) or ()) if own else (),
            bridge=ctx.get(self._bridges, service) if own else None,
            importers=self._importers(ctx, service) if ours else None,
            mode=self._mode,
            only_asked_names=self._only_asked_names,
            is_local=is_local,
            ordinary_host="" if clusters else self._ordinary_host(ctx, service),
            idle_here=own and not is_serving and ctx.get(self._routed, service) is None,
            idle=tuple(idle[: STATUS_NAMES.value]),
            more_idle=max(0, len(idle) - STATUS_NAMES.value),
            here=bool(clusters) and is_serving and not is_passed_over,
            called=shared(tuple(called[: STATUS_NAMES.value])),
            more_called=max(0, len(called) - STATUS_NAMES.value) + unread_called,
            unusual=tuple(unusual[: STATUS_NAMES.value]),
            effect=effect_of(call_shares),
            steered_by="" if plan is None else plan.author,
            steered_with="" if plan is None else plan.source,
            routes=(self._backends and ctx.same(self._backends)) or _NO_ROUTES,
            lacks_window=own and self._lacks_window(ctx, service),
            rollouts=ctx.find(self._rollouts.running, service)[: STATUS_NAMES.value] if own else (),
            unready=tuple(sorted(unready)),
            has_sidecars=any(offer.sidecars for offer in offers.values()),
            dropped=self._dropped(ctx, service, may_be_spared=bool(clusters) and not (called or is_local)),
        )

    def _dropped(self, ctx: Context, service: str, *, may_be_spared: bool) -> Diagnostic | None:
        """Return the problem that drops calls to *service*.

        With a takeover, it may concern only the ordinary name. *may_be_spared* says that this global name
        calls no peer, so it is not blamed then.
        """
        drops = ctx.find(self._drops, f"Service/{service}")
        scoped = ctx.get(self._scoped, service) if drops and may_be_spared else None
        return None if scoped and scoped.reach.takeover else min(drops, default=None)

    def _importers(self, ctx: Context, service: str) -> Importers | None:
        scoped = None if is_per_pod_or_cluster(service) else ctx.get(self._scoped, service)
        if scoped is None or scoped.definition is None:
            return None
        audience = self._audiences.of(ctx, scoped)
        segment_only = scoped.definition.scope is FederationScope.SEGMENT
        if audience is None:
            return _FOR_ALL[segment_only]
        return Importers(audience.names, chosen=True, segment_only=segment_only)

    def _idle_offers(
        self, ctx: Context, service: str, call_shares: list[ClusterShare]
    ) -> dict[str, FederatedService]:
        """Return what the peers without a ready endpoint announce, by cluster."""
        idle = (to for to in call_shares if to.peer and to.call_share.reason is Reason.NO_ENDPOINTS)
        imports = (ctx.get(self._imports, (to.peer, service)) for to in idle)
        return {imported.origin.cluster: imported.service for imported in imports if imported}

    def _lacks_window(self, ctx: Context, service: str) -> bool:
        """Return whether an edit in one cluster would at once end the grant of a peer's waypoint."""
        scoped = ctx.get(self._scoped, service) if self._grants and ctx.get(self._grants, service) else None
        return scoped is not None and not self._rollouts.window(ctx, scoped.info)

    def _ordinary_host(self, ctx: Context, service: str) -> str:
        """Return a Service's ordinary hostname if istiod counts the Service as global, and otherwise "".

        Without a peer, that hostname may have no status of its own.
        """
        scoped = (
            ctx.get(self._scoped, service)
            if self._mode.has_istiod and not is_per_pod_or_cluster(service)
            else None
        )
        if scoped is None or not scoped.reach.takeover or not self._scope.is_global(ctx, scoped.info):
            return ""
        return scoped.info.service.hostname
