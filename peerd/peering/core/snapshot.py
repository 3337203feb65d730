"""A snapshot of the imports from all peers, for replicas that start without a state directory (D56).

The snapshot has the line `_MAGIC`, a checksum, and one entry for each peer. It has no versions of resources.
So a peer sends everything again at the next sync, and nothing in a snapshot can outlast that sync.
"""

import zlib
from collections.abc import Callable, Generator, Mapping
from typing import Annotated

import msgspec
import xxhash

from peerd.limits import PEER_BYTES
from peerd.model.address import Workload
from peerd.model.federation import FederatedService, GatewayHistory, RemotePeer
from peerd.model.kube.meta import ObjectKey
from peerd.model.record import Record
from peerd.model.resource import ADDRESS, FEDERATED_SERVICE, PEER_INFO, DecodeError
from peerd.peering.core.imports import HeldPeer, ImportedResource
from peerd.peering.core.resources import PEER_INFO_NAME, peer_info_payload, service_payload
from peerd.peering.core.storage import Origin, StoredPeer, StoredResource
from peerd.xds.core.address import address_payload

_MAGIC = b"peerd-imports 1\n"
_OVERHEAD = len(_MAGIC) + 8 + 5  # with the checksum and the length of the list
_TYPES = (PEER_INFO, FEDERATED_SERVICE, ADDRESS)  # an entry names a type by its position here
_RESOURCES = msgspec.msgpack.Decoder(list[tuple[Annotated[int, msgspec.Meta(ge=0, le=2)], str, bytes]])
_RESOURCES_PER_STEP = 100
_BYTES_PER_STEP = 64 * 1024
# The stored heartbeat of a connected peer may lag by this share of its expiry time, and by an hour at most.
_LAG_SHARE = 1 / 24
_LONGEST_LAG = 3600.0


class Entry(Record, frozen=True):
    """The imports of one link. `created` is the creation time of its Gateway, and `resources` is zlib."""

    namespace: str
    name: str
    created: str
    last_heartbeat: Annotated[float, msgspec.Meta(gt=0, le=2.0**40)]
    origin: Origin | None
    history: GatewayHistory
    resources: bytes

    @property
    def key(self) -> ObjectKey:
        return ObjectKey(self.namespace, self.name)

    def is_for(self, link: RemotePeer | None, now: float, *, may_answer: bool = True) -> bool:
        """Return whether *link* may use this entry: it is the same Gateway, and the entry has not expired."""
        if link is None or link.self_peer or link.created != self.created:
            return False
        return not _has_expired(link, now - self.last_heartbeat, may_answer=may_answer)

    def stored(self, now: float) -> StoredPeer:
        """Return the imports, which are not checked yet. Raises DecodeError."""
        inflater = zlib.decompressobj()
        try:
            listed = _RESOURCES.decode(inflater.decompress(self.resources, 2 * PEER_BYTES.value))
        except (zlib.error, msgspec.DecodeError, UnicodeDecodeError) as error:
            raise DecodeError(f"the imports of {self.key} are damaged ({error})") from None
        resources = {
            (kind, name): StoredResource(self.key, _TYPES[kind], name, "", payload)
            for kind, name, payload in listed
        }
        # A heartbeat in the future would never expire.
        heartbeat = min(self.last_heartbeat, now)
        return StoredPeer(self.key, heartbeat, tuple(resources.values()), True, self.history, self.origin)


Snapshot = Mapping[ObjectKey, Entry]


def encode_snapshot(snapshot: Snapshot) -> bytes:
    body = msgspec.msgpack.encode([snapshot[key] for key in sorted(snapshot)])
    return _MAGIC + xxhash.xxh64_digest(body) + body


def decode_snapshot(raw: bytes) -> Snapshot:
    """Decode a snapshot of imports. Raises DecodeError."""
    if not raw.startswith(_MAGIC):
        raise DecodeError("it has a format that this version of peerd does not know")
    checksum, body = raw[len(_MAGIC) : len(_MAGIC) + 8], raw[len(_MAGIC) + 8 :]
    if xxhash.xxh64_digest(body) != checksum:
        raise DecodeError("it is damaged or cut off")
    try:
        return {entry.key: entry for entry in msgspec.msgpack.decode(body, type=list[Entry])}
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise DecodeError(f"it is damaged ({error})") from None


class Plan(Record, frozen=True):
    """The next snapshot, and the links whose imports do not fit into it."""

    snapshot: Snapshot
    left_out: tuple[ObjectKey, ...]
    worth_writing: bool


class _Packed(Record, frozen=True):
    """The last encoding of a peer's imports. `data` is dropped if the peer was left out."""

    edition: int
    count: int
    size: int
    data: bytes = b""
    sources: Mapping[int, Mapping[str, ImportedResource]] = {}  # of `data`, by type and name


class Planner:
    """Merges the imports of this replica into a snapshot of at most *limit* bytes.

    *held* returns the present state of a link, or None if the link is gone.
    """

    def __init__(self, held: Callable[[ObjectKey], HeldPeer | None], limit: int) -> None:
        self._held = held
        self._limit = limit
        self._packed: dict[ObjectKey, _Packed] = {}

    def plan(self, links: list[ObjectKey], before: Snapshot, now: float) -> Generator[None, None, Plan]:
        """Return what should replace *before*. Small peers come first, so no large one displaces them."""
        self._packed = {key: self._packed[key] for key in links if key in self._packed}
        snapshot: dict[ObjectKey, Entry] = {}
        left_out: list[ObjectKey] = []
        room, due = self._limit - _OVERHEAD, False
        for _, key in sorted((self._expected_size(key, before), key) for key in links):
            yield
            peer, old = self._held(key), before.get(key)
            if peer is None:
                continue
            entry = (
                old if old is not None and old.is_for(peer.remote, now, may_answer=not peer.expired) else None
            )
            if _replaces(peer, entry, now):
                entry = yield from self._entry(peer, room)
            elif entry is None:
                continue
            size = 0 if entry is None else len(msgspec.msgpack.encode(entry))
            if entry is None or size > room:
                left_out.append(key)
                continue
            snapshot[key] = entry
            room -= size
            due = due or old is None or _differs(peer, old, entry)
        return Plan(snapshot, tuple(sorted(left_out)), due or snapshot.keys() != before.keys())

    def _expected_size(self, key: ObjectKey, before: Snapshot) -> int:
        peer, packed = self._held(key), self._packed.get(key)
        if peer is None or not peer.whole:
            return len(before[key].resources) if key in before else 0
        if packed is None:
            return peer.imports.bytes // 8
        return packed.size * len(peer.imports) // packed.count

    def _entry(self, peer: HeldPeer, room: int) -> Generator[None, None, Entry | None]:
        """Return None if the imports are larger than *room*."""
        key, count = peer.remote.key, len(peer.imports)
        packed = self._packed.get(key)
        if packed is not None and packed.size * count // packed.count > 2 * room:
            # Do not encode a peer again and again that is far too large.
            self._packed[key] = msgspec.structs.replace(packed, data=b"", sources={})
            return None
        if packed is None or packed.edition != peer.edition or not packed.data:
            packed = yield from _pack(peer, packed)
            if packed.size > room:
                packed = msgspec.structs.replace(packed, data=b"", sources={})
            self._packed[key] = packed
        if not packed.data:
            return None
        link = peer.remote
        return Entry(
            key.namespace, key.name, link.created, peer.last_heartbeat, peer.origin, peer.history, packed.data
        )


def _has_expired(link: RemotePeer, silence: float, *, may_answer: bool) -> bool:
    """Return whether imports are too old. *may_answer*: the peer's probes are not known to have failed."""
    return 0 < link.expire_after <= silence and not (link.stays_while_reached and may_answer)


def _replaces(peer: HeldPeer, entry: Entry | None, now: float) -> bool:
    """Return whether this replica knows the peer at least as well as the replica that wrote *entry*."""
    if not peer.whole or not peer.last_heartbeat:
        return False
    if _has_expired(peer.remote, now - peer.last_heartbeat, may_answer=not peer.expired):
        return False
    if entry is None or entry.last_heartbeat > now + _LONGEST_LAG or (peer.synced and peer.connected):
        return True
    # Changes arrive between heartbeats. A replica that only restored its imports may lack the last of them.
    if peer.synced:
        return peer.last_heartbeat >= entry.last_heartbeat
    return peer.last_heartbeat > entry.last_heartbeat


def _differs(peer: HeldPeer, old: Entry, new: Entry) -> bool:
    lag = min(_LONGEST_LAG, peer.remote.expire_after * _LAG_SHARE or _LONGEST_LAG)
    if peer.connected and 0 <= new.last_heartbeat - old.last_heartbeat < lag:
        new = msgspec.structs.replace(new, last_heartbeat=old.last_heartbeat)
    return new != old


def _pack(peer: HeldPeer, last: _Packed | None) -> Generator[None, None, _Packed]:
    """Encode only what has changed since the *last* time, and take the rest from its data."""
    assert peer.info is not None  # noqa: S101 (whole imports have one)
    # Copy now, because the imports may change between two steps.
    held = {_TYPES.index(each): {**peer.imports.of_type(each)} for each in (FEDERATED_SERVICE, ADDRESS)}
    resources = [(_TYPES.index(PEER_INFO), PEER_INFO_NAME, peer_info_payload(peer.info))]
    count, unchanged = len(peer.imports), dict[tuple[int, str], bytes]()
    if last is not None and last.data:
        for kind, name, payload in _RESOURCES.decode(zlib.decompress(last.data)):
            if kind in held and held[kind].get(name) is last.sources[kind][name]:
                unchanged[kind, name] = payload
    for kind, by_name in held.items():
        for name in sorted(by_name):
            record = by_name[name].record
            if (kind, name) in unchanged:
                resources.append((kind, name, unchanged[kind, name]))
            elif isinstance(record, FederatedService):
                # No call needs the digests. They cannot be compressed, and each policy would cause a write.
                resources.append(
                    (kind, name, service_payload(msgspec.structs.replace(record, policies=None)))
                )
            elif isinstance(record, Workload):
                resources.append((kind, name, address_payload(record)))
            if len(resources) % _RESOURCES_PER_STEP == 0:
                yield
    plain, deflater, chunks = msgspec.msgpack.encode(resources), zlib.compressobj(), []
    for start in range(0, len(plain), _BYTES_PER_STEP):
        chunks.append(deflater.compress(plain[start : start + _BYTES_PER_STEP]))
        yield
    data = b"".join((*chunks, deflater.flush()))
    return _Packed(peer.edition, count or 1, len(data), data, held)
