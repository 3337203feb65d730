"""Dial an HTTP/2 server once with mutual TLS. If the attempt fails, report which step failed.

`peerd check` and the probes take the same steps, so they agree on whether a far end accepts us.
"""

import asyncio
import os
import socket
import ssl
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from enum import StrEnum

from peerd.transport.base import PeerCertificate
from peerd.transport.http2_frames import HEAD, PREFACE, SETTINGS, frame
from peerd.transport.pipes import HboneError, Pipe, SocketPipe, TlsPipe
from peerd.transport.relay import Relay
from peerd.transport.tls import (
    NO_TRUSTED_ROOT,
    TlsError,
    TlsMaterial,
    has_spiffe_id,
    is_alert,
    refusal,
    shared_client_context,
    untrusted_chain,
)

SECONDS = 5.0
"""How long one step may take."""

# RFC 9113 §3.4: the client's preface and its SETTINGS frame, which may be empty.
_PREFACE = PREFACE + frame(SETTINGS, 0, 0)


class DialStep(StrEnum):
    """The steps, in their order."""

    NAME = "name"  # the host name resolves
    TCP = "tcp"  # something accepts a connection
    TLS = "tls"  # the server has a certificate that we trust
    IDENTITY = "identity"  # the certificate names the expected identity
    ANSWER = "answer"  # the server accepts our certificate, and speaks HTTP/2


class Cause(StrEnum):
    """Why a step failed."""

    OTHER = "other"
    REFUSED = "refused"  # nothing listens on the port
    TIMEOUT = "timeout"
    WRONG_SERVER = "wrong-server"  # it is not from a mesh, or speaks another protocol
    EXPIRED = "expired"  # its certificate has ended, or is not valid yet
    UNKNOWN_ROOT = "unknown-root"
    BAD_CERTIFICATE = "bad-certificate"
    OUR_ROOT_UNKNOWN = "our-root-unknown"
    OURS_EXPIRED = "ours-expired"
    OURS_REVOKED = "ours-revoked"


# OpenSSL's names of alerts, and its numbers of refused certificates.
_ALERTS = {
    "TLSV1_ALERT_UNKNOWN_CA": Cause.OUR_ROOT_UNKNOWN,
    "SSLV3_ALERT_CERTIFICATE_EXPIRED": Cause.OURS_EXPIRED,
    "SSLV3_ALERT_CERTIFICATE_REVOKED": Cause.OURS_REVOKED,
}
OURS_NOT_VALID = frozenset(_ALERTS.values())
"""The far end has refused our chain of certificates, whichever identity it names."""
_VERIFY_CODES = {9: Cause.EXPIRED, 10: Cause.EXPIRED} | dict.fromkeys(NO_TRUSTED_ROOT, Cause.UNKNOWN_ROOT)


class DialError(Exception):
    """The dial failed at `step`; the text says why."""

    def __init__(self, step: DialStep, reason: str, cause: Cause = Cause.OTHER) -> None:
        super().__init__(reason)
        self.step, self.cause = step, cause


async def dial(
    ip: str,
    port: int,
    material: TlsMaterial,
    check: Callable[[PeerCertificate], str],
    relay: Relay | None = None,
) -> None:
    """Connect to an IP address, get one answer, and hang up.

    *check* returns an empty string if the certificate belongs to the expected server. Otherwise it returns
    the reason for refusing the certificate.

    Raises DialError: a step failed.
    """
    tls = await connect(ip, port, material, relay, SECONDS)
    try:
        with _step(DialStep.IDENTITY):
            problem = check(tls.certificate())
        if problem:
            raise DialError(DialStep.IDENTITY, problem)
        await greet(tls, SECONDS)
    finally:
        tls.abort()


async def connect(
    host: str, port: int, material: TlsMaterial, relay: Relay | None = None, seconds: float | None = None
) -> TlsPipe:
    """Return a connection with mutual TLS. Raises DialError.

    Each step may take *seconds*. Probes give none, because they count only the time in which peerd runs.
    """
    with _step(DialStep.TCP):
        async with asyncio.timeout(seconds):
            if relay is not None and (relayed := await relay.open(host, port)):
                pipe = SocketPipe(*await asyncio.open_connection(sock=relayed))
            else:
                pipe = SocketPipe(*await asyncio.open_connection(host, port))
    try:
        return await start_tls(pipe, material, seconds, (host, port))
    except BaseException:
        pipe.abort()
        raise


async def start_tls(
    pipe: Pipe, material: TlsMaterial, seconds: float | None = None, address: tuple[str, int] | None = None
) -> TlsPipe:
    """Start TLS on a connection.

    Raises DialError. To name a root that we do not trust, it connects to *address* once more.
    """
    with _step(DialStep.TLS):
        tls = TlsPipe(pipe, shared_client_context(material), material, server=False)
        try:
            async with asyncio.timeout(seconds):
                await tls.handshake()
        except HboneError as error:
            if isinstance(error.__cause__, ssl.SSLCertVerificationError):
                raise await _not_trusted(error.__cause__, material, address) from None
            if isinstance(error.__cause__, TlsError):
                raise DialError(DialStep.IDENTITY, str(error.__cause__)) from None
            raise
    return tls


async def greet(tls: TlsPipe, seconds: float | None = None) -> None:
    """Wait for the server's first frame of HTTP/2. Raises DialError.

    Under TLS 1.3, the client's handshake ends before the server has seen its certificate. So only this
    frame shows that the server accepts it.
    """
    head = b""
    with _step(DialStep.ANSWER):
        async with asyncio.timeout(seconds):
            await tls.write(_PREFACE)
            while len(head) < HEAD.size:
                if not (data := await tls.read()):
                    raise EOFError
                head += data
    if head[3] != SETTINGS:
        raise DialError(DialStep.ANSWER, "it does not speak HTTP/2", Cause.WRONG_SERVER)


async def _not_trusted(
    error: ssl.SSLCertVerificationError, material: TlsMaterial, address: tuple[str, int] | None
) -> DialError:
    chain = await untrusted_chain(error, *address, material) if address else ()
    cause = _VERIFY_CODES.get(error.verify_code, Cause.BAD_CERTIFICATE)
    if chain and not has_spiffe_id(chain[0]):
        cause = Cause.WRONG_SERVER
    return DialError(DialStep.TLS, f"its certificate is refused: {refusal(error, material, chain)}", cause)


@contextmanager
def _step(step: DialStep) -> Iterator[None]:
    try:
        yield
    except HboneError as error:
        raise DialError(step, *_reason(step, error.__cause__ or error)) from None
    except (OSError, EOFError, TlsError) as error:
        raise DialError(step, *_reason(step, error)) from None


def _reason(step: DialStep, error: BaseException) -> tuple[str, Cause]:
    if isinstance(error, TimeoutError):
        return f"no answer within {SECONDS:.0f} s", Cause.TIMEOUT
    if isinstance(error, ssl.SSLError):
        reason = (error.reason or str(error)).lower().replace("_", " ")
        if step is not DialStep.ANSWER:
            cause = Cause.OTHER if isinstance(error, ssl.SSLEOFError) else Cause.WRONG_SERVER
            return f"TLS handshake failed: {reason}", cause
        text = "it refuses our certificate" if is_alert(error) else "the TLS connection broke"
        return f"{text} ({reason})", _ALERTS.get(error.reason, Cause.OTHER)
    if step is DialStep.ANSWER and isinstance(error, (EOFError, ConnectionError, HboneError)):
        # Many servers send no alert before they hang up.
        text = "it ended the connection after the TLS handshake: it refuses our certificate, or is stopping"
        return text, Cause.OTHER
    return _text(error), Cause.REFUSED if isinstance(error, ConnectionRefusedError) else Cause.OTHER


def _text(error: BaseException) -> str:
    if isinstance(error, socket.gaierror):  # the error numbers of gaierror are not errno values
        return f"cannot be resolved: {error.strerror}"
    number = error.errno if isinstance(error, OSError) else None
    return os.strerror(number) if number else str(error) or type(error).__name__
