"""What was sent on a subscription, and which ACKs and NACKs came back (wire-contract §1.4)."""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field

import msgspec

from peerd.limits import REJECTIONS_PER_STREAM, hit
from peerd.model.record import Record
from peerd.model.resource import Resource

Get = Callable[[str], Resource | None]


class Outstanding(msgspec.Struct, gc=False):
    """A response that the client has not ACKed or NACKed yet."""

    base: int  # the client's cursor before this response
    again: tuple[str, ...]  # names that were sent again although the client may have rejected them
    written: float | None = None  # the time when the write ended; None during the write


class Rejection(Record, frozen=True):
    """Which version of a resource the client rejected ("" if unknown), and why."""

    version: str
    reason: str


class TypeView(Record, frozen=True):
    """One subscription, for debug pages.

    Nonces are empty at first. Times are seconds since 1970, and 0 means never.
    `type_url` is the type that istioctl shows. For peers it is the text `FSDS` or `SGDS` (decision D19).
    `rejected` has pairs of resource name and reason. As long as any resource is rejected, `error` holds the
    text of the last NACK.
    """

    type_url: str
    sent: str = ""
    sent_at: float = 0.0
    acked: str = ""
    error: str = ""
    error_at: float = 0.0
    rejected: tuple[tuple[str, str], ...] = ()

    @property
    def status(self) -> str:
        """ERROR, NOT_SENT, SYNCED or STALE, by istiod's rule (wire-contract §5.6)."""
        if self.error:
            return "ERROR"
        if not self.sent:
            return "NOT_SENT"
        return "SYNCED" if self.acked == self.sent else "STALE"


@dataclass(slots=True)
class Replies:
    """Only its own methods change it. *get* returns a resource as the client sees it."""

    outstanding: dict[str, Outstanding] = field(default_factory=dict)  # by nonce, the oldest first
    rejections: dict[str, Rejection] = field(default_factory=dict)
    _again: tuple[str, ...] = ()
    _accepted: int = 0
    _sent: str = ""
    _sent_at: float | None = None
    _acked: str = ""
    _error: str = ""
    _error_at: float = 0.0

    def settled(self, cursor: int | None) -> int:
        """Return the revision up to which the client has accepted everything.

        *cursor* is the revision that was sent, or None if a part of it is still to be sent.
        """
        if not self.rejections:
            if self.outstanding:
                self._accepted = next(iter(self.outstanding.values())).base
            elif cursor is not None:
                self._accepted = cursor
        return self._accepted

    def sending(self, nonce: str, base: int, *, is_last: bool) -> None:
        self._sent = nonce
        self.outstanding[nonce] = Outstanding(base, self._again)
        if is_last:
            self._again = ()

    def written(self, nonce: str, now: float) -> None:
        """Record that the whole response was sent. The client's ACK may have arrived earlier."""
        self._sent_at = now
        outstanding = self.outstanding.get(nonce)
        if outstanding is not None:
            outstanding.written = now

    def acknowledge(self, nonce: str, get: Get) -> None:
        """Record the ACK of *nonce*, which also covers earlier responses. A stale nonce is ignored."""
        if self._answer(nonce):
            self._acked = nonce
            if self.rejections:
                self._forget_rejections(get)

    def reject(self, nonce: str, error: str, now: float, get: Get, published: Get) -> bool:
        """Record the NACK of *nonce*. Return False for a stale nonce."""
        if not self._answer(nonce):
            return False
        self._error, self._error_at = error, now
        for name, reason in self._reasons(error, published):
            resource = get(name) if name else None
            if len(self.rejections) >= REJECTIONS_PER_STREAM.value and name not in self.rejections:
                hit(REJECTIONS_PER_STREAM)
                continue
            self.rejections[name] = Rejection(resource.version if resource else "", reason)
        return True

    def repeat(self, names: Iterable[str]) -> None:
        """Record that the next response repeats *names*.

        The client's ACK or NACK of that response replaces earlier rejections of these names.
        """
        self._again = tuple(names)

    def view(self, type_url: str, offset: float) -> TypeView:
        """*offset* turns a monotonic time into seconds since 1970."""
        return TypeView(
            type_url,
            self._sent,
            0.0 if self._sent_at is None else self._sent_at + offset,
            self._acked,
            self._error if self.rejections else "",
            self._error_at + offset if self.rejections else 0.0,
            tuple((name, rejection.reason) for name, rejection in self.rejections.items()),
        )

    def _answer(self, nonce: str) -> bool:
        if nonce not in self.outstanding:
            return False
        for earlier in [*self.outstanding]:
            for name in self.outstanding.pop(earlier).again:
                self.rejections.pop(name, None)
            if earlier == nonce:
                break
        return True

    def _forget_rejections(self, get: Get) -> None:
        """After an ACK, forget the rejection of each resource that has changed since it was rejected."""
        for name, rejection in list(self.rejections.items()):
            resource = get(name)
            if (resource.version if resource else "") != rejection.version or not name:
                del self.rejections[name]

    def _reasons(self, error: str, published: Get) -> Iterator[tuple[str, str]]:
        """Split `name: reason; name: reason`. A part with no known name continues the previous reason."""
        name = ""
        reason: list[str] = []
        for part in error.split("; "):
            candidate, colon, rest = part.partition(": ")
            if colon and published(candidate) is not None:
                if name or reason:
                    yield name, "; ".join(reason)
                name, reason = candidate, [rest]
            elif part:
                reason.append(part)
        yield name, "; ".join(reason)
