"""Compare a live object with the desired one: pure functions on decoded JSON.

peerd owns the fields that appear in *desired*. `metadata` and `status` are shared, so peerd keeps the labels
and conditions that other programs put there. The rest of a generated object belongs to peerd, so a field that
someone added to that part is drift too.
"""

import json
from collections.abc import Callable, Container, Iterator, Mapping
from typing import Any

from peerd.model.generated import FIELD_MANAGER

_OWN_ANNOTATIONS = "peering.peerd.io/"
_SHARED = frozenset({"apiVersion", "kind", "metadata", "status"})

Tree = Mapping[str, Any]


def drift(
    live: Tree, desired: Tree, *, exact: bool, owns: Callable[[str], bool] = lambda _type: False
) -> tuple[str, ...]:
    """Return the paths of the fields in which *live* differs from *desired*; empty if no write is needed.

    With *exact*, an extra field in *live* also counts as a difference, except in `metadata` and `status`. An
    extra condition in *live* counts as a difference if *owns* returns true for the condition's type.
    Without *exact*, an extra field counts only if peerd itself has applied it.
    """
    fields = {key: value for key, value in desired.items() if key not in {"apiVersion", "kind"}}
    paths = list(_differences(live, fields, "", exact=exact))
    if exact:
        paths += _paths(removal_patch(live, desired), "")
    elif "status" not in desired:
        paths += _withdrawn(_applied_fields(live), desired, "")
    if "status" in desired:
        kept = {condition["type"] for condition in _conditions(desired)}
        types = [str(condition.get("type")) for condition in _conditions(live)]
        paths += [f"status.conditions[{type_}]" for type_ in types if type_ not in kept and owns(type_)]
    return tuple(paths)


def _applied_fields(live: Tree) -> Tree:
    """Return the API server's record of peerd's last apply. Unlike our memory, it survives a restart."""
    for entry in (live.get("metadata") or {}).get("managedFields") or ():
        is_ours = entry.get("manager") == FIELD_MANAGER and entry.get("operation") == "Apply"
        if is_ours and not entry.get("subresource"):
            return entry.get("fieldsV1") or {}
    return {}


def _withdrawn(applied: Tree, desired: Any, path: str) -> Iterator[str]:
    """Yield the *applied* fields that *desired* lacks. `f:` names a field, and `k:` an item of a list."""
    for key, inner in applied.items():
        kind, _, name = key.partition(":")
        if kind == "f":
            place = f"{path}.{name}" if path else name
            is_wanted = isinstance(desired, Mapping) and name in desired
            yield from _withdrawn(inner, desired[name], place) if is_wanted else [place]
        elif kind == "k" and isinstance(desired, list):
            for position, item in enumerate(desired):
                if isinstance(item, Mapping) and json.loads(name).items() <= item.items():
                    yield from _withdrawn(inner, item, f"{path}[{position}]")


def removal_patch(live: Tree, desired: Tree) -> dict[str, Any]:
    """Return a merge patch that removes the extra fields of *live*, except in `metadata` and `status`.

    The patch also removes peerd's own annotations if they are no longer desired. Otherwise peerd would later
    read their outdated values.
    """
    patch: dict[str, Any] = {}
    annotations = [
        name
        for name in _annotations(live)
        if name.startswith(_OWN_ANNOTATIONS) and name not in _annotations(desired)
    ]
    if annotations:
        patch["metadata"] = {"annotations": dict.fromkeys(annotations)}
    unshared = {key: live[key] for key in sorted(set(live) - _SHARED)}
    return patch | _removals(unshared, desired)


def _removals(live: Tree, desired: Tree) -> dict[str, Any]:
    patch: dict[str, Any] = {}
    for key, value in live.items():
        if key not in desired:
            patch[key] = None
        elif isinstance(value, Mapping) and isinstance(desired[key], Mapping):
            inner = _removals(value, desired[key])
            if inner:
                patch[key] = inner
    return patch


def _annotations(tree: Tree) -> Mapping[str, Any]:
    return (tree.get("metadata") or {}).get("annotations") or {}


def with_transition_times(
    desired: Tree, live: Tree | None, now: str, by_reason: Container[str] = ()
) -> dict[str, Any]:
    """Give each condition a `lastTransitionTime`.

    A condition whose state is unchanged keeps the time that it has in *live*. Other conditions get *now*.
    The state is the status, and for the types in *by_reason* also the reason.
    """

    def state(condition: Tree) -> tuple[object, ...]:
        type_ = condition.get("type")
        return type_, condition.get("status"), str(type_) in by_reason and condition.get("reason")

    status = desired.get("status")
    if not isinstance(status, Mapping) or not isinstance(status.get("conditions"), list):
        return dict(desired)
    times = {state(condition): condition.get("lastTransitionTime") for condition in _conditions(live)}
    conditions = [
        {**condition, "lastTransitionTime": times.get(state(condition)) or now}
        for condition in status["conditions"]
    ]
    return {**desired, "status": {**status, "conditions": conditions}}


def transitions(desired: Tree, live: Tree | None) -> Iterator[tuple[Tree | None, Tree]]:
    """Yield (live condition, desired condition) for each condition whose status or reason changes.

    For a new condition, yield (None, desired condition).
    """
    previous = {condition.get("type"): condition for condition in _conditions(live)}
    for condition in (desired.get("status") or {}).get("conditions") or ():
        before = previous.get(condition["type"])
        state = condition["status"], condition["reason"]
        if before is None or (before.get("status"), before.get("reason")) != state:
            yield before, condition


def _conditions(tree: Tree | None) -> list[Tree]:
    status = (tree or {}).get("status") or {}
    return [condition for condition in status.get("conditions") or () if isinstance(condition, Mapping)]


def _differences(live: Any, desired: Any, path: str, *, exact: bool) -> Iterator[str]:
    """Without *exact*, list items in *live* may have extra fields, such as defaults."""
    if isinstance(desired, Mapping):
        fields = live if isinstance(live, Mapping) else {}
        for key, value in desired.items():
            inner = f"{path}.{key}" if path else key or '""'  # only the root has an empty path
            if path == "status" and key == "conditions":
                yield from _condition_differences(fields.get(key) or (), value)
            else:
                yield from _differences(fields.get(key), value, inner, exact=exact)
    elif not exact and isinstance(desired, list) and any(isinstance(item, Mapping) for item in desired):
        if not isinstance(live, list) or len(live) != len(desired):
            yield path
        else:
            for position, (desired_item, live_item) in enumerate(zip(desired, live, strict=True)):
                yield from _differences(live_item, desired_item, f"{path}[{position}]", exact=exact)
    elif live != desired and not (live is None and desired in ("", [], 0, False)):
        yield path


def _condition_differences(live: Any, desired: list[Tree]) -> Iterator[str]:
    """Compare conditions by type. Ignore types that are not in *desired*: other programs own them."""
    by_type = {condition.get("type"): condition for condition in live if isinstance(condition, Mapping)}
    for condition in desired:
        present = by_type.get(condition["type"])
        fields = {key: value for key, value in condition.items() if key != "lastTransitionTime"}
        if present is None or any(present.get(key) != value for key, value in fields.items()):
            yield f"status.conditions[{condition['type']}]"


def _paths(patch: Tree, path: str) -> Iterator[str]:
    for key, value in patch.items():
        inner = f"{path}.{key}" if path else key
        if value is None:
            yield inner
        else:
            yield from _paths(value, inner)
