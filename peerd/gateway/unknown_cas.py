"""Decides about the calls that a gateway holds, because their CA may be a peer's new one (D14).

A cluster's CA signs for workloads before that cluster's peerd has noticed the change. So we tell our peers of
the CA. The one that owns it proves the renewal, and the calls go on. Nothing is admitted without that proof.
The local hop and the addresses for subsets ask at `OWN_METHOD`, and wait for our own new CA in the same way.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress

from peerd.identity.authentication import Authenticate
from peerd.limits import HELD_CALLS, UNKNOWN_CA_S, UNKNOWN_CAS, hit
from peerd.model import forms
from peerd.model.audience import Audience
from peerd.model.retry import TokenBucket
from peerd.transport.base import Allowance, Stream

METHOD, ISSUER_HEADER, AUTHORITY_HEADER = "/peerd.Gateway/UnknownCa", "x-peerd-issuer", "x-peerd-authority"
OWN_METHOD = "/peerd.Gateway/UnknownOwnCa"
ADMITTED = "admitted"

_REMEMBERED = 1_000  # CAs; one that is forgotten costs one more wait


class UnknownCas:
    """*chosen* returns who may call an authority, if `export-to` restricts it."""

    def __init__(self, authenticate: Authenticate, chosen: Callable[[str], Audience | None]) -> None:
        self._authenticate = authenticate
        self._chosen = chosen
        self._admitted: frozenset[str] | None = None
        self._deadlines: dict[str, float] = {}  # until when the calls of each CA wait
        self._questions = TokenBucket(UNKNOWN_CAS.value / 60, UNKNOWN_CAS.value, 0.0)
        self._changed = asyncio.Event()
        self._held = 0
        self.ask_peers: Callable[[str], None] = lambda _issuer: None

    def set_admitted(self, admitted: Audience | None) -> None:
        """Note who may call. A CA that loses its right, as by `unlink`, is refused without a wait."""
        before, self._admitted = self._admitted, None if admitted is None else frozenset(admitted.issuers)
        if before is not None and self._admitted is not None:
            for issuer in before - self._admitted:
                self._remember(issuer, 0.0)
        self._changed.set()
        self._changed = asyncio.Event()

    async def answer(self, stream: Stream) -> None:
        """Answer ask_peerd.lua, as soon as the CA is known or its time is over."""
        await self._authenticate(stream)
        stream.admit(Allowance("gateways", trusted=True))
        issuer = stream.metadata.get(ISSUER_HEADER, "")
        if not self._is_admitted(issuer) and forms.fits(forms.SHA256, issuer):
            await self._wait_for(issuer)
        chosen = self._chosen(stream.metadata.get(AUTHORITY_HEADER, ""))
        if self._is_admitted(issuer) and (chosen is None or issuer in chosen.issuers):
            await stream.send(ADMITTED.encode())

    async def _wait_for(self, issuer: str) -> None:
        now = asyncio.get_running_loop().time()
        if issuer not in self._deadlines:
            if self._questions.wait(now):
                hit(UNKNOWN_CAS)
                return
            self._questions.take(now)
            self._remember(issuer, now + UNKNOWN_CA_S.value)
            self.ask_peers(issuer)
        if self._held >= HELD_CALLS.value:
            hit(HELD_CALLS)
            return
        self._held += 1
        try:
            with suppress(TimeoutError):
                async with asyncio.timeout_at(self._deadlines[issuer]):
                    while not self._is_admitted(issuer):
                        await self._changed.wait()
        finally:
            self._held -= 1

    def _is_admitted(self, issuer: str) -> bool:
        return self._admitted is None or issuer in self._admitted

    def _remember(self, issuer: str, deadline: float) -> None:
        self._deadlines[issuer] = deadline
        if len(self._deadlines) > _REMEMBERED:
            del self._deadlines[next(iter(self._deadlines))]
