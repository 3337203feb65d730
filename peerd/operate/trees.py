"""Helpers that read Kubernetes objects in the form in which the API server returns them."""

from itertools import pairwise
from typing import Any

from peerd.kube.resources import resource_of
from peerd.model.key_values import split_list
from peerd.model.kube import kinds

Tree = dict[str, Any]
NAMESPACE = resource_of(kinds.NAMESPACE)


def key_of(tree: Tree) -> str:
    metadata = tree["metadata"]
    return f"{metadata['namespace']}/{metadata['name']}" if metadata.get("namespace") else metadata["name"]


def label(tree: Tree, name: str) -> str:
    return str((tree["metadata"].get("labels") or {}).get(name, ""))


def annotation(tree: Tree, name: str) -> str:
    return str((tree["metadata"].get("annotations") or {}).get(name, ""))


def conditions(tree: Tree) -> dict[str, Tree]:
    return {each["type"]: each for each in (tree.get("status") or {}).get("conditions") or ()}


def is_ready(tree: Tree) -> bool:
    return conditions(tree).get("Ready", {}).get("status") == "True"


def containers(workload: Tree) -> list[Tree]:
    """Return the containers of a Pod, or of the Pods of a Deployment or DaemonSet."""
    spec = workload["spec"]
    return (spec["template"]["spec"] if "template" in spec else spec).get("containers") or []


def argument(workload: Tree | None, option: str) -> str:
    """Return the value of `--option=value` or `--option value`, or "".

    A chart's settings and an overlay append their arguments, and the program takes the last value.
    """
    return next(reversed(_values(workload, option)), "")


def arguments(workload: Tree | None, option: str) -> list[str]:
    """Return the entries of an option of peerd that takes a list. If it is repeated, its lists add up."""
    return split_list(",".join(_values(workload, option)))


def _values(workload: Tree | None, option: str) -> list[str]:
    first = containers(workload)[:1] if workload else []
    words = [part for each in first for word in each.get("args") or () for part in word.split("=", 1)]
    return [value for name, value in pairwise(words) if name == option]


def variable(workload: Tree, name: str) -> str | None:
    for container in containers(workload):
        for each in container.get("env") or ():
            if each["name"] == name and "valueFrom" not in each:
                return str(each.get("value", ""))
    return None
