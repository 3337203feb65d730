"""Remembers what has become of each CA that the operator has pinned.

peerd never edits a pin, because Git may own it. A record belongs to one pin, and ends with it.

A copy of a cluster has all the keys of the original, so no proof tells them apart. The link's address does.
"""

import math
from collections.abc import Callable, Collection, Iterable, Sequence, Set
from contextlib import suppress

import structlog

from peerd.identity.succession import Proof, ProofError
from peerd.kube.resources import ISSUERS_CONFIG_MAP
from peerd.model.audience import KnownCluster
from peerd.model.changes import Change, ObjectChange, RenewalChange
from peerd.model.clock import Clock
from peerd.model.config import ServeConfig
from peerd.model.federation import RemotePeer
from peerd.model.identity import SpiffeId
from peerd.model.keys import IMPORTERS, LINKED_FROM
from peerd.model.kube.core import ConfigMap
from peerd.model.kube.meta import ObjectKey
from peerd.peering.core.linking import allow_list
from peerd.peering.core.validation import expected_identity
from peerd.peering.renewals.records import (
    Followed,
    Records,
    first_record,
    merge_records,
    read_records,
    write_records,
)
from peerd.peering.renewals.stores import KEY, RETRY_SECONDS, NotStoredError, Store

log = structlog.get_logger(__name__)

Report = Callable[[KnownCluster, Sequence[ObjectKey], Sequence[str], Sequence[str]], None]
"""Gets a pin, the links that have it, and the CAs that it accepted before and accepts now."""

Check = Callable[[Collection[str]], None]
"""Raises ProofError if the terms of these CAs prove nothing."""


class Pins:
    """The pins of links, of the system Namespace and of `linking-allow`. *emit* gives changes to derivation.

    It also stores the records that peerd has learned by itself (linked_clusters.py).
    """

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
        self._stored: Records = {}
        self._known: Records = {}  # also those that are not stored yet
        self._told: dict[KnownCluster, tuple[str, ...]] = {}
        self._ours: set[KnownCluster] | None = None  # another revision of peerd may have other pins
        self._learned: set[KnownCluster] = set()
        self._due = 0.0
        self._settled_until = 0.0  # wall clock; `refresh` has nothing to do before this
        self.error = ""
        self.report: Report | None = None
        self.changed: Callable[[Collection[KnownCluster]], None] = lambda _keys: None
        """Gets the keys of the records whose CAs have changed."""

    def apply(self, changes: Iterable[ObjectChange]) -> None:
        for change in changes:
            found = change.object
            if change.kind == "Namespace" and change.key.name == self._namespace:
                meta = None if found is None else found.metadata
                listed = IMPORTERS.read(meta)
                before = self._importers
                self._importers = (*(() if listed is None else listed.pins), *(LINKED_FROM.read(meta) or ()))
                self._settled_until = 0.0
                self._begin({*self._importers} - {*before}, {*before} - {*self._importers})
            elif change.kind == "ConfigMap" and change.key == ObjectKey(self._namespace, ISSUERS_CONFIG_MAP):
                self.take(found.data.get(KEY, "").encode() if isinstance(found, ConfigMap) else b"")

    def configure(self, links: Iterable[tuple[str, RemotePeer | None]]) -> None:
        removed, added = set(), set()
        for name, remote in links:
            self._settled_until = 0.0
            if name in self._links:
                removed.add(self._links.pop(name)[0])
            if remote is not None and remote.pin is not None:
                self._links[name] = remote.pin, expected_identity(remote)
                added.add(remote.pin)
        self._begin(added - removed, removed - added)

    def _begin(self, added: Set[KnownCluster], removed: Set[KnownCluster]) -> None:
        """Let a cluster's first pin keep its former CAs. A pin that replaces another ends them."""
        if new := sorted(pin for pin in added if pin not in self._known):
            learned = {key: each for key, each in self._known.items() if each.unconfirmed}
            replaced = {pin.cluster for pin in removed}
            for pin in new:
                if pin.cluster in replaced:
                    self.put(pin, Followed(pin.issuer, resets=1))
                elif record := first_record(learned, pin):
                    self.put(pin, record)

    def take(self, stored: bytes) -> None:
        self._stored = read_records(stored)
        self._known = merge_records(self._known, self._stored)
        self._settled_until = 0.0
        self._tell(self._known)

    def record(self, key: KnownCluster) -> Followed | None:
        return self._known.get(key)

    def put(self, key: KnownCluster, record: Followed) -> None:
        self._known[key], self._settled_until = record, 0.0
        self._tell((key,))

    def keep(self, key: KnownCluster) -> None:
        """Store the record of *key*, although no operator has written such a pin."""
        self._learned.add(key)

    def drop(self, key: KnownCluster) -> None:
        self._learned.discard(key)
        self._settled_until = 0.0
        if self._ours is not None:
            self._ours.add(key)

    def written(self) -> set[KnownCluster]:
        return {*self._allowed, *self._importers, *(pin for pin, _ in self._links.values())}

    def accepted(self, pin: KnownCluster) -> tuple[str, ...]:
        return self._told.get(pin, (pin.issuer,))

    def follow(self, cluster: str, proof: Proof, sender: SpiffeId, check: Check, *, at_link: bool) -> None:
        """Move the pins of *cluster* as far as *proof* allows. Raises ProofError if it fits none of them.

        *at_link* says that the proof came from the address of a link, and not from a peer that dialled us.
        """
        links = [(pin, identity) for pin, identity in self._links.values() if pin.cluster == cluster]
        control_planes = {identity for _, identity in links} or {sender}
        is_confirmed = at_link or any(self.accepted(pin)[0] == proof.current for pin, _ in links)
        pins, faults = sorted(pin for pin in self.written() if pin.cluster == cluster), []
        for pin in pins:
            try:
                self._move(pin, proof, control_planes, check, is_confirmed=is_confirmed, has_link=bool(links))
            except ProofError as error:
                faults.append(str(error))
        if faults and len(faults) == len(pins):
            raise ProofError(min(faults))

    def follow_one(
        self, key: KnownCluster, proof: Proof, sender: SpiffeId, check: Check, *, has_link: bool
    ) -> None:
        """Like `follow` for a peer that has dialled us, but for one record whose CA is in *proof*."""
        self._move(key, proof, {sender}, check, is_confirmed=False, has_link=has_link)

    def _add_former(
        self, pin: KnownCluster, proof: Proof, control_planes: Collection[SpiffeId], check: Check
    ) -> None:
        """Accept the CAs from before a renewal that came shortly before the pin, or before we learned it."""
        known, now = self._known.get(pin) or Followed(pin.issuer), self._clock.time()
        lasting = [ca for ca, term in proof.terms.items() if term.until > now]
        if not known.resets and not {*known.accepted(now)}.issuperset(lasting):
            with suppress(ProofError):  # a former CA is often revoked soon
                former = proof.former_since(lasting[0], control_planes)
                check(former)
                self.put(pin, known.with_unconfirmed(former))

    def _move(
        self,
        pin: KnownCluster,
        proof: Proof,
        control_planes: Collection[SpiffeId],
        check: Check,
        *,
        is_confirmed: bool,
        has_link: bool,
    ) -> None:
        known, now = self._known.get(pin) or Followed(pin.issuer), self._clock.time()
        if proof.current == known.current:
            self._add_former(pin, proof, control_planes, check)
        if proof.current == known.current or proof.body.made <= known.made:
            return
        # Only the current CA can name a successor, so a former one is useless to a thief.
        former = proof.former_since(known.current, control_planes)
        cas = [*former, proof.current]
        if not is_confirmed and (ended := set(cas).intersection(known.ended)):
            raise ProofError(f"our operator has replaced the CA {min(ended)} with a new pin")
        # The old CA is often revoked soon after a renewal. What it had proved by then stays proved.
        if not (is_confirmed and all(known.unconfirmed.get(ca, 0) > now for ca in cas[1:])):
            check(cas)
        if not is_confirmed and (has_link or proof.terms[known.current].inherited):
            if proof.current not in known.accepted(now):
                log.info("peer_ca_unconfirmed", cluster=pin.cluster, pinned=pin.issuer, issuer=proof.current)
            after = known.offered(proof.current, former, now)
        else:
            log.info("peer_ca_renewed", cluster=pin.cluster, pinned=pin.issuer, issuer=proof.current)
            after = known.moved(proof.current, former, proof.body.made, now)
        if after != known:
            self.put(pin, after)

    async def refresh(self) -> None:
        """Retire former CAs, and store the records. Call this regularly, once all links are known."""
        now = self._clock.time()
        if now < self._settled_until:
            return
        written = self.written() | self._learned if self._known else set()
        wanted = {pin: record for pin, record in self._known.items() if pin in written}
        gone = {pin for pin in self._stored.keys() - written if self._ours is None or pin in self._ours}
        self._ours = wanted.keys() | gone

        def changed(stored: Records) -> Records:
            return merge_records({pin: record for pin, record in stored.items() if pin not in gone}, wanted)

        self._known = changed(self._stored)
        self._settled_until = min((each.next_end(now) for each in self._known.values()), default=math.inf)
        self._tell(self._told.keys() | self._known.keys())
        if self._known == self._stored:
            self.error = ""
            return
        self._settled_until = 0.0
        if self._clock.monotonic() >= self._due:
            try:
                self.take(await self.store.update(lambda old: write_records(changed(read_records(old)))))
            except NotStoredError as error:
                self.error, self._due = str(error), self._clock.monotonic() + RETRY_SECONDS

    def _tell(self, pins: Iterable[KnownCluster]) -> None:
        now = self._clock.time()
        accepted = ((pin, self._known[pin].accepted(now) if pin in self._known else None) for pin in pins)
        news = dict(sorted((pin, cas) for pin, cas in accepted if cas != self._told.get(pin)))
        if not news:
            return
        before = {pin: self._told.pop(pin, (pin.issuer,)) for pin in news}
        self._told |= {pin: cas for pin, cas in news.items() if cas is not None}
        if pinned := [pin for pin in news if pin.issuer]:
            self._emit([RenewalChange(pin, news[pin]) for pin in pinned])
            if self.report is not None:
                for pin in sorted(self.written().intersection(pinned)):
                    links = [ObjectKey.parse(name) for name, (its, _) in self._links.items() if its == pin]
                    self.report(pin, links, before[pin], self.accepted(pin))
        self.changed(news)
