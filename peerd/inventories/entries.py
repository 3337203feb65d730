"""The ServiceEntries and WorkloadEntries of inventories, and the labels by which peerd recognises them."""

from collections.abc import Mapping
from typing import Any

import msgspec
import xxhash
from msgspec.structs import replace

from peerd.model.generated import argo_cd_annotations
from peerd.model.keys import INVENTORY_LABEL, SEAL_LABEL
from peerd.model.kube.istio import ServiceEntry, WorkloadEntry, WorkloadSelector
from peerd.model.kube.meta import KubeObject, ObjectKey

Entry = ServiceEntry | WorkloadEntry
Key = tuple[str, ObjectKey]
"""The kind, and the namespace and name."""


def inventory_of(value: KubeObject | None) -> str:
    """Return the name of the inventory that owns *value*, or the empty string."""
    return "" if value is None else _inventory(value.key, value.metadata.labels)


def inventory_in(metadata: Mapping[str, Any]) -> str:
    """Return the inventory that has written an object, given the `metadata` of its JSON."""
    return _inventory(ObjectKey(metadata["namespace"], metadata["name"]), metadata.get("labels") or {})


def _inventory(key: ObjectKey, labels: Mapping[str, str]) -> str:
    name = labels.get(INVENTORY_LABEL, "")
    return name if name and labels.get(SEAL_LABEL) == _seal(key) else ""


def marked(entry: Entry, inventory: str) -> Entry:
    """Return *entry* as it is stored. A ServiceEntry then selects only workloads of the same inventory."""
    own = {INVENTORY_LABEL: inventory}
    labels = entry.metadata.labels | own | {SEAL_LABEL: _seal(entry.key)}
    if isinstance(entry, ServiceEntry) and (selector := entry.spec.workload_selector) is not None:
        entry = replace(
            entry, spec=replace(entry.spec, workload_selector=WorkloadSelector(selector.labels | own))
        )
    return replace(entry, metadata=replace(entry.metadata, labels=labels))


def _seal(key: ObjectKey) -> str:
    return xxhash.xxh64_hexdigest(str(key).encode())


def is_same(one: Entry | None, other: Entry | None) -> bool:
    """Compare what `manifest_of` writes."""
    if one is None or other is None:
        return one is other
    ours, theirs = one.metadata, other.metadata
    return (one.spec, ours.labels, ours.annotations) == (other.spec, theirs.labels, theirs.annotations)


def manifest_of(entry: Entry) -> dict[str, Any]:
    """Return metadata and spec. They have only the fields that peerd reads, and so only checked ones."""
    meta, spec = _filled(entry.metadata), _filled(entry.spec)
    if isinstance(entry, ServiceEntry):
        spec["location"] = "MESH_INTERNAL"  # peerd ignores it, but without it istiod uses no mutual TLS
    if for_argo_cd := argo_cd_annotations(entry.metadata.labels):
        meta["annotations"] = meta.get("annotations", {}) | for_argo_cd
    kept = ("namespace", "name", "labels", "annotations")
    return {"metadata": {field: meta[field] for field in kept if field in meta}, "spec": spec}


def _filled(value: Any) -> Any:
    """Convert to JSON values, without the fields that have their default: an API server refuses some."""
    if isinstance(value, tuple):
        return [_filled(each) for each in value]
    if not isinstance(value, msgspec.Struct):
        return value
    return {
        field.encode_name: _filled(each)
        for field in msgspec.structs.fields(value)
        if (each := getattr(value, field.name)) and each != field.default
    }
