"""Turns links into manifests or Helm values, for people who want to apply the links themselves."""

import shlex
from collections.abc import Mapping, Sequence
from typing import Any

from peerd.derive.imports.gateway_addresses import XDS_LISTENER, XDS_PORT
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.model import keys
from peerd.model.documents import write_yaml
from peerd.model.keys import GATEWAY_ACCOUNT, PREFERRED_SERVICE_TYPE, TRUST_DOMAIN
from peerd.operate.apply import gateway_writes, owner_of
from peerd.operate.link import PlannedLink
from peerd.operate.plan.files import File, for_kubectl, yaml_name
from peerd.operate.plan.steps import Write

_DEFAULT_ACCOUNT = "istio-eastwest"


def files(links: Sequence[PlannedLink], *, values: bool) -> list[File]:
    """Return the files of each cluster: manifests or, with *values*, Helm values for the chart `peering`."""
    if values:
        releases: dict[str, dict[str, list[PlannedLink]]] = {}  # a release has the links of one namespace
        for link in links:
            namespace = link.gateway["metadata"]["namespace"]
            releases.setdefault(link.side.name, {}).setdefault(namespace, []).append(link)
        return [
            _values(planned, f"{cluster}-{namespace}" if position else cluster)
            for cluster, own in releases.items()
            for position, (namespace, planned) in enumerate(sorted(own.items()))
        ]
    writes: dict[str, dict[str, Write]] = {}  # links may need the same Namespace or trust domain
    for link in links:
        needed = [(addition.side, addition.write) for addition in link.additions]
        needed += ((link.side, write) for write in gateway_writes(link.side.cluster, link.manifests))
        for side, write in needed:
            writes.setdefault(side.name, {})[str(write.tree["metadata"])] = write
    return [for_kubectl(name, list(own.values())) for name, own in writes.items()]


def _values(links: Sequence[PlannedLink], name: str) -> File:
    """Return the Helm values. They include existing links, because Helm replaces all of `remote.items`."""
    side, namespace = links[0].side, links[0].gateway["metadata"]["namespace"]
    kept = [link for link in side.links if link.namespace == namespace]
    trees = {str(link): link.tree for link in kept} | {str(link): link.gateway for link in links}
    owners = [owner_of(link.tree) for link in kept]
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
    text = write_yaml([{"remote": {"create": True, "items": items}}])
    return File(side.name, yaml_name(name), text, " ".join(command))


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
    address, *more = spec.get("addresses") or [{}]
    listeners = spec.get("listeners") or ()
    port = next((each["port"] for each in listeners if each["name"] == XDS_LISTENER), XDS_PORT)
    data_port = next((each["port"] for each in listeners if each.get("protocol") == "HBONE"), HBONE_PORT)
    entry = {
        "name": metadata["name"],
        "cluster": marks.get(keys.CLUSTER, ""),
        "network": marks.get(keys.NETWORK, ""),
        "addressType": address.get("type", "IPAddress"),
        "address": address.get("value", ""),
        "moreAddresses": more,
        "preferredDataplaneServiceType": notes.pop(PREFERRED_SERVICE_TYPE.name, ""),
        "nodeport": port if port != XDS_PORT else 0,
        "dataPort": data_port if data_port != HBONE_PORT else 0,
        "trustDomain": notes.pop(TRUST_DOMAIN.name, ""),
        "region": marks.get(keys.REGION, ""),
        "zone": marks.get(keys.ZONE, ""),
        "serviceAccount": account if account != _DEFAULT_ACCOUNT else "",
        "annotations": notes,
    }
    return {key: value for key, value in entry.items() if value}
