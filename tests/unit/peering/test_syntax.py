"""No text that the protocol can carry gets past the importer with any length, or with control characters.

The fields come from the protocol's descriptors, so a new field without a form fails here.
"""

import pytest
from google.protobuf.descriptor import FieldDescriptor
from msgspec.structs import replace

from peerd.api.istio import workload_pb2
from peerd.api.peering.v1 import peering_pb2 as pb
from peerd.model.identity import PeerRefusedError
from peerd.model.resource import ADDRESS, FEDERATED_SERVICE, MEMBER, PEER_INFO
from peerd.peering.core.importer import Importer
from peerd.peering.core.restore import restore_imports
from peerd.peering.core.storage import StoredPeer, StoredResource
from peerd.peering.core.subscription import Put
from tests.unit.peering.west import EAST, KEY, REMOTE

PLACE = {"network": "west-net", "healthy": 1}
ENDPOINTS = {"capacity": [PLACE], "sidecars": [PLACE], "port_sets": [{"ports": [80], "capacity": [PLACE]}]}
CLUSTER = {
    "cluster": "west",
    "network": "west-net",
    "trust_domain": "cluster.local",
    "addresses": [{"type": "IPAddress", "value": "192.0.2.1", "port": 15008}],
}
SUMMARY = {
    "name": "web",
    "namespace": "shop",
    "global_host": "web.shop.mesh.internal",
    "local_host": "web.shop.svc.cluster.local",
    "scope": pb.GLOBAL,
    "ports": [{"number": 80}],
    "identities": ["spiffe://cluster.local/ns/shop/sa/web"],
    "pods": [{"hostname": "web-0"}],
    "policies": {"scheme": 1},
}
POD = {
    "uid": "west//Pod/shop/web-0",
    "name": "web-0",
    "namespace": "shop",
    "cluster_id": "west",
    "network": "west-net",
    "addresses": [bytes([10, 0, 0, 1])],
    "tunnel_protocol": workload_pb2.HBONE,
}
VALID = {
    PEER_INFO: ("self", pb.PeerInfo(**CLUSTER, lineage="1")),
    FEDERATED_SERVICE: ("shop/web", pb.FederatedService(summary=SUMMARY, **ENDPOINTS)),
    ADDRESS: (POD["uid"], workload_pb2.Address(workload=POD)),
    MEMBER: ("west", pb.Member(**CLUSTER, namespace="mesh", service_account="peerd", issuer="a" * 64)),
}


def paths(descriptor):
    for field in descriptor.fields:
        if field.type == FieldDescriptor.TYPE_STRING:
            yield field.name
        elif field.message_type and not field.message_type.GetOptions().map_entry:
            yield from (f"{field.name}.{rest}" for rest in paths(field.message_type))


def with_text(type_url, path, change):
    """Return a valid payload, but for *change* of the first text at *path*."""
    valid = VALID[type_url][1]
    part = message = type(valid).FromString(valid.SerializeToString())
    *parents, last = path.split(".")
    for name in parents:
        part = getattr(part, name)
        if hasattr(part, "add"):
            part = part[0] if part else part.add()
    if isinstance(old := getattr(part, last), str):
        setattr(part, last, change(old))
    else:
        old[:] = [change(old[0] if old else "")]
    return message.SerializeToString()


def send(type_url, payload):
    """Send *payload* after the valid resources. Return why it is refused, and all that was passed on."""
    changes = []
    importer = Importer(EAST, changes.extend)
    importer.configure(KEY, replace(REMOTE, cluster="", network=""), 0.0)
    for kind, (name, message) in VALID.items():
        assert not importer.put(KEY, kind, [Put(name, "1", message.SerializeToString())])
    try:
        reason = "".join(importer.put(KEY, type_url, [Put(VALID[type_url][0], "2", payload)]).values())
    except PeerRefusedError as error:
        reason = str(error)
    return reason, repr([changes, *importer.members(KEY)])


@pytest.mark.parametrize("type_url", VALID)
@pytest.mark.parametrize("text", ["q" * 800, "q." * 400 + "q", "q\nq"], ids=["long", "labels", "newline"])
def test_each_text_is_refused_cut_or_dropped(type_url, text):
    for path in paths(VALID[type_url][1].DESCRIPTOR):
        if "\n" not in text or not path.startswith("trust."):  # a root may have any name; pages escape it
            _, passed = send(type_url, with_text(type_url, path, lambda old: old + text))
            assert repr(text)[1:-1] not in passed, path


@pytest.mark.parametrize("field", ["capacity", "sidecars", "port_sets.capacity"])
def test_a_locality_may_be_as_long_as_a_label_also_if_only_the_capacity_changes(field):
    def reason(region):
        payload = with_text(FEDERATED_SERVICE, f"{field}.locality.region", lambda _: region)
        return send(FEDERATED_SERVICE, payload)[0]

    assert reason("a" * 63) == reason("Zürich Nord") == ""
    assert reason("a" * 60_000) == f"{field}.locality.region '{'a' * 80}' is longer than 63 characters"


def test_the_name_of_an_account_or_a_pod_may_be_longer_than_a_dns_label():
    for kind, path in (
        (FEDERATED_SERVICE, "summary.identities"),
        (ADDRESS, "workload.service_account"),
        (ADDRESS, "workload.name"),
    ):
        assert not send(kind, with_text(kind, path, lambda old: old + "x" * 200))[0]


@pytest.mark.parametrize("prefix", ["peerd.", "peerd-healthy.", "peerd-hop.", "peerd-sidecars."])
def test_nobody_may_announce_a_network_of_our_mirrors(prefix):
    for kind, path in ((PEER_INFO, "network"), (MEMBER, "network"), (FEDERATED_SERVICE, "capacity.network")):
        assert "for its mirrors" in send(kind, with_text(kind, path, lambda _: f"{prefix}north"))[0]
        assert not send(kind, with_text(kind, path, lambda _: "peerd-north"))[0]


@pytest.mark.parametrize(("network", "is_restored"), [("west-net", True), ("peerd.north", False)])
def test_stored_imports_are_checked_even_before_their_link_is_known(network, is_restored):
    resource = StoredResource(KEY, PEER_INFO, "self", "1", with_text(PEER_INFO, "network", lambda _: network))
    info, _ = restore_imports(StoredPeer(peer=KEY, last_heartbeat=0.0, resources=(resource,)), EAST)
    assert (info is not None) == is_restored
