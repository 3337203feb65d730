"""Problems of ServiceExports (KEP-1645). scoped_services.py decides what is exported.

The first word of a problem's key says which status condition shows the problem
(peerd/publish/service_conditions.py).
"""

from collections.abc import Iterable

import msgspec

from peerd.derive.incremental.engine import Collection, Context, Engine, Input
from peerd.derive.names.clusterset import DOMAIN
from peerd.derive.names.global_names import GlobalName
from peerd.derive.names.scope import SCOPE
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.problems import error, keyed, name_of, warning
from peerd.model.diagnostic import Diagnostic, annotation_field
from peerd.model.kube.core import Service
from peerd.model.kube.multicluster import ServiceExport
from peerd.model.mesh import Settings

MISSING, TYPE, FAILED = "missing", "type", "failed"
"""Why nothing is exported: no Service, a Service of a wrong type, or another reason."""


class ServiceExports:
    """Checks each ServiceExport against the Service with the same name."""

    def __init__(
        self,
        engine: Engine,
        *,
        settings: Settings,
        exports: Input[str, ServiceExport],
        objects: Input[str, Service],
        scoped: Collection[str, ScopedService],
        names: Collection[str, GlobalName],
    ) -> None:
        self._system_namespace = settings.system_namespace
        self._objects = objects
        self._scoped = scoped
        self.diagnostics = (
            engine.derive_many("export diagnostics", exports, self._check, joined=(objects, scoped)),
            engine.derive_many("conflicts of exports", names, _conflicts),
        )

    def _check(self, ctx: Context, _key: str, export: ServiceExport) -> dict[str, Diagnostic]:
        where, field = name_of("ServiceExport", export), "metadata.name"
        service, scoped = ctx.same(self._objects), ctx.same(self._scoped)
        if service is None:
            text, fix = "this cluster has no Service of that name", "create it, or delete the ServiceExport"
            return keyed((error(where, field, text, fix),), MISSING)
        if service.spec.type == "ExternalName":
            text, fix = "an ExternalName has no endpoints to share", "create that Service in each cluster"
            return keyed((error(where, field, text, fix),), TYPE)
        if scoped is None or scoped.definition is None:
            return keyed((error(where, field, *self._reason(service)),), FAILED)
        # Repeat the Service's warning about its non-TCP ports on the ServiceExport.
        ports = (each for each in scoped.diagnostics if each.field == "spec.ports")
        moved = (msgspec.structs.replace(each, object=where) for each in ports)
        return keyed((*moved, *_without_effect(where, export, service)))

    def _reason(self, service: Service) -> tuple[str, str]:
        """Return why a Service is not exported, and how to change that."""
        if service.metadata.labels.get(SCOPE) == "cluster":
            return f"the Service has the label {SCOPE}=cluster, which wins", "remove the label"
        if service.metadata.namespace == self._system_namespace:
            return "Services of the system namespace are not shared", "move it to another namespace"
        return "the Service has no TCP port, and other clusters can only be reached by TCP", "add one"


def _without_effect(where: str, export: ServiceExport, service: Service) -> Iterable[Diagnostic]:
    if service.spec.cluster_ip == "None":
        text = (
            "the Service is headless, but its global name resolves to one address, not to the Pods' addresses"
        )
        fix = "a call to the global name reaches any Pod; call one Pod as <hostname>.<cluster>.<global name>"
        yield warning(where, "metadata.name", text, fix)
    if service.spec.session_affinity == "ClientIP":
        text = "the mesh does not always send a client to the same endpoint"
        yield warning(where, "spec.sessionAffinity (Service)", text, "do not rely on it")
    for field, value in (
        ("spec.exportedLabels", export.spec.exported_labels),
        ("spec.exportedAnnotations", export.spec.exported_annotations),
    ):
        if value:
            yield warning(where, field, "is not copied to ServiceImports", "remove it")
    for name in export.metadata.annotations:
        if name.startswith("peering.peerd.io/"):
            yield warning(where, annotation_field(name), "is not read here", "move it to the Service")


def _conflicts(_ctx: Context, _key: str, name: GlobalName) -> dict[str, Diagnostic]:
    if not name.host.endswith(f".{DOMAIN}"):
        return {}
    where = f"ServiceExport/{name.namespace}/{name.name}"
    conflicts = (msgspec.structs.replace(each, object=where) for each in name.diagnostics)
    return keyed(conflicts, "conflict")
