"""Remembers what has become of each CA that the operator has pinned.

peerd never edits a pin, because Git may own it. A record belongs to one pin, and ends with it.
"""

from collections.abc import Callable, Iterable, Sequence

import msgspec
import structlog

from peerd.identity.succession import Followed, Proof, ProofError
from peerd.kube.resources import ISSUERS_CONFIG_MAP
from peerd.model.audience import KnownCluster
from peerd.model.changes import Change, ObjectChange, RenewalChange
from peerd.model.clock import Clock
from peerd.model.config import ServeConfig
from peerd.model.federation import RemotePeer
from peerd.model.identity import SpiffeId
from peerd.model.keys import IMPORTERS
from peerd.model.kube.core import ConfigMap
from peerd.model.kube.meta import ObjectKey
from peerd.peering.core.linking import allow_list
from peerd.peering.core.validation import expected_identity
from peerd.peering.renewals.stores import KEY, RETRY_SECONDS, NotStoredError, Store

log = structlog.get_logger(__name__)

_Records = dict[KnownCluster, Followed]


class Pins:
    """The pins of links, of `importers` and of `linking-allow`. *emit* gives changes to derivation."""

    def __init__(
        self, config: ServeConfig, store: Store, clock: Clock, emit: Callable[[Sequence[Change]], None]
    ) -> None:
        self._namespace = config.system_namespace
        self.store = store
        self._clock = clock
        self._emit = emit
        allowed = allow_list(config.linking_allow, "")
        self._allowed = {
            KnownCluster(e.cluster, e.issuer) for e in allowed if "*" not in {e.cluster, e.issuer}
        }
        self._importers: tuple[KnownCluster, ...] = ()
        self._links: dict[str, tuple[KnownCluster, SpiffeId]] = {}
        self._stored: _Records = {}
        self._known: _Records = {}  # also those that are not stored yet
        self._told: dict[KnownCluster, tuple[str, ...]] = {}
        self._ours: set[KnownCluster] | None = None  # another revision of peerd may have other pins
        self._due = 0.0
        self.error = ""

    def apply(self, changes: Iterable[ObjectChange]) -> None:
        for change in changes:
            found = change.object
            if change.kind == "Namespace" and change.key.name == self._namespace:
                listed = None if found is None else IMPORTERS.read(found.metadata)
                self._importers = () if listed is None else listed.pins
            elif change.kind == "ConfigMap" and change.key == ObjectKey(self._namespace, ISSUERS_CONFIG_MAP):
                self.take(found.data.get(KEY, "").encode() if isinstance(found, ConfigMap) else b"")

    def configure(self, links: Iterable[tuple[str, RemotePeer | None]]) -> None:
        for name, remote in links:
            if remote is None or remote.pin is None:
                self._links.pop(name, None)
            else:
                self._links[name] = remote.pin, expected_identity(remote)

    def take(self, stored: bytes) -> None:
        self._stored = read_records(stored)
        self._known = _newest(self._known, self._stored)
        self._tell()

    def written(self) -> set[KnownCluster]:
        return {*self._allowed, *self._importers, *(pin for pin, _ in self._links.values())}

    def accepted(self, pin: KnownCluster) -> tuple[str, ...]:
        return self._told.get(pin, (pin.issuer,))

    def follow(self, cluster: str, proof: Proof, sender: SpiffeId) -> None:
        """Move the pins of *cluster* as far as *proof* allows. Raises ProofError if it fits none of them."""
        linked = {identity for pin, identity in self._links.values() if pin.cluster == cluster}
        pins, faults = [pin for pin in self.written() if pin.cluster == cluster], []
        for pin in pins:
            before = self._known.get(pin) or Followed(pin.issuer)
            try:
                after = proof.follow(before, linked or (sender,), self._clock.time())
            except ProofError as error:
                faults.append(str(error))
                continue
            if after != before:
                log.info("peer_ca_renewed", cluster=cluster, pinned=pin.issuer, issuer=after.current)
                self._known[pin] = after
                self._tell()
        if faults and len(faults) == len(pins):
            raise ProofError(min(faults))

    async def refresh(self) -> None:
        """Retire former CAs, and store the records. Call this regularly, once all links are known."""
        written = self.written() if self._known else set()
        wanted = {pin: record for pin, record in self._known.items() if pin in written}
        gone = {pin for pin in self._stored.keys() - written if self._ours is None or pin in self._ours}
        self._ours = wanted.keys() | gone

        def changed(stored: _Records) -> _Records:
            return _newest({pin: record for pin, record in stored.items() if pin not in gone}, wanted)

        self._known = changed(self._stored)
        self._tell()
        if self._known == self._stored:
            self.error = ""
        elif self._clock.monotonic() >= self._due:
            try:
                self.take(await self.store.update(lambda old: _write(changed(read_records(old)))))
            except NotStoredError as error:
                self.error, self._due = str(error), self._clock.monotonic() + RETRY_SECONDS

    def _tell(self) -> None:
        now, before = self._clock.time(), self._told
        told = self._told = {pin: record.accepted(now) for pin, record in self._known.items()}
        if news := [pin for pin in before | told if before.get(pin) != told.get(pin)]:
            self._emit([RenewalChange(pin, told.get(pin)) for pin in news])


def _newest(first: _Records, second: _Records) -> _Records:
    return first | {pin: new for pin, new in second.items() if pin not in first or new.made > first[pin].made}


def _write(records: _Records) -> bytes:
    return msgspec.json.encode(sorted(records.items()))


def read_records(text: bytes) -> _Records:
    try:
        return dict(msgspec.json.decode(text, type=list[tuple[KnownCluster, Followed]]))
    except msgspec.DecodeError:
        return {}  # the peers prove it again
