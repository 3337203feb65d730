"""The messages of CreateCertificate, as ztunnel writes and reads them."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from peerd.api.istio import ca_pb2
from peerd.identity.certificate_messages import (
    decode_certificate_request,
    decode_certificate_response,
    encode_certificate_request,
    encode_certificate_response,
)
from peerd.model.identity import CertificateRequest
from peerd.model.resource import DecodeError

TEXT = st.text("a/:é本😀\0")


@given(st.builds(CertificateRequest, TEXT, st.integers(-(2**63), 2**63 - 1), TEXT, TEXT))
def test_a_request_is_read_as_it_was_written(request):
    assert decode_certificate_request(encode_certificate_request(request)) == request


def test_metadata_of_other_kinds_is_no_identity():
    message = ca_pb2.IstioCertificateRequest(csr="x")
    message.metadata["ImpersonatedIdentity"] = 7
    message.metadata["CertSigner"] = ["a"]

    assert decode_certificate_request(message.SerializeToString()) == CertificateRequest("x")


def test_a_chain_keeps_its_elements():
    """ztunnel depends on the order and the number of the elements."""
    assert decode_certificate_response(encode_certificate_response(("leaf", "middle", "roots"))) == (
        "leaf",
        "middle",
        "roots",
    )


@pytest.mark.parametrize("message", [b"\x0a", b"\xff\xff", b"\x0a\x02\xff\xff"])
def test_other_bytes_are_refused(message):
    with pytest.raises(DecodeError, match="not an IstioCertificate"):
        decode_certificate_request(message)
    with pytest.raises(DecodeError, match="not an IstioCertificate"):
        decode_certificate_response(message)
