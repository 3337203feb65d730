"""The imports of one peer, and their limit."""

import pytest

from peerd.limits import (
    PEER_BYTES,
    PEER_PARTS,
    PEER_RESOURCE_BYTES,
    PEER_RESOURCES,
    PEER_WORKLOADS,
    PLACES,
    hits,
)
from peerd.model.address import Locality
from peerd.model.federation import Capacity, FederatedPort, FederatedService
from peerd.model.resource import ADDRESS, FEDERATED_SERVICE, SEGMENT
from peerd.peering.core import imports as module
from peerd.peering.core.imports import ImportedResource, PeerImports


def enter(imports, type_url, name, size):
    reason = imports.over_quota(type_url, name, size)
    if not reason:
        imports.put(type_url, name, ImportedResource("v", size))
    return reason


def test_a_resource_too_large_is_refused_and_counted():
    before = hits(PEER_RESOURCE_BYTES)
    imports = PeerImports()
    assert "over quota" in enter(imports, FEDERATED_SERVICE, "a", PEER_RESOURCE_BYTES.value + 1)
    assert enter(imports, FEDERATED_SERVICE, "a", PEER_RESOURCE_BYTES.value) == ""
    assert hits(PEER_RESOURCE_BYTES) == before + 1


@pytest.mark.parametrize(
    ("type_url", "limit"), [(FEDERATED_SERVICE, PEER_RESOURCES), (ADDRESS, PEER_WORKLOADS)]
)
def test_one_resource_too_many_is_refused_and_an_update_of_a_held_one_is_not(monkeypatch, type_url, limit):
    monkeypatch.setattr(module, "PEER_RESOURCES", PEER_RESOURCES._replace(value=2))
    monkeypatch.setitem(module._LIMITS, ADDRESS, PEER_WORKLOADS._replace(value=2))
    before, imports = hits(limit), PeerImports()
    assert [enter(imports, type_url, name, 1) for name in ("a", "b")] == ["", ""]
    assert "more than 2 resources" in enter(imports, type_url, "one more", 1)
    assert hits(limit) == before + 1
    assert enter(imports, type_url, "a", 100) == ""
    assert enter(imports, SEGMENT, "one more", 1) == ""
    imports.remove(type_url, "b")
    assert enter(imports, type_url, "one more", 1) == ""


def test_the_bytes_of_all_resources_together_are_limited():
    imports = PeerImports()
    size = PEER_RESOURCE_BYTES.value
    fit = PEER_BYTES.value // size
    for number in range(fit):
        assert enter(imports, FEDERATED_SERVICE, f"n{number}", size) == ""
    assert "bytes in all" in enter(imports, FEDERATED_SERVICE, "one more", 1)
    assert enter(imports, FEDERATED_SERVICE, "n0", size) == "", "an update of the same size still fits"
    imports.remove(FEDERATED_SERVICE, "n0")
    assert imports.bytes == (fit - 1) * size
    assert enter(imports, FEDERATED_SERVICE, "one more", 1) == ""


def test_the_parts_of_all_services_together_are_limited():
    ports = tuple(FederatedPort(number) for number in range(1, 1_001))
    places = tuple(Capacity("net", Locality("", "", str(number)), 1) for number in range(PLACES.value))
    large = FederatedService("a", "shop", "a.x", "a.svc.x", ports=ports, capacity=places)
    small = FederatedService("b", "shop", "b.x", "b.svc.x", ports=ports[:1], capacity=places[:3])
    before, imports = hits(PEER_PARTS), PeerImports()

    def take(name, service):
        reason = imports.too_many_parts(FEDERATED_SERVICE, name, service)
        if not reason:
            imports.put(FEDERATED_SERVICE, name, ImportedResource("1", 1, service))
        return reason

    fit = PEER_PARTS.value // (PLACES.value * 2_010)
    for number in range(fit):
        assert take(f"n{number}", large) == ""
    assert f"over {PEER_PARTS.value} parts" in take("one more", large)
    assert take("n0", large) == "", "the same service still fits when it is sent again"
    assert take("small", small) == ""
    imports.remove(FEDERATED_SERVICE, "n0")
    assert take("one more", large) == ""
    assert hits(PEER_PARTS) == before + 1


def test_withdrawn_imports_free_their_bytes_workloads_first():
    imports = PeerImports()
    for number in range(3):
        imports.put(ADDRESS, f"w{number}", ImportedResource("1", 10))
        imports.put(FEDERATED_SERVICE, f"s{number}", ImportedResource("1", 5))
    assert {type_url for type_url, _ in imports.pop(2)} == {ADDRESS}
    assert (len(imports), imports.bytes) == (4, 25)
    gone = imports.pop(2)
    assert [type_url for type_url, _ in gone] == [ADDRESS, FEDERATED_SERVICE]
    assert imports.of_type(ADDRESS) == {}
    assert len(imports.pop(100)) == 2
    assert (len(imports), imports.bytes, imports.pop(1)) == (0, 0, [])
