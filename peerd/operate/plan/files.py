"""Prints the writes of a plan as a file for kubectl."""

from collections.abc import Sequence

from peerd.model.documents import write_yaml
from peerd.model.record import Record
from peerd.operate.plan.steps import Write
from peerd.operate.trees import NAMESPACE
from peerd.publish.link_manifests import object_name


class File(Record, frozen=True):
    """What a printer made for one cluster.

    If it has a `command`, run those in `before`, and then that one with the file's name appended.
    """

    cluster: str
    name: str
    text: str
    command: str = ""
    before: tuple[str, ...] = ()


def yaml_name(cluster: str) -> str:
    return f"{object_name(cluster)}.yaml"


def for_kubectl(cluster: str, writes: Sequence[Write]) -> File:
    """Return the file for the cluster with this id. The *writes* all apply, or all delete.

    A Namespace becomes a command. In the file, it would be deleted with the file, and take along everything
    that others have put into it.
    """
    kubectl, before, trees = f"kubectl {writes[0].cluster.option}", [], []
    for write in writes:
        metadata = write.tree["metadata"]
        if write.verb == "delete":
            place = {"name": metadata["name"], "namespace": metadata["namespace"]}
            trees.append(
                {"apiVersion": write.resource.api_version, "kind": write.resource.kind, "metadata": place}
            )
        elif write.resource == NAMESPACE:
            before.append(f"{kubectl} create namespace {metadata['name']}")
        else:
            trees.append(write.manifest)
    return File(
        cluster, yaml_name(cluster), write_yaml(trees), f"{kubectl} {writes[0].verb} -f", tuple(before)
    )
