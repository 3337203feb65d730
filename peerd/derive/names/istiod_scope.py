"""Which Services istiod itself counts as global. Only these get endpoints in other networks from it."""

from collections.abc import Iterable, Iterator

from peerd.derive import labels
from peerd.derive.given import Given
from peerd.derive.incremental.engine import Context
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.services import SERVICE, ServiceInfo
from peerd.model.kube.meta import LabelSelector


def matching_labels(selectors: Iterable[LabelSelector]) -> labels.Labels | None:
    """Return labels that one of the *selectors* matches, or None if there are none."""
    for selector in selectors:
        needed = (rule for rule in selector.match_expressions if rule.operator in {"In", "Exists"})
        chosen = {rule.key: min(rule.values, default="true") for rule in needed} | selector.match_labels
        if selector.matches(chosen):
            return labels.freeze(chosen)
    return None


class IstiodScope:
    """Istiod reads only `serviceScopeConfigs`, not the other labels that make a Service global."""

    def __init__(self, given: Given) -> None:
        self._mesh = given.mesh
        self._inputs = given.inputs

    def is_global(self, ctx: Context, info: ServiceInfo) -> bool:
        service = ctx.get(self._inputs.services, str(info.object)) if info.source == SERVICE else None
        selectors = self._selectors(ctx, info.object.namespace)
        return service is not None and any(each.matches(service.metadata.labels) for each in selectors)

    def global_labels(self, ctx: Context, namespace: str) -> labels.Labels | None:
        """Return labels that make a Service of *namespace* global, or None if there are none."""
        return matching_labels(self._selectors(ctx, namespace))

    def lacks_rules(self, ctx: Context) -> bool:
        """Return whether istiod is known to have no `serviceScopeConfigs`, and so no global Service.

        peerd then still applies the usual rule, so peers can call us, and the mirrors are ready for the fix.
        """
        if not self._mesh.of(ctx).lacks_scope_rules:
            return False
        flags = ctx.get(self._inputs.istiod, ONLY)
        return flags is None or not any(istiod.has_shared_mesh for istiod in flags.istiods)

    def _selectors(self, ctx: Context, namespace: str) -> Iterator[LabelSelector]:
        facts = ctx.get(self._inputs.namespaces, namespace)
        for rule in self._mesh.of(ctx).config.service_scope_configs:
            if rule.scope == "GLOBAL" and rule.namespace_selector.matches(facts.labels if facts else {}):
                yield rule.services_selector
