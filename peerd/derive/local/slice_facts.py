"""What derivation reads of an EndpointSlice (wire-contract §4.3)."""

from peerd.model import keys
from peerd.model.kube.core import Endpoint, EndpointPort, EndpointSlice
from peerd.model.record import Record, shared


class ListedPod(Record, frozen=True):
    """The Pod in `endpoints[at]`. Its address and readiness come from the Pod object, not from the slice."""

    at: int
    namespace: str
    name: str
    uid: str


class SliceFacts(Record, frozen=True):
    """The parts of a slice that derivation reads; the rest of the object is dropped."""

    namespace: str
    name: str
    service: str | None
    is_made_by_kubernetes: bool
    ports: tuple[EndpointPort, ...]
    pods: tuple[ListedPod, ...]
    others: tuple[tuple[int, Endpoint], ...]  # the endpoints that are not Pods, each with its position


def slice_facts(slice_: EndpointSlice) -> SliceFacts | None:
    """Return what derivation needs of an EndpointSlice, or None if it has host names."""
    if slice_.address_type == "FQDN":
        return None
    meta = slice_.metadata
    pods, others = [], []
    for at, endpoint in enumerate(slice_.endpoints):
        if (target := endpoint.target_ref) is not None and target.kind == "Pod":
            pods.append(ListedPod(at, shared(target.namespace or meta.namespace), target.name, target.uid))
        else:
            others.append((at, endpoint))
    return SliceFacts(
        namespace=shared(meta.namespace),
        name=meta.name,
        service=meta.labels.get(keys.SLICE_SERVICE),
        is_made_by_kubernetes=meta.labels.get(keys.SLICE_MANAGED_BY, "").startswith("endpointslice"),
        ports=shared(slice_.ports),
        pods=tuple(pods),
        others=tuple(others),
    )
