"""Messages of the CreateCertificate call (wire-contract §5.4)."""

from collections.abc import Sequence

from google.protobuf.message import DecodeError as ProtobufDecodeError

from peerd.api.istio import ca_pb2 as pb
from peerd.model.identity import CertificateRequest
from peerd.model.resource import DecodeError

_IMPERSONATED = "ImpersonatedIdentity"
_SIGNER = "CertSigner"


def decode_certificate_request(message: bytes) -> CertificateRequest:
    """Decode a request for a certificate. Raises DecodeError if *message* is invalid."""
    try:
        request = pb.IstioCertificateRequest.FromString(message)
    except ProtobufDecodeError as error:
        raise DecodeError(f"not an IstioCertificateRequest: {error}") from None
    return CertificateRequest(
        request.csr,
        request.validity_duration,
        request.metadata.fields[_IMPERSONATED].string_value,
        request.metadata.fields[_SIGNER].string_value,
    )


def encode_certificate_request(request: CertificateRequest) -> bytes:
    message = pb.IstioCertificateRequest(csr=request.csr, validity_duration=request.validity_seconds)
    if request.impersonated:
        message.metadata[_IMPERSONATED] = request.impersonated
    if request.signer:
        message.metadata[_SIGNER] = request.signer
    return message.SerializeToString()


def encode_certificate_response(chain: Sequence[str]) -> bytes:
    """Encode an IstioCertificateResponse: the leaf, each intermediate, then all roots in one text."""
    return pb.IstioCertificateResponse(cert_chain=chain).SerializeToString()


def decode_certificate_response(message: bytes) -> tuple[str, ...]:
    """Decode a response's chain of certificates. Raises DecodeError if *message* is invalid."""
    try:
        return tuple(pb.IstioCertificateResponse.FromString(message).cert_chain)
    except ProtobufDecodeError as error:
        raise DecodeError(f"not an IstioCertificateResponse: {error}") from None
