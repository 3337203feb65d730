"""Answers those who ask peerd for a certificate although an external CA signs."""

import asyncio
from contextlib import suppress

from peerd.identity.authentication import Authenticate, allowance_of
from peerd.identity.authorisation import Authorisation, Role
from peerd.model.clock import Clock
from peerd.model.config import ServeConfig
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.identity import ExternalCaProblem
from peerd.transport.base import StatusCode, Stream, StreamClosed

_READ_SECONDS = 5.0
_REMEMBERED_SECONDS = 300.0  # a ztunnel asks again after at most 150 s


class Misdirected:
    """Refuses every request, and reports the last ztunnel and the last machine that asked.

    Other callers are not reported, because any tenant could cause such a report.
    """

    def __init__(
        self, config: ServeConfig, authenticate: Authenticate, authorisation: Authorisation, clock: Clock
    ) -> None:
        self._config = config
        self._authenticate = authenticate
        self._authorisation = authorisation
        self._clock = clock
        self._fixes = {
            Role.ZTUNNEL: f"set caAddress of ztunnel's chart (CA_ADDRESS) to {config.ca_addr}",
            Role.MACHINE: "machines need peerd's own CA; remove them, or add them to a cluster that has one",
        }
        self._asked: dict[Role, tuple[str, float]] = {}

    async def handle(self, stream: Stream) -> None:
        """Handle CREATE_CERTIFICATE_METHOD. Always raises StreamClosed."""
        caller = await self._authenticate(stream)
        if (role := self._authorisation.role(caller)) in self._fixes:
            self._asked[role] = str(caller.identity), self._clock.monotonic()
        # A gRPC client that is still sending would report an internal error instead of the refusal.
        stream.admit(allowance_of(caller, trusted=False))
        with suppress(TimeoutError):
            async with asyncio.timeout(_READ_SECONDS):
                while await stream.receive() is not None:
                    pass
        text = f"peerd signs no certificates; ask the CA at {self._config.ca_addr}"
        raise StreamClosed(StatusCode.FAILED_PRECONDITION, text)

    @property
    def diagnostics(self) -> tuple[Diagnostic, ...]:
        return tuple(
            ExternalCaProblem.WrongCaAsked(
                f"Namespace/{self._config.system_namespace}",
                "(address of the CA)",
                role.name.lower(),
                identity,
                self._fixes[role],
            )
            for role, (identity, when) in self._asked.items()
            if self._clock.monotonic() < when + _REMEMBERED_SECONDS
        )
