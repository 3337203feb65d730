"""A subscription to one resource type of a peer: full sync, resume, then updates (decision D18).

| phase | the request contains | at `@sync` COMPLETE |
|---|---|---|
| OFFERED | the digest of our imports | nothing has changed |
| FULL | nothing | imports that the peer did not send are removed |
| DIFFERENCE | the version of each import | the peer has listed the imports to remove |
| SYNCED | | updates follow |

OFFERED becomes DIFFERENCE if the peer asks for the version of each import. If the digest is wrong after
DIFFERENCE, the subscription starts again with FULL. If the digest is wrong after FULL, the peer is at fault
and the stream ends.
"""

from collections.abc import Iterable, Mapping
from enum import Enum

from peerd.limits import PEER_REASON_CHARACTERS, PEER_REFUSED_BYTES, PEER_VERSION_MAP_BYTES, hit
from peerd.model.record import Record, shared
from peerd.model.resource import digest
from peerd.peering.core.messages import (
    RESERVED,
    SYNC_NAME,
    PeerProtocolError,
    Sync,
    SyncState,
    decode_sync,
    offer,
)
from peerd.xds.core.messages import DeltaResponse, Node, delta_ack, delta_request

_ENTRY_BYTES = 250  # memory overhead of one name and its version, in addition to their characters
_SHARED_NAME = 128  # characters; many peers send the same names, but the cache must not keep long ones


class Phase(Enum):
    """The phase of a subscription."""

    OFFERED = "offered"
    FULL = "full"
    DIFFERENCE = "difference"
    SYNCED = "synced"


class Put(Record, frozen=True):
    """A resource as the peer sent it."""

    name: str
    version: str
    payload: bytes


class Delivery(Record, frozen=True):
    """One response. Check its resources, then call `settle` with this delivery and the refusals."""

    type_url: str
    nonce: str
    puts: tuple[Put, ...]
    removed: tuple[str, ...]
    sync: Sync | None


class Settled(Record, frozen=True):
    """The result of a delivery: requests to send, imports to remove, and whether the type is now in sync."""

    requests: tuple[bytes, ...]
    swept: tuple[str, ...] = ()
    synced: bool = False


class PeerSubscription:
    """Follows one resource type. *versions* has the version of each of our imports, by name.

    *known_digest* is the digest of *versions*, if the caller has computed it.

    A server need not know an *optional* type. Such a server sends an empty first answer, without `@sync`.
    """

    def __init__(
        self,
        type_url: str,
        versions: Mapping[str, str],
        lineage: str,
        known_digest: str = "",
        *,
        optional: bool = False,
    ) -> None:
        self.type_url = type_url
        self._optional = optional
        self.versions: dict[str, str] = dict(versions)  # empty once in sync
        self.phase = Phase.OFFERED if self.versions and lineage else Phase.FULL
        self._lineage = lineage
        self._known_digest = known_digest  # cleared when the versions change
        # The versions of refused resources, by name. They are kept because the peer's digest includes them.
        self._refused: dict[str, str] = {}
        self._refused_bytes = 0
        self._confirmed: set[str] = set()  # the imports that the current full sync has named so far

    def open(self, node: Node | None = None) -> bytes:
        """Return the first request for this type. Pass *node* if no request was sent on the stream yet."""
        offered = self.phase is Phase.OFFERED
        return self._subscribe(offer(self._lineage, self._digest()) if offered else {}, node)

    def read(self, response: DeltaResponse) -> Delivery:
        """Read a response.

        Raises PeerProtocolError if a name is missing or repeated, or `@sync` is invalid.
        """
        puts: list[Put] = []
        sync: Sync | None = None
        names: set[str] = set()
        for resource in response.resources:
            if not resource.name:
                raise PeerProtocolError(f"{self.type_url}: a resource without a name")
            if resource.name in names:
                raise PeerProtocolError(f"{self.type_url}: {_short(resource.name)} twice in one response")
            names.add(resource.name)
            if resource.name == SYNC_NAME:
                sync = decode_sync(resource.payload)
            elif not resource.name.startswith(RESERVED):
                name = shared(resource.name) if len(resource.name) <= _SHARED_NAME else resource.name
                puts.append(Put(name, resource.version, resource.payload))
        return Delivery(self.type_url, response.nonce, tuple(puts), response.removed, sync)

    def settle(self, delivery: Delivery, refused: Mapping[str, str]) -> Settled:
        """Record and answer a delivery. *refused* maps the names of refused resources to reasons.

        Raises:
            PeerProtocolError: the digest of a full sync is wrong, or too many resources were refused.
        """
        if delivery.puts or delivery.removed or self.phase is not Phase.OFFERED:
            self._known_digest = ""
        for put in delivery.puts:
            if put.name in refused:
                self._refuse(put)
            elif self.phase is not Phase.SYNCED:
                self.versions[put.name] = put.version
                self._forget_refused(put.name)
            if self.phase is Phase.FULL and put.name in self.versions:
                self._confirmed.add(put.name)
        for name in delivery.removed:
            self.versions.pop(name, None)
            self._forget_refused(name)
            self._confirmed.discard(name)
        answer = delta_ack(self.type_url, delivery.nonce)
        if refused:
            answer = delta_request(self.type_url, nonce=delivery.nonce, error=reasons(refused.items()))
        # Only the first answer can show that the server does not know this type.
        optional, self._optional = self._optional, False
        if delivery.sync is None:
            if optional and not (delivery.puts or delivery.removed):
                return self._unknown(answer)
            return Settled((answer,))
        if delivery.sync.state is SyncState.VERSIONS_WANTED:
            if self.phase is not Phase.OFFERED:
                raise PeerProtocolError(f"{self.type_url}: versions requested, but no digest was offered")
            return Settled((answer, self._request_difference()))
        return self._complete(delivery.sync, answer)

    def _digest(self) -> str:
        return self._known_digest or digest((self.versions | self._refused).items())

    def _unknown(self, answer: bytes) -> Settled:
        """Settle a subscription whose type the server does not know.

        A server that does not know a type exports nothing of that type (api/peering/v1/README.md, §2).
        """
        swept, self.versions, self.phase = tuple(sorted(self.versions)), {}, Phase.SYNCED
        return Settled((answer,), swept, synced=True)

    def _complete(self, sync: Sync, answer: bytes) -> Settled:
        swept: tuple[str, ...] = ()
        if self.phase is Phase.FULL:
            swept = tuple(sorted(self.versions.keys() - self._confirmed))
            for name in swept:
                del self.versions[name]
        if self.phase is not Phase.SYNCED and self._digest() != sync.digest:
            if self.phase is Phase.FULL:
                raise PeerProtocolError(
                    f"{self.type_url}: the resources do not match the peer's digest {sync.digest}"
                )
            return Settled((answer, self._request_all()))
        self.phase = Phase.SYNCED
        # Free these collections: only a sync needs them, and this stream will not sync again.
        self.versions = {}
        self._confirmed = set()
        self._refused = {}
        return Settled((answer,), swept, synced=True)

    def _request_difference(self) -> bytes:
        size = sum(len(name) + len(version) + 6 for name, version in self.versions.items())
        if size > PEER_VERSION_MAP_BYTES.value:
            hit(PEER_VERSION_MAP_BYTES)
            return self._request_all()
        self.phase = Phase.DIFFERENCE
        return self._subscribe(self.versions)

    def _request_all(self) -> bytes:
        self.phase = Phase.FULL
        self._confirmed = set()
        self._refused = {}
        self._refused_bytes = 0
        return self._subscribe({})

    def _refuse(self, put: Put) -> None:
        if self.phase is Phase.SYNCED:
            return
        self._forget_refused(put.name)
        self._refused[put.name] = put.version
        self._refused_bytes += len(put.name) + len(put.version) + _ENTRY_BYTES
        if self._refused_bytes > PEER_REFUSED_BYTES.value:
            hit(PEER_REFUSED_BYTES)
            raise PeerProtocolError(
                f"{self.type_url}: {len(self._refused)} resources of one sync were refused, the last is"
                f" {_short(put.name)}; that is over the limit"
            )

    def _forget_refused(self, name: str) -> None:
        version = self._refused.pop(name, None)
        if version is not None:
            self._refused_bytes -= len(name) + len(version) + _ENTRY_BYTES

    def _subscribe(self, versions: Mapping[str, str], node: Node | None = None) -> bytes:
        return delta_request(self.type_url, subscribe=("*",), versions=versions, node=node)


def reasons(refused: Iterable[tuple[str, str]]) -> str:
    text = ""
    for name, reason in refused:
        text += f"{'; ' if text else ''}{_short(name)}: {reason}"
        if len(text) > PEER_REASON_CHARACTERS.value:
            hit(PEER_REASON_CHARACTERS)
            return text[: PEER_REASON_CHARACTERS.value] + "…"
    return text


def _short(name: str) -> str:
    return name if len(name) <= 80 else name[:80] + "…"
