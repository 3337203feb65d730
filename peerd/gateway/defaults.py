"""The defaults of a gateway that depend on what its cluster has already.

They are decided here, because a chart that is rendered for Git cannot see the cluster.
"""

from collections.abc import Mapping
from typing import Any

from peerd.gateway.manifests import merge
from peerd.kube.objects import Ref
from peerd.kube.resources import DEPLOYMENT, SERVICE
from peerd.model import balancers
from peerd.model.keys import PRIVATE_BY_DEFAULT

Objects = dict[Ref, dict[str, Any]]


def private_by_default(objects: Objects) -> Objects:
    """Mark the *objects* of a gateway, and ask for an internal load balancer unless they ask otherwise."""
    changed = dict(objects)
    for ref, tree in objects.items():
        added = {PRIVATE_BY_DEFAULT: "true"}
        if ref.resource == SERVICE and (spec := tree.get("spec") or {}).get("type") == "LoadBalancer":
            added |= balancers.default_annotations(tree["metadata"].get("annotations") or {}, spec)
        if ref.resource in {SERVICE, DEPLOYMENT}:
            changed[ref] = merge(tree, {"metadata": {"annotations": added}})
    return changed


def with_priority(objects: Objects, priority_class: str) -> Objects:
    """Give the Pods a priority class, unless the parameters name one. A lower one lets peerd evict them."""
    default: Mapping[str, Any] = {"spec": {"template": {"spec": {"priorityClassName": priority_class}}}}
    return {
        ref: merge(default, tree) if priority_class and ref.resource == DEPLOYMENT else tree
        for ref, tree in objects.items()
    }
