"""Which services of peers get their global names in this cluster (`--global-names`)."""

from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.names.generated_names import is_per_pod_or_cluster
from peerd.derive.names.scoped_services import ScopedService
from peerd.model.mesh import Settings

_Imports = Collection[tuple[str, str], Import]


class NamedImports:
    """If we share a Service too, our labels decide: a name with only peers would lead past our waypoint."""

    def __init__(self, settings: Settings, scoped: Collection[str, ScopedService]) -> None:
        self._settings = settings
        self._scoped = scoped
        self.are_all = settings.global_names and not settings.only_asked_names

    def among(self, engine: Engine, imports: _Imports) -> _Imports:
        if self.are_all:
            return imports
        return engine.derive(
            f"{imports.name} with global names",
            imports,
            lambda ctx, _k, to: to if self.has(ctx, to) else None,
        )

    def has(self, ctx: Context, imported: Import) -> bool:
        theirs = imported.service
        # A per-Pod import exists only if its whole service has names.
        if not self._settings.only_asked_names or is_per_pod_or_cluster(theirs.name):
            return self._settings.global_names
        ours = ctx.get(self._scoped, theirs.resource_name) if imported.origin.same_names else None
        if ours is not None and ours.definition is not None:
            return ours.has_global_names
        # An older peer does not say who asks. But with a scope label, it always names a distribution.
        is_unasked = theirs.names_unasked or (theirs.takeover and not theirs.distribution)
        return not (theirs.no_global_names or is_unasked)
