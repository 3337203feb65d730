"""The server side of a delta stream, without IO and without a clock.

`receive` processes a request. `next` returns one response; the caller writes it and then calls `written`.
Changes are not queued per client. Instead, when the stream is ready for a response, `next` builds one from
all changes between the stream's cursor and the present revision (decision D4).
"""

from collections.abc import Generator, Mapping

from peerd.limits import CHANGE_LOG_NAMES, TYPES_PER_STREAM, Limit, hit
from peerd.model.record import Record
from peerd.model.resource import Frame
from peerd.xds.core import wildcard
from peerd.xds.core.layered import LayeredStore
from peerd.xds.core.messages import (
    BehindError,
    DeltaRequest,
    LimitExceededError,
    MalformedMessageError,
    Node,
    OverdueError,
)
from peerd.xds.core.names import Interest, Names
from peerd.xds.core.order import Order
from peerd.xds.core.protobuf import map_entry, numbered_field
from peerd.xds.core.replies import TypeView
from peerd.xds.core.resume import Resuming
from peerd.xds.core.rules import TypeRules
from peerd.xds.core.store import ResourceStore
from peerd.xds.core.subscription import DUE, LIVE, Event, State, Subscription
from peerd.xds.core.wildcard import release

WILDCARD = "*"


class Outgoing(Record, frozen=True):
    """A response to write.

    `first` marks a first answer. The total size of the first answers in flight is limited (decision D9).
    """

    type_url: str
    frame: Frame
    first: bool


class DeltaServer:
    """The subscriptions of one stream.

    Args:
        rules: how each type is served. Types are sent in this order.
        interest: shared by all streams; records which names their on-demand subscriptions follow.
        write_deadline: how long the client may take to read a response.
    """

    __slots__ = (
        "_ack_overdue",
        "_by_name",
        "_by_url",
        "_idle_at",
        "_order",
        "_ordered",
        "_resuming",
        "_rules",
        "_source",
        "_started",
        "_subscriptions",
        "_unserved",
        "_write_deadline",
        "_writing",
        "node",
        "writing_since",
    )

    def __init__(
        self,
        source: ResourceStore | LayeredStore,
        rules: Mapping[str, TypeRules],
        interest: Interest,
        *,
        ack_overdue: Limit,
        write_deadline: Limit,
    ) -> None:
        self.node = Node()
        self._source = source
        self._rules = rules
        self._by_name = Names(interest, self)
        self._ack_overdue = ack_overdue
        self._write_deadline = write_deadline
        self._resuming = Resuming(self._by_name)
        self._subscriptions: dict[str, Subscription] = {}
        self._order = Order(self._subscriptions)
        self._by_url: dict[bytes, Subscription] = {}
        self._ordered: tuple[Subscription, ...] = ()
        self._unserved: dict[str, bool] = {}  # types that we do not serve -> whether an answer is due
        self._writing: tuple[Subscription | None, str] | None = None
        self.writing_since = 0.0  # when the write of the last response began
        self._started = False
        # While the source is at this revision, there is nothing to send, even if more ACKs arrive.
        # This is usually the case.
        self._idle_at = -1

    # -- requests -----------------------------------------------------------------------------------------

    def receive(self, request: DeltaRequest, now: float) -> bool:
        """Process a request. Return whether it is the NACK of an outstanding response.

        Raises:
            MalformedMessageError: no type URL.
            LimitExceededError: too many types or names.
        """
        self._idle_at = -1
        if request.node is not None and not self._started:
            self.node = request.node
        self._started = True
        subscription = self._subscriptions.get(request.type_url)
        if subscription is None:
            subscription = self._subscribe(request, now)
            if subscription is not None:
                self._names(subscription, request, first=True)
            return False
        refused = bool(request.nonce) and self._answered(subscription, request, now)
        self._names(subscription, request, first=False)
        return refused

    def acknowledge(self, type_url: bytes, nonce: str) -> bool:
        """Process a plain ACK. Return False if the caller must use `receive` instead."""
        subscription = self._by_url.get(type_url)
        if subscription is None or not nonce:
            return False
        subscription.replies.acknowledge(nonce, subscription.get)
        return True

    @property
    def comparing(self) -> bool:
        """Whether `compare` has work."""
        return self._resuming.waiting

    def compare(self) -> Generator[None]:
        """Compare the versions of a resuming client, in slices. Run the iterator to its end.

        Raises:
            MalformedMessageError: the versions have invalid map entries.
            LimitExceededError: too many names in an on-demand subscription.
        """
        return self._resuming.compare()

    def affected(self, type_url: str, token: str) -> None:
        """Record that a resource with a followed *token* changed; `Interest` calls this."""
        self._idle_at = -1
        self._by_name.mark(self._subscriptions[type_url], (token,))

    # -- responses ----------------------------------------------------------------------------------------

    def next(self, now: float) -> Outgoing | None:
        """Return the next response, or None. The caller writes it, then calls `written`.

        Raises:
            BehindError: the change log no longer reaches back to the client's cursor.
            LimitExceededError: too many names in an on-demand subscription.
        """
        revision = self._source.revision
        if self._writing is not None or self._idle_at == revision:
            return None
        self._order.wake_at = None
        moved = True
        while moved:
            moved, idle = False, True
            for subscription in self._ordered:
                base = subscription.cursor
                if subscription.passes(revision):
                    moved = moved or base != revision
                    continue
                first = subscription.state is DUE
                if not subscription.queue:
                    subscription.base = base
                    try:
                        subscription.queue = self._frames(subscription, now)
                    except BehindError as error:
                        hit(CHANGE_LOG_NAMES)
                        raise BehindError(
                            f"{subscription.type_url}: {error}; reconnect with your versions"
                        ) from None
                if subscription.queue:
                    outgoing = self._send(subscription, first=first, now=now)
                    if idle and subscription is self._ordered[-1] and subscription.passes(revision):
                        self._idle_at = revision
                    return outgoing
                idle = False
                # If a cursor moved without a response, removals of another type may be due now.
                moved = moved or subscription.cursor != base
        last = self._next_unserved(now) if self._unserved else None
        if idle and last is None:
            self._idle_at = revision
        return last

    @property
    def wake_at(self) -> float | None:
        """The time at which `next` may have a response even without a new event, or None."""
        return self._order.wake_at

    @property
    def is_idle(self) -> bool:
        """Whether `next` has nothing to do. This is true after most responses and ACKs."""
        return self._idle_at == self._source.revision

    def writing(self, now: float) -> None:
        """Restart the write deadline, because the last response had to wait and is written only now."""
        self.writing_since = now

    def written(self, now: float) -> None:
        if self._writing is not None:
            subscription, nonce = self._writing
            if subscription is not None:
                subscription.replies.written(nonce, now)
            self._writing = None

    def check(self, now: float) -> None:
        """Raise OverdueError if the client is too slow to read or to answer (decision D8)."""
        if self._writing is not None and now - self.writing_since > self._write_deadline.value:
            hit(self._write_deadline)
            raise OverdueError(f"a response was not read within {self._write_deadline.value} s")
        for subscription in self._ordered:
            for nonce, outstanding in subscription.replies.outstanding.items():
                if outstanding.written is not None and now - outstanding.written > self._ack_overdue.value:
                    hit(self._ack_overdue)
                    raise OverdueError(
                        f"no ACK of {subscription.type_url} {nonce} within {self._ack_overdue.value} s"
                    )
                break

    def review(self) -> bool:
        """Look for resources that are no longer withheld (decision D13), and for changed views.

        Return whether there is something to send now.
        """
        has_news, self._idle_at = False, -1
        for subscription in self._ordered:
            if subscription.look(self.node) and not subscription.wildcard:
                self._by_name.mark(subscription, subscription.named.subscribed)
                has_news = True
            names, get = release(subscription), subscription.source.get
            if subscription.wildcard:
                subscription.puts += tuple(name for name in names if get(name) is not None)
                subscription.removals += tuple(name for name in names if get(name) is None)
            else:
                self._by_name.mark(subscription, names)
            has_news = has_news or bool(names)
        return has_news

    def close(self) -> None:
        self._by_name.close(self._ordered)

    @property
    def reviewable(self) -> bool:
        """Whether `review` can find anything."""
        return any(each.withheld or each.rules.view is not None for each in self._ordered)

    @property
    def withholding(self) -> int:
        return sum(len(subscription.withheld) for subscription in self._ordered)

    def statuses(self, offset: float = 0.0) -> tuple[TypeView, ...]:
        """*offset* is added to the times of this stream's monotonic clock."""
        return tuple(each.replies.view(each.type_url, offset) for each in self._ordered)

    # -- parts of `receive` -------------------------------------------------------------------------------

    def _subscribe(self, request: DeltaRequest, now: float) -> Subscription | None:
        url = request.type_url
        if not url:
            raise MalformedMessageError("a request without type_url")
        rules = self._rules.get(url)
        if url not in self._unserved and (
            len(self._subscriptions) + len(self._unserved) >= TYPES_PER_STREAM.value
        ):
            hit(TYPES_PER_STREAM)
            raise LimitExceededError(f"more than {TYPES_PER_STREAM.value} types on one stream")
        if rules is None:
            if not request.nonce:
                self._unserved.setdefault(url, True)
            return None
        subscription = Subscription(url, rules, self._source.collection(url), now)
        subscription.look(self.node)
        self._subscriptions[url] = subscription
        self._by_url[url.encode()] = subscription
        self._ordered = tuple(self._subscriptions[u] for u in self._rules if u in self._subscriptions)
        return subscription

    def _answered(self, subscription: Subscription, request: DeltaRequest, now: float) -> bool:
        if request.error is not None:
            return subscription.reject(request.nonce, request.error, now)
        subscription.replies.acknowledge(request.nonce, subscription.get)
        return False

    def _names(self, subscription: Subscription, request: DeltaRequest, *, first: bool) -> None:
        had = subscription.wildcard
        # An empty list on the first request means a wildcard subscription (wire-contract §5.5).
        on = WILDCARD in request.subscribe or (first and not request.subscribe)
        off = WILDCARD in request.unsubscribe
        subscription.wildcard = (on or had) and not off and not subscription.rules.own_only
        begins = first or (
            subscription.wildcard and (not had or (subscription.rules.resume is not None and on))
        )
        if had and not subscription.wildcard:
            subscription.cursor = subscription.source.revision
            self._by_name.follow(subscription, subscription.named.subscribed)
        versions = request.versions
        if subscription.wildcard and not had and (subscription.named.held or subscription.removals):
            # The client already has resources that it got on demand. Resume with their versions.
            held = (map_entry(name, version) for name, version in subscription.named.held.items())
            versions = (*versions, *held, *(map_entry(name, "") for name in subscription.removals))
            self._by_name.forget(subscription)
        for name in request.subscribe:
            if name != WILDCARD and not subscription.rules.own_only:
                self._by_name.ask(subscription, name)
        for name in request.unsubscribe:
            self._by_name.unsubscribe(subscription, name)
        if begins:
            self._resuming.begin(subscription, versions)

    # -- parts of `next` ----------------------------------------------------------------------------------

    def _send(self, subscription: Subscription, *, first: bool, now: float) -> Outgoing:
        frame, subscription.queue = subscription.queue[0], subscription.queue[1:]
        subscription.replies.sending(frame.nonce, subscription.base, is_last=not subscription.queue)
        self._writing, self.writing_since = (subscription, frame.nonce), now
        return Outgoing(subscription.type_url, frame, first)

    def _next_unserved(self, now: float) -> Outgoing | None:
        """Send one empty answer for each type that we do not serve. A newer client may be waiting for it."""
        for type_url, due in self._unserved.items():
            if due:
                self._unserved[type_url] = False
                message = numbered_field(4, type_url.encode()) + numbered_field(5, b"unserved")
                self._writing, self.writing_since = (None, ""), now
                return Outgoing(type_url, Frame("unserved", message, 0), first=False)
        return None

    def _frames(self, subscription: Subscription, now: float) -> tuple[Frame, ...]:
        """Return the frames that can be sent for a subscription now, and move its cursor."""
        state = subscription.state
        if state is LIVE:
            return self._live(subscription, now) if self._order.predecessor_sent(subscription, now) else ()
        if state is State.ASKING:
            subscription.move(Event.ANSWERED)
            return self._notice(subscription, "w")
        if state is not DUE or not self._order.predecessor_sent(subscription, now):
            return ()
        frames = self._first(subscription)
        subscription.move(Event.ANSWERED)
        return frames

    def _first(self, subscription: Subscription) -> tuple[Frame, ...]:
        if subscription.wildcard:
            frames = wildcard.first(subscription)
        else:
            frames = self._by_name.first(subscription, self.node)
        subscription.cursor = subscription.source.revision
        return frames + self._notice(subscription, "s")

    def _live(self, subscription: Subscription, now: float) -> tuple[Frame, ...]:
        if subscription.named.keys or (subscription.named.dirty and not subscription.wildcard):
            return self._by_name.answer(subscription)
        if not subscription.wildcard:
            subscription.cursor = subscription.source.revision
            return ()
        if subscription.rules.waits_for_ack and subscription.replies.outstanding:
            return ()
        if subscription.puts or subscription.removals:
            return wildcard.released(subscription)
        return wildcard.changes(subscription) or wildcard.late_removals(
            subscription, self._order.removals_until(subscription, now)
        )

    def _notice(self, subscription: Subscription, prefix: str) -> tuple[Frame, ...]:
        resume = subscription.rules.resume
        if resume is None:
            return ()
        notice = resume.notice(subscription.type_url, subscription.start.offer)
        return subscription.source.notice(subscription.span(prefix), (notice,))
