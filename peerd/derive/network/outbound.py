"""The NetworkPolicies that keep the known callers of a shared Service from other clusters.

Known are its waypoint, the ingress gateways that route to it, and the ambient Pods of its namespace.
"""

from collections.abc import Iterator
from itertools import islice

from msgspec.structs import replace

from peerd.derive.attachments.ingresses import Ingresses
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.exports.summaries import Summaries
from peerd.derive.hop.targets import HopUpstreams
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.services import ServiceInfo
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.names.narrow_names import is_narrow
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.network.ends import Ends, Group
from peerd.derive.network.inbound import FIELD, waypoint_pods
from peerd.derive.network.openings import find_openings
from peerd.derive.network.rules import Direction, Drop, End, selects
from peerd.derive.problems import keyed
from peerd.limits import NETWORK_POLICY_DROPS
from peerd.model.diagnostic import Diagnostic
from peerd.model.hop import HOP_PORT
from peerd.model.problems.network_policies import NetworkPolicyProblem
from peerd.model.record import Record


class _Result(Record, frozen=True):
    problems: tuple[Diagnostic, ...]
    links: frozenset[str]  # the peers that a caller of the Service's owner cannot reach


class OutboundDrops:
    """`diagnostics` are for the status, and `keeps_from` is for routing."""

    def __init__(
        self,
        engine: Engine,
        given: GivenWorkloads,
        ends: Ends,
        *,
        exports: Summaries,
        hop: HopUpstreams,
        ingresses: Ingresses,
    ) -> None:
        self._ends, self._exports, self._hop, self._ingresses = ends, exports, hop, ingresses
        self._names = given.global_services
        self._ambient = engine.index(
            "ambient Pods by namespace", ends.groups, lambda _k, to: [to.shape.namespace] * to.is_ambient
        )
        # The Services of a namespace share these answers.
        self._way_out = engine.memo("drops on the way to a peer", self._find_way_out)
        self._restricted = engine.memo("ambient Pods with egress rules", self._find_restricted)
        self._table = engine.derive("dropped calls to peers", self._names.scoped, self._check)
        self._links = engine.derive(
            "peers that callers miss", self._table, lambda _c, _k, to: to.links or None
        )
        self._has_any = engine.distinct("whether callers miss peers", (self._links,), lambda _links: (ONLY,))
        self._has_any.common = True  # every import reads it
        self.diagnostics = engine.derive_many("problems of callers' egress", self._table, _problems)

    def keeps_from(self, ctx: Context, imported: Import) -> bool:
        """Return whether a policy keeps a Service's waypoint, or a Pod of its namespace, from a peer."""
        if ctx.get(self._has_any, ONLY) is None:
            return False
        return imported.origin.peer in (ctx.get(self._links, imported.service.resource_name) or ())

    def _check(self, ctx: Context, key: str, scoped: ScopedService) -> _Result | None:
        if scoped.definition is None or is_narrow(key) or not self._ends.has_policies(ctx):
            return None
        info, names = scoped.info, (scoped.definition.key, scoped.info.key)
        ways = sorted(
            {(to.origin.peer, to.is_direct) for name in names for to in self._names.imports_of(ctx, name)}
        )
        if not ways:
            return None
        hosts = info.service.hostname, scoped.definition.host, *scoped.aliases
        routed = sorted({pods for host in hosts for pods in self._ingresses.that_route_to(ctx, host)})
        ingresses = [self._ends.of_pods(ctx, to.namespace, to.workload, to.labels) for to in routed]
        if waypoints := waypoint_pods(ctx, self._ends, self._exports, info):
            own = [self._ends.of_group(ctx, each) for each in waypoints]
            ingresses = [] if info.service.ingress_use_waypoint else ingresses
        else:
            own = list(islice(self._neighbours(ctx, info, ways), NETWORK_POLICY_DROPS.value))
        # Any namespace can route its own gateway to the Service. That must not move the calls of others.
        own += [each for each in ingresses if each.namespace == info.object.namespace]
        links = frozenset(way[0] for way in ways if any(ctx.ask(self._way_out, (end, *way)) for end in own))
        callers = dict.fromkeys((*own, *ingresses))
        drops = (drop for end in callers for way in ways for drop in ctx.ask(self._way_out, (end, *way)))
        problems = tuple(
            each.as_problem(NetworkPolicyProblem.NetworkPolicyDropsCaller, info.where, FIELD)
            for each in find_openings(islice(drops, NETWORK_POLICY_DROPS.value))
        )
        return _Result(problems, links) if problems else None

    def _neighbours(self, ctx: Context, info: ServiceInfo, ways: list[tuple[str, bool]]) -> Iterator[End]:
        """Yield the Pods of the namespace that may call the Service here, but cannot reach a peer.

        A Pod that may call nothing, such as a database, is no caller. Neither are the Service's own Pods.
        """
        ends, namespace = self._ends, info.object.namespace
        members = ends.of_service(ctx, info.key)
        restricted = [to for to in ctx.ask(self._restricted, namespace) if to[0] not in members]
        stopped = [end for _, end in restricted if any(ctx.ask(self._way_out, (end, *way)) for way in ways)]
        if not stopped:
            return
        servers = [ends.of_group(ctx, each) for each in members]
        if not servers:
            if len(stopped) == len(ctx.find(self._ambient, namespace)):
                yield from stopped  # the Service is here only to be called, and no Pod can
                return
            servers = [replace(ends.of_pods(ctx, namespace, "", info.selector), has_more_labels=True)]
        yield from (end for end in stopped if any(not ends.drops(ctx, end, to) for to in servers))

    def _find_restricted(self, ctx: Context, namespace: str) -> tuple[tuple[Group, End], ...]:
        policies = ctx.find(self._ends.policies, namespace)
        groups = ctx.find(self._ambient, namespace) if policies else ()
        pairs = ((group, self._ends.of_group(ctx, group)) for group in groups)
        return tuple(to for to in pairs if any(selects(each, Direction.EGRESS, to[1]) for each in policies))

    def _find_way_out(self, ctx: Context, question: tuple[End, str, bool]) -> tuple[Drop, ...]:
        caller, link, is_direct = question
        ends, peer = self._ends, ctx.get(self._ends.peers, link)
        if peer is None:
            return ()
        if is_direct:
            hops = [(caller, pods, HBONE_PORT) for pods in peer.pods]
        elif ctx.get(self._hop.in_use, link):
            relays = [gateway for gateway, _ in ends.gateways(ctx)]
            hops = [(caller, relay, HOP_PORT) for relay in relays]
            hops += [(relay, *gateway) for relay in relays for gateway in peer.gateways]
        else:
            hops = [(caller, *gateway) for gateway in peer.gateways]
        return tuple(drop for hop in hops for drop in ends.drops(ctx, *hop))


def _problems(_ctx: Context, _key: str, result: _Result) -> dict[str, Diagnostic]:
    return {key: each for to in result.problems for key, each in keyed([to], to.message).items()}
