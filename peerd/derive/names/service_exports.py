"""Problems of ServiceExports (KEP-1645). scoped_services.py decides what is exported."""

from collections.abc import Iterable

import msgspec

from peerd.derive.given import Given
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.names.clusterset import DOMAIN
from peerd.derive.names.global_names import GlobalName
from peerd.derive.names.scope import is_kept_local
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.problems import keyed, name_of
from peerd.model.diagnostic import Diagnostic
from peerd.model.kube.core import Service
from peerd.model.kube.multicluster import ServiceExport
from peerd.model.problems.base import Problem
from peerd.model.problems.names import NameProblem, ServiceExportProblem


class ServiceExports:
    """Checks each ServiceExport against the Service with the same name."""

    def __init__(
        self,
        engine: Engine,
        given: Given,
        *,
        scoped: Collection[str, ScopedService],
        names: Collection[str, GlobalName],
    ) -> None:
        self._system_namespace = given.settings.system_namespace
        self._objects = given.inputs.services
        self._scoped = scoped
        self.diagnostics = (
            engine.derive_many(
                "export diagnostics",
                given.inputs.service_exports,
                self._check,
                joined=(given.inputs.services, scoped),
            ),
            engine.derive_many("conflicts of exports", names, _conflicts),
        )

    def _check(self, ctx: Context, _key: str, export: ServiceExport) -> dict[str, Diagnostic]:
        where, field = name_of("ServiceExport", export), "metadata.name"
        service, scoped = ctx.same(self._objects), ctx.same(self._scoped)
        if service is None:
            return keyed([ServiceExportProblem.NoService(where, field)])
        if service.spec.type == "ExternalName":
            return keyed([ServiceExportProblem.InvalidServiceType(where, field)])
        if scoped is None or scoped.definition is None:
            return keyed([self._cause(service)(where, field)])
        if not scoped.has_global_names:
            return keyed([ServiceExportProblem.ExportWithoutGlobalNames(where, field)])
        # Repeat the Service's warning about its non-TCP ports on the ServiceExport.
        ports = (each for each in scoped.diagnostics if each.code == NameProblem.OnlyTcpCrosses.code)
        moved = (msgspec.structs.replace(each, object=where) for each in ports)
        return keyed((*moved, *_without_effect(where, export, service)))

    def _cause(self, service: Service) -> Problem[()]:
        if is_kept_local(service.metadata):
            return ServiceExportProblem.ExportOverruled
        if service.metadata.namespace == self._system_namespace:
            return ServiceExportProblem.ExportInSystemNamespace
        return ServiceExportProblem.ExportWithoutTcpPort


def _without_effect(where: str, export: ServiceExport, service: Service) -> Iterable[Diagnostic]:
    if service.spec.cluster_ip == "None":
        yield ServiceExportProblem.ExportOfHeadless(where, "metadata.name")
    if service.spec.session_affinity == "ClientIP":
        yield ServiceExportProblem.SessionAffinityIgnored(where, "spec.sessionAffinity (Service)")
    for field, value in (
        ("spec.exportedLabels", export.spec.exported_labels),
        ("spec.exportedAnnotations", export.spec.exported_annotations),
    ):
        if value:
            yield ServiceExportProblem.NotCopiedToImports(where, field)


def _conflicts(_ctx: Context, _key: str, name: GlobalName) -> dict[str, Diagnostic]:
    if not name.host.endswith(f".{DOMAIN}"):
        return {}
    where = f"ServiceExport/{name.namespace}/{name.name}"
    conflicts = (msgspec.structs.replace(each, object=where) for each in name.diagnostics)
    return keyed(conflicts)
