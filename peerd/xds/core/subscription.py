"""The state of one subscription: what the client has, and what is still to be sent."""

from dataclasses import dataclass, field
from enum import Enum

from peerd.model.resource import Frame, Resource
from peerd.xds.core.collection import Collection
from peerd.xds.core.layered import LayeredCollection
from peerd.xds.core.messages import Node, UnexpectedRequestError
from peerd.xds.core.replies import Replies
from peerd.xds.core.rules import Offer, TypeRules, View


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


@dataclass(slots=True)
class Start:
    """How the client began, for its first answer. `resume.py` makes a new one at each beginning."""

    offer: Offer = Offer.NONE
    resumed: bool = False  # the client started with versions or a digest
    compared: int = 0  # the revision with which the client's versions were compared
    lacking: frozenset[str] = frozenset()  # names in `puts` that the client lacks entirely
    whole: bool = False  # the client needs all resources, and there are many


@dataclass(slots=True)
class OnDemand:
    """The single names that the client asked for. Only `names.py` changes them."""

    subscribed: set[str] = field(default_factory=set)  # requested names
    keys: dict[str, None] = field(default_factory=dict)  # requested names without an answer yet, in order
    tokens: set[str] = field(default_factory=set)  # names, aliases and groups that the stream follows
    held: dict[str, str] = field(default_factory=dict)  # name -> version that the client has
    dirty: set[str] = field(default_factory=set)  # tokens with changes to send


@dataclass(slots=True, eq=False)
class Subscription:
    """The subscription of one stream to one type. `server.py` drives it."""

    type_url: str
    rules: TypeRules
    source: Collection | LayeredCollection
    asked_at: float
    state: State = State.NEW
    wildcard: bool = False
    view: View | None = None
    start: Start = field(default_factory=Start)
    named: OnDemand = field(default_factory=OnDemand)
    replies: Replies = field(default_factory=Replies)
    cursor: int = 0  # the revision that the client has after it applies everything that was sent
    removed: int = 0  # like `cursor`, but for removals that are sent separately
    queue: tuple[Frame, ...] = ()  # the messages of an answer that are not sent yet
    base: int = 0  # the cursor before the answer in `queue`
    puts: tuple[str, ...] = ()  # these and `removals` are due, although the change log does not list them
    removals: tuple[str, ...] = ()
    late: tuple[str, ...] = ()  # removals that wait for another type's ACK
    withheld: dict[str, object] = field(default_factory=dict)  # name -> our definition when withholding began
    _own: frozenset[str] = frozenset()  # its own groups, if `rules.own_only`
    _answers: int = 0  # counts the responses built only for this stream, to make their nonces unique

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
        """Go to the next state. Raises UnexpectedRequestError if `TRANSITIONS` does not allow *event* now."""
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
            or (self.rules.removals_after and (self.late or log.newest_removal > self.removed))
            or self.queue
            or self.named.keys
            or self.named.dirty
            or self.puts
            or self.removals
        ):
            return False
        self.cursor = revision
        return True

    def settled(self) -> int:
        """Return the revision up to which the client has accepted everything."""
        return self.replies.settled(None if self.queue else self.cursor)

    def span(self, prefix: str) -> str:
        """Return the part that makes a nonce unique, for a response that is built only for this stream."""
        self._answers += 1
        return f"{prefix}{self._answers}"

    def reject(self, nonce: str, error: str, now: float) -> bool:
        """Record the NACK of *nonce*. Return False for a stale nonce."""
        self.settled()  # the revision stays there while anything is rejected
        return self.replies.reject(nonce, error, now, self.get, self.source.get)
