"""Tells the owner of an `exportTo` that ztunnels do not follow it (wire-contract §4.4, decision D6)."""

from collections.abc import Sequence

from peerd.model.diagnostic import Diagnostic
from peerd.model.key import Metadata
from peerd.model.key_values import split_list
from peerd.model.keys import GENERATED_LABEL, ISTIO_EXPORT_TO
from peerd.model.problems.services import ServiceProblem


def check_annotation(where: str, meta: Metadata) -> tuple[Diagnostic, ...]:
    if GENERATED_LABEL in meta.labels:
        return ()
    namespaces = split_list(ISTIO_EXPORT_TO.text(meta))
    return check_export_to(where, ISTIO_EXPORT_TO.field, namespaces)


def check_export_to(
    where: str, field: str, namespaces: Sequence[str], limited_to: str = ""
) -> tuple[Diagnostic, ...]:
    """Warn if *namespaces* are not those that see the service: all, or the one that it is *limited_to*."""
    if limited_to:
        if set(namespaces) <= {".", limited_to}:
            return ()
        return (ServiceProblem.IstioExportToOverruled(where, field, limited_to),)
    if not namespaces or "*" in namespaces:
        return ()
    return (ServiceProblem.IstioExportToIgnored(where, field),)
