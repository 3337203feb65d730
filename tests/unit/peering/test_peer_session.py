"""The dialling side of a connection first asks only for PeerInfo, and then for the other types."""

import pytest

from peerd.model.resource import ADDRESS, FEDERATED_SERVICE, PEER_INFO, SEGMENT, digest
from peerd.model.steps import run_to_end
from peerd.peering.core.messages import (
    Hello,
    PeerProtocolError,
    Sync,
    SyncState,
    encode_sync,
    incompatible,
    node_of,
    parse_hello,
)
from peerd.peering.core.session import PeerSession, ResumeState
from peerd.xds.core.messages import parse_delta_request
from peerd.xds.core.protobuf import decode_frame, numbered_field, read_map_entry

HELLO = Hello("east", "one", segment="blue", software="1.0")


def resource(name, version):
    return numbered_field(2, numbered_field(1, version.encode()) + numbered_field(3, name.encode()))


def response(type_url, *frames):
    return b"".join(
        [
            numbered_field(1, b"epoch/7"),
            *frames,
            numbered_field(4, type_url.encode()),
            numbered_field(5, b"n"),
        ]
    )


def complete(versions):
    return encode_sync(Sync(SyncState.COMPLETE, digest(versions.items())))


def settle(session, message):
    return session.settle(run_to_end(session.receive(message)), {})


def introduced():
    session = PeerSession(HELLO, "istio-system", ResumeState())
    session.open()
    settle(session, response(PEER_INFO, resource("self", "v"), complete({"self": "v"})))
    return session


def test_the_first_request_is_for_peer_info_with_the_node_and_nothing_else_goes():
    session = PeerSession(HELLO, "istio-system", ResumeState())
    (first,) = map(parse_delta_request, session.open())
    assert (first.type_url, first.subscribe) == (PEER_INFO, ("*",))
    assert first.node.id == "peerd~0.0.0.0~one.istio-system~east"
    assert first.node.metadata == {}
    shown = node_of(HELLO, first.node)
    assert (shown.id, shown.cluster) == (first.node.id, "east")
    assert shown.metadata == {"CLUSTER_ID": "east", "NAMESPACE": "istio-system", "ISTIO_VERSION": "1.0"}


def test_the_other_types_are_asked_for_once_peer_info_is_in_sync():
    session = PeerSession(HELLO, "istio-system", ResumeState("L", {FEDERATED_SERVICE: {"a/b": "v1"}}))
    session.open()
    settled = settle(session, response(PEER_INFO, resource("self", "v"), complete({"self": "v"})))
    ack, *rest = map(parse_delta_request, settled.requests)
    assert (ack.type_url, ack.nonce) == (PEER_INFO, "n")
    assert [request.type_url for request in rest] == [FEDERATED_SERVICE, SEGMENT, ADDRESS]
    assert [request.node for request in rest] == [None] * 3
    assert dict(map(read_map_entry, rest[0].versions)) == {"@digest": f"L/{digest([('a/b', 'v1')])}"}
    assert not session.in_sync


@pytest.mark.parametrize("changed", [{}, {"a/0": "new"}])
def test_many_versions_are_prepared_in_steps_and_give_the_same_digest(changed):
    held = {f"a/{number}": "v1" for number in range(9_000)}
    session = PeerSession(HELLO, "istio-system", ResumeState("L", {FEDERATED_SERVICE: held}))
    assert len(list(session.prepare())) == 4
    session.open()
    settled = settle(session, response(PEER_INFO, resource("self", "v"), complete({"self": "v"})))
    offered = parse_delta_request(settled.requests[1]).versions
    assert dict(map(read_map_entry, offered)) == {"@digest": f"L/{digest(held.items())}"}
    frames = [resource(name, version) for name, version in changed.items()]
    assert settle(session, response(FEDERATED_SERVICE, *frames, complete(held | changed))).synced


def test_in_sync_means_every_type():
    session = introduced()
    for type_url in (FEDERATED_SERVICE, SEGMENT, ADDRESS):
        assert not session.in_sync
        settle(session, response(type_url, complete({})))
    assert session.in_sync
    assert session.epoch == "epoch"


def test_a_server_that_does_not_know_a_type_exports_none_of_it():
    held = ResumeState("L", {ADDRESS: {"east//Pod/a/b": "v"}, FEDERATED_SERVICE: {"a/b": "v1"}})
    session = PeerSession(HELLO, "istio-system", held)
    session.open()
    settle(session, response(PEER_INFO, resource("self", "v"), complete({"self": "v"})))
    for type_url, swept in ((SEGMENT, ()), (ADDRESS, ("east//Pod/a/b",))):
        settled = settle(session, response(type_url))
        assert (settled.synced, settled.swept) == (True, swept)
        assert not settle(session, response(type_url)).synced, "a second empty response is not a new sync"
    assert not session.in_sync
    settle(session, response(FEDERATED_SERVICE, complete({"a/b": "v1"})))
    assert session.in_sync


def test_only_a_first_empty_answer_means_that_a_type_is_unknown():
    session = introduced()
    assert not settle(session, response(FEDERATED_SERVICE)).synced
    assert not settle(session, response(ADDRESS, resource("a", "1"))).synced
    assert not settle(session, response(ADDRESS)).synced


def test_a_later_peer_info_does_not_ask_for_everything_again():
    session = introduced()
    settled = settle(session, response(PEER_INFO, resource("self", "v2")))
    assert len(settled.requests) == 1


@pytest.mark.parametrize("type_url", [FEDERATED_SERVICE, "", "x" * 10_000])
def test_a_type_that_was_not_requested_ends_the_stream_with_a_short_error(type_url):
    session = PeerSession(HELLO, "istio-system", ResumeState())
    session.open()
    with pytest.raises(PeerProtocolError, match="not requested") as raised:
        run_to_end(session.receive(response(type_url)))
    assert len(str(raised.value)) < 200


def test_invalid_bytes_end_the_stream():
    with pytest.raises(PeerProtocolError, match="not a DeltaDiscoveryResponse"):
        run_to_end(PeerSession(HELLO, "istio-system", ResumeState()).receive(b"\xff\xff"))


def test_bytes_are_counted_both_ways():
    session = PeerSession(HELLO, "istio-system", ResumeState())
    sent = sum(map(len, session.open()))
    message = response(PEER_INFO, resource("self", "v"), complete({"self": "v"}))
    sent += sum(map(len, settle(session, message).requests))
    assert (session.sent_bytes, session.received_bytes) == (sent, len(message))


def test_a_hello_survives_encoding_as_metadata():
    assert parse_hello(HELLO.metadata()) == HELLO
    bare = Hello("east", "one")
    assert parse_hello(bare.metadata()) == bare
    assert "peering-segment" not in bare.metadata()


def test_one_common_version_is_enough():
    assert incompatible(Hello("east", "one", versions=("1", "2"))) == ""
    assert "upgrade the older peerd" in incompatible(Hello("east", "one", versions=("2",)))


def test_the_sync_marker_is_a_resource_with_a_reserved_name():
    frame = decode_frame(encode_sync(Sync(SyncState.COMPLETE, "d")))
    assert (frame.name, frame.type_url) == ("@sync", "type.googleapis.com/peerd.peering.v1.Sync")
