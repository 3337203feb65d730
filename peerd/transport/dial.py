"""Dial an HTTP/2 server once with mutual TLS. If the attempt fails, report which step failed."""

import asyncio
import os
import socket
import ssl
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager
from enum import StrEnum

from peerd.transport.base import PeerCertificate
from peerd.transport.relay import Relay
from peerd.transport.tls import (
    NO_TRUSTED_ROOT,
    TlsError,
    TlsMaterial,
    has_spiffe_id,
    is_alert,
    peer_certificate,
    refusal,
    shared_client_context,
    untrusted_chain,
)

SECONDS = 5.0
"""How long one step may take."""

_FRAME_HEAD = 9
_SETTINGS = 4
# RFC 9113 §3.4: the client's preface and its SETTINGS frame, which may be empty.
_PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes((0, 0, 0, _SETTINGS, 0, 0, 0, 0, 0))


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
    async with connected(ip, port, material, relay, SECONDS) as (reader, writer):
        with _step(DialStep.IDENTITY):
            problem = check(peer_certificate(writer.get_extra_info("ssl_object"), material))
        if problem:
            raise DialError(DialStep.IDENTITY, problem)
        # Under TLS 1.3 the client learns only in this step whether the server refuses its certificate.
        with _step(DialStep.ANSWER):
            async with asyncio.timeout(SECONDS):
                writer.write(_PREFACE)
                head = await reader.readexactly(_FRAME_HEAD)
        if head[3] != _SETTINGS:
            raise DialError(DialStep.ANSWER, "it does not speak HTTP/2", Cause.WRONG_SERVER)


@asynccontextmanager
async def connected(
    host: str, port: int, material: TlsMaterial, relay: Relay | None = None, seconds: float | None = None
) -> AsyncIterator[tuple[asyncio.StreamReader, asyncio.StreamWriter]]:
    """Yield a connection with mutual TLS, and abort it when the block ends. Raises DialError."""
    reader, writer = await connect(host, port, material, relay, seconds)
    try:
        yield reader, writer
    finally:
        writer.transport.abort()


async def connect(
    host: str, port: int, material: TlsMaterial, relay: Relay | None = None, seconds: float | None = None
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Return a connection with mutual TLS. Raises DialError.

    Each step may take *seconds*. Probes give none, because they count only the time in which peerd runs.
    """
    with _step(DialStep.TCP):
        async with asyncio.timeout(seconds):
            if relay is not None and (relayed := await relay.open(host, port)):
                reader, writer = await asyncio.open_connection(sock=relayed)
            else:
                reader, writer = await asyncio.open_connection(host, port)
    try:
        await _start_tls(writer, host, port, material, seconds)
    except BaseException:
        writer.transport.abort()
        raise
    return reader, writer


async def _start_tls(
    writer: asyncio.StreamWriter, ip: str, port: int, material: TlsMaterial, seconds: float | None
) -> None:
    try:
        with _step(DialStep.TLS):
            async with asyncio.timeout(seconds):
                await writer.start_tls(shared_client_context(material))
    except DialError as error:
        if not isinstance(error.__cause__, ssl.SSLCertVerificationError):
            raise
        chain = await untrusted_chain(error.__cause__, ip, port, material)
        reason = refusal(error.__cause__, material, chain)
        cause = _VERIFY_CODES.get(error.__cause__.verify_code, Cause.BAD_CERTIFICATE)
        if chain and not has_spiffe_id(chain[0]):
            cause = Cause.WRONG_SERVER
        raise DialError(DialStep.TLS, f"its certificate is refused: {reason}", cause) from error


@contextmanager
def _step(step: DialStep) -> Iterator[None]:
    try:
        yield
    except TimeoutError:
        raise DialError(step, f"no answer within {SECONDS:.0f} s", Cause.TIMEOUT) from None
    except ssl.SSLError as error:
        reason = (error.reason or str(error)).lower().replace("_", " ")
        if step is not DialStep.ANSWER:
            cause = Cause.OTHER if isinstance(error, ssl.SSLEOFError) else Cause.WRONG_SERVER
            raise DialError(step, f"TLS handshake failed: {reason}", cause) from error
        text = "it refuses our certificate" if is_alert(error) else "the TLS connection broke"
        raise DialError(step, f"{text} ({reason})", _ALERTS.get(error.reason, Cause.OTHER)) from error
    except ConnectionRefusedError as error:
        raise DialError(step, _text(error), Cause.REFUSED) from error
    except (EOFError, ConnectionError) as error:
        if step is not DialStep.ANSWER:
            raise DialError(step, _text(error)) from error
        # Many servers send no alert before they hang up.
        text = "it ended the connection after the TLS handshake: it refuses our certificate, or is stopping"
        raise DialError(step, text) from error
    except (OSError, TlsError) as error:
        raise DialError(step, _text(error)) from error


def _text(error: Exception) -> str:
    if isinstance(error, socket.gaierror):  # the error numbers of gaierror are not errno values
        return f"cannot be resolved: {error.strerror}"
    if isinstance(error, ConnectionError) and not error.args:  # asyncio's error for the end of the stream
        return "the connection ended before a certificate was shown"
    number = error.errno if isinstance(error, OSError) else None
    return os.strerror(number) if number else str(error) or type(error).__name__
