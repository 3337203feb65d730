"""Our endpoints of global services, for peers that reach them directly on our own network (decision D31)."""

import msgspec

from peerd.derive.exports.audiences import Audiences
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.exports.pod_groups import LocalPodGroups
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.names.generated_names import is_per_pod_or_cluster
from peerd.derive.names.scoped_services import ScopedService
from peerd.model.address import ServicePorts, TunnelProtocol, Workload, WorkloadStatus
from peerd.model.audience import ExportedWorkload, Visibility
from peerd.model.federation import FederationScope
from peerd.model.record import Record, shared


class ExportedName(Record, frozen=True):
    """A global name that we export."""

    visibility: Visibility
    local: str  # the resource name of the local Service behind it
    publishes_unready: bool
    label_keys: tuple[str, ...]  # that its subsets need


class FlatExports:
    """Exported Workloads by uid. `everybody` is for all peers, and `segment` is for peers in our segment.

    Neither has the names that only chosen clusters get. `chosen` has the workloads that serve such a name.
    """

    def __init__(
        self, engine: Engine, given: GivenWorkloads, audiences: Audiences, groups: LocalPodGroups
    ) -> None:
        self._mesh = given.mesh
        self._audiences = audiences
        self._groups = groups
        local = f".svc.{given.settings.domain}"
        # The key is `<namespace>/<global host>`.
        self._names = engine.derive_many(
            "exported names", given.global_services.scoped, self._exported_name, joined=(groups.keys,)
        )
        # Most workloads serve only ordinary names, and are left out here.
        candidates = engine.filter(
            "candidates of flat exports", given.workloads, lambda workload: _is_candidate(workload, local)
        )
        exported = engine.derive("flat exports", candidates, self._export)
        self.segment = engine.derive("flat exports for our segment", exported, _for_segment)
        self.everybody = engine.derive("flat exports for everybody", exported, _for_everybody)
        self.chosen = engine.filter("flat exports for chosen clusters", (exported,), _is_chosen)

    def _exported_name(self, ctx: Context, _key: str, scoped: ScopedService) -> dict[str, ExportedName]:
        service, definition = scoped.info.service, scoped.definition
        if definition is None or service.has_waypoint or is_per_pod_or_cluster(definition.name):
            return {}
        visibility = Visibility(definition.scope is FederationScope.SEGMENT, self._audiences.of(ctx, scoped))
        keys = ctx.same(self._groups.keys) or ()
        return {
            definition.key: ExportedName(visibility, service.resource_name, service.publishes_unready, keys)
        }

    def _export(self, ctx: Context, _uid: str, workload: Workload) -> ExportedWorkload | None:
        served = [
            (entry, name)
            for entry in workload.services
            if (name := ctx.get(self._names, entry.service)) is not None
        ]
        if not served or workload.network != self._mesh.of(ctx).network:
            return None
        status = workload.status
        if status is not WorkloadStatus.HEALTHY and any(name.publishes_unready for _, name in served):
            # A Workload has one status for all its services. So it is sent as healthy, without the others.
            served = [(entry, name) for entry, name in served if name.publishes_unready]
            status = WorkloadStatus.HEALTHY
        # Prefer the ports of our own Service, because the ports of the global name may come from peers.
        own = {entry.service: entry.ports for entry in workload.services}
        services = (ServicePorts(entry.service, own.get(name.local, entry.ports)) for entry, name in served)
        keys = [key for _, name in served for key in name.label_keys]
        exported = msgspec.structs.replace(
            workload,
            status=status,
            services=shared(tuple(services)),
            authorization_policies=(),
            waypoint=None,
            network_gateway=None,
            application_tunnel=None,
            labels=self._groups.labels_of(ctx, workload.uid, keys) if keys else (),
        )
        return ExportedWorkload(exported, shared(tuple(name.visibility for _, name in served)))


def _for_segment(_ctx: Context, _uid: str, exported: ExportedWorkload) -> Workload | None:
    return exported.seen_by(None, same_segment=True)


def _for_everybody(_ctx: Context, _uid: str, exported: ExportedWorkload) -> Workload | None:
    return exported.seen_by(None, same_segment=False)


def _is_chosen(exported: ExportedWorkload) -> bool:
    return any(each.audience is not None for each in exported.visibilities)


def _is_candidate(workload: Workload, local: str) -> bool:
    """Return whether a workload serves a global name, and peers on our network could call it.

    A candidate need not be ready, but it must use HBONE so that callers can check its identity.
    """
    for entry in workload.services:
        if not entry.service.endswith(local):
            has_address = bool(workload.addresses) and not workload.withheld
            return has_address and workload.tunnel_protocol is TunnelProtocol.HBONE
    return False
