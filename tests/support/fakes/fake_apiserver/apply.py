"""Server-side apply and merge patches, as far as peerd uses them.

Each field manager owns a set of fields, which is stored as a set of paths. Lists with keyed items
(such as conditions, listeners and containers) are merged by key, as their schemas say. All other lists are
replaced.
"""

import json
from itertools import pairwise

from tests.support.fakes.fake_apiserver.storage import copied

Path = tuple[str, ...]

_IDENTITIES = {
    "conditions": "type",
    "listeners": "name",
    "containers": "name",
    "initContainers": "name",
    "volumes": "name",
    "env": "name",
    "volumeMounts": "mountPath",
}
_SERVER_OWNED = frozenset(
    {"name", "namespace", "uid", "resourceVersion", "creationTimestamp", "generation", "managedFields"}
)


class ApplyConflict(Exception):  # noqa: N818 (a normal API answer)
    """Another manager owns a field of the patch, and has set it to a different value."""


def apply(held, patch, manager, subresource, *, force):
    """Apply *patch* as *manager*, and return the resulting object.

    Fields that the manager no longer sets are removed, unless another manager owns them.
    """
    part = {"status"} if subresource == "status" else patch.keys() - {"status", "apiVersion", "kind"}
    patch = {name: value for name, value in patch.items() if name in part | {"metadata"}}
    result = copied(held) if held is not None else {"metadata": {}}
    owners = _owners(result)
    mine = (manager, "Apply", subresource)
    wanted = _leaves(patch)
    if subresource:
        wanted = {path: value for path, value in wanted.items() if path[0] == "status"}
    for path, value in wanted.items():
        others = [owner for owner, paths in owners.items() if owner != mine and path in paths]
        if others and _get(result, path) != value:
            if not force:
                raise ApplyConflict(f"{'.'.join(path)} is owned by {others[0][0]}")
            for owner in others:
                owners[owner].discard(path)
    # An item's key is removed last, because it is needed to find the item's other fields.
    gone = sorted(owners.get(mine, set()) - wanted.keys(), key=_names_item)
    for path in gone:
        if not any(path in paths for owner, paths in owners.items() if owner != mine):
            _remove(result, path)
    for path, value in wanted.items():
        _set(result, path, value)
    owners[mine] = set(wanted)
    _write_owners(result, owners)
    return result


def own_update(held, after, manager, subresource):
    """Return a copy of *after* in which *manager* owns every field that differs from *held*."""
    before = _leaves(held) if held is not None else {}
    owners = _owners(held) if held is not None else {}
    after = copied(after)
    now = _leaves(after)
    changed = {path for path, value in now.items() if before.get(path) != value}
    gone = before.keys() - now.keys()
    for owner in list(owners):
        owners[owner] -= changed | gone
    if changed and manager:
        owners.setdefault((manager, "Update", subresource), set()).update(changed)
    _write_owners(after, owners)
    return after


def merge(held, patch):
    """Apply a merge patch (RFC 7396)."""
    if not isinstance(patch, dict):
        return copied(patch)
    result = dict(held) if isinstance(held, dict) else {}
    for name, value in patch.items():
        if value is None:
            result.pop(name, None)
        else:
            result[name] = merge(result.get(name), value)
    return result


def _owners(tree):
    return {
        (entry["manager"], entry["operation"], entry.get("subresource", "")): {
            tuple(json.loads(path)) for path in entry["fieldsV1"]
        }
        for entry in tree["metadata"].get("managedFields", ())
    }


def _write_owners(tree, owners):
    tree["metadata"]["managedFields"] = [
        {
            "manager": manager,
            "operation": operation,
            **({"subresource": subresource} if subresource else {}),
            "fieldsType": "FieldsV1",
            "fieldsV1": {json.dumps(path): {} for path in sorted(paths)},
        }
        for (manager, operation, subresource), paths in sorted(owners.items())
        if paths
    ]


def _leaves(tree, path=()):
    if isinstance(tree, dict) and (tree or not path):
        leaves = {}
        for name, value in tree.items():
            if path == ("metadata",) and name in _SERVER_OWNED:
                continue
            if not path and name in {"apiVersion", "kind"}:
                continue
            leaves |= _leaves(value, (*path, name))
        return leaves
    identity = _IDENTITIES.get(path[-1]) if path else None
    if identity and isinstance(tree, list) and tree and all(identity in item for item in tree):
        leaves = {}
        for item in tree:
            leaves |= _leaves(item, (*path, f"{identity}={item[identity]}"))
        return leaves
    return {path: copied(tree)}


def _step(holder, name, *, make):
    if isinstance(holder, list):
        identity, _, value = name.partition("=")
        for item in holder:
            if str(item.get(identity)) == value:
                return item
        if make:
            holder.append({identity: value})
            return holder[-1]
        return None
    return holder.get(name)


def _get(tree, path):
    holder = tree
    for name in path:
        if holder is None:
            return None
        holder = _step(holder, name, make=False)
    return holder


def _names_item(path):
    return len(path) > 1 and path[-2].startswith(f"{path[-1]}=")


def _set(tree, path, value):
    holder = tree
    for name, following in pairwise(path):
        child = _step(holder, name, make=True)
        if child is None:
            child = holder[name] = [] if name in _IDENTITIES and "=" in following else {}
        holder = child
    holder[path[-1]] = copied(value)


def _remove(tree, path):
    holder = tree
    trail = []
    for name in path[:-1]:
        trail.append((holder, name))
        holder = _step(holder, name, make=False)
        if holder is None:
            return
    if isinstance(holder, dict):
        holder.pop(path[-1], None)
    while trail and not holder:
        parent, name = trail.pop()
        if isinstance(parent, list):
            parent.remove(holder)
        elif name != "metadata":
            parent.pop(name, None)
        holder = parent
