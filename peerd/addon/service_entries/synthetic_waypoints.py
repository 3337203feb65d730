"""Lets istiod's ztunnels reach other networks by a global name, in mode addon.

istiod gives a ServiceEntry no endpoints in other networks. But ztunnel calls a waypoint in another network
through that network's gateway, and asks there for the hostname that was called. So while such peers get
calls, the ServiceEntry's waypoint is a *synthetic waypoint*: a waypoint Gateway whose Service exists only in
the mirrors, with the clusters' gateways as its endpoints. No proxy runs for it.
"""

from collections.abc import Iterable

from peerd.addon.routing.tables import IstiodTables
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.imports.network_gateways import untrusted
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.names.generated_names import synthetic_waypoint_name
from peerd.derive.names.istiod_scope import IstiodScope
from peerd.derive.problems import keyed
from peerd.derive.workloads.endpoints import ready_services_of
from peerd.model import keys
from peerd.model.address import Workload
from peerd.model.diagnostic import Diagnostic
from peerd.model.generated import GeneratedServiceEntry, SyntheticWaypoint
from peerd.model.kube.gateway import ISTIOS_EAST_WEST_CLASS, Gateway
from peerd.model.problems.addon import AddonProblem
from peerd.model.routing import Reason

_NO_WAYPOINT = (keys.USE_WAYPOINT, "none")


class SyntheticWaypoints:
    """Makes the synthetic waypoint of each global name that may need one.

    `table` has the synthetic waypoints' Gateways by object, and `by_name` has them by the resource name of
    the ServiceEntry's first host. `near` has the hostnames with ready endpoints of peers on the local
    network.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenNames,
        *,
        entries: Collection[str, GeneratedServiceEntry],
        flat: Collection[str, Workload],
        tables: IstiodTables,
    ) -> None:
        self._names = given.global_services
        self._mesh = given.mesh
        self._routing, self._mixed = tables.routing, tables.mixed.table
        self._scope = IstiodScope(given)
        self._settings = given.settings
        self._istio_gateways = engine.distinct(
            "Istio's own east-west gateways", (given.inputs.gateways,), self._key_if_istio_gateway
        )
        self.near = names_served_by(engine, "names with peers on our network", flat)
        self.by_name = engine.derive_many(
            "synthetic waypoints of global names", entries, self._synthetic_waypoint
        )
        self.table = engine.derive_many("objects of synthetic waypoints", self.by_name, _keyed_by_object)
        self.diagnostics = engine.derive_many(
            "global names without a synthetic waypoint", entries, self._check_reachability
        )

    def _key_if_istio_gateway(self, gateway: Gateway) -> Iterable[str]:
        """Return a key if *gateway* is one of Istio's east-west gateways, in a trusted namespace."""
        is_istio_gateway = gateway.spec.gateway_class_name == ISTIOS_EAST_WEST_CLASS
        return [ISTIOS_EAST_WEST_CLASS] if is_istio_gateway and not untrusted(gateway, self._settings) else []

    def _would_disturb_istio_gateway(self, ctx: Context, entry: GeneratedServiceEntry) -> bool:
        """Return whether *entry* must get no synthetic waypoint, since Istio's east-west gateway runs here.

        That gateway ends all its open connections whenever a global Service, such as a synthetic waypoint,
        comes or goes. A Service whose owner asked for a global name gets its synthetic waypoint anyway.
        """
        runs = ctx.get(self._istio_gateways, ISTIOS_EAST_WEST_CLASS) is not None
        return runs and not self._names.is_asked_for(ctx, entry.service)

    def has_no_local_endpoints(self, ctx: Context, entry: GeneratedServiceEntry) -> bool:
        """Return whether this cluster has no ready endpoint for the ServiceEntry's hostname."""
        return self._routing.local_state(ctx, entry.service, entry.name_key) is Reason.NO_ENDPOINTS

    def _synthetic_waypoint(
        self, ctx: Context, _key: str, entry: GeneratedServiceEntry
    ) -> dict[str, SyntheticWaypoint]:
        """Return the proxyless waypoint Gateway that leads ztunnels from *entry* to other networks.

        Its key is the hostname's resource name. The result is empty if none is needed or possible. A
        ServiceEntry with a real waypoint needs none, because that Envoy calls other networks itself.
        """
        if not entry.ports or _NO_WAYPOINT not in entry.labels:
            return {}
        if not self.has_no_local_endpoints(ctx, entry) and ctx.get(self._mixed, entry.name_key) is None:
            # If the synthetic waypoint is created in advance, a fail-over needs only one write. It costs an
            # object, so that is done only if the Service's owner has asked for the global name.
            name = ctx.get(self._names.names, entry.name_key)
            if not self._names.is_asked_for(ctx, entry.service) or name is None or not name.peers:
                return {}
        scope = self._scope.global_labels(ctx, entry.namespace)
        if scope is None or self._would_disturb_istio_gateway(ctx, entry):
            return {}
        waypoint = synthetic_waypoint_name(entry.hosts[0])
        host = self._names.local_host(waypoint, entry.namespace)
        return {entry.name_key: SyntheticWaypoint(entry.namespace, waypoint, host)}

    def _check_reachability(
        self, ctx: Context, _key: str, entry: GeneratedServiceEntry
    ) -> dict[str, Diagnostic]:
        """Report why ztunnels cannot reach other networks by the global name of *entry*.

        The causes are a namespace that istiod does not watch, no rule in `serviceScopeConfigs` that makes the
        synthetic waypoint global, and a running east-west gateway of Istio.
        """
        # The entry itself may be in another namespace.
        namespace, name = entry.service.partition("/")[0], ctx.get(self._names.names, entry.name_key)
        if name is None or not name.peers or ctx.get(self.near, entry.name_key) is not None:
            return {}
        where = f"Namespace/{namespace}"
        if not ctx.ask(self._mesh.discovered, entry.namespace):
            return (
                {} if name.own else keyed([AddonProblem.NamespaceNeeded(where, "metadata.name", namespace)])
            )
        if _NO_WAYPOINT in entry.labels and self._scope.global_labels(ctx, entry.namespace) is None:
            return keyed([AddonProblem.NoGlobalScope(where, "MeshConfig.serviceScopeConfigs", namespace)])
        if _NO_WAYPOINT in entry.labels and self._would_disturb_istio_gateway(ctx, entry):
            return keyed([AddonProblem.IstiosGatewayRuns(where, "metadata.name", namespace)])
        return {}


def _keyed_by_object(_ctx: Context, _key: str, waypoint: SyntheticWaypoint) -> dict[str, SyntheticWaypoint]:
    """Return the Gateway of a synthetic waypoint under the key `Gateway/<namespace>/<name>`."""
    return {f"Gateway/{waypoint.namespace}/{waypoint.name}": waypoint}


def names_served_by(engine: Engine, name: str, workloads: Collection[str, Workload]) -> Collection[str, str]:
    """Return the collection of the hostnames that have a ready one among the *workloads*."""
    return engine.distinct(name, (workloads,), lambda workload: ready_services_of(None, workload))
