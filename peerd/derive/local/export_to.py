"""Tells the owner of an `exportTo` that ztunnels do not follow it (wire-contract §4.4, decision D6)."""

from collections.abc import Mapping, Sequence

from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.services import ServiceProblem

_ANNOTATION = "networking.istio.io/exportTo"


def check_annotation(where: str, annotations: Mapping[str, str]) -> tuple[Diagnostic, ...]:
    namespaces = annotations.get(_ANNOTATION, "").replace(",", " ").split()
    return check_export_to(where, f"metadata.annotations[{_ANNOTATION}]", namespaces)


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
