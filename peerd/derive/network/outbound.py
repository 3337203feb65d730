"""The NetworkPolicies that keep the callers of a shared Service from other clusters (decision D107).

Its waypoint and the ingress gateways that route to it surely call it. That an ambient Pod of its namespace
does is a guess. Each of these known callers gets a warning, but a peer is *blocked* only if none reaches it.
A peer stands by if the waypoint, the owner's ingress, or the Pods of a policy that names ours miss it.
Nothing here reads a peer's health, so a fail-over judges no policy again.
"""

from collections.abc import Iterable, Iterator, Sequence
from itertools import islice

from msgspec.structs import replace

from peerd.derive.attachments.ingresses import GatewayPods, Ingresses
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.exports.summaries import Summaries
from peerd.derive.hop.targets import HopUpstreams
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.labels import Labels
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.services import ServiceInfo
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.names.generated_names import is_per_pod_or_cluster
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.network.closed_pods import FIELD
from peerd.derive.network.ends import Ends, Group
from peerd.derive.network.inbound import waypoint_pods
from peerd.derive.network.naming_policies import NamingPolicies
from peerd.derive.network.openings import Opening, find_openings
from peerd.derive.network.peer_pods import PeerPodAddresses
from peerd.derive.network.rules import Direction, Drop, End, connections_to_gateways, peer_pod, restricts
from peerd.derive.problems import keyed
from peerd.limits import NETWORK_POLICY_DROPS
from peerd.model.dangers import Danger, Proxies
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.network_policies import DROPS, NetworkPolicyProblem
from peerd.model.record import Record
from peerd.model.routing import ClusterShare


class _Way(Record, frozen=True):
    """The way to a peer: to these Pods on our network, or else through its gateway."""

    link: str
    pods: tuple[End, ...] = ()


class _Result(Record, frozen=True):
    """What the policies do to the callers of one Service."""

    where: str
    name: str  # the `<namespace>/<host>` by which it is called
    blocked: frozenset[str]  # the links that no known caller reaches
    failing: frozenset[str]  # these, and those that its waypoint or an ingress gateway misses
    needed: tuple[Opening, ...]  # without these, calls to the `failing` links fail
    guessed: tuple[Opening, ...]  # for Pods that may never call it
    dangers: dict[str, tuple[Danger, ...]]  # by link


class OutboundDrops:
    """Judges the callers of each Service. `blocked` has the keys of the imports that none of them reaches.

    `dangers` has the reasons for peers to stand by, by `<namespace>/<name>` and then by link.
    """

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
        self._names, self._is_addon = given.global_services, given.settings.mode.has_istiod
        self._addresses = PeerPodAddresses(engine, given.inputs)
        self._flat = engine.view(
            "ways of flat imports", self._names.flat_imports, lambda old, new: old.is_direct == new.is_direct
        )
        ambient = engine.derive(
            "ambient Pods as ends",
            ends.groups,
            lambda ctx, _key, group: ends.of_group(ctx, group) if group.is_ambient else None,
        )
        self._ambient = engine.index("ambient Pods by namespace", ambient, lambda _key, end: [end.namespace])
        namespaces = engine.distinct("namespaces with ambient Pods", (ambient,), lambda end: [end.namespace])
        self._namespaces = engine.index("all namespaces with ambient Pods", namespaces, lambda _k, _n: [ONLY])
        lasting = engine.index(
            "these Pods, without Jobs",
            ambient,
            lambda _key, end: [to.namespace for to in _without_jobs([end])],
        )
        self._naming = NamingPolicies(engine, given.inputs, ends, lasting)
        # Without the hop, Pods under the same egress policies have the same drops. So one is tried for all.
        kinds = engine.derive("egress policies of ambient Pods", ambient, self._with_egress_policies)
        self._alike = engine.index("ambient Pods by these policies", kinds, lambda _key, to: [to[0]])
        first = engine.derive("first of these Pods", self._alike, lambda _ctx, _key, alike: alike[0])
        self._first = engine.index("first Pods by namespace", first, lambda _key, to: [to[1].namespace])
        # The Services of a namespace share these answers.
        self._drops = engine.memo("drops on the way to a peer", self._find_drops)
        self._stopped = engine.memo("ambient Pods with such drops", self._find_stopped)
        self._table = engine.derive("dropped calls to peers", self._names.scoped, self._check)
        self.dangers = engine.derive("dangers of egress", self._table, lambda _c, _k, to: to.dangers or None)
        self.blocked = engine.derive_many(
            "blocked imports",
            self._table,
            lambda _c, key, found: {(link, key): True for link in found.blocked},
        )

    def diagnostics(
        self, engine: Engine, call_shares: Collection[str, tuple[ClusterShare, ...]]
    ) -> Collection[str, Diagnostic]:
        """Return the problems of all Services. A drop is an error only while *call_shares* lead into it."""

        def problems(ctx: Context, _key: str, found: _Result) -> dict[str, Diagnostic]:
            unusual = ctx.find(call_shares, found.name) if found.failing else ()
            spared = {
                to.peer
                for to in unusual
                if not to.call_share.is_called or to.call_share.left_by & Proxies.ENVOYS
            }
            fails = found.failing - spared
            warning = NetworkPolicyProblem.NetworkPolicyDropsCaller
            worst = NetworkPolicyProblem.NetworkPolicyFailsCalls if fails else warning
            every = [each.as_problem(worst, found.where, FIELD) for each in found.needed]
            every += [each.as_problem(warning, found.where, FIELD) for each in found.guessed]
            return {key: each for each in every for key in keyed([each], each.message)}

        return engine.derive_many("problems of callers' egress", self._table, problems)

    def _check(self, ctx: Context, key: str, scoped: ScopedService) -> _Result | None:
        """Judge the way of each known caller of a Service to each of its peers."""
        if scoped.definition is None or is_per_pod_or_cluster(key) or not self._ends.has_policies(ctx):
            return None
        ends, info = self._ends, scoped.info
        ordinary, of_global_name = (
            {each.peer: each.cluster for each in ctx.find(self._names.definitions, name) if each.peer}
            for name in (info.key, scoped.definition.key)
        )
        waypoints = waypoint_pods(ctx, ends, self._exports, info)
        hosts = scoped.hosts
        ingresses = [] if waypoints and info.service.ingress_use_waypoint else self._routing_to(ctx, hosts)
        blocked, failing, needed, guessed = set(), set(), list[Drop](), list[Drop]()
        owners = {pods for host in hosts for pods in self._ingresses.of_owner(ctx, info, host)}
        envoys = [*waypoints, *self._as_ends(ctx, owners if self._is_addon else ())]
        named = [] if info.service.has_waypoint else self._naming.callers(ctx, info)
        if named and self._names.protections.allows_gaps(ctx, info):  # any tenant can write an egress rule
            named = [end for end in named if end.namespace == info.object.namespace]
        dangers: dict[str, tuple[Danger, ...]] = {}
        for link, cluster in sorted((ordinary | of_global_name).items()):
            way = self._way(ctx, (link, key), cluster)
            if waypoints:  # all ambient Pods call through them
                pods, is_blocked = list[End](), all(self._is_cut_off(ctx, end, way) for end in waypoints)
            else:
                pods, is_blocked = self._judge_namespace(ctx, info, ingresses, way)
            sure, others = (self._drops_of(ctx, callers, way) for callers in ((*waypoints, *ingresses), pods))
            of_named, of_envoys = self._drops_of(ctx, named, way), self._drops_of(ctx, envoys, way)
            if is_blocked and not self._is_addon:  # in mode addon, its rank says more
                of_named = sure + others
            if of_named or of_envoys:
                dangers[link] = (_danger(of_named or of_envoys, Proxies.ALL if of_named else Proxies.ENVOYS),)
            told = {policy.key for drop in sure + others for policy in drop.policies}
            guessed += [drop for drop in of_named if told.isdisjoint(to.key for to in drop.policies)]
            if is_blocked:
                blocked.add(link)
                sure, others = sure + others, []
            if sure:
                failing.add(link)
            needed += sure
            guessed += others
        if not needed and not guessed:
            return None
        name = info.key if ordinary else scoped.definition.key
        first, second = (tuple(find_openings(to[: NETWORK_POLICY_DROPS.value])) for to in (needed, guessed))
        return _Result(info.where, name, frozenset(blocked), frozenset(failing), first, second, dangers)

    def _routing_to(self, ctx: Context, hosts: Iterable[str]) -> list[End]:
        """Return the ingress gateways that have a route to one of *hosts*."""
        return self._as_ends(
            ctx, {pods for host in hosts for pods in self._ingresses.that_route_to(ctx, host)}
        )

    def _as_ends(self, ctx: Context, gateways: Iterable[GatewayPods]) -> list[End]:
        return [self._ends.of_pods(ctx, to.namespace, to.workload, to.labels) for to in sorted(gateways)]

    def _way(self, ctx: Context, key: tuple[str, str], cluster: str) -> _Way:
        """Return the way that the calls of the import *key* take."""
        imported = ctx.get(self._flat, key)
        if imported is None or not imported.is_direct:
            return _Way(key[0])
        pods = tuple(peer_pod(cluster, [address]) for address in self._addresses.of(ctx, key))
        return _Way(key[0], pods or (peer_pod(cluster),))

    def _judge_namespace(
        self, ctx: Context, info: ServiceInfo, ingresses: Sequence[End], way: _Way
    ) -> tuple[list[End], bool]:
        """Return the Pods of a Service's namespace that need a warning, and whether the peer is blocked.

        A Pod that may not call the Service here, such as a database, is no caller. Neither are its own Pods.
        """
        ends, namespace = self._ends, info.object.namespace
        # Any namespace can route its own gateway to the Service. That must not move the calls of others.
        callers = [each for each in ingresses if each.namespace == namespace]
        stopped = ctx.ask(self._stopped, (namespace, way))
        if not stopped and not self._drops_of(ctx, callers, way):
            return [], False
        members = [ends.of_group(ctx, each) for each in ends.of_service(ctx, info.key)]
        servers = members or [self._some_pod(ctx, namespace, info.selector)]

        def may_call(end: End) -> bool:
            return end not in members and any(not ends.drops(ctx, end, server) for server in servers)

        pods = list(islice(filter(may_call, stopped), NETWORK_POLICY_DROPS.value))
        if not pods and not members and stopped == ctx.find(self._ambient, namespace):
            pods = list(stopped)  # the Service is here only to be called, and no Pod can
        callers += _without_jobs(pods)
        if not callers or not all(self._is_cut_off(ctx, end, way) for end in callers):
            return pods, False
        neighbours = _without_jobs(ctx.find(self._ambient, namespace))
        if any(not self._is_cut_off(ctx, end, way) and may_call(end) for end in neighbours):
            return pods, False
        if self._is_cut_off(ctx, ends.of_pods(ctx, namespace, "", ()), way):
            return pods, True  # the owner has closed the whole namespace
        # The policies select single Pods, and the real callers may all be in other namespaces.
        others = {*ctx.find(self._namespaces, ONLY), *(each.namespace for each in ingresses)} - {namespace}
        return pods, not any(
            self._admits(ctx, server, other) for other in sorted(others) for server in servers
        )

    def _admits(self, ctx: Context, server: End, namespace: str) -> bool:
        """Return whether *server* may admit a Pod of *namespace*, whatever that team's own policies say."""
        drops = self._ends.drops(ctx, self._some_pod(ctx, namespace), server)
        return all(drop.direction is Direction.EGRESS for drop in drops)

    def _some_pod(self, ctx: Context, namespace: str, labels: Labels = ()) -> End:
        """Return a Pod of *namespace* of which only these *labels* are known."""
        return replace(self._ends.of_pods(ctx, namespace, "", labels), has_more_labels=True)

    def _is_cut_off(self, ctx: Context, caller: End, way: _Way) -> bool:
        """Return whether *caller* misses an address of the peer's gateway, or all of its Pods."""
        return len(ctx.ask(self._drops, (caller, way))) >= max(1, len(way.pods))

    def _drops_of(self, ctx: Context, callers: Iterable[End], way: _Way) -> list[Drop]:
        """Return the dropped connections of all *callers* to a peer."""
        return [drop for caller in callers for drop in ctx.ask(self._drops, (caller, way))]

    def _with_egress_policies(self, ctx: Context, _key: Group, end: End) -> tuple[tuple[str, ...], End]:
        policies = (to for to in self._ends.policies_of(ctx, end) if restricts(to, Direction.EGRESS))
        return (end.namespace, *(each.metadata.name for each in policies)), end

    def _find_stopped(self, ctx: Context, question: tuple[str, _Way]) -> tuple[End, ...]:
        """Return the ambient Pods of a namespace that have a drop on the way to a peer.

        Unless that is all of them, leave out those that may call no neighbour. Each Service would judge them.
        """
        namespace, way = question
        if ctx.get(self._hop.in_use, way.link):
            stopped = [end for end in ctx.find(self._ambient, namespace) if ctx.ask(self._drops, (end, way))]
        else:
            kinds = (
                kind for kind, end in ctx.find(self._first, namespace) if ctx.ask(self._drops, (end, way))
            )
            stopped = [end for kind in kinds for _, end in ctx.find(self._alike, kind)]
        if not stopped:
            return ()
        if len(stopped) == len(pods := ctx.find(self._ambient, namespace)):
            return pods
        neighbour = self._some_pod(ctx, namespace)
        return tuple(end for end in stopped if not self._ends.drops(ctx, end, neighbour))

    def _find_drops(self, ctx: Context, question: tuple[End, _Way]) -> tuple[Drop, ...]:
        """Return the dropped connections of one caller to a peer."""
        (caller, way), ends = question, self._ends
        connections = [(caller, pod, HBONE_PORT) for pod in way.pods]
        if not way.pods and (peer := ctx.get(ends.peers, way.link)):
            relays = ends.gateways(ctx) if ctx.get(self._hop.in_use, way.link) else ()
            connections = connections_to_gateways(caller, relays, peer.gateways)
        return tuple(drop for connection in connections for drop in ends.drops(ctx, *connection))


def _danger(drops: Sequence[Drop], proxies: Proxies) -> Danger:
    """Name only the first drop. The Service's problems have the others."""
    first = find_openings(drops[:1])[0]
    cause = DROPS.format(
        policies=first.policies, sources=first.sources, port=first.port, destinations=first.destinations
    )
    return Danger(cause, "a policy allows them", proxies)


def _without_jobs(pods: Iterable[End]) -> Iterator[End]:
    """Leave out the Pods of Jobs. If they counted, the calls of others would move with each run."""
    return (end for end in pods if not any(key.endswith("job-name") for key, _ in end.labels))
