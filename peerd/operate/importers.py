"""Reads and writes the lists of clusters in the annotations of a system Namespace."""

from collections.abc import Mapping

import msgspec

from peerd.model.audience import EVERYBODY, NOBODY, KnownCluster
from peerd.model.key_values import split_list
from peerd.model.keys import IMPORTERS
from peerd.model.kube.core import Namespace
from peerd.operate.clusters import Cluster
from peerd.operate.plan.steps import Write, patch
from peerd.operate.trees import NAMESPACE, Tree, annotation


def entries(namespace: Tree, name: str = IMPORTERS.name) -> list[str]:
    """Return `*` for a missing annotation, which leaves no cluster out by name."""
    return [entry for entry in split_list(annotation(namespace, name) or EVERYBODY) if entry != NOBODY]


def pins(namespace: Tree, cluster: str) -> list[KnownCluster]:
    listed = IMPORTERS.read(msgspec.convert(namespace, Namespace).metadata)
    return [] if listed is None else [pin for pin in listed.pins if pin.cluster == cluster]


def cluster_of(entry: str) -> str:
    return entry.partition("=")[0].strip()


def without(listed: list[str], *clusters: str) -> list[str]:
    return [entry for entry in listed if cluster_of(entry) not in clusters]


def text(listed: list[str]) -> str:
    return ",".join(listed) or NOBODY


def write(cluster: Cluster, namespace: Tree, lists: Mapping[str, list[str]]) -> Write:
    """Return the patch that writes *lists*, which are by annotation.

    The API server refuses this patch if somebody else has changed *namespace* meanwhile.
    """
    metadata = {
        "resourceVersion": namespace["metadata"]["resourceVersion"],
        "annotations": {name: text(listed) for name, listed in lists.items()},
    }
    return patch(cluster, NAMESPACE, namespace, {"metadata": metadata})
