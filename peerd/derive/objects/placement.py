"""Chooses the namespace and the selector of generated objects (D38, D41; docs/reference/modes.md).

A ServiceEntry selects only Pods of its own namespace. So an entry with local endpoints gets the namespace and
the selector of its Service. If there are no local endpoints to select, the entry selects by a private label.

In mode addon, WorkloadEntries always have private labels, so selectors cannot conflict. And the objects for a
namespace outside the mesh are in the system namespace.

In mode standalone, a ServiceEntry only records addresses. It gets a private label if its Service's selector
overlaps with that of a user's ServiceEntry or of another global Service.
"""

from peerd.derive import labels
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.labels import SelectorIndex
from peerd.derive.local.services import SERVICE, SERVICE_ENTRY
from peerd.derive.names.per_pod_names import is_per_pod_or_cluster
from peerd.derive.names.scoped_services import ScopedService
from peerd.model.generated import Outside
from peerd.model.kube.meta import oldest_first
from peerd.model.record import Record

_MESH_LABELS = ("istio.io/", "istio-injection", "solo.io/")
_OFF = frozenset({"none", "disabled", "false"})


class EntryPlacement(Record, frozen=True):
    """The namespace and the selector of a generated ServiceEntry, and whether it gets WorkloadEntries."""

    namespace: str
    selector: labels.Labels = ()  # of the ServiceEntry; empty if the entry selects by a private label
    problem: str = ""  # why the local endpoints are missing
    has_workload_entries: bool = True
    outside: Outside | None = None


class _ServiceSelector(Record, frozen=True):
    """The Pod selector of a local global Service, with what is needed to rank it against overlapping ones."""

    key: str
    namespace: str
    selector: labels.Labels
    created: str
    name: str  # the Service's global name, as `<namespace>/<host>`

    @property
    def rank(self) -> tuple[int, str, str]:
        """The sort key by which overlapping selectors win: the fewest labels, then the oldest Service."""
        return (len(self.selector), oldest_first(self.created), self.key)

    def wins_over(self, other: "_ServiceSelector") -> bool:
        """Return whether this selector ranks before *other* and matches the labels of *other*."""
        return self.rank < other.rank and labels.contains(dict(other.selector), self.selector)


class EntryPlacements:
    """Chooses the namespace and the selector for the generated ServiceEntry of each global service."""

    def __init__(self, engine: Engine, given: GivenNames, outside: Collection[str, Outside]) -> None:
        self._outside = outside
        self._settings = given.settings
        self._mesh = given.mesh
        self._namespaces = given.inputs.namespaces
        self._hostnames = given.hostnames
        self._global_services = given.global_services
        self._selections = engine.derive(
            "selecting global services", given.global_services.scoped, self._service_selector
        )
        self._by_selector = SelectorIndex(
            engine,
            "global services by selector",
            (self._selections,),
            lambda selection: (selection.namespace, selection.selector),
        )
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
        if (
            is_per_pod_or_cluster(service)
            and (scoped := ctx.get(self._global_services.scoped, service)) is not None
        ):
            return EntryPlacement(namespace, scoped.info.selector, has_workload_entries=False)
        selection = ctx.get(self._selections, service)
        if selection is None:
            return self._without_service_selector(ctx, service, namespace)
        return self._resolve_selector_conflicts(ctx, selection)

    def _is_in_mesh(self, ctx: Context, namespace: str) -> bool:
        """Return whether peers' services may get generated objects in *namespace*.

        In mode addon, the namespace must have a global Service or a mesh label. Mode standalone allows every
        namespace.
        """
        if not self._settings.mode.has_istiod or ctx.get(self._sharing, namespace) is not None:
            return True
        facts = ctx.get(self._namespaces, namespace)
        return facts is not None and any(
            label.startswith(_MESH_LABELS) and value not in _OFF for label, value in facts.labels.items()
        )

    def _resolve_selector_conflicts(self, ctx: Context, selection: _ServiceSelector) -> EntryPlacement:
        """Return the placement for a Service with a selector, considering others that select the same labels.

        In mode standalone, the ServiceEntry does not get the Service's selector if a user's ServiceEntry or
        another global Service selects the same labels, unless that Service has the same remote endpoints.
        """
        namespace = selection.namespace
        if self._settings.mode.has_istiod:
            return EntryPlacement(namespace, selection.selector)
        if not self._has_conflicting_user_entry(ctx, selection):
            first = self._winning_service(ctx, selection)
            if first is None or self._has_same_endpoints(ctx, first, selection):
                return EntryPlacement(namespace, selection.selector)
        return EntryPlacement(namespace)

    def _without_service_selector(self, ctx: Context, service: str, namespace: str) -> EntryPlacement:
        """Return the placement for a user's global ServiceEntry, or for a Service that has no selector.

        If the generated ServiceEntry must leave out the local endpoints, the result says why.
        """
        scoped = ctx.get(self._global_services.scoped, service)
        if scoped is not None and (outside := ctx.get(self._outside, service)) is not None:
            return EntryPlacement(namespace, scoped.info.selector, outside=outside)
        if scoped is None or scoped.definition is None or scoped.info.source != SERVICE_ENTRY:
            return EntryPlacement(namespace, problem="the Service has no selector")
        if not scoped.info.selector:
            return EntryPlacement(namespace, problem="it lists its endpoints instead of selecting them")
        return EntryPlacement(namespace, scoped.info.selector)

    def _has_conflicting_user_entry(self, ctx: Context, own: _ServiceSelector) -> bool:
        infos = self._hostnames.selecting.find(ctx, own.namespace, dict(own.selector))
        return any(info.source == SERVICE_ENTRY for info in infos)

    def _winning_service(self, ctx: Context, own: _ServiceSelector) -> _ServiceSelector | None:
        """Return the best-ranked other global Service whose selector matches that of *own*.

        Only Services that rank before *own* count. Without one, the result is None.
        """
        others = self._by_selector.find(ctx, own.namespace, dict(own.selector))
        return min(
            (other for other in others if other.wins_over(own)), key=lambda other: other.rank, default=None
        )

    def _has_same_endpoints(self, ctx: Context, first: _ServiceSelector, own: _ServiceSelector) -> bool:
        """Return whether two Services have one selector, and the same peers and identities serve them."""
        if first.selector != own.selector:
            return False
        one, other = (
            {(each.peer, each.identities) for each in ctx.find(self._global_services.definitions, name)}
            for name in (first.name, own.name)
        )
        return one == other

    def _service_selector(self, ctx: Context, key: str, scoped: ScopedService) -> _ServiceSelector | None:
        """Return the Pod selector of a local global Service, or None if its ServiceEntry cannot use one.

        That is so for a user's ServiceEntry, a Service without a selector, the hostname of a single cluster
        or Pod, and a hostname that gets no endpoints because its calls would skip a policy.
        """
        info = scoped.info
        if (
            scoped.definition is None
            or info.source != SERVICE
            or not info.selector
            or is_per_pod_or_cluster(key)
        ):
            return None
        if self._global_services.is_closed(ctx, scoped.definition.key):
            return None
        return _ServiceSelector(
            key, info.service.namespace, info.selector, info.created, scoped.definition.key
        )
