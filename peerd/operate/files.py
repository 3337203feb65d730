"""Turns links into manifests or Helm values, for people who want to apply the links themselves."""

import shlex
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from peerd.derive.imports.entrances import XDS_LISTENER, XDS_PORT
from peerd.model import keys
from peerd.model.keys import GATEWAY_ACCOUNT, PREFERRED_SERVICE_TYPE, TRUST_DOMAIN
from peerd.model.record import Record
from peerd.operate.apply import owner_of
from peerd.operate.clusters import Cluster
from peerd.operate.link import PlannedLink
from peerd.operate.links import Link, Side
from peerd.publish.link_manifests import gateway, object_name

_DEFAULT_ACCOUNT = "istio-eastwest"


class File(Record, frozen=True):
    """The file for one cluster. To apply it, run `command` with the file's name appended.

    The commands in `before` must run first.
    """

    cluster: str
    command: str
    content: Sequence[Mapping[str, Any]]
    before: tuple[str, ...] = ()

    @property
    def name(self) -> str:
        return f"{object_name(self.cluster)}.yaml"


def files(links: Sequence[PlannedLink], *, values: bool) -> list[File]:
    """Return one file for each cluster: manifests or, with *values*, Helm values for the chart `peering`."""
    by_cluster: dict[str, list[PlannedLink]] = {}
    for link in links:
        by_cluster.setdefault(link.side.name, []).append(link)
    if values:
        return [_values(planned[0].side, planned) for planned in by_cluster.values()]
    trees: dict[str, tuple[Side, dict[str, Mapping[str, Any]]]] = {}
    for link in links:
        additions = [(each.side, each.manifest) for each in link.additions]
        for side, tree in (*additions, *((link.side, each) for each in link.manifests)):
            trees.setdefault(side.name, (side, {}))[1][str(tree["metadata"])] = tree
    return [to_apply(name, side.cluster, list(own.values())) for name, (side, own) in trees.items()]


def to_apply(name: str, cluster: Cluster, trees: Sequence[Mapping[str, Any]]) -> File:
    """Return the file for the cluster with the id *name*.

    A Namespace becomes a command. In the file, it would be deleted with the file, and take along everything
    that others have put into it.
    """
    kubectl = f"kubectl {cluster.option}"
    missing = [tree["metadata"]["name"] for tree in trees if tree["kind"] == "Namespace"]
    content = tuple(tree for tree in trees if tree["kind"] != "Namespace")
    return File(
        name, f"{kubectl} apply -f", content, tuple(f"{kubectl} create namespace {each}" for each in missing)
    )


def deletions(side: Side, links: Iterable[Link]) -> File:
    trees = [gateway(link.name, link.namespace, {}, {}) for link in links]
    for tree in trees:
        del tree["spec"]
    return File(side.name, f"kubectl {side.cluster.option} delete -f", trees)


def _values(side: Side, links: Sequence[PlannedLink]) -> File:
    """Return the Helm values. They include existing links, because Helm replaces all of `remote.items`."""
    trees = {str(link): link.tree for link in side.links} | {str(link): link.gateway for link in links}
    namespace = links[0].gateway["metadata"]["namespace"]
    owners = [owner_of(link.tree) for link in side.links]
    release = next((owner.name for owner in owners if owner and owner.name), "peering")
    command = [
        f'helm upgrade --install {release} "$(peerd charts)/peering"',
        f"--kube-context {shlex.quote(side.cluster.context)} --namespace {namespace}",
        "--reset-then-reuse-values",
        # Without this flag, helm refuses to change objects that it did not create.
        *([] if all(owners) else ["--take-ownership"]),
        "--values",
    ]
    items = [item(tree) for tree in trees.values()]
    return File(side.name, " ".join(command), ({"remote": {"create": True, "items": items}},))


def item(tree: Mapping[str, Any]) -> dict[str, Any]:
    """Convert *tree*, a Gateway, to an entry of `remote.items`. The chart renders the Gateway from it."""
    metadata, spec = tree["metadata"], tree["spec"]
    marks = metadata.get("labels") or {}
    notes = {
        name: value
        for name, value in (metadata.get("annotations") or {}).items()
        if name.startswith(("gateway.istio.io/", "peering.", "solo.io/"))
    }
    account = notes.pop(GATEWAY_ACCOUNT.name, "")
    if not account:
        notes[GATEWAY_ACCOUNT.name] = ""  # without this, the chart would write its default service account
    address = (spec.get("addresses") or [{}])[0]
    ports = (each["port"] for each in spec.get("listeners") or () if each["name"] == XDS_LISTENER)
    port = next(ports, XDS_PORT)
    entry = {
        "name": metadata["name"],
        "cluster": marks.get(keys.CLUSTER, ""),
        "network": marks.get(keys.NETWORK, ""),
        "addressType": address.get("type", "IPAddress"),
        "address": address.get("value", ""),
        "preferredDataplaneServiceType": notes.pop(PREFERRED_SERVICE_TYPE.name, ""),
        "nodeport": port if port != XDS_PORT else 0,
        "trustDomain": notes.pop(TRUST_DOMAIN.name, ""),
        "region": marks.get(keys.REGION, ""),
        "zone": marks.get(keys.ZONE, ""),
        "serviceAccount": account if account != _DEFAULT_ACCOUNT else "",
        "annotations": notes,
    }
    return {key: value for key, value in entry.items() if value}
