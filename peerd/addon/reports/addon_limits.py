"""Reports what istiod cannot do for a global Service or a link in `--mode=addon`."""

from collections.abc import Iterator

from msgspec.structs import replace

from peerd.addon.mirrors.node_ports import NodePortServices
from peerd.addon.routing.assignment import LoadAssignment
from peerd.addon.routing.tables import IstiodTables
from peerd.derive.attachments.protections import ATTACHED_FIELD
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.imports.health import healthiest
from peerd.derive.imports.imported_services import Import
from peerd.derive.imports.network_gateways import remote_network
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.services import LOCAL_NODE, ServiceInfo
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.names.generated_names import is_per_pod_or_cluster
from peerd.derive.names.global_names import PREFER_REGION, GlobalName, global_load_balancing
from peerd.derive.names.istiod_scope import IstiodScope
from peerd.derive.names.scope import how_to_share, label_obstacle
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.problems import keyed, some_of
from peerd.limits import SELECTED_ACCOUNTS
from peerd.model.address import LoadBalancing, Mode
from peerd.model.diagnostic import Diagnostic
from peerd.model.generated import istiod_versions
from peerd.model.istio_faults import INGRESS_SKIPS_WAYPOINT, asks_alone_for_waypoint
from peerd.model.keys import BRIDGE, DISTRIBUTION, INGRESS_USE_WAYPOINT, TAKEOVER, USE_WAYPOINT
from peerd.model.kube.core import Service
from peerd.model.kube.gateway import Gateway
from peerd.model.problems.addon import AddonProblem
from peerd.model.problems.names import NameProblem
from peerd.model.routing import Health
from peerd.model.versions import dotted
from peerd.routing.traffic_distribution import clusters_in_zone_conflict


class AddonLimits:
    """A Service is checked once a peer has it too."""

    def __init__(
        self,
        engine: Engine,
        given: GivenNames,
        tables: IstiodTables,
        assignments: Collection[str, LoadAssignment],
    ) -> None:
        self._names = given.global_services
        self._inputs = given.inputs
        self._hostnames = given.hostnames
        self._preferences = tables.preferences
        self._steering = tables.steering.table
        self._scope = IstiodScope(given)
        self._gateways = given.gateways
        self._mesh = given.mesh
        self._routing = tables.routing
        self._mixing = tables.mixed.requests
        self._nodes = NodePortServices(given)
        self._hops = tables.hop.in_use
        labelled = engine.filter(
            "Services with the label for ingress",
            (given.inputs.services,),
            lambda service: INGRESS_USE_WAYPOINT in service.metadata.labels,
        )
        self.diagnostics = (
            engine.derive_many("limits of mode addon", self._names.scoped, self._check),
            engine.derive_many("waypoints that an ingress may skip", labelled, self._check_ingress),
            engine.derive_many("dead addresses in use", given.gateways.remote, self._check_addresses),
            engine.derive_many("limits of load assignments", assignments, _check_assignment),
        )

    def _check_ingress(self, ctx: Context, _key: str, service: Service) -> dict[str, Diagnostic]:
        """Report the label that istiod may forget, also without a peer: a remote secret has that effect."""
        meta, fault, flags = service.metadata, INGRESS_SKIPS_WAYPOINT, ctx.get(self._inputs.istiod, ONLY)
        namespace = ctx.get(self._inputs.namespaces, meta.namespace)
        host = self._names.local_host(meta.name, meta.namespace)
        info = ctx.get(self._hostnames.table, f"{meta.namespace}/{host}")
        if not (info and fault.affects_any(istiod_versions(flags)) and self._scope.is_global(ctx, info)):
            return {}
        if not asks_alone_for_waypoint(meta.labels, namespace.labels if namespace else {}):
            return {}
        field, release = f"metadata.labels[{INGRESS_USE_WAYPOINT}]", dotted(fault.releases[-1].last)
        return keyed([AddonProblem.IngressMaySkipWaypoint(info.where, field, release, meta.namespace)])

    def _check_addresses(self, ctx: Context, key: str, link: Gateway) -> dict[str, Diagnostic]:
        """Report dead addresses if ztunnels use the link, and not the gateway in the mirror (networks.py)."""
        gateways = self._gateways.present(ctx, key, remote_network(link, ctx.get(self._inputs.views, key)))
        best = healthiest(gateways)
        if ctx.get(self._hops, key) or all(gateway.address.hbone_mtls_port == HBONE_PORT for gateway in best):
            return {}
        if best and self._nodes.host(ctx, best[0].cluster or key, best):
            return {}
        dead = {way.value for way in gateways if way.health is Health.FAILING and way not in best}
        dead &= {address.value for address in link.spec.addresses}
        where = f"Gateway/{key}"
        return keyed(
            [AddonProblem.DeadAddressStillUsed(where, "spec.addresses", some_of(dead))] if dead else []
        )

    def _check(self, ctx: Context, key: str, scoped: ScopedService) -> dict[str, Diagnostic]:
        if is_per_pod_or_cluster(key):
            return {}
        if scoped.reach.takeover and self._scope.is_global(ctx, scoped.info) and self._scope.lacks_rules(ctx):
            return self._lacks_scope_rule(ctx, scoped)
        return self._of_names(ctx, scoped)

    def _of_names(self, ctx: Context, scoped: ScopedService) -> dict[str, Diagnostic]:
        """Return what istiod cannot do for the ordinary name and the global name of a service."""
        name = None
        if scoped.definition is not None:
            main = scoped.definition.key if scoped.has_global_names else scoped.info.key
            name = ctx.get(self._names.names, main)
        if name is not None and not name.peers:
            # Without global names, wrong labels hide the peers too.
            return {} if scoped.has_global_names else keyed(self._of_labels(ctx, scoped))
        if name is not None and (flags := ctx.get(self._inputs.istiod, ONLY)) is not None and not flags.safe:
            return keyed(
                [AddonProblem.IstiodIgnoresPeers(scoped.info.where, "metadata.labels", flags.problem)]
            )
        problems = keyed(self._of_labels(ctx, scoped))
        if name is not None and self._scope.lacks_rules(ctx) and self._needs_synthetic_waypoint(ctx, name):
            problems |= self._lacks_scope_rule(ctx, scoped)
        if scoped.reach.takeover:
            problems |= keyed(self._of_ordinary_name(ctx, scoped.info))
            if self._scope.is_global(ctx, scoped.info):
                return problems
        if name is None or not scoped.has_global_names:
            return problems
        return problems | keyed(self._of_global_name(ctx, scoped, name))

    def _lacks_scope_rule(self, ctx: Context, scoped: ScopedService) -> dict[str, Diagnostic]:
        """Return the error for a Service whose peers istiod ignores, because its mesh has no scope rule."""
        config_map = self._mesh.source(ctx).replace("/", " ", 1)
        return keyed([AddonProblem.IstiodLacksScopeRule(scoped.info.where, "metadata.labels", config_map)])

    def _needs_synthetic_waypoint(self, ctx: Context, name: GlobalName) -> bool:
        """Return whether ztunnels reach the peers by a synthetic waypoint, which is a global Service."""
        imports = self._names.imports_of(ctx, name.key)
        return not self._routing.has_waypoint(ctx, name.key) and not all(to.is_direct for to in imports)

    def _of_global_name(self, ctx: Context, scoped: ScopedService, name: GlobalName) -> Iterator[Diagnostic]:
        """Report a global name that a peer's Service wants to spread, although ours does not ask for that.

        mixing_problems.py reports for a Service that asks.
        """
        if ctx.get(self._mixing, name.key) is not None:
            return
        place = scoped.info.where, DISTRIBUTION.field, name.host
        if name.distribution.lower() == "any" and scoped.info.service.load_balancing != LOCAL_NODE:
            cause, fix = "only a peer's Service has the traffic distribution Any", "set it here too"
            yield AddonProblem.GlobalNameStaysHere(*place, "other clusters", cause, fix)

    def _of_labels(self, ctx: Context, scoped: ScopedService) -> Iterator[Diagnostic]:
        """Report a takeover that only peerd knows of."""
        info = scoped.info
        if scoped.reach.takeover and not self._scope.is_global(ctx, info):
            fix = how_to_share(scoped.diagnostics)
            if label_obstacle(scoped.diagnostics) is None:
                fix += (
                    ", or ask the platform team for istiod's rules for takeovers"
                    " (docs/reference/names.md#takeovers-next-to-istiod)"
                )
            yield AddonProblem.NotGlobalToIstiod(info.where, TAKEOVER.field, info.service.hostname, fix)

    def _of_ordinary_name(self, ctx: Context, info: ServiceInfo) -> Iterator[Diagnostic]:
        host, mode = info.service.hostname, (info.service.load_balancing or LoadBalancing()).mode
        if mode is Mode.FAILOVER and (policy := ctx.get(self._steering, info.key)) and policy.moves_our_calls:
            yield AddonProblem.DistributionBeforeSteering(info.where, policy.steering.field, host)
        distribution = self._preferences.annotated(ctx, info)
        if mode is Mode.UNSPECIFIED and self._is_ignored(ctx, info, distribution):
            yield AddonProblem.DistributionIgnored(info.where, DISTRIBUTION.field, host, distribution)
        if not info.service.addresses:
            yield from _of_headless(info, self._names.imports_of(ctx, info.key))

    def _is_ignored(self, ctx: Context, info: ServiceInfo, distribution: str) -> bool:
        """Return whether mirrors cannot stand in for a distribution that istiod does not know.

        Envoys with outlier detection keep the farther peers, and only a locality puts those behind our Pods.
        """
        balancing = global_load_balancing(distribution)
        if balancing is None or not self._names.imports_of(ctx, info.key):
            return False
        policy = ctx.get(self._steering, info.key)
        if policy is not None and policy.binds_us and (policy.steering.weights or policy.steering.failover):
            return False
        rules = self._names.traffic.of(ctx, info, info.service.hostname)
        needs_locality = balancing == PREFER_REGION or any(rule.leaves_ready_pods for rule in rules)
        return needs_locality and not ctx.find(self._preferences.zones, ONLY)


def _of_headless(info: ServiceInfo, imports: list[Import]) -> Iterator[Diagnostic]:
    """Yield why a headless Service lacks the Pods of peers. Its callers dial Pods, and never a gateway."""
    place = info.where, TAKEOVER.field, info.service.hostname
    if not all(to.origin.flat for to in imports):
        yield NameProblem.TakeoverHeadless(*place, "network")
    indirect = [to for to in imports if to.origin.flat and not to.is_direct]
    if behind := [to for to in indirect if to.service.waypoint]:
        cause = f"there it uses the waypoint {min(to.service.waypoint for to in behind)}"
        fix = f"label the Service {USE_WAYPOINT}=none there (its callers pass no waypoint anyway)"
    elif behind := [to for to in indirect if to.bridged]:
        cause, fix = "there it uses a bridge", f"remove the annotation {BRIDGE} there"
    elif behind := indirect:
        cause, fix = f"there it has the port {HBONE_PORT} of a waypoint", "use another port"
    else:
        return
    yield AddonProblem.HeadlessBehindGateway(*place, some_of(to.origin.cluster for to in behind), cause, fix)


def _check_assignment(_ctx: Context, key: str, assignment: LoadAssignment) -> dict[str, Diagnostic]:
    imports = [peer.facts.imported for peer in assignment.peers]
    where, host, problems = f"Service/{assignment.name.service}", key.partition("/")[2], {}
    if clusters := clusters_in_zone_conflict(imports, assignment.name.preference):
        problems = keyed(
            [AddonProblem.CallersInSeveralPlaces(where, "spec.trafficDistribution", some_of(clusters))]
        )
    if ambient := [to.cluster for to in assignment.peers if to.status.would_disable_mtls]:
        problems |= keyed([AddonProblem.PeerLacksSidecars(where, "spec.selector", some_of(ambient))])
    is_stuck = assignment.name.preference.stays_on_node and not assignment.name.serves_locally
    if is_stuck and (ready := [to.cluster for to in assignment.peers if to.ready_pods]):
        problems |= keyed([AddonProblem.CallsStayOnNode(where, "spec.internalTrafficPolicy", some_of(ready))])
    for to in assignment.peers:
        if to.status.subset_rule:
            problems |= keyed(
                [AddonProblem.SubsetBeforeWeights(where, ATTACHED_FIELD, to.status.subset_rule)]
            )
        if to.status.splitting_rule:
            problems |= keyed(
                [AddonProblem.RuleSplitsPeer(where, ATTACHED_FIELD, to.status.splitting_rule, to.cluster)],
                to.cluster,
            )
        if to.is_mirrored and not to.is_direct and len(to.identities) > SELECTED_ACCOUNTS.value:
            problem = AddonProblem.TooManyAccounts(
                where, "spec.selector", host, to.cluster, SELECTED_ACCOUNTS.value
            )
            problems |= keyed([replace(problem, clusters=(to.cluster,))], f"{host} {to.cluster}")
    return problems
