"""Knows which clusters may import and call while the system Namespace has no list of importers (D14).

A cluster is known by its CA. These CAs count:

- ours, because our machines and proxies use our gateway too;
- that of each link: its pin, or else the one that answers at its address;
- those of the clusters that link to us one way, from the annotation `linked-from`.

A one-way link that was written by hand leaves no trace in the cluster that it calls. So a cluster is *open*
until it has its first link, and remembers the callers that connect meanwhile. It is also open for a while
after the upgrade from a release that admitted everybody.

What peerd has learned is stored with the pins, so it outlasts a restart and follows a renewed CA.
"""

from bisect import bisect_left, insort
from collections import Counter, deque
from collections.abc import Callable, Collection, Iterable, Sequence
from contextlib import suppress

import structlog
from msgspec.structs import replace

from peerd.identity.succession import Proof, ProofError
from peerd.limits import REMEMBERED_CALLERS, hit
from peerd.model.audience import Audience, KnownCluster
from peerd.model.changes import Change, LinkedChange, ObjectChange
from peerd.model.clock import Clock
from peerd.model.config import ServeConfig
from peerd.model.federation import RemotePeer
from peerd.model.identity import SpiffeId
from peerd.model.keys import IMPORTERS, LINKED_FROM
from peerd.peering.core.linking import allow_list
from peerd.peering.renewals.pins import Check, Pins
from peerd.peering.renewals.records import CALLER, Followed

log = structlog.get_logger(__name__)

# The keys of learned records must differ from all pins, which have a cluster id and a CA.
_CLOSED = KnownCluster("", "")  # this record exists from the moment when the cluster is no longer open
_NAMELESS = "Gateway/"  # before the key of a link that does not name its cluster

_ANY_ID = ""
_FIRST_ANSWER_SECONDS = 120.0  # a cluster stays open this long for a link whose CA it does not know yet
_UPGRADE_SECONDS = 600.0  # callers come to a new replica only when the old ones have stopped
_REDIAL_SECONDS = 1.0
_RECENT_PROOFS = 32  # a new caller's proof comes just before its first stream, and lists its former CAs


class LinkedClusters:
    """Gives each change to derivation through *emit*. Call `start` when all links and records are known."""

    def __init__(
        self, config: ServeConfig, pins: Pins, clock: Clock, emit: Callable[[Sequence[Change]], None]
    ) -> None:
        self._config = config
        self._pins = pins
        self._clock = clock
        self._emit = emit
        self._allowed = allow_list(config.linking_allow, "") if config.links_itself else None
        self._links: dict[str, RemotePeer] = {}
        self._link_names: Counter[str] = Counter()
        self._unpinned: Counter[KnownCluster] = Counter()  # how many links use each learned record
        self._listed: frozenset[KnownCluster] | None = None  # the value of `linked-from`
        self._callers: set[KnownCluster] = set()
        self._admits_all = False
        self._is_open = True
        self._is_started = self._is_upgrade = False
        self._closes_at: float | None = None
        self._redial_at = 0.0
        # A holder is the key of a link or of a record, or None for this cluster.
        self._rights: dict[str | KnownCluster | None, frozenset[KnownCluster]] = {}
        self._counts: Counter[KnownCluster] = Counter()
        self._sorted: list[KnownCluster] = []
        self._told: Audience | None = None
        self._proofs: deque[tuple[Proof, SpiffeId, Check]] = deque(maxlen=_RECENT_PROOFS)
        self.redial: Callable[[str], None] = lambda _cluster: None
        """Makes the links to a cluster that have no pin dial again."""
        pins.changed = self._records_changed

    # -- inputs ------------------------------------------------------------------------------------------

    def apply(self, changes: Iterable[ObjectChange]) -> None:
        for change in changes:
            if change.kind == "Namespace" and change.key.name == self._config.system_namespace:
                meta = None if change.object is None else change.object.metadata
                importers, listed = IMPORTERS.read(meta), LINKED_FROM.read(meta)
                self._admits_all = importers is not None and importers.names is None
                before, self._listed = self._listed, None if listed is None else frozenset(listed)
                for pin in sorted((before or frozenset()) ^ (self._listed or frozenset())):
                    self._count(pin)
                if listed is not None or (importers is not None and not self._admits_all):
                    self._close()
                self._settle(self._callers)

    def configure(self, links: Collection[tuple[str, RemotePeer | None]]) -> None:
        """Add, edit or delete (None) links."""
        for key, remote in links:
            before = self._links.pop(key, None)
            if remote is not None and not remote.self_peer:
                self._links[key] = remote
                self._use(remote, 1)
                if before is not None and self._lacks_ca(remote):
                    self._keep_ca(before, remote)
            if before is not None:
                self._use(before, -1)
                if remote is None:
                    self._close()
            link = self._links.get(key)
            self._grant(key, link.cluster if link else "", link.issuers if link and not link.pending else ())
        if links:
            self._settle(self._callers)

    def set_own(self, cas: Iterable[str]) -> None:
        """Call this regularly, because it also ends the wait for links that do not answer."""
        self._grant(None, self._config.cluster_id, cas)
        self._settle()

    def start(self, stored_issuer: Callable[[RemotePeer], str]) -> None:
        """*stored_issuer* returns the CA that a link's stored imports came from, if there are any."""
        # Imports without our records are an older release's, unless a snapshot can outlast the records.
        if self._config.source.startswith("kube") or not self._config.snapshot_dir:
            self._is_upgrade = self._is_open and any(map(stored_issuer, self._links.values()))
        for remote in tuple(self._links.values()):
            if self._lacks_ca(remote) and (issuer := stored_issuer(remote)):
                self.answered(remote, issuer)
        self._is_started = True
        self._settle()

    async def store(self) -> None:
        """Store the records before a stop. Without any, the next start would look like an upgrade."""
        await self._pins.refresh()

    def answered(self, remote: RemotePeer, issuer: str) -> bool:
        """Note the CA that answers at the address of a link. Return whether a link without a pin got it."""
        key = _record_of(remote)
        if key not in self._unpinned:
            return False
        known = self._pins.record(key)
        if known is not None and known.made and known.current == issuer:
            return False
        log.info("peer_ca_learned", peer=str(remote.key), issuer=issuer)
        self._pins.put(key, (known or Followed(issuer)).answered(issuer, self._clock.time()))
        return True

    def follow(self, proof: Proof, sender: SpiffeId, check: Check) -> None:
        """Let the learned CAs follow a renewal. Raises ProofError."""
        self._proofs.append((proof, sender, check))
        self._follow(proof, sender, check)

    def _follow_recent(self, issuer: str) -> None:
        for proof, sender, check in self._proofs:
            if proof.current == issuer:
                with suppress(ProofError):  # the exchange reports such a proof at the next dial
                    self._follow(proof, sender, check)

    def _follow(self, proof: Proof, sender: SpiffeId, check: Check) -> None:
        # A peer that dials us knows only its id, by which `Pins` cannot find the pin of a nameless link.
        nameless = (each.pin for each in self._links.values() if not each.cluster and each.pin)
        for key in sorted((*self._unpinned, *self._callers, *nameless)):
            if _id_of(key) in {_ANY_ID, proof.cluster} and self._pins.accepted(key)[0] in proof.terms:
                self._pins.follow_one(key, proof, sender, check, has_link=key not in self._callers)

    # -- questions ---------------------------------------------------------------------------------------

    def admit(self, peer: KnownCluster, network: str, identity: SpiffeId, own_domain: str) -> bool:
        """Return whether a control plane may connect. If it may only thanks to this call, remember it."""
        if self._admits_all or self._is_admitted(peer):
            return True
        if self._is_open and (link := self._link_without_ca(peer.cluster, network)):
            self._pins.put(_record_of(link), Followed(peer.issuer))
            self._follow_recent(peer.issuer)
            return True
        if self._allowed is None:
            is_new = not self._links or (self._is_upgrade and peer.cluster not in self._link_names)
            is_welcome = self._is_open and is_new
        else:
            domains = {"*", identity.trust_domain, *([""] if identity.trust_domain == own_domain else [])}
            is_welcome = self._is_allowed(peer.cluster, (peer.issuer,), domains)
        if is_welcome:
            self._remember(peer)
        elif self._unpinned and self._clock.monotonic() >= self._redial_at:
            # Its address may answer with this CA by now.
            self._redial_at = self._clock.monotonic() + _REDIAL_SECONDS
            self.redial(peer.cluster)
        return is_welcome

    def issuers_of(self, remote: RemotePeer) -> tuple[str, ...]:
        """Return the CAs that count because of a link."""
        rights = (self._rights.get(holder, ()) for holder in (str(remote.key), _record_of(remote)))
        return tuple(sorted({each.issuer for some in rights for each in some}))

    def linked_from(self) -> tuple[KnownCluster, ...]:
        """Return the clusters that link to us one way, each with its present CA."""
        remembered = self._callers if self._allowed is None else ()
        pins = remembered if self._listed is None else self._listed
        return tuple(sorted(KnownCluster(_id_of(pin), self._pins.accepted(pin)[0]) for pin in pins))

    # -- rights ------------------------------------------------------------------------------------------

    def _settle(self, callers: Iterable[KnownCluster] = ()) -> None:
        """Draw the conclusions of a change. It may have replaced these remembered *callers*."""
        for caller in sorted(filter(self._is_replaced, callers)):
            self._forget(caller)
        if self._is_open and self._is_started and self._links:
            now = self._clock.monotonic()
            wait = _UPGRADE_SECONDS if self._is_upgrade else _FIRST_ANSWER_SECONDS
            self._closes_at = self._closes_at or now + wait
            is_waiting = self._is_upgrade or any(map(self._lacks_ca, self._links.values()))
            if now >= self._closes_at or not is_waiting:
                self._close()
        is_everybody = self._admits_all or self._is_open
        linked = None if is_everybody else Audience(tuple(self._sorted), open_to_sidecars=True)
        if linked != self._told:
            self._told = linked
            self._emit([LinkedChange(linked)])

    def _close(self) -> None:
        if self._is_open:
            self._is_open = False
            self._pins.keep(_CLOSED)
            self._pins.put(_CLOSED, Followed(""))

    def _records_changed(self, keys: Collection[KnownCluster]) -> None:
        """Follow the records, which also come from other replicas and from before a restart."""
        for key in keys:
            if self._pins.record(key) is not None:
                if key == _CLOSED:
                    self._close()
                elif key.cluster.startswith(CALLER):
                    self._callers.add(key)
                    self._pins.keep(key)
            self._count(key)
        self._settle(keys if self._callers.issuperset(keys) else self._callers)

    def _use(self, remote: RemotePeer, step: int) -> None:
        """Count a link that comes (1) or goes (-1)."""
        if not remote.pending:
            _add(self._link_names, remote.cluster, step)
        if remote.pin is None:
            key = _record_of(remote)
            (self._pins.keep if _add(self._unpinned, key, step) else self._pins.drop)(key)
            self._count(key)

    def _count(self, key: KnownCluster) -> None:
        """Bring the rights that come from a record, or from an entry of `linked-from`, up to date."""
        is_used = key in self._unpinned or key in self._callers or key in (self._listed or ())
        self._grant(key, _id_of(key), self._pins.accepted(key) if is_used else ())

    def _grant(self, holder: str | KnownCluster | None, cluster: str, cas: Iterable[str]) -> None:
        before = self._rights.pop(holder, frozenset())
        if after := frozenset(KnownCluster(cluster, ca) for ca in cas if ca):
            self._rights[holder] = after
        for each in after - before:
            if _add(self._counts, each, 1) == 1:
                insort(self._sorted, each)
        for each in before - after:
            if not _add(self._counts, each, -1):
                del self._sorted[bisect_left(self._sorted, each)]

    def _is_admitted(self, peer: KnownCluster) -> bool:
        return peer in self._counts or KnownCluster(_ANY_ID, peer.issuer) in self._counts

    def _lacks_ca(self, remote: RemotePeer) -> bool:
        return not remote.issuer and self._pins.record(_record_of(remote)) is None

    def _link_without_ca(self, cluster: str, network: str) -> RemotePeer | None:
        """Return the link that may lead to a cluster, but has never answered."""
        for remote in filter(self._lacks_ca, self._links.values()):
            if remote.cluster == cluster or (not remote.cluster and remote.network in {"", network}):
                return remote
        return None

    def _keep_ca(self, before: RemotePeer, edited: RemotePeer) -> None:
        """Let a link that has lost its pin or got another label keep its CAs, until its address answers."""
        known = self._pins.record(before.pin or _record_of(before))
        if known is not None or before.issuer:
            self._pins.put(_record_of(edited), replace(known or Followed(before.issuer), made=0))

    # -- remembered callers ------------------------------------------------------------------------------

    def _remember(self, peer: KnownCluster) -> None:
        if peer.cluster in self._link_names:
            return  # the automatic link follows by itself
        if len(self._callers) >= REMEMBERED_CALLERS.value:
            hit(REMEMBERED_CALLERS)
            return
        log.info("caller_remembered", cluster=peer.cluster, issuer=peer.issuer)
        key = KnownCluster(CALLER + peer.cluster, peer.issuer)
        self._pins.put(key, Followed(peer.issuer))
        self._records_changed((key,))  # `put` is silent if an old record was still waiting for its deletion
        self._follow_recent(peer.issuer)

    def _is_replaced(self, caller: KnownCluster) -> bool:
        """Return whether a link or the operator's word decides about a remembered caller now."""
        cluster, cas = _id_of(caller), self._pins.accepted(caller)
        if cluster in self._link_names or any(KnownCluster(_ANY_ID, ca) in self._counts for ca in cas):
            return True
        return self._listed is not None if self._allowed is None else not self._is_allowed(cluster, cas)

    def _forget(self, caller: KnownCluster) -> None:
        issuer, link = self._pins.accepted(caller)[0], KnownCluster(_id_of(caller), "")
        self._callers.discard(caller)
        self._pins.drop(caller)
        if link in self._unpinned and self._pins.record(link) is None:
            self._pins.put(link, Followed(issuer))  # its calls go on, even if that link never answers
        self._count(caller)

    def _is_allowed(self, cluster: str, cas: Collection[str], domains: Collection[str] | None = None) -> bool:
        """Return whether `linking-allow` admits a cluster. Its entry must have one of *domains*, if given."""
        return any(
            entry.issuer == "*"
            or not set(cas).isdisjoint(self._pins.accepted(KnownCluster(entry.cluster, entry.issuer)))
            for entry in self._allowed or ()
            if entry.cluster in {"*", cluster} and (domains is None or entry.trust_domain in domains)
        )


def _record_of(remote: RemotePeer) -> KnownCluster:
    return KnownCluster(remote.cluster or f"{_NAMELESS}{remote.key}", "")


def _id_of(key: KnownCluster) -> str:
    return _ANY_ID if key.cluster.startswith(_NAMELESS) else key.cluster.removeprefix(CALLER)


def _add[Key](counts: Counter[Key], key: Key, step: int) -> int:
    """Change a count, and return it. A count of 0 is removed."""
    count = counts[key] = counts[key] + step
    if not count:
        del counts[key]
    return count
