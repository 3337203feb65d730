"""The per-Pod names of imported services (names/per_pod_names.py).

A peer says only that its cluster wants a name, and which hostnames its Pods have. The names are built here,
from the cluster id of the link. So a peer cannot make a name of another cluster.
"""

from collections.abc import Iterator

import msgspec

from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.names.alias_templates import is_label
from peerd.derive.names.per_pod_names import per_pod_hosts, per_pod_name
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.problems import keyed
from peerd.model.address import Locality
from peerd.model.bridge import Way
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import Capacity, FederatedService, NamedPod
from peerd.model.keys import USE_WAYPOINT
from peerd.model.problems.names import PerPodNameProblem
from peerd.model.routing import WHOLE

_Key = tuple[str, str]  # the Gateway's key and the service's `<namespace>/<name>`


def per_pod_keys(imported: Import) -> dict[str, _Key]:
    """Return the keys of an import's per-Pod imports by Pod name. The cluster's key has the empty name."""
    service, origin = imported.service, imported.origin
    hostnames = {pod: each.hostname for each in service.pods for pod in each.names}
    return {
        pod: (origin.peer, f"{service.namespace}/{per_pod_name(service.name, origin.cluster, hostname)}")
        for pod, hostname in (hostnames | ({"": ""} if service.cluster_name else {})).items()
    }


class PerPodImports:
    """One more import for each per-Pod name of *imports*, which all have some. *scoped* has our services."""

    def __init__(
        self, engine: Engine, *, imports: Collection[_Key, Import], scoped: Collection[str, ScopedService]
    ) -> None:
        self._scoped = scoped
        self.table = engine.derive_many("per-Pod imports", imports, self._per_pod)
        self.diagnostics = engine.derive_many("per-Pod import diagnostics", imports, self._check)

    def _per_pod(self, ctx: Context, key: _Key, imported: Import) -> dict[_Key, Import]:
        if self._check(ctx, key, imported):
            return {}
        # Draining sends calls to other clusters, and these names have none.
        origin = msgspec.structs.replace(imported.origin, share=WHOLE)
        return {
            (origin.peer, each.resource_name): Import(
                origin,
                f"{each.namespace}/{each.global_host}",
                each,
                each.aliases,
                main_port=imported.main_port,
            )
            for each in _services(imported)
        }

    def _check(self, ctx: Context, key: _Key, imported: Import) -> dict[str, Diagnostic]:
        cluster = imported.origin.cluster
        if not is_label(cluster):
            field = "metadata.labels[topology.istio.io/cluster]"
            return keyed([PerPodNameProblem.PeerIdNoDnsLabel(f"Gateway/{key[0]}", field, cluster)])
        own = ctx.get(self._scoped, key[1])
        if own is not None and own.definition is not None and own.info.service.has_waypoint:
            field = f"metadata.labels[{USE_WAYPOINT}]"
            return keyed([PerPodNameProblem.PeerNamesBypassWaypoint(f"{own.info.source}/{key[1]}", field)])
        return {}


def has_per_pod_names(imported: Import) -> bool:
    service = imported.service
    return (service.cluster_name or bool(service.pods)) and not service.waypoint


def _services(imported: Import) -> Iterator[FederatedService]:
    whole = imported.service
    if imported.bridged is Way.TO_SIDECARS:  # the bridge does not know per-Pod names
        whole = msgspec.structs.replace(whole, capacity=())
    parts = [("", whole.capacity, whole.sidecars)] if whole.cluster_name else []
    parts += [(pod.hostname, _capacity(whole, pod), ()) for pod in whole.pods]
    for hostname, capacity, sidecars in parts:
        name = per_pod_name(whole.name, imported.origin.cluster, hostname)
        if hosts := per_pod_hosts(name, whole.namespace, whole.global_host, imported.aliases):
            yield msgspec.structs.replace(
                whole,
                name=name,
                global_host=hosts[0],
                local_host=hosts[0],
                aliases=hosts[1:],
                takeover=False,
                capacity=capacity,
                port_sets=whole.port_sets if capacity and not hostname else (),
                sidecars=sidecars,
                bridge=(),
                cluster_name=False,
                pods=(),
            )


def _capacity(whole: FederatedService, pod: NamedPod) -> tuple[Capacity, ...]:
    """Return the capacity of one Pod's name.

    A single Pod needs no locality, because there is nothing nearer to prefer.
    """
    return (Capacity(whole.capacity[0].network, Locality(), 1),) if pod.ready and whole.capacity else ()
