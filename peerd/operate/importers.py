"""Reads and writes the annotation `importers` of a system Namespace."""

import msgspec

from peerd.model.audience import EVERYBODY, NOBODY, KnownCluster
from peerd.model.key_values import split_list
from peerd.model.keys import IMPORTERS
from peerd.model.kube.core import Namespace
from peerd.operate.clusters import Cluster
from peerd.operate.plan.steps import Write, patch
from peerd.operate.trees import NAMESPACE, Tree, annotation


def entries(namespace: Tree) -> list[str]:
    return [
        entry for entry in split_list(annotation(namespace, IMPORTERS.name) or EVERYBODY) if entry != NOBODY
    ]


def pins(namespace: Tree, cluster: str) -> list[KnownCluster]:
    listed = IMPORTERS.read(msgspec.convert(namespace, Namespace).metadata)
    return [] if listed is None else [pin for pin in listed.pins if pin.cluster == cluster]


def cluster_of(entry: str) -> str:
    return entry.partition("=")[0].strip()


def without(listed: list[str], *clusters: str) -> list[str]:
    return [entry for entry in listed if cluster_of(entry) not in clusters]


def text(listed: list[str]) -> str:
    return ",".join(listed) or NOBODY


def write(cluster: Cluster, namespace: Tree, listed: list[str]) -> Write:
    """Return the patch that writes the list of importers.

    The API server refuses this patch if somebody else has changed *namespace* meanwhile.
    """
    metadata = {
        "resourceVersion": namespace["metadata"]["resourceVersion"],
        "annotations": {IMPORTERS.name: text(listed)},
    }
    return patch(cluster, NAMESPACE, namespace, {"metadata": metadata})
