"""Sharing labels that do nothing."""

from collections.abc import Iterator, Sequence

from peerd.derive.local.mesh import NamespaceFacts
from peerd.derive.names.istiod_scope import matching_labels
from peerd.derive.names.scope import Reach, is_global_by_rule
from peerd.model.diagnostic import Diagnostic
from peerd.model.key import KEYS, Metadata
from peerd.model.keys import ISTIO_GLOBAL, SCOPE, TAKEOVER
from peerd.model.mesh import ScopeRule
from peerd.model.problems.keys import LabelProblem

_FIELD = KEYS[ISTIO_GLOBAL].field


def idle_service_labels(
    where: str, service: Metadata, namespace: Metadata | None, rules: Sequence[ScopeRule], reach: Reach
) -> Iterator[Diagnostic]:
    """Report the Service's own labels that do not show in its *reach*."""
    label, takeover = service.labels.get(ISTIO_GLOBAL), TAKEOVER.text(service)
    inherited = {} if namespace is None else namespace.labels
    if reach.opted_out:
        if "true" in {label, takeover}:
            mistake = SCOPE.closing_mistake(service)
            yield LabelProblem.ScopeOverridesGlobalLabel(
                where,
                _FIELD if label == "true" else TAKEOVER.field,
                "Service" if SCOPE.read(service) else "Namespace",
                f"correct {mistake.field}" if mistake else f"label the Service {SCOPE}=global",
            )
    elif label == "true" and not is_global_by_rule(service.labels, inherited, rules):
        wanted = matching_labels(
            rule.services_selector
            for rule in rules
            if rule.scope == "GLOBAL" and rule.namespace_selector.matches(inherited)
        )
        missing = " ".join(f"{key}={text}" for key, text in wanted or () if service.labels.get(key) != text)
        fix = f"label it {missing}" if missing else "let an operator add a rule that selects it"
        yield LabelProblem.GlobalLabelNotSelected(where, _FIELD, fix)
    elif label == "true" and not reach.takeover:
        owner = "Service" if TAKEOVER.name in service.labels else "Namespace"
        yield LabelProblem.TakeoverOverridesGlobalLabel(where, _FIELD, owner)
    elif takeover == "false" and reach.takeover:
        # With the label's own field, the condition Takeover would say "Refused".
        yield LabelProblem.TakeoverDespiteLabel(where, "metadata.labels")


def idle_namespace_labels(namespace: NamespaceFacts, rules: Sequence[ScopeRule]) -> Iterator[Diagnostic]:
    """Report Istio's label on a Namespace, unless a rule of the mesh looks for it there."""
    without = {key: text for key, text in namespace.labels.items() if key != ISTIO_GLOBAL}
    selectors = (rule.namespace_selector for rule in rules)
    is_read = any(selector.matches(namespace.labels) != selector.matches(without) for selector in selectors)
    if ISTIO_GLOBAL in namespace.labels and not is_read:
        yield LabelProblem.GlobalLabelOnNamespace(f"Namespace/{namespace.name}", _FIELD)
