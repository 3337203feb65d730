"""Exchanges proofs of succession with peers (api/peering/v1/README.md §8.8)."""

import asyncio
from collections.abc import Awaitable, Callable, Set
from contextlib import suppress
from functools import partial

import structlog
from msgspec.structs import replace

from peerd.identity.succession import Proof, ProofError
from peerd.limits import SUCCESSION_BYTES
from peerd.model.federation import RemotePeer
from peerd.model.identity import PeerRefusedError, parse_spiffe_id
from peerd.model.resource import DELTA_METHOD
from peerd.peering.access import PeerAuthorizer
from peerd.peering.core.messages import Hello
from peerd.peering.core.validation import check_certificate, expected_identity
from peerd.peering.renewals.linked_clusters import LinkedClusters
from peerd.peering.renewals.pins import Pins
from peerd.transport.base import (
    Allowance,
    Channel,
    ClientStream,
    PeerCertificate,
    StatusCode,
    Stream,
    StreamClosed,
)
from peerd.transport.log_limit import LogLimit
from peerd.transport.tls import TlsSource

log = structlog.get_logger(__name__)

SUCCESSION_METHOD = "/peerd.peering.v1.PeeringService/Succession"
_PATIENCE = 10.0  # seconds


class Exchange:
    """*own* returns our proof, if we need one. *derived* waits until a moved pin is in force."""

    def __init__(
        self,
        own: Callable[[], Awaitable[bytes]],
        pins: Pins,
        derived: Callable[[], Awaitable[None]],
        tls: TlsSource,
        revoked: Callable[[], Set[int]],
        *,
        linked: LinkedClusters | None = None,
    ) -> None:
        self.linked = linked
        self._own = own
        self._pins = pins
        self._derived = derived
        self._tls = tls
        self._revoked = revoked
        self._log_limit = LogLimit()

    async def open(self, channel: Channel, remote: RemotePeer, hello: Hello) -> ClientStream:
        """Open the data stream. Our proof goes first, because a refusal may make us avoid the peer."""
        if own := await self._own():
            await self._ask(channel, remote, hello, own)
        stream = await channel.open(DELTA_METHOD, replace(hello, has_pin=bool(remote.pin)).metadata())
        shown = stream.certificate
        if remote.pin:
            is_news = not own and shown is not None and shown.issuer_key_sha256 != remote.issuers[0]
        else:
            is_news = self._learn(remote, shown)
        if is_news:
            await self._ask(channel, remote, hello, own)
        return stream

    def _learn(self, remote: RemotePeer, shown: PeerCertificate | None) -> bool:
        """Take the CA from the handshake, because the peer may refuse us until we have admitted it."""
        if self.linked is None or shown is None:
            return False
        try:
            check_certificate(remote, shown)
        except PeerRefusedError:
            return False  # the link reports it
        return self.linked.answered(remote, shown.issuer_key_sha256)

    async def _ask(self, channel: Channel, remote: RemotePeer, hello: Hello, own: bytes) -> None:
        stream, answer = await channel.open(SUCCESSION_METHOD, hello.metadata()), None
        # A peer need not know the method. Any other fault shows on the data stream too.
        with suppress(StreamClosed, TimeoutError):
            async with asyncio.timeout(_PATIENCE):
                await stream.send(own)
                await stream.half_close()
                answer = await stream.receive()
        if answer and stream.certificate:
            await self._take(answer, stream.certificate, remote.pin.cluster if remote.pin else "", remote)

    async def answer(self, authorizer: PeerAuthorizer, stream: Stream) -> None:
        """Serve any control plane, because the one that needs this does not match its pin."""
        hello, certificate = authorizer.identify(stream)
        stream.admit(Allowance(f"issuer {certificate.issuer_key_sha256}", SUCCESSION_BYTES))
        try:
            async with asyncio.timeout(_PATIENCE):
                if message := await stream.receive():
                    await self._take(message, certificate, hello.cluster)
                await stream.send(await self._own())
        except TimeoutError:
            raise StreamClosed(StatusCode.UNAVAILABLE, f"no exchange in {_PATIENCE:g} seconds") from None

    async def _take(
        self, message: bytes, shown: PeerCertificate, pinned_as: str, link: RemotePeer | None = None
    ) -> None:
        """*link* is None if the peer has dialled us."""
        sender = expected_identity(link) if link else parse_spiffe_id(shown.uris[0])
        cluster, revoked = link.cluster if link else pinned_as, self._revoked()
        try:
            proof = Proof(message)
            # Proofs are public. One counts only from a control plane that has a good certificate of its CA.
            is_own = shown.issuer_key_sha256 == proof.current and shown.uris == (str(sender),)
            if is_own and revoked.isdisjoint(shown.serials) and cluster in {"", proof.cluster}:
                check = partial(proof.check_not_revoked, revoked=revoked, tls=self._tls.current())
                self._pins.follow(pinned_as, proof, sender, check, at_link=link is not None)
                if self.linked is not None:
                    self.linked.follow(proof, sender, check)
        except ProofError as error:
            if (more := self._log_limit.allow(str(sender))) is not None:
                log.warning("peer_succession_refused", cluster=pinned_as, reason=str(error), **more)
        await self._derived()
