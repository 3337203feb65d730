"""Get a certificate: make a key locally, and send a CSR to a CA (wire-contract §5.4)."""

import asyncio
import os
import time
from collections.abc import Callable
from dataclasses import dataclass, field, replace

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.serialization import Encoding

from peerd.files import read_file, read_token
from peerd.identity import pem, x509_builder
from peerd.identity.certificate_messages import decode_certificate_response, encode_certificate_request
from peerd.limits import CA_FILE_BYTES
from peerd.model.clock import Clock
from peerd.model.identity import CertificateRequest, SpiffeId
from peerd.model.record import Record
from peerd.model.resource import CREATE_CERTIFICATE_METHOD, DecodeError
from peerd.transport.base import Channel, StreamClosed
from peerd.transport.named_channel import NamedChannel
from peerd.transport.tls import uris_of
lazy from peerd.transport.grpcaio import GrpcChannel  # 16 MiB that only a proxy needs

_VALIDITY_SECONDS = 86_400
_ANSWER_SECONDS = 60.0  # a CA may have to ask another one, such as Vault
_SHORTEST_USE = 5.0  # seconds until the next request, even if the certificate ends earlier
_PROXY_VARIABLES = ("grpc_proxy", "https_proxy", "http_proxy")  # those that grpcio reads


class CertificateError(Exception):
    """The CA gave no certificate, or a wrong one. The message gives the reason and the fix."""


@dataclass(frozen=True, slots=True)
class Identity:
    """A certificate chain, its key and its roots, all as PEM. Times are Unix seconds."""

    chain: str
    key: str = field(repr=False)
    roots: str
    not_before: float
    not_after: float
    received: float = 0.0
    """0 for a certificate that was read from a file."""

    @property
    def renew_at(self) -> float:
        """Count from the arrival, because a CA may set `not_before` an hour into the past."""
        start = max(self.not_before, self.received)
        return max((start + self.not_after) / 2, self.received + _SHORTEST_USE)

    @property
    def came_half_used(self) -> bool:
        """Whether a ztunnel would renew such a certificate at once. It counts from `not_before`."""
        return self.received >= (self.not_before + self.not_after) / 2


class Applicant(Record, frozen=True):
    """The requester of a certificate, and the address of its CA."""

    identity: SpiffeId
    ca: str
    """`host:port` of the CA."""
    roots_file: str
    """The file with the roots that verify the CA's server certificate."""
    token_file: str
    cluster_id: str
    ca_server_name: str = ""
    """The host name in the CA's server certificate, if it differs from the host in `ca`."""


Ask = Callable[[Applicant], Channel]
"""Opens a connection to the CA, and verifies the CA's server certificate against `roots_file`."""


async def request(applicant: Applicant, ask: Ask, clock: Clock = time) -> Identity:
    """Make a key, and get a certificate for the applicant's identity.

    Raises CertificateError if a file cannot be read. It is also raised if the CA refuses, does not answer, or
    issues a certificate for the wrong identity.
    """
    key = pem.new_key()
    csr = (
        x509.CertificateSigningRequestBuilder()
        .subject_name(x509.Name([]))
        .add_extension(
            x509.SubjectAlternativeName([x509_builder.uri_san(str(applicant.identity))]), critical=True
        )
        .sign(key, hashes.SHA256())
    )
    message = encode_certificate_request(
        CertificateRequest(csr.public_bytes(Encoding.PEM).decode(), _VALIDITY_SECONDS)
    )
    answer = await _call(applicant, ask, message)
    try:
        chain = decode_certificate_response(answer)
    except DecodeError as error:
        raise CertificateError(f"{applicant.ca} answers without a certificate: {error}") from error
    if len(chain) < 2:
        raise CertificateError(f"{applicant.ca} sent {len(chain)} PEM texts, not a certificate and its roots")
    identity = read_identity("".join(chain[:-1]), pem.write_key(key).decode(), chain[-1], applicant)
    return replace(identity, received=clock.time())


def read_identity(chain: str, key: str, roots: str, applicant: Applicant) -> Identity:
    """Return the certificate as an Identity, after checking that it is the applicant's.

    Raises CertificateError: the certificate is unreadable, or has the wrong identity or key.
    """
    try:
        certificate = pem.read_certificates(chain.encode())[0]
        has_roots = bool(pem.read_certificates(roots.encode()))
        matching = pem.spki(certificate) == pem.spki(pem.read_key(key.encode()))
        uris = uris_of(certificate)
    except (ValueError, IndexError) as error:
        raise CertificateError(f"the certificate cannot be read: {error}") from error
    if not has_roots:
        raise CertificateError("the certificate came without roots")
    if not matching:
        raise CertificateError("the certificate is for another key than the one that was made here")
    if uris != (str(applicant.identity),):
        raise CertificateError(
            f"the certificate names {', '.join(uris) or 'nobody'}, not {applicant.identity}; give the CA that"
            " trust domain, and run the Pod under that account (a Gateway names it in the annotation"
            " gateway.istio.io/service-account)"
        )
    return Identity(
        chain=chain,
        key=key,
        roots=roots,
        not_before=certificate.not_valid_before_utc.timestamp(),
        not_after=certificate.not_valid_after_utc.timestamp(),
    )


async def _call(applicant: Applicant, ask: Ask, message: bytes) -> bytes:
    try:
        token = read_token(applicant.token_file)
        channel = ask(applicant)
    except (OSError, ValueError) as error:
        raise CertificateError(f"the token or the roots cannot be read: {error}") from error
    try:
        async with asyncio.timeout(_ANSWER_SECONDS):
            stream = await channel.open(
                CREATE_CERTIFICATE_METHOD,
                {"authorization": f"Bearer {token}", "clusterid": applicant.cluster_id},
            )
            await stream.send(message)
            await stream.half_close()
            answer = await stream.receive()
    except TimeoutError:
        raise CertificateError(f"the CA at {applicant.ca} did not answer in {_ANSWER_SECONDS:g} s") from None
    except StreamClosed as closed:
        raise CertificateError(f"the CA at {applicant.ca} gives no certificate: {closed}") from closed
    finally:
        await channel.close()
    if answer is None:
        raise CertificateError(f"the CA at {applicant.ca} ended the call without an answer")
    return answer


def ask_over_grpc(applicant: Applicant) -> Channel:
    """Implement `Ask` with a gRPC connection. Raises OSError if the roots file cannot be read."""
    roots, name = applicant.roots_file, applicant.ca_server_name
    if not any(map(os.environ.get, _PROXY_VARIABLES)):
        return NamedChannel(applicant.ca, roots_file=roots, server_name=name)
    return GrpcChannel(applicant.ca, roots=read_file(roots, CA_FILE_BYTES), server_name=name)
