"""Diagnostics: how they are made, and the keys under which they are reported."""

from collections.abc import Iterable

from peerd.limits import STATUS_NAMES
from peerd.model.diagnostic import Diagnostic
from peerd.model.kube.kinds import KINDS_BY_NAME
from peerd.model.kube.meta import KubeObject, ObjectKey
from peerd.model.printable import some
from peerd.model.problems.services import ServiceProblem


def name_of(kind: str, obj: KubeObject) -> str:
    """Return `<Kind>/<namespace>/<name>`, the form of `Diagnostic.object`."""
    return f"{kind}/{obj.key}"


def some_of(names: Iterable[str]) -> str:
    """Return the first of the sorted *names*, for a message."""
    return some(sorted(names), most=STATUS_NAMES.value)


def keyed(diagnostics: Iterable[Diagnostic], topic: str = "") -> dict[str, Diagnostic]:
    """Return diagnostics keyed by code, object and field, so that a problem keeps its key while it lasts.

    *topic* keeps the keys distinct if one field can have a problem several times.
    """
    return {f"{each.code} {topic} {each.object}: {each.field}": each for each in diagnostics}


def has_valid_name(kind: str, key: ObjectKey) -> bool:
    """Whether the object has a name and, if its kind needs one, a namespace.

    Neither may contain a slash, because a slash separates the two in resource names.
    """
    if not key.name or "/" in key.name or "/" in key.namespace:
        return False
    return bool(key.namespace) or kind not in KINDS_BY_NAME or not KINDS_BY_NAME[kind].namespaced


def invalid_name(kind: str, key: ObjectKey) -> Diagnostic:
    field = "metadata.name" if not key.name or "/" in key.name else "metadata.namespace"
    return ServiceProblem.ObjectNameInvalid(f"{kind}/{key}", field)


def fault(table: str, key: object, problem: Exception) -> Diagnostic:
    """Report an exception in the derivation of one object. Other objects are still served."""
    return ServiceProblem.DerivationFailed(
        f"{table}/{key}", "(whole object)", type(problem).__name__, problem
    )
