"""What probes need from the network. handshakes.py has the real implementation."""

from collections.abc import Sequence
from typing import NamedTuple, Protocol

TUNNEL_REFUSED = "the gateway answers with status"
"""The start of the message for a refused tunnel. Lost packets cannot cause that failure."""


class ProbeError(Exception):
    """There was no answer, or one end has refused the other. The error message gives the reason."""


class GatewayError(Exception):
    """A connection to a gateway has failed or ended. That says nothing about the workloads behind it."""


class SynCount(NamedTuple):
    """What became of some TCP connections that began at the same moment."""

    sent: int
    lost: int  # so many lost their first SYN, or its answer
    round_trip: float | None  # the shortest, in seconds; None if none was accepted


class GatewayConnection(Protocol):
    """A connection to a gateway. Call either `handshake` exactly once, or `ping` and at last `close`."""

    @property
    def is_new(self) -> bool:
        """Whether it was opened for this probe."""

    async def handshake(self, authority: str) -> tuple[str, ...]:
        """Return the URI SANs of a workload of `host:port`. Raises ProbeError or GatewayError."""

    async def ping(self) -> bool:
        """Return True when the gateway answers an HTTP/2 ping, or False when the connection ends."""

    def close(self) -> None:
        """Drop the connection."""


class Probe(Protocol):
    """Asks who answers at an IP address and port."""

    async def handshake(
        self, ip: str, port: int, *, is_workload: bool = False, issuers: Sequence[str] = ()
    ) -> tuple[str, ...]:
        """Return the URI SANs of a gateway or a workload, once it has accepted us. Raises ProbeError.

        If there are *issuers*, its certificate must come from one of these CAs.
        """

    async def partial_handshake(self, ip: str, port: int) -> None:
        """Hang up at the first byte of the answer. That saves all cryptography. Raises ProbeError."""

    async def knock(self, ip: str, port: int) -> None:
        """Return when TCP has any answer, even a refusal, or at once if that cannot be seen."""

    async def count_syns(self, ip: str, port: int, connections: int) -> SynCount:
        """Open bare TCP connections, never through the local hop, and count them after a second."""

    async def enter(self, ip: str, port: int, identity: str, *, new: bool) -> GatewayConnection:
        """Connect to a gateway. Without *new*, an earlier connection will do. Raises GatewayError."""

    def close(self) -> None:
        """Close the connections that were kept."""


def identity_problem(uris: Sequence[str], expected: Sequence[str]) -> str:
    """Return why ztunnels would refuse a certificate with these *uris*, or the empty string."""
    if not expected or any(each in expected for each in uris):
        return ""
    return f"its certificate names {', '.join(uris) or 'no identity'}, not {expected[0]}"
