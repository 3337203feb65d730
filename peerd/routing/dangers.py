"""Finds the peers that some callers of a name cannot reach. port_plans.py adds those that lack a port.

Hostnames are looked at only while this cluster has such a gateway, link or NetworkPolicy.
"""

from collections.abc import Iterator
from typing import Any

from msgspec.structs import replace

from peerd.addon.routing.hop_assignment import hop_bypass_reason, hop_facts
from peerd.derive.attachments.ingresses import Ingresses
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.exports.summaries import Summaries
from peerd.derive.hop.targets import HopUpstreams
from peerd.derive.imports.health import healthiest
from peerd.derive.imports.imported_services import Import
from peerd.derive.imports.network_gateways import remote_network
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.services import ServiceInfo
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.names.global_names import GlobalName
from peerd.derive.network.outbound import OutboundDrops
from peerd.derive.problems import some_of
from peerd.model.dangers import Danger, Proxies
from peerd.model.ingress import INGRESS_LABEL, calls_other_networks
from peerd.model.kube.gateway import Gateway


class Dangers:
    """Keeps the dangers in `table`, by import. *merged* has the services that istiod merges with peers."""

    def __init__(
        self,
        engine: Engine,
        given: GivenWorkloads,
        merged: Collection[str, ServiceInfo],
        *,
        exports: Summaries,
        hop: HopUpstreams,
        ingresses: Ingresses,
        outbound: OutboundDrops,
    ) -> None:
        self._given, self._names, self._is_addon = (
            given,
            given.global_services,
            given.settings.mode.has_istiod,
        )
        self._merged, self._exports, self._hop, self._ingresses = merged, exports, hop, ingresses
        self._dropped = outbound.dangers
        self._other_ports = engine.derive(
            "links to other ports", given.gateways.remote, self._other_port, joined=(given.inputs.views,)
        )
        unable = engine.filter(
            "gateways that cannot call other networks",
            (ingresses.pods,),
            lambda pods: self._is_addon and not calls_other_networks(dict(pods.labels)),
        )
        causes: tuple[Collection[Any, Any], ...] = self._dropped, self._other_ports, unable
        names = engine.while_any(engine.union("causes of dangers", *causes), self._names.names)
        found = engine.derive_many(
            "dangers of names", names, self._of_name, joined=(given.hostnames.table, merged)
        )
        self.table = engine.index("dangers by import", found, lambda key, _dangers: (key[:2],))

    def _other_port(self, ctx: Context, key: str, link: Gateway) -> int | None:
        network = remote_network(link, ctx.same(self._given.inputs.views))
        gateways = healthiest(self._given.gateways.present(ctx, key, network)) if self._is_addon else ()
        return min({to.address.hbone_mtls_port for to in gateways} - {HBONE_PORT}, default=None)

    def _of_name(
        self, ctx: Context, key: str, name: GlobalName
    ) -> dict[tuple[str, str, str], tuple[str, tuple[Danger, ...]]]:
        ordinary, service = ctx.same(self._given.hostnames.table), f"{name.namespace}/{name.name}"
        if not name.peers or (own := ordinary or self._names.own_service(ctx, name)) is None:
            return {}
        if self._is_addon and not ctx.same(self._merged) and self._exports.count_endpoints(ctx, own.key):
            return {}  # an unmixed global name stays here anyway
        imports, found = self._names.offers_of(ctx, key), {}
        dropped, has_waypoint = ctx.get(self._dropped, service) or {}, own.service.has_waypoint
        for to in imports:
            dangers = [*dropped.get(to.origin.peer, ()), *self._of_envoys(ctx, name, own, to, imports)]
            # Behind a waypoint, only Envoys choose. A global name gives all proxies the same Pods.
            if has_waypoint or (to.is_direct and not ordinary):
                dangers = [replace(each, proxies=Proxies.ALL) for each in dangers]
            if dangers:
                found[to.origin.peer, service, key] = key, tuple(dangers)
        return found

    def _of_envoys(
        self, ctx: Context, name: GlobalName, own: ServiceInfo, to: Import, imports: list[Import]
    ) -> Iterator[Danger]:
        """Yield why istiod's Envoys cannot call a peer's gateway. Another team's route must move nothing."""
        link, has_waypoint = to.origin.peer, own.service.has_waypoint
        if not (self._is_addon and takes_tunnel(to) and to.admits_envoys(behind_our_waypoint=has_waypoint)):
            return
        gateways = self._ingresses.of_owner(ctx, own, name.host)
        if unable := {str(pods) for pods in gateways if not calls_other_networks(dict(pods.labels))}:
            cause = f"gateway {some_of(unable)} cannot call other networks"
            yield Danger(
                cause, f"its Pods have the label {INGRESS_LABEL}", Proxies.ENVOYS, stops_subsets=True
            )
        if (port := ctx.get(self._other_ports, link)) and (
            not ctx.get(self._hop.in_use, link)
            or hop_bypass_reason(hop_facts(ctx, self._given, name), imports, has_waypoint=has_waypoint)
        ):
            yield Danger(
                f"istiod makes Envoys dial port {HBONE_PORT} of its gateway, not {port}",
                f"that gateway uses port {HBONE_PORT}, or they use the local hop",
                Proxies.ENVOYS,
                is_fault=has_waypoint or bool(gateways),
            )


def takes_tunnel(imported: Import) -> bool:
    """Pods on our network, and Pods with a sidecar, are called without a tunnel to the peer's gateway."""
    return not imported.is_direct and bool(imported.service.capacity or not imported.service.sidecars)
