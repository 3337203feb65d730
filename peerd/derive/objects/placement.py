"""Chooses the namespace and the selector of generated objects (D38, D41; docs/reference/modes.md).

A ServiceEntry selects only Pods of its own namespace. So an entry with local endpoints gets the namespace and
the selector of its Service. If there are no local endpoints to select, the entry selects by a private label.

WorkloadEntries always have private labels, so selectors cannot conflict. In mode addon, the objects for a
namespace outside the mesh are in the system namespace.
"""

from peerd.derive import labels
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.services import SERVICE_ENTRY, ServiceInfo
from peerd.derive.names.generated_names import is_per_pod_or_cluster
from peerd.model.generated import Outside
from peerd.model.record import Record

_MESH_LABELS = ("istio.io/", "istio-injection", "solo.io/")
_OFF = frozenset({"none", "disabled", "false"})
_NO_SELECTOR = "the Service has no selector"


class EntryPlacement(Record, frozen=True):
    """The namespace and the selector of a generated ServiceEntry, and whether it gets WorkloadEntries."""

    namespace: str
    selector: labels.Labels = ()  # of the ServiceEntry; empty if the entry selects by a private label
    problem: str = ""  # why the local endpoints are missing
    has_workload_entries: bool = True
    outside: Outside | None = None


class EntryPlacements:
    """Chooses the namespace and the selector for the generated ServiceEntry of each global service."""

    def __init__(self, engine: Engine, given: GivenNames, outside: Collection[str, Outside]) -> None:
        self._outside = outside
        self._settings = given.settings
        self._mesh = given.mesh
        self._namespaces = given.inputs.namespaces
        self._global_services = given.global_services
        self._sharing = engine.distinct(
            "namespaces that share", (given.global_services.scoped,), lambda own: [own.info.object.namespace]
        )
        self._place = engine.memo("places of generated objects", self._choose_placement)

    def of(self, ctx: Context, service: str, *, own: bool) -> EntryPlacement:
        """Return the namespace and the selector for the ServiceEntry of *service* (`<namespace>/<name>`).

        *own* is true if a local Service serves the global name. The result is cached.
        """
        return ctx.ask(self._place, (service, own))

    def selects_local_endpoints(self, ctx: Context, service: str) -> bool:
        """Return whether the generated ServiceEntry of a local *service* includes the local endpoints."""
        placement = self.of(ctx, service, own=True)
        return bool(placement.selector or placement.outside)

    def _choose_placement(self, ctx: Context, argument: tuple[str, bool]) -> EntryPlacement:
        """Compute the namespace and the selector of a ServiceEntry. *argument* has the two arguments of `of`.

        The namespace is the service's own, unless a service of peers has no usable namespace here. Then it
        is the system namespace.
        """
        service, own = argument
        namespace = service.partition("/")[0]
        system = self._settings.system_namespace
        if not own:
            facts = ctx.get(self._namespaces, namespace)
            is_usable = (
                facts is not None and not facts.terminating and ctx.ask(self._mesh.discovered, namespace)
            )
            return EntryPlacement(namespace if is_usable and self._is_in_mesh(ctx, namespace) else system)
        scoped = ctx.get(self._global_services.scoped, service)
        if scoped is None or scoped.definition is None:
            return EntryPlacement(namespace, problem=_NO_SELECTOR)
        return self._with_own_endpoints(ctx, service, scoped.info, scoped.definition.key)

    def _with_own_endpoints(self, ctx: Context, service: str, info: ServiceInfo, name: str) -> EntryPlacement:
        """Return the placement for our *service* with the global *name*, or why its endpoints are missing."""
        namespace, selector = info.object.namespace, info.selector
        if is_per_pod_or_cluster(service):
            return EntryPlacement(namespace, selector, has_workload_entries=False)
        if (outside := ctx.get(self._outside, service)) is not None:
            return EntryPlacement(namespace, selector, outside=outside)
        if info.source == SERVICE_ENTRY:
            problem = "" if selector else "it lists its endpoints instead of selecting them"
            return EntryPlacement(namespace, selector, problem)
        if not selector or self._global_services.is_closed(ctx, name):
            return EntryPlacement(namespace, problem=_NO_SELECTOR)
        return EntryPlacement(namespace, selector)

    def _is_in_mesh(self, ctx: Context, namespace: str) -> bool:
        """Return whether peers' services may get generated objects in *namespace*.

        In mode addon, the namespace must have a global Service or a mesh label. Mode standalone allows every
        namespace.
        """
        if not self._settings.mode.has_istiod or ctx.get(self._sharing, namespace) is not None:
            return True
        own = self._mesh.labels_of(ctx, namespace)
        return any(label.startswith(_MESH_LABELS) and value not in _OFF for label, value in own.items())
