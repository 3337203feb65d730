"""Helpers that read Kubernetes objects in the form in which the API server returns them."""

from typing import Any

from peerd.kube.resources import resource_of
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
