"""Finds the services for which the waypoints of two clusters could pass a request back and forth.

A waypoint cannot tell a peer's request from one of its own cluster. That is harmless while it uses only local
Pods, and while it has none, because peers then send it nothing. Otherwise it gets the waypoints of peers as
endpoints only if a route marks each request with a header, and sends a marked request to local Pods.
"""

from collections.abc import Collection as Hosts

from peerd.derive.attachments.protections import ATTACHED_FIELD
from peerd.derive.attachments.routes import TrafficObject, in_order
from peerd.derive.combined.global_services import GlobalServices
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.problems import keyed
from peerd.derive.routing.decision import Routing
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.waypoints import WaypointProblem
from peerd.model.routing import Reason


class WaypointLoops:
    """Detects possible request loops between the local waypoint of a service and a peer's waypoint.

    `table` has a problem for each such service, by `<namespace>/<name>`.
    """

    def __init__(self, engine: Engine, names: GlobalServices, routing: Routing) -> None:
        self._names = names
        self._routing = routing
        sums = engine.aggregate("imports with a waypoint", (names.imports,), _count_if_has_waypoint)
        self._of_peers = engine.view("services with a waypoint of a peer", sums, lambda _old, _new: True)
        self.table = engine.derive("possible loops", names.scoped, self._find_loop, joined=(self._of_peers,))
        self.diagnostics = engine.derive_many(
            "problems of loops", self.table, lambda _ctx, _key, problem: keyed((problem,), "loop")
        )

    def _find_loop(self, ctx: Context, key: str, scoped: ScopedService) -> Diagnostic | None:
        """Return a problem if requests for a local service could loop between its waypoint and a peer's.

        They could if it has ready Pods, a rule or its traffic distribution sends requests to peers anyway,
        and no route stops the second pass. Otherwise the result is None.
        """
        info, definition = scoped.info, scoped.definition
        if definition is None or not info.service.has_waypoint or ctx.same(self._of_peers) is None:
            return None
        name = ctx.get(self._names.names, definition.key)
        if name is None or self._routing.local_state(ctx, key, definition.key) is Reason.NO_ENDPOINTS:
            return None
        hosts = (definition.host, *scoped.aliases)
        for host in hosts:
            objects = self._names.traffic.of(ctx, info, host)
            causes = [str(each) for each in objects if each.leaves_ready_pods]
            if self._names.distribution(ctx, name).lower() == "any":
                causes.append("the traffic distribution Any")
            if causes and not _routes_prevent_loops([each for each in objects if each.rules], hosts):
                return WaypointProblem.WaypointsCouldLoop(
                    f"{info.source}/{key}", ATTACHED_FIELD, host, causes[0]
                )
        return None


def _count_if_has_waypoint(key: tuple[str, str], imported: Import) -> list[tuple[str, int]]:
    """Return an imported service's key with the count 1 if the peer has a waypoint for it, or nothing."""
    return [(key[1], 1)] if imported.service.waypoint else []


def _routes_prevent_loops(routes: list[TrafficObject], hosts: Hosts[str]) -> bool:
    """Return whether *routes* keep a request from being forwarded to the global *hosts* a second time.

    Each rule that leads to *hosts* must set the headers that an earlier rule matches to keep a request in
    this cluster. Without any rule, the answer is no.
    """
    rules = [rule for _, rule in in_order(routes)]
    forwarding = [rule for rule in rules if any(each.host in hosts for each in rule.backends)]
    local_rules = rules[: rules.index(forwarding[0])] if forwarding else []
    return bool(rules) and all(
        any(set(each.matches) <= set(rule.sets) for each in local_rules) for rule in forwarding
    )
