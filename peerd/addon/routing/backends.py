"""Adds to each peer's `Backend` what holds only for istiod's proxies: waypoints, and Envoys' limits."""

from collections.abc import Iterator

from peerd.addon.routing.hop_assignment import hop_bypass_reason, hop_facts
from peerd.addon.waypoints.peer_waypoints import PeerWaypoints
from peerd.derive.differences.pod_rules import Mismatch
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.imports.health import healthiest
from peerd.derive.imports.imported_services import Import
from peerd.derive.imports.network_gateways import remote_network
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.services import ServiceInfo
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.names.global_names import GlobalName
from peerd.derive.problems import some_of
from peerd.model.dangers import Danger, Proxies, Verdict
from peerd.model.ingress import INGRESS_LABEL, calls_other_networks
from peerd.model.kube.gateway import Gateway
from peerd.model.routing import Reason
from peerd.routing.backends import Backends
from peerd.routing.dangers import Dangers, FoundDangers
from peerd.routing.facts import RoutingFacts


class IstiodDangers(Dangers):
    """*merged* has the services that istiod merges with peers."""

    def __init__(
        self,
        engine: Engine,
        given: GivenWorkloads,
        facts: RoutingFacts,
        merged: Collection[str, ServiceInfo],
        waypoints: PeerWaypoints,
    ) -> None:
        self._merged, self._waypoints = merged, waypoints
        self._other_ports = engine.derive(
            "links to other ports", given.gateways.remote, self._other_port, joined=(given.inputs.views,)
        )
        unable = engine.filter(
            "gateways that cannot call other networks",
            (facts.ingresses.pods,),
            lambda pods: not calls_other_networks(dict(pods.labels)),
        )
        super().__init__(engine, given, facts, self._other_ports, unable)

    def _of_name(self, ctx: Context, key: str, name: GlobalName) -> FoundDangers:
        # An unmixed global name stays with our ready Pods anyway.
        own = self._names.own_service(ctx, name) if name.peers and not ctx.get(self._merged, key) else None
        stays_here = own and self._facts.exports.count_endpoints(ctx, own.key)
        return {} if stays_here else super()._of_name(ctx, key, name)

    def _other_port(self, ctx: Context, key: str, link: Gateway) -> int | None:
        network = remote_network(link, ctx.same(self._given.inputs.views))
        gateways = healthiest(self._given.gateways.present(ctx, key, network))
        return min({to.address.hbone_mtls_port for to in gateways} - {HBONE_PORT}, default=None)

    def _of_peer(
        self, ctx: Context, name: GlobalName, own: ServiceInfo, to: Import, imports: list[Import]
    ) -> Iterator[Danger]:
        """Yield why istiod's Envoys cannot call a peer's gateway. Another team's route must move nothing."""
        yield from super()._of_peer(ctx, name, own, to, imports)
        link, has_waypoint = to.origin.peer, own.service.has_waypoint
        if not (takes_tunnel(to) and to.admits_envoys(behind_our_waypoint=has_waypoint)):
            return
        gateways = self._facts.ingresses.of_owner(ctx, own, name.host)
        callers = gateways | self._waypoints.ingresses_of(ctx, f"{name.namespace}/{name.host}")
        if unable := {str(pods) for pods in callers if not calls_other_networks(dict(pods.labels))}:
            cause = f"gateway {some_of(unable)} cannot call other networks"
            yield Danger(
                cause, f"its Pods have the label {INGRESS_LABEL}", Proxies.ENVOYS, stops_subsets=True
            )
        if (port := ctx.get(self._other_ports, link)) and (
            not ctx.get(self._facts.hop.in_use, link)
            or hop_bypass_reason(hop_facts(ctx, self._given, name), imports, has_waypoint=has_waypoint)
        ):
            yield Danger(
                f"istiod makes Envoys dial port {HBONE_PORT} of its gateway, not {port}",
                f"that gateway uses port {HBONE_PORT}, or they use the local hop",
                Proxies.ENVOYS,
                is_fault=has_waypoint or bool(gateways),
            )


class IstiodBackends(Backends):
    """Closes a peer whose waypoint would lose a policy, and lets it stand by if the waypoints differ."""

    def __init__(
        self,
        engine: Engine,
        given: GivenWorkloads,
        facts: RoutingFacts,
        merged: Collection[str, ServiceInfo],
        waypoints: PeerWaypoints,
    ) -> None:
        self.merged, self._waypoints = merged, waypoints
        dangers = IstiodDangers(engine, given, facts, merged, waypoints)
        super().__init__(engine, given, facts, dangers, facts.outbound.blocked)

    def _verdict(
        self, ctx: Context, to: Import, key: str, mismatch: Mismatch, *, sidecars: bool
    ) -> tuple[Verdict, Reason | None]:
        verdict, reason = super()._verdict(ctx, to, key, mismatch, sidecars=sidecars)
        info = None if reason else ctx.get(self.merged, key)
        stands_by = info is not None and self._waypoints.standby_cause(ctx, info, to, key.partition("/")[2])
        return Verdict.STRICT_STANDBY if stands_by else verdict, reason

    def _why_closed(self, ctx: Context, to: Import, key: str, *, sidecars: bool) -> Reason | None:
        reason = super()._why_closed(ctx, to, key, sidecars=sidecars)
        return reason or (Reason.OTHER_POLICIES if self._waypoints.loses_policy(ctx, to, key) else None)


def takes_tunnel(imported: Import) -> bool:
    """Pods on our network, and Pods with a sidecar, are called without a tunnel to the peer's gateway."""
    return not imported.is_direct and bool(imported.service.capacity or not imported.service.sidecars)
