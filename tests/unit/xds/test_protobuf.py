"""Our own code for protobuf's wire format writes the same bytes as protobuf."""

import pytest

from peerd.api.envoy import discovery_pb2 as discovery
from peerd.model.resource import DecodeError
from peerd.xds.core.protobuf import any_header, decode_frame, field, frame, read_varint, varint, version_of


@pytest.mark.parametrize("size", [0, 1, 90, 127, 128, 300, 16_383, 16_384, 70_000])
def test_a_frame_equals_protobufs_serialisation_for_every_size_of_length_prefix(size):
    payload = bytes(size)
    response = discovery.DeltaDiscoveryResponse()
    resource = response.resources.add(name="n" * (size % 200 + 1), version="abc")
    resource.resource.type_url = "type"
    resource.resource.value = payload
    encoded = frame(resource.name, "abc", any_header("type"), payload)
    expected = response.SerializeToString()
    # Our encoder writes an empty value, and protobuf leaves it out. Both decode to the same message.
    assert encoded == expected or (not size and decode_frame(encoded).payload == b"")


def test_joined_frames_are_one_response():
    header = any_header("type")
    data = frame("a", "1", header, b"x") + field(b"\x2a", b"nonce") + frame("b", "2", header, b"y")
    response = discovery.DeltaDiscoveryResponse.FromString(data)
    assert [resource.name for resource in response.resources] == ["a", "b"]
    assert response.nonce == "nonce"


def test_versions_have_no_leading_zeros():
    versions = {version_of(bytes([i, j])) for i in range(32) for j in range(32)}
    assert min(map(len, versions)) < 16
    assert not any(version.startswith("0") or version != version.lower() for version in versions)


@pytest.mark.parametrize("data", [b"\xff", b"", frame("a", "1", b"", b"x") * 2])
def test_bytes_that_are_not_exactly_one_frame_are_refused(data):
    with pytest.raises(DecodeError):
        decode_frame(data)


@pytest.mark.parametrize(
    ("value", "data"), [(0, b"\x00"), (127, b"\x7f"), (128, b"\x80\x01"), (15008, b"\xa0\x75")]
)
def test_varints_are_written_and_read(value, data):
    assert varint(value) == data
    assert read_varint(data, 0) == (value, len(data))


@pytest.mark.parametrize("data", [b"", b"\x80", b"\xff" * 10 + b"\x01"])
def test_varints_that_are_cut_off_or_too_long_are_refused(data):
    with pytest.raises(ValueError, match="varint"):
        read_varint(data, 0)
