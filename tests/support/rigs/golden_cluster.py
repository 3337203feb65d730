"""Creates the objects of a recorded case in a real API server.

The order of creation is kept. Objects with different recorded creation times are created at least a second
apart. Objects with the same time are created within the same second. In references between objects, the new
uids replace the recorded uids. Status is written separately.
"""

import itertools
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml

from peerd.operate.trees import Tree
from tests.support.apiserver import ApiServer
from tests.support.builders.kube_objects import kube_object

_ATTEMPTS = 40  # a busy machine may need many attempts to create all objects in one second
_GRACE = 3600  # grace period in seconds, so that a deleted Pod stays in the state Terminating
_SYSTEM = "istio-system"  # this namespace is created even if the recorded case does not have it


def load(server: ApiServer, file: Path) -> None:
    """Create all objects of *file*. An existing Namespace, such as `default`, only gets its labels."""
    trees = [tree for tree in yaml.load_all(file.read_bytes(), Loader=yaml.CSafeLoader) if tree]
    _make_missing_namespaces(server, trees)
    uids = dict.fromkeys((tree["metadata"]["uid"] for tree in trees), "")
    for _, rank in itertools.groupby(sorted(trees, key=_age), key=_age):
        created = _create_together(server, _dependencies_first(rank), uids)
        for tree, stored in created:
            if tree.get("status"):
                server.admin.set_status(stored, tree["status"])
            if tree["metadata"].get("deletionTimestamp"):
                server.admin.request("DELETE", server.admin.path(tree), {"gracePeriodSeconds": _GRACE})


def _age(tree: Tree) -> str:
    return str(tree["metadata"]["creationTimestamp"])


def _dependencies_first(trees: Iterator[Tree]) -> list[Tree]:
    """Put Namespaces first, then Pods, because EndpointSlices refer to the uids of Pods."""
    return sorted(trees, key=lambda tree: (tree["kind"] != "Namespace", tree["kind"] != "Pod"))


def _make_missing_namespaces(server: ApiServer, trees: list[Tree]) -> None:
    there = {each["metadata"]["name"] for each in server.admin.items("v1", "Namespace")}
    there |= {tree["metadata"]["name"] for tree in trees if tree["kind"] == "Namespace"}
    wanted = {tree["metadata"].get("namespace") for tree in trees} | {_SYSTEM}
    for namespace in wanted - there - {None}:
        server.admin.create(kube_object("Namespace", namespace))


def _create_together(server: ApiServer, trees: list[Tree], uids: dict[str, str]) -> list[tuple[Tree, Tree]]:
    """Create *trees* within one second of the server's clock, so that they have the same creation time.

    That time is later than the creation time of every existing object.
    """
    for _ in range(_ATTEMPTS):
        _until_next_second()
        created = [(tree, _create(server, tree, uids)) for tree in trees]
        fresh = [(tree, stored) for tree, stored in created if tree["metadata"]["name"] != "default"]
        if len({_age(stored) for _, stored in fresh}) <= 1:
            return created
        for tree, _ in reversed(fresh):
            server.admin.delete(tree)
    raise TimeoutError(f"{len(trees)} objects could not be created within one second")


def _until_next_second() -> None:
    time.sleep(1 - time.time() % 1 + 0.01)


def _create(server: ApiServer, tree: Tree, uids: dict[str, str]) -> Tree:
    own = ("uid", "deletionTimestamp", "deletionGracePeriodSeconds")
    metadata = {key: value for key, value in tree["metadata"].items() if key not in own}
    wanted = _with_uids({**tree, "metadata": metadata, "status": None}, uids)
    if tree["kind"] == "Namespace" and server.admin.get(tree) is not None:
        return server.admin.patch(tree, {"metadata": {"labels": tree["metadata"].get("labels", {})}})
    stored = server.admin.create(wanted)
    uids[tree["metadata"]["uid"]] = stored["metadata"]["uid"]
    return stored


def _with_uids(value: Any, uids: dict[str, str]) -> Any:
    """Replace recorded uids. An object must be created before any object that refers to its uid."""
    if isinstance(value, dict):
        return {key: _with_uids(inner, uids) for key, inner in value.items()}
    if isinstance(value, list):
        return [_with_uids(inner, uids) for inner in value]
    if not isinstance(value, str) or value not in uids:
        return value
    assert uids[value], f"uid {value} is referred to before its object was created"
    return uids[value]
