"""The client's side of the protocol: which resources the client says that it has."""

import pytest

from peerd.model.resource import ADDRESS, AUTHORIZATION
from peerd.xds.core.messages import (
    DeltaResponse,
    MalformedMessageError,
    UnexpectedRequestError,
    parse_delta_request,
)
from peerd.xds.core.protobuf import ReceivedResource, read_map_entry
from tests.support.fakes.delta_client import DeltaClient
from tests.support.rigs.delta import NODE


def response(*names, removed=(), version="1", nonce="n"):
    return DeltaResponse(
        ADDRESS, nonce, tuple(ReceivedResource(name, version, ADDRESS, b"") for name in names), removed
    )


def versions_of(request):
    return dict(read_map_entry(entry) for entry in parse_delta_request(request).versions)


def test_first_requests_carry_the_node_and_what_is_held_in_order():
    client = DeltaClient((ADDRESS, AUTHORIZATION), NODE, {ADDRESS: {"a": "1", "b": ""}})
    first, second = client.start()
    assert parse_delta_request(first).node == parse_delta_request(second).node == NODE
    assert (parse_delta_request(first).type_url, parse_delta_request(second).type_url) == (
        ADDRESS,
        AUTHORIZATION,
    )
    assert (versions_of(first), versions_of(second)) == ({"a": "1", "b": ""}, {})


def test_on_demand_subscribes_and_unsubscribes_the_wildcard_at_once():
    request = parse_delta_request(DeltaClient((ADDRESS,), NODE, on_demand=[ADDRESS]).start()[0])
    assert request.subscribe == request.unsubscribe == ("*",)


def test_accepted_resources_are_held_and_their_ack_says_nothing_else():
    client = DeltaClient((ADDRESS,), NODE, {ADDRESS: {"gone": "1"}})
    client.start()
    ack = parse_delta_request(client.accept(response("a", removed=("gone", "never-held"))))
    assert (ack.nonce, ack.error, ack.node, ack.subscribe, ack.versions) == ("n", None, None, (), ())
    assert client.versions(ADDRESS) == {"a": "1"}
    assert client.ready(ADDRESS)


def test_a_rejection_is_partial_and_its_names_are_not_held():
    """Like ztunnel, the client still applies the rest of the response (wire-contract §1.4)."""
    client = DeltaClient((ADDRESS,), NODE, {ADDRESS: {"bad": "0", "gone": "0"}})
    client.start()
    nack = parse_delta_request(client.reject(response("good", "bad", removed=("gone",)), {"bad": "why"}))
    assert (nack.nonce, nack.error) == ("n", "bad: why")
    assert client.versions(ADDRESS) == {"good": "1"}
    assert client.answered(ADDRESS)
    assert not client.ready(ADDRESS), "ztunnel is not ready on a NACK"


def test_a_new_stream_resets_readiness_but_not_versions():
    client = DeltaClient((ADDRESS,), NODE)
    client.start()
    client.accept(response("a"))
    (again,) = client.start()
    assert not client.answered(ADDRESS)
    assert versions_of(again) == {"a": "1"}


def test_unsubscribed_names_are_not_held():
    client = DeltaClient((ADDRESS,), NODE, {ADDRESS: {"a": "1"}})
    assert parse_delta_request(client.unsubscribe(ADDRESS, ["a"])).unsubscribe == ("a",)
    assert client.versions(ADDRESS) == {}


def test_a_type_that_was_not_asked_for_is_not_accepted_but_may_be_acknowledged():
    client = DeltaClient((AUTHORIZATION,), NODE)
    with pytest.raises(UnexpectedRequestError):
        client.accept(response("a"))
    assert parse_delta_request(client.acknowledge(response("a"))).nonce == "n"


def test_bytes_that_are_no_response_are_malformed():
    with pytest.raises(MalformedMessageError):
        DeltaClient((ADDRESS,), NODE).receive(b"\xff\xff")
