"""The storage of an API server: objects by key, a counter of versions, and a history."""

import json
import uuid
from bisect import bisect_right
from dataclasses import dataclass
from datetime import UTC, datetime
from operator import attrgetter

from peerd.operate.trees import Tree

Key = tuple[str, str]
"""Namespace and name."""
Snapshot = tuple[int, dict[str, dict[Key, Tree]]]


def copied(tree):
    """Copy JSON data. `copy.deepcopy` would take most of the fake server's time."""
    if isinstance(tree, dict):
        return {key: copied(value) for key, value in tree.items()}
    return [copied(value) for value in tree] if isinstance(tree, list) else tree


@dataclass(frozen=True)
class Definition:
    group: str
    version: str
    plural: str
    kind: str
    namespaced: bool = True

    @property
    def api_version(self):
        return f"{self.group}/{self.version}" if self.group else self.version

    @property
    def name(self):
        """Return the name of its CustomResourceDefinition."""
        return f"{self.plural}.{self.group}"


@dataclass(frozen=True)
class Entry:
    version: int
    resource: str  # plural.group
    type: str
    key: Key
    text: bytes
    fields: tuple[tuple[str, str], ...]


class Conflict(Exception):  # noqa: N818 (a normal API answer)
    """The object was changed in the meantime."""


class Storage:
    """Objects as trees. Every write gets a new version. *now* returns Unix seconds."""

    def __init__(self, random, now):
        self._random = random
        self._now = now
        self.version = 1
        self.compacted = 0
        self.history: list[Entry] = []
        self._objects: dict[str, dict[Key, Tree]] = {}

    def get(self, resource, key):
        return copied(self._objects.get(resource, {}).get(key))

    def items(self, resource):
        yield from sorted(self._objects.get(resource, {}).items())

    def create(self, resource, key, tree):
        if key in self._objects.get(resource, {}):
            raise Conflict("AlreadyExists")
        tree = copied(tree)
        tree["metadata"] |= {
            "name": key[1],
            "uid": tree["metadata"].get("uid")
            or str(uuid.UUID(int=self._random.getrandbits(128), version=4)),
            "creationTimestamp": tree["metadata"].get("creationTimestamp") or _moment(self._now()),
            "generation": 1,
        }
        if key[0]:
            tree["metadata"]["namespace"] = key[0]
        return self._write(resource, key, tree, "ADDED")

    def update(self, resource, key, tree):
        """Replace an object. If *tree* has a resourceVersion, it must equal the stored version."""
        held = self._objects[resource][key]
        named = tree["metadata"].get("resourceVersion")
        if named and named != held["metadata"]["resourceVersion"]:
            raise Conflict("Conflict")
        tree = copied(tree)
        for field in ("name", "namespace", "uid", "creationTimestamp", "generation", "resourceVersion"):
            if field in held["metadata"]:
                tree["metadata"][field] = held["metadata"][field]
        if tree == held:
            return copied(held)
        if tree.get("spec") != held.get("spec"):
            tree["metadata"]["generation"] = held["metadata"]["generation"] + 1
        return self._write(resource, key, tree, "MODIFIED")

    def delete(self, resource, key):
        tree = self._objects.get(resource, {}).pop(key, None)
        if tree is not None:
            self.version += 1
            tree["metadata"]["resourceVersion"] = str(self.version)
            self._record(resource, key, tree, "DELETED")
        return tree

    def compact(self):
        """Forget the history: watches from earlier versions get 410."""
        self.compacted = self.version
        self.history.clear()

    def empty(self):
        self._objects.clear()
        self.history.clear()
        self.compacted = 0
        self.version = 1

    def snapshot(self):
        return self.version, copied(self._objects)

    def restore(self, snapshot):
        """Restore a backup, including its version counter."""
        self.version, objects = snapshot
        self._objects = copied(objects)
        self.history.clear()
        self.compacted = self.version

    def since(self, version):
        return self.history[bisect_right(self.history, version, key=attrgetter("version")) :]

    def _write(self, resource, key, tree, type_):
        self.version += 1
        tree["metadata"]["resourceVersion"] = str(self.version)
        self._objects.setdefault(resource, {})[key] = tree
        self._record(resource, key, tree, type_)
        return copied(tree)

    def _record(self, resource, key, tree, type_):
        text = json.dumps(tree).encode()
        labels = tuple((tree["metadata"].get("labels") or {}).items())
        self.history.append(Entry(self.version, resource, type_, key, text, labels))


def _moment(now):
    return datetime.fromtimestamp(int(now), UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
