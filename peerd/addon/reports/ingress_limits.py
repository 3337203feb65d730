"""Reports the ingress gateways that istiod cannot lead to peers, before a fail-over shows it."""

from collections.abc import Iterator

from peerd.addon.routing.backends import takes_tunnel
from peerd.addon.routing.decision import IstiodRouting
from peerd.derive.attachments.ingresses import GatewayPods, Ingresses, sends_ingresses_to_waypoint
from peerd.derive.attachments.protections import ATTACHED_FIELD
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.services import ServiceInfo
from peerd.derive.names.generated_names import is_per_pod_or_cluster
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.problems import keyed, some_of
from peerd.model.bridge import Way
from peerd.model.diagnostic import Diagnostic
from peerd.model.generated import istiod_versions
from peerd.model.ingress import calls_other_networks, needs_label
from peerd.model.istio_faults import INGRESS_TAKES_BRIDGE
from peerd.model.problems.ingress import IngressProblem


class IngressLimits:
    """The gateway's owner is warned at once, and the owner of a Service while no verdict keeps it at home."""

    def __init__(
        self, engine: Engine, given: GivenNames, ingresses: Ingresses, routing: IstiodRouting
    ) -> None:
        self._routing = routing
        self._names = given.global_services
        self._flags = given.inputs.istiod
        self._ingresses = ingresses
        unlabelled = engine.index(
            "gateways without the label of an ingress",
            self._ingresses.pods,
            lambda _key, pods: (
                [pods.namespace] if needs_label(dict(pods.labels)) and not pods.is_stopping else []
            ),
        )
        self.diagnostics = (
            engine.derive_many("problems of ingress gateways", unlabelled, _report_gateways),
            engine.derive_many("services that an ingress may miss", self._names.scoped, self._check),
        )

    def _check(self, ctx: Context, key: str, scoped: ScopedService) -> dict[str, Diagnostic]:
        service, problems = scoped.info.service, dict[str, Diagnostic]()
        if is_per_pod_or_cluster(key):
            return {}
        hosts = [service.hostname]
        if scoped.definition is not None and scoped.has_global_names:
            hosts += [scoped.definition.host, *scoped.aliases]
        for host in hosts:
            problems |= keyed(self._of_host(ctx, scoped.info, host), host)
        return problems

    def _of_host(self, ctx: Context, info: ServiceInfo, host: str) -> Iterator[Diagnostic]:
        if not (gateways := self._ingresses.that_route_to(ctx, host)):
            return
        where, guarded = (info.where, ATTACHED_FIELD), info.service.has_waypoint
        far = [(to, key) for to, key in self._called(ctx, info, host) if takes_tunnel(to)]
        unable = {str(pods) for pods in gateways if not calls_other_networks(dict(pods.labels))}
        if unable and (called := [to for to, key in far if not self._is_kept_away(ctx, to, key)]):
            yield IngressProblem.IngressMissesPeers(*where, some_of(unable), host, _clusters(called))
        bridged = [
            to for to, _ in far if to.bridge_of_envoys(behind_our_waypoint=guarded) is Way.FROM_SIDECARS
        ]
        if bridged and INGRESS_TAKES_BRIDGE.affects_any(istiod_versions(ctx.get(self._flags, ONLY))):
            names = some_of(set(map(str, gateways)))
            yield IngressProblem.IngressTakesBridge(*where, names, host, _clusters(bridged))

    def _is_kept_away(self, ctx: Context, to: Import, key: str) -> bool:
        """Return whether the peer gets no requests of Envoys, because the owner has such a gateway."""
        backend, call_share = self._routing.backends.get(ctx, to, key), self._routing.call_share(ctx, to, key)
        return any(
            each.stops_subsets and each not in call_share.failing
            for each in (backend.dangers if backend else ())
        )

    def _called(self, ctx: Context, info: ServiceInfo, host: str) -> list[tuple[Import, str]]:
        """Return the peers that a gateway calls, each with the key of the hostname that has their endpoints.

        With `ingress-use-waypoint`, it calls our waypoint, and the peers that stand in for that.
        """
        if sends_ingresses_to_waypoint(info):
            return self._routing.waypoints.failovers(ctx, info)
        key, guarded = f"{info.object.namespace}/{host}", info.service.has_waypoint
        imports = self._names.offers_of(ctx, key)
        return [(to, key) for to in imports if to.admits_envoys(behind_our_waypoint=guarded)]


def _clusters(imports: list[Import]) -> str:
    return some_of({imported.origin.cluster for imported in imports})


def _report_gateways(_ctx: Context, namespace: str, group: tuple[GatewayPods, ...]) -> dict[str, Diagnostic]:
    names = some_of(set(map(str, group)))
    return keyed([IngressProblem.IngressLacksLabel(f"Namespace/{namespace}", "(labels of Pods)", names)])
