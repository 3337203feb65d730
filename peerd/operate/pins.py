"""Reads where pins have moved, and lets an operator's new pin end what proofs have added."""

from peerd.kube.base import FORBIDDEN, ApiError
from peerd.kube.resources import CONFIG_MAP, ISSUERS_CONFIG_MAP, Resource
from peerd.model.audience import KnownCluster
from peerd.model.keys import CLUSTER, IMPORTERS
from peerd.operate import importers, linked_from
from peerd.operate.apply import owner_of
from peerd.operate.clusters import Cluster
from peerd.operate.links import Link, Side
from peerd.operate.plan.steps import Step, patch
from peerd.operate.trees import NAMESPACE, Tree, label
from peerd.peering.renewals.records import Followed, Records, first_record, read_records, write_records
from peerd.peering.renewals.stores import KEY


async def _read(cluster: Cluster, resource: Resource, namespace: str, name: str) -> Tree | None:
    """Return None without the right, which `multicluster link` does not need. A missing object is empty."""
    try:
        return await cluster.client.get(resource, namespace, name) or {}
    except ApiError as error:
        if error.status != FORBIDDEN:
            raise
    return None


def _records(config_map: Tree) -> Records:
    return read_records((config_map.get("data") or {}).get(KEY, "").encode())


async def followed(cluster: Cluster, system_namespace: str, link: Link) -> Followed:
    """Return what has become of the pin of *link*. Without a pin, return the CAs that peerd has learned."""
    found = await _read(cluster, CONFIG_MAP, system_namespace, ISSUERS_CONFIG_MAP)
    name = label(link.tree, CLUSTER) or link.object
    return _records(found or {}).get(KnownCluster(name, link.pin)) or Followed(link.pin)


async def pinned_issuers(cluster: Cluster, system_namespace: str, link: Link) -> set[str]:
    """Return the CA that a link names, and the one to which its pin has moved."""
    return {link.pin, (await followed(cluster, system_namespace, link)).current} if link.pin else set()


async def plan_new_pin(side: Side, pin: KnownCluster) -> list[Step]:
    """Return the steps after which no other CA counts for the cluster of *pin*. Write its link first."""
    # The link admits the cluster now, and an entry in `linked-from` could keep another CA alive.
    is_listed = any(each.cluster == pin.cluster for each in side.overview.linked_from or ())
    listed = await _plan_importers(side, pin)
    if is_listed and not listed and pin not in (side.overview.linked_from or ()):
        listed = await linked_from.steps(side, remove=[pin.cluster])
    return [*await plan_record(side, pin), *listed]


async def plan_record(side: Side, pin: KnownCluster) -> list[Step]:
    """Peerd cannot see that an annotation was written again with the same value."""
    where = f'ConfigMap {ISSUERS_CONFIG_MAP} of cluster "{side.name}"'
    found = await _read(side.cluster, CONFIG_MAP, side.overview.system_namespace, ISSUERS_CONFIG_MAP)
    if found is None:
        return [Step(f"{where}: you may not read it. If this pin has moved to another CA, it stays there")]
    records = _records(found)
    record = records.get(pin) or first_record(records, pin)
    if record is None or record.accepted(0) == (pin.issuer,):
        return []
    records[pin] = record.pinned_again(pin.issuer)
    changes = {
        "metadata": {"resourceVersion": found["metadata"]["resourceVersion"]},
        "data": {KEY: write_records(records).decode()},
    }
    title = f'{where}: only the CA {pin.issuer} counts for "{pin.cluster}" now'
    return [Step(title, [patch(side.cluster, CONFIG_MAP, found, changes)], side.cluster.context)]


async def _plan_importers(side: Side, pin: KnownCluster) -> list[Step]:
    namespace = await _read(side.cluster, NAMESPACE, "", side.overview.system_namespace)
    if not namespace or not (listed := importers.pins(namespace, pin.cluster)) or pin in listed:
        return []
    entry = f"{pin.cluster}={pin.issuer}"
    where = f'Namespace {side.overview.system_namespace} of cluster "{side.name}"'
    if owner := owner_of(namespace):
        return [Step(f"{where} belongs to {owner}, and pins another CA; write {entry} in {IMPORTERS} there")]
    entries = [*importers.without(importers.entries(namespace), pin.cluster), entry]
    write = importers.write(side.cluster, namespace, {IMPORTERS.name: entries})
    return [Step(f"{where}: importers now has {entry}", [write], side.cluster.context)]
