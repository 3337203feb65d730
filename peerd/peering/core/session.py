"""The states of a dialled peer, and the dialling side of one connection to that peer."""

from collections.abc import Generator, Iterable, Mapping
from enum import StrEnum
from itertools import islice

import msgspec

from peerd.model.federation import PeerState
from peerd.model.record import Record
from peerd.model.resource import (
    ADDRESS,
    FEDERATED_SERVICE,
    MEMBER,
    PEER_INFO,
    SEGMENT,
    VIEW,
    digest_lines,
    digest_of_lines,
)
from peerd.peering.core.messages import Hello, PeerProtocolError
from peerd.peering.core.subscription import Delivery, PeerSubscription, Phase, Settled
from peerd.xds.core.messages import MalformedMessageError, Node, delta_response_steps

# These types are requested after PeerInfo, which says who the peer is.
_REST = (FEDERATED_SERVICE, SEGMENT, ADDRESS)
_VERSIONS_PER_STEP = 2_000  # about 2 ms
_OPTIONAL = {SEGMENT, ADDRESS}  # a server need not know these (api/peering/v1/README.md, §2)


class ResumeState(Record, frozen=True):
    """What a new connection needs in order to resume: the peer's lineage and the versions of our imports."""

    lineage: str = ""
    versions: Mapping[str, Mapping[str, str]] = {}


class PeerSession:
    """The data stream. Call `settle` for each delivery before the next `receive`."""

    def __init__(self, hello: Hello, namespace: str, resume: ResumeState) -> None:
        self._hello = hello
        self._namespace = namespace
        self._resume = resume
        self._digests: dict[str, str] = {}  # by type, from `prepare`
        self._types = {PEER_INFO: self._subscription(PEER_INFO)}
        self.received_bytes = 0
        self.sent_bytes = 0
        self.epoch = ""
        self.in_sync = False
        """Whether every requested type is in sync."""

    def prepare(self) -> Generator[None]:
        """Copy the versions and compute their digests, yielding regularly so that other tasks can run.

        Without this call, `settle` does the same work in one step.
        """
        copies: dict[str, dict[str, str]] = {}
        for type_url, versions in self._resume.versions.items():
            copies[type_url], lines, pairs = {}, [], iter(versions.items())
            while part := list(islice(pairs, _VERSIONS_PER_STEP)):
                copies[type_url].update(part)
                lines += digest_lines(part)
                if len(part) == _VERSIONS_PER_STEP:
                    yield
            self._digests[type_url] = digest_of_lines(lines)
        self._resume = ResumeState(self._resume.lineage, copies)

    def open(self) -> list[bytes]:
        """Return the request for PeerInfo. Once PeerInfo is in sync, `settle` requests the other types."""
        requests = [self._types[PEER_INFO].open(self._node())]
        self._count(requests)
        return requests

    def follow(self, type_url: str) -> list[bytes]:
        """Return the request for a type that the peer offers as a capability. Request each type only once."""
        if type_url in self._types:
            return []
        self._types[type_url] = self._subscription(type_url)
        self.in_sync = False
        requests = [self._types[type_url].open()]
        self._count(requests)
        return requests

    def receive(self, message: bytes) -> Generator[None, None, Delivery]:
        """Read one response in steps. Raises PeerProtocolError if it is malformed or was not requested."""
        self.received_bytes += len(message)
        try:
            response = yield from delta_response_steps(message)
        except MalformedMessageError as error:
            raise PeerProtocolError(str(error)) from None
        subscription = self._types.get(response.type_url)
        if subscription is None:
            raise PeerProtocolError(
                f"a response of type {response.type_url[:120]!r}, which was not requested"
            )
        self.epoch = response.system_version.partition("/")[0]
        return subscription.read(response)

    def settle(self, delivery: Delivery, refused: Mapping[str, str]) -> Settled:
        """Answer a delivery; see `PeerSubscription.settle`."""
        settled = self._types[delivery.type_url].settle(delivery, refused)
        if settled.synced and len(self._types) == 1:
            rest = {type_url: self._subscription(type_url) for type_url in _REST}
            self._types |= rest
            later = {type_url: self._resume.versions.get(type_url, {}) for type_url in (MEMBER, VIEW)}
            self._resume = ResumeState(self._resume.lineage, later)  # keep only the versions still needed
            opening = tuple(subscription.open() for subscription in rest.values())
            settled = msgspec.structs.replace(settled, requests=(*settled.requests, *opening))
        if settled.synced:
            self.in_sync = all(each.phase is Phase.SYNCED for each in self._types.values())
        self._count(settled.requests)
        return settled

    def _subscription(self, type_url: str) -> PeerSubscription:
        versions = self._resume.versions.get(type_url, {})
        known = self._digests.pop(type_url, "")
        return PeerSubscription(
            type_url, versions, self._resume.lineage, known, optional=type_url in _OPTIONAL
        )

    def _count(self, requests: Iterable[bytes]) -> None:
        self.sent_bytes += sum(map(len, requests))

    def _node(self) -> Node:
        # An Envoy node id has four parts. Its address part is unused. The Hello carries all other details.
        name = f"{self._hello.pod or self._hello.instance}.{self._namespace}"
        return Node(f"peerd~0.0.0.0~{name}~{self._hello.cluster}")


class PeerEvent(StrEnum):
    """An event that can change the state of a peer."""

    OPENED = "opened"  # both streams are open, and the certificate is the expected one
    SYNCED = "synced"  # every type is in sync
    LOST = "lost"  # the connection ended or failed
    REFUSED = "refused"  # one side refused the other side's identity, protocol version or data
    SELF = "self"  # the peer is our own cluster
    GREW_STALE = "grew stale"  # no heartbeat for 45 s
    EXPIRED = "expired"  # no heartbeat within the expiry time that the Gateway sets
    CHANGED = "changed"  # the Gateway was edited, so the state may be outdated


_S, _E = PeerState, PeerEvent

TRANSITIONS: dict[tuple[PeerState, PeerEvent], PeerState] = {
    (_S.CONNECTING, _E.OPENED): _S.SYNCING,
    (_S.CONNECTING, _E.LOST): _S.CONNECTING,
    (_S.CONNECTING, _E.REFUSED): _S.REFUSED,
    (_S.CONNECTING, _E.SELF): _S.SELF,
    (_S.CONNECTING, _E.GREW_STALE): _S.STALE,
    (_S.CONNECTING, _E.EXPIRED): _S.EXPIRED,
    (_S.CONNECTING, _E.CHANGED): _S.CONNECTING,
    (_S.SYNCING, _E.SYNCED): _S.LIVE,
    (_S.SYNCING, _E.LOST): _S.CONNECTING,
    (_S.SYNCING, _E.REFUSED): _S.REFUSED,
    (_S.SYNCING, _E.SELF): _S.SELF,
    (_S.SYNCING, _E.CHANGED): _S.CONNECTING,
    (_S.LIVE, _E.SYNCED): _S.LIVE,
    (_S.LIVE, _E.LOST): _S.CONNECTING,
    (_S.LIVE, _E.REFUSED): _S.REFUSED,
    (_S.LIVE, _E.SELF): _S.SELF,
    (_S.LIVE, _E.CHANGED): _S.CONNECTING,
    (_S.STALE, _E.OPENED): _S.SYNCING,
    (_S.STALE, _E.LOST): _S.STALE,
    (_S.STALE, _E.REFUSED): _S.REFUSED,
    (_S.STALE, _E.SELF): _S.SELF,
    (_S.STALE, _E.EXPIRED): _S.EXPIRED,
    (_S.STALE, _E.CHANGED): _S.STALE,
    (_S.EXPIRED, _E.OPENED): _S.SYNCING,
    (_S.EXPIRED, _E.LOST): _S.EXPIRED,
    (_S.EXPIRED, _E.REFUSED): _S.REFUSED,
    (_S.EXPIRED, _E.SELF): _S.SELF,
    (_S.EXPIRED, _E.CHANGED): _S.EXPIRED,
    (_S.REFUSED, _E.OPENED): _S.SYNCING,
    (_S.REFUSED, _E.LOST): _S.REFUSED,
    (_S.REFUSED, _E.REFUSED): _S.REFUSED,
    # Stay REFUSED, so that people see the refusal. The import counts still show that the imports were
    # withdrawn.
    (_S.REFUSED, _E.EXPIRED): _S.REFUSED,
    (_S.REFUSED, _E.CHANGED): _S.CONNECTING,
    (_S.SELF, _E.CHANGED): _S.CONNECTING,
}

CONNECTED = frozenset({PeerState.SYNCING, PeerState.LIVE})


class PeerStatus(Record, frozen=True):
    """A peer's state, and the last error since the last sync. The state began at `since` (wall clock)."""

    state: PeerState = PeerState.CONNECTING
    since: float = 0.0
    last_error: str = ""
    lost_at: float = 0.0  # when its last connection ended or fell silent; 0 while it has one, or had none


class ImpossibleTransitionError(Exception):
    """An event that cannot happen in the present state. This is a bug."""


def next_status(status: PeerStatus, event: PeerEvent, now: float, error: str = "") -> PeerStatus:
    try:
        state = TRANSITIONS[status.state, event]
    except KeyError:
        raise ImpossibleTransitionError(f"{event} while {status.state}") from None
    last_error = "" if event is PeerEvent.SYNCED else error or status.last_error
    lost_at = 0.0 if state in CONNECTED else now if status.state in CONNECTED else status.lost_at
    return PeerStatus(state, status.since if state is status.state else now, last_error, lost_at)
