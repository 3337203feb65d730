"""Requests that are too large or cannot be decoded are refused."""

import pytest

from peerd.api.envoy import discovery_pb2 as discovery
from peerd.limits import NAMES_PER_STREAM, NODE_METADATA_BYTES, REFUSAL_TEXT, hits
from peerd.model.resource import ADDRESS
from peerd.xds.core.messages import (
    LimitExceededError,
    Node,
    ProtocolError,
    delta_ack,
    delta_request,
    parse_delta_request,
)
from peerd.xds.debug import parse_debug_request

ID = "ztunnel~10.0.0.1~z.istio-system~istio-system.svc.cluster.local"


@pytest.mark.parametrize("field", ["subscribe", "unsubscribe"])
def test_a_request_names_no_more_than_a_stream_may(field):
    before = hits(NAMES_PER_STREAM)
    names = [f"n{index}" for index in range(NAMES_PER_STREAM.value + 1)]
    parse_delta_request(delta_request(ADDRESS, **{field: names[1:]}))
    with pytest.raises(LimitExceededError, match="50001 names in one request"):
        parse_delta_request(delta_request(ADDRESS, **{field: names}))
    assert hits(NAMES_PER_STREAM) == before + 1


def test_the_text_of_a_refusal_is_cut_off():
    before = hits(REFUSAL_TEXT)
    text = "n: bad; " * (REFUSAL_TEXT.value // 8)
    assert parse_delta_request(delta_request(ADDRESS, nonce="n", error=text)).error == text
    assert hits(REFUSAL_TEXT) == before
    assert parse_delta_request(delta_request(ADDRESS, nonce="n", error=text + "x")).error == text
    assert hits(REFUSAL_TEXT) == before + 1


def test_the_size_of_node_metadata_is_limited():
    before = hits(NODE_METADATA_BYTES)
    much = Node(ID, "", {"LABEL": "x" * (NODE_METADATA_BYTES.value - 100)})
    assert parse_delta_request(delta_request(ADDRESS, node=much)).node == much
    more = Node(ID, "", {"LABEL": "x" * NODE_METADATA_BYTES.value})
    with pytest.raises(LimitExceededError, match=r"metadata is .* the limit is 65536"):
        parse_delta_request(delta_request(ADDRESS, node=more))
    assert hits(NODE_METADATA_BYTES) == before + 1


def test_a_plain_ack_has_the_bytes_of_a_request():
    assert delta_ack(ADDRESS, "7") == delta_request(ADDRESS, nonce="7")


@pytest.mark.parametrize("number", [float("inf"), float("-inf"), float("nan")])
def test_metadata_with_a_non_finite_number_is_refused(number):
    request = discovery.DeltaDiscoveryRequest(type_url="t")
    request.node.metadata["A"] = number
    with pytest.raises(ProtocolError):
        parse_delta_request(request.SerializeToString())


@pytest.mark.parametrize("parse", [parse_delta_request, parse_debug_request])
def test_deeply_nested_metadata_is_parsed_or_refused(parse):
    for depth in (1, 30, 50, 300, 3000):
        value = b""
        for _ in range(depth):  # a list in a list, in `google.protobuf.Value`
            value = _field(6, _field(1, value))
        node = _field(3, _field(1, _field(1, b"key") + _field(2, value)))
        try:
            parse(_field(1, node) + _field(2, b"t"))
        except ProtocolError:
            continue


def _field(number, content):
    size, rest = b"", len(content)
    while rest > 127:
        size, rest = size + bytes((rest & 127 | 128,)), rest >> 7
    return bytes((number << 3 | 2,)) + size + bytes((rest,)) + content
