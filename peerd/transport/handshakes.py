"""Decides when a new connection may start its TLS handshake (D2).

The first answer of a handshake costs us a signature, and the client nothing. So only a whole ClientHello gets
a turn, and turns have a rate. Nobody is refused because of the rate: peers behind a gateway have the same
address as a flood through that gateway, and would be refused with it. They wait in one line instead.
"""

import asyncio
from collections.abc import Callable

from peerd.limits import HANDSHAKE_RATE, HELLO_BYTES, PEER_HANDSHAKES, WAITING_CONNECTIONS, hit
from peerd.transport.fair_share import FairShare
from peerd.transport.lobby import Arrival, Lobby

_HANDSHAKE_RECORD = b"\x16"
_RECORD_HEAD = 5  # bytes: the type, the version, and two for the length
# Each turn of the event loop serves this fraction of the waiting handshakes. So 2,000 handshakes need about
# 160 turns.
HANDSHAKE_SHARE = 1 / 32
_MOST_AT_ONCE = 32
_WORTH_STARTING = 0.8  # after this share of the time limit, a client would give up before it has finished


class Handshakes:
    """Calls *start* for each connection whose turn has come. *start* must take it from `lobby`.

    Addresses take turns. *refused* receives each connection that is closed here, and the reason.
    """

    def __init__(
        self, seconds: float, start: Callable[[Arrival], None], refused: Callable[[Arrival, str], None]
    ) -> None:
        self.lobby = Lobby(
            places=WAITING_CONNECTIONS,
            seconds=seconds,
            most_bytes=HELLO_BYTES.value,
            heard=self._heard,
            left=self._left,
        )
        self._patience = seconds * _WORTH_STARTING
        self._start = start
        self._refused = refused
        self._line: FairShare[Arrival] = FairShare()
        self._scheduled = False
        self._next_turn = float("-inf")  # it lies in the past while a burst is allowed

    def _heard(self, arrival: Arrival) -> None:
        data = arrival.data
        if not _HANDSHAKE_RECORD.startswith(data[:1]):
            self.lobby.dismiss(arrival, "TLS handshake failed: the client does not speak TLS")
        elif len(data) > HELLO_BYTES.value:
            hit(HELLO_BYTES)
            self.lobby.dismiss(arrival, f"TLS handshake failed: a hello of over {HELLO_BYTES.value} bytes")
        elif len(data) >= _RECORD_HEAD + int.from_bytes(data[3:_RECORD_HEAD]):
            self.lobby.hold(arrival)
            self._line.put(arrival, arrival.host)
            if not self._scheduled:
                self._scheduled = True
                asyncio.get_running_loop().call_soon(self._serve)

    def _left(self, arrival: Arrival, reason: str) -> None:
        self._line.remove(arrival)
        if reason:
            self._refused(arrival, reason)

    def _serve(self) -> None:
        loop = asyncio.get_running_loop()
        now, interval = loop.time(), 1 / HANDSHAKE_RATE.value
        self._next_turn = max(self._next_turn, now - PEER_HANDSHAKES.value * interval)
        turns = min(1 + int(len(self._line) * HANDSHAKE_SHARE), _MOST_AT_ONCE)
        while self._line and turns and self._next_turn <= now:
            arrival = self._line.pop_next()
            if now - arrival.since > self._patience:
                self.lobby.dismiss(arrival, f"too many handshakes are waiting (limit {HANDSHAKE_RATE.name})")
                continue
            turns -= 1
            self._next_turn += interval
            self._start(arrival)
        self._scheduled = bool(self._line)
        if self._line and self._next_turn > now:
            hit(HANDSHAKE_RATE)
            loop.call_later(self._next_turn - now, self._serve)
        elif self._line:
            loop.call_soon(self._serve)
