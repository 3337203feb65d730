"""The state of one subscription: what the client has, what was sent, and which ACKs and NACKs came back."""

from collections.abc import Iterable, Iterator, Sequence
from enum import Enum

import msgspec

from peerd.limits import REJECTIONS_PER_STREAM, hit
from peerd.model.record import Record
from peerd.model.resource import Frame, Resource
from peerd.xds.core.messages import Node, UnexpectedRequestError
from peerd.xds.core.rules import Offer, TypeRules, View
from peerd.xds.core.source import TypeSource


class State(Enum):
    """The states of a subscription."""

    NEW = "new"  # before the first request
    COMPARING = "comparing"  # the client's versions are being compared
    DUE = "due"  # the first answer must be sent
    ASKING = "asking"  # the client must be asked for its versions, because its digest differs
    ASKED = "asked"  # the client was asked for its versions
    LIVE = "live"  # the first answer was sent; changes follow


class Event(Enum):
    """The events that change the state."""

    PLAIN = "plain"  # the client starts without versions
    VERSIONS = "versions"  # the client starts with versions
    EQUAL = "equal"  # the client starts with a digest equal to ours
    WANTED = "wanted"  # the client starts with a digest that differs from ours
    COMPARED = "compared"  # the comparison is done
    ANSWERED = "answered"  # the required response is being sent


_BEGINNINGS = {
    Event.PLAIN: State.DUE,
    Event.VERSIONS: State.COMPARING,
    Event.EQUAL: State.DUE,
    Event.WANTED: State.ASKING,
}
# All transitions. A client may start again (subscribe to `*` again) in any state.
TRANSITIONS: dict[tuple[State, Event], State] = {
    **{(state, event): then for state in State for event, then in _BEGINNINGS.items()},
    (State.COMPARING, Event.COMPARED): State.DUE,
    (State.DUE, Event.ANSWERED): State.LIVE,
    (State.ASKING, Event.ANSWERED): State.ASKED,
}


# Shortcuts for speed. Every response needs these states, and `State.DUE` is as slow as a function call.
DUE, LIVE = State.DUE, State.LIVE


class Outstanding(msgspec.Struct, gc=False):
    """A response that the client has not ACKed or NACKed yet."""

    base: int  # the client's cursor before this response
    again: tuple[str, ...]  # names that were sent again although the client may have rejected them
    written: float | None = None  # the time when the write ended; None during the write


class Rejection(Record, frozen=True):
    """Which version of a resource the client rejected ("" if unknown), and why."""

    version: str
    reason: str


class TypeStatus(Record, frozen=True):
    """A subscription for status pages. Times are monotonic seconds; nonces are empty at first."""

    type_url: str
    wildcard: bool
    sent: str
    sent_at: float | None
    acked: str
    acked_at: float | None
    error: str
    error_at: float | None
    rejections: tuple[tuple[str, str], ...]
    outstanding: int


class Subscription:
    """The subscription of one stream to one type. `server.py` drives it.

    The class uses `__slots__` for speed, because each push visits all streams.
    """

    __slots__ = (
        "_accepted",
        "_acked",
        "_acked_at",
        "_again",
        "_error",
        "_error_at",
        "_lags",
        "_own",
        "_sent",
        "_sent_at",
        "answers",
        "asked_at",
        "base",
        "compared",
        "cursor",
        "dirty",
        "held",
        "keys",
        "lacking",
        "late",
        "offer",
        "outstanding",
        "puts",
        "queue",
        "rejections",
        "removals",
        "removed",
        "resumed",
        "rules",
        "source",
        "state",
        "subscribed",
        "tokens",
        "type_url",
        "versions",
        "view",
        "whole",
        "wildcard",
        "withheld",
    )

    def __init__(self, type_url: str, rules: TypeRules, source: TypeSource, now: float) -> None:
        self.type_url = type_url
        self.rules = rules
        self.source = source
        self.asked_at = now
        self._lags = bool(rules.removals_after)
        self.state = State.NEW
        self.view: View | None = None
        self._own: frozenset[str] = frozenset()  # its own groups, if `rules.own_only`
        self.wildcard = False
        self.base = 0  # the cursor before the answer in `queue`
        self.cursor = 0  # the revision that the client has after it applies everything that was sent
        self.removed = 0  # like `cursor`, but for removals that are sent separately
        self.answers = 0  # counts the responses built only for this stream, to make their nonces unique
        self.queue: tuple[Frame, ...] = ()  # the messages of an answer that are not sent yet
        self.outstanding: dict[str, Outstanding] = {}
        self._again: tuple[str, ...] = ()
        self.rejections: dict[str, Rejection] = {}
        self._accepted = 0
        # For the first answer.
        self.versions: Sequence[bytes] = ()  # the client's versions, not yet compared
        self.puts: tuple[str, ...] = ()
        self.removals: tuple[str, ...] = ()
        self.lacking: frozenset[str] = frozenset()  # names in `puts` that the client lacks entirely
        self.whole = False  # the client needs all resources, and there are many
        self.resumed = False  # the client started with versions or a digest
        self.compared = 0  # the revision with which the client's versions were compared
        self.offer = Offer.NONE
        self.late: tuple[str, ...] = ()  # removals found during a resume; they wait for another type's ACK
        self.withheld: dict[str, object] = {}  # name -> our cluster's definition when withholding began
        # For an on-demand subscription.
        self.keys: dict[str, None] = {}  # requested names without an answer yet, in order
        self.subscribed: set[str] = set()  # requested names
        self.tokens: set[str] = set()  # names, aliases and groups that the stream follows
        self.held: dict[str, str] = {}  # name -> version that the client has
        self.dirty: set[str] = set()  # tokens with changes to send
        self._sent = self._acked = self._error = ""
        self._sent_at: float | None = None
        self._acked_at: float | None = None
        self._error_at: float | None = None

    def get(self, name: str) -> Resource | None:
        """Return a resource as this client sees it, or None."""
        resource = self.source.get(name)
        if self.rules.own_only and resource is not None and self._own.isdisjoint(resource.groups):
            return None
        return resource if resource is None or self.view is None or self.wildcard else self.view(resource)

    def look(self, node: Node) -> bool:
        """Update the client's view of resources. Return whether the view changed."""
        if self.rules.own_only and self.rules.own_groups is not None:
            self._own = frozenset(self.rules.own_groups(node))
        view = None if self.rules.view is None else self.rules.view(node)
        changed, self.view = view != self.view, view
        return changed

    def move(self, event: Event) -> None:
        """Raises UnexpectedRequestError if `TRANSITIONS` does not allow *event* now."""
        try:
            self.state = TRANSITIONS[self.state, event]
        except KeyError:
            raise UnexpectedRequestError(f"{self.type_url}: {event.value} while {self.state.value}") from None

    def passes(self, revision: int) -> bool:
        """Return whether there is nothing to send up to *revision*, and if so, move the cursor there."""
        log = self.source.log
        if (
            self.state is not LIVE
            or log.newest > self.cursor
            or (self._lags and (self.late or log.newest_removal > self.removed))
            or self.queue
            or self.keys
            or self.dirty
            or self.puts
            or self.removals
        ):
            return False
        self.cursor = revision
        return True

    def settled(self) -> int:
        """Return the revision up to which the client has accepted everything."""
        if not self.rejections:
            if self.outstanding:
                self._accepted = next(iter(self.outstanding.values())).base
            elif not self.queue:
                self._accepted = self.cursor
        return self._accepted

    def span(self, prefix: str) -> str:
        """Return the part that makes a nonce unique, for a response that is built only for this stream."""
        self.answers += 1
        return f"{prefix}{self.answers}"

    def sending(self, frame: Frame) -> None:
        self._sent = frame.nonce
        self.outstanding[frame.nonce] = Outstanding(self.base, self._again)
        if not self.queue:
            self._again = ()

    def written(self, nonce: str, now: float) -> None:
        """Record that the whole response was sent. The client's ACK may have arrived earlier."""
        self._sent_at = now
        outstanding = self.outstanding.get(nonce)
        if outstanding is not None:
            outstanding.written = now

    def acknowledge(self, nonce: str, now: float) -> bool:
        """Record the ACK of *nonce*, which also covers earlier responses. Return False for a stale nonce."""
        if not self._answer(nonce):
            return False
        self._acked, self._acked_at = nonce, now
        if self.rejections:
            self._forget_rejections()
        return True

    def reject(self, nonce: str, error: str, now: float) -> bool:
        """Record the NACK of *nonce* (wire-contract §1.4). Return False for a stale nonce."""
        self.settled()
        if not self._answer(nonce):
            return False
        self._error, self._error_at = error, now
        for name, reason in self._reasons(error):
            resource = self.get(name) if name else None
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

    def status(self) -> TypeStatus:
        return TypeStatus(
            self.type_url,
            self.wildcard,
            self._sent,
            self._sent_at,
            self._acked,
            self._acked_at,
            self._error if self.rejections else "",
            self._error_at if self.rejections else None,
            tuple((name, rejection.reason) for name, rejection in self.rejections.items()),
            len(self.outstanding),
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

    def _forget_rejections(self) -> None:
        """After an ACK, forget the rejection of each resource that has changed since it was rejected."""
        for name, rejection in list(self.rejections.items()):
            resource = self.get(name)
            if (resource.version if resource else "") != rejection.version or not name:
                del self.rejections[name]

    def _reasons(self, error: str) -> Iterator[tuple[str, str]]:
        """Split `name: reason; name: reason`. A part with no known name continues the previous reason."""
        name = ""
        reason: list[str] = []
        for part in error.split("; "):
            candidate, colon, rest = part.partition(": ")
            if colon and self.source.get(candidate) is not None:
                if name or reason:
                    yield name, "; ".join(reason)
                name, reason = candidate, [rest]
            elif part:
                reason.append(part)
        yield name, "; ".join(reason)
