"""Diagnostics: how they are made, and the keys under which they are reported."""

from collections.abc import Iterable

from peerd.model.diagnostic import Diagnostic, Severity
from peerd.model.kube.kinds import KINDS_BY_NAME
from peerd.model.kube.meta import KubeObject, ObjectKey


def name_of(kind: str, obj: KubeObject) -> str:
    """Return `<Kind>/<namespace>/<name>`, the form of `Diagnostic.object`."""
    return f"{kind}/{obj.key}"


def error(obj: str, field: str, message: str, fix: str) -> Diagnostic:
    """Return a problem of *field* that keeps something from being served."""
    return Diagnostic(obj, field, message, fix)


def warning(obj: str, field: str, message: str, fix: str) -> Diagnostic:
    """Return a problem of *field* that probably has an effect the owner did not intend."""
    return Diagnostic(obj, field, message, fix, Severity.WARNING)


def keyed(diagnostics: Iterable[Diagnostic], topic: str = "") -> dict[str, Diagnostic]:
    """Return diagnostics by object and field, a key that stays the same as long as the problem does.

    *topic* separates the diagnostics of several collections about one field.
    """
    prefix = f"{topic} " if topic else ""
    return {f"{prefix}{diagnostic.object}: {diagnostic.field}": diagnostic for diagnostic in diagnostics}


def has_valid_name(kind: str, key: ObjectKey) -> bool:
    """Whether name and namespace are complete, without slashes: resource names join them by slashes."""
    if not key.name or "/" in key.name or "/" in key.namespace:
        return False
    return bool(key.namespace) or kind not in KINDS_BY_NAME or not KINDS_BY_NAME[kind].namespaced


def invalid_name(kind: str, key: ObjectKey) -> Diagnostic:
    """Return the problem of an object without a valid name."""
    field = "metadata.name" if not key.name or "/" in key.name else "metadata.namespace"
    text = "is missing or contains a slash"
    return error(f"{kind}/{key}", field, text, "use a DNS label; the object is not served until then")


def fault(table: str, key: object, problem: Exception) -> Diagnostic:
    """Return the problem of an object whose derivation raised an exception. Others are still served."""
    return error(
        f"{table}/{key}",
        "(whole object)",
        f"could not be derived: {type(problem).__name__}: {problem}",
        "this is a bug in peerd: please report it, with the object",
    )
