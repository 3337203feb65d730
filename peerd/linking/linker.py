"""Links this cluster to others automatically (decision D48).

It observes peers, decides which links should exist, and writes their Gateways.
"""

import asyncio
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping
from typing import Any, Protocol

import msgspec
import structlog

from peerd.derive.local.own_addresses import is_foreign_name
from peerd.limits import MEMBERS, TOLD_GATEWAYS, hit
from peerd.linking.stores import LinkStore
from peerd.model.address import parse_ip
from peerd.model.audience import KnownCluster
from peerd.model.clock import Clock
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import Freshness, HostPort, Member, PeerInfo, PeerState, RemotePeer
from peerd.model.identity import SpiffeId
from peerd.model.keys import EXPIRE_AFTER
from peerd.model.kube.meta import ObjectKey
from peerd.model.mesh import Settings
from peerd.model.problems.links import LinkProblem
from peerd.peering.core.linking import Announced, Choice, CurrentLink, allow_list, choose_links
from peerd.peering.core.members import CAPABILITY
from peerd.peering.peers import PeerSnapshot, PeerTable
from peerd.publish.link_manifests import automatic_link, link_name
from peerd.transport.tasks import is_set_within, run_in_turns

log = structlog.get_logger("peerd.linking")

_PAUSE = 1.0  # seconds between two decisions, to batch changes
_REST = 10  # the pause lasts at least 10 times as long as the last decision took
_DEFAULT_REVISION = "default"  # as in the label istio.io/rev
_LOOK = 10.0  # seconds until the next decision if no peer has changed
_LOOK_FOR_REVISIONS = 60.0


class Peers(Protocol):
    """Our connections to other clusters (`Federation` in peerd/app)."""

    table: PeerTable
    info: PeerInfo | None

    def introduce(self, member: Member) -> None: ...

    def announce_members(self, changes: Iterable[tuple[str, Member | None]]) -> None: ...

    def announced(self) -> Announced: ...

    def try_also(self, places: Mapping[ObjectKey, tuple[HostPort, ...]]) -> None: ...

    def owner_of_announced(self, address: bytes) -> str: ...


class Linking:
    """Maintains the automatic links. Call `wake` after each change of a peer.

    Args:
        allow: entries of the allow list; None if people link this cluster by hand.
        expire_after: how long a cluster may be silent, as in `peering.peerd.io/expire-after`; may be empty.
        namespaces: the allowed namespaces for links. A link goes into the namespace of the peer's gateway if
            that is allowed, and otherwise into the first of these namespaces.
        own: returns the identity of this peerd.
        issuer: returns the SHA-256 hash of our CA's public key.
        accepted: returns the CAs that count for a CA in the allow list, which may have been renewed.
        report: receives the current problems.
    """

    def __init__(
        self,
        settings: Settings,
        *,
        allow: tuple[str, ...] | None,
        expire_after: str,
        federation: Peers,
        store: LinkStore,
        namespaces: tuple[str, ...],
        clock: Clock,
        own: Callable[[], SpiffeId],
        issuer: Callable[[], str],
        accepted: Callable[[KnownCluster], tuple[str, ...]],
        report: Callable[[tuple[Diagnostic, ...]], None],
    ) -> None:
        self._settings = settings
        self._revision = settings.revision or _DEFAULT_REVISION
        self._allow = allow
        self._expire_text = expire_after
        self._expire_after = EXPIRE_AFTER.parse(expire_after) if expire_after else EXPIRE_AFTER.default
        self._federation = federation
        self.store = store
        self._namespaces = namespaces
        self._clock = clock
        self._own = own
        self._issuer = issuer
        self._accepted = accepted
        self._report = report
        self._introduction: Member | None = None
        self._announced: dict[str, Member] = {}
        self._since: dict[ObjectKey, float] = {}  # the wall-clock time when each link was first seen
        self._linked: dict[str, Member] = {}  # the most recently written links, by cluster
        self._refused: dict[str, str] = {}
        # Clusters that have switched to manual linking. A cluster stays in this set while peers announce it.
        self._left: set[str] = set()
        self._ended: set[str] = set()  # stopped revisions of peerd; we took over their links
        self._looked = float("-inf")  # when `_ended` was last updated
        self._wake = asyncio.Event()

    def wake(self) -> None:
        self._wake.set()

    def introduce(self) -> None:
        """Prepare this cluster's announcement. Call this method before connecting to any peer."""
        if self._allow is not None and self._federation.info is not None:
            self._introduce(self._federation.info)

    async def run(self) -> None:
        """Link until cancelled. Start it after `Federation.begin`."""
        while True:
            self._wake.clear()
            began = self._clock.monotonic()
            if began >= self._looked + _LOOK_FOR_REVISIONS:
                self._looked = began
                await self._find_ended()
            try:
                await run_in_turns(self._steps())
            except Exception:  # data from a peer could trigger a bug here, and that must not end peerd
                log.exception("linking_failed")
            await asyncio.sleep(max(_PAUSE, _REST * (self._clock.monotonic() - began)))
            await is_set_within(self._wake, _LOOK)

    async def _find_ended(self) -> None:
        revisions = {each.revision for each in self._federation.table.remotes() if each.automatic}
        others = sorted(revisions - {"", self._revision})
        self._ended = {each for each in others if await self.store.has_ended(each)}

    def _steps(self) -> Generator[None]:
        """Decide once. Other tasks run at each `yield`."""
        info = self._federation.info
        if self._allow is None:
            for remote in self._federation.table.remotes():
                if remote.automatic and self._is_own(remote):
                    self.store.delete(remote.key)
        if self._allow is None or info is None:
            return
        self._introduce(info)
        rows = self._federation.table.snapshot()
        yield
        proven = {row.key: _proven(row) for row in rows}
        self._announce_members(rows, proven)
        yield
        announced = self._federation.announced()
        links = self._without_misnamed(self._links(rows, proven, announced))
        yield
        announced = self._without_left(announced, links)
        allowed = [
            msgspec.structs.replace(entry, issuer=issuer)
            for entry in allow_list(self._allow, self._own().trust_domain)
            for issuer in self._accepted(KnownCluster(entry.cluster, entry.issuer))
        ]
        choice = choose_links(self._settings.cluster_id, links, announced, allowed, self._expire_after)
        yield
        self._write(choice, links, announced)
        self._federation.try_also(choice.reported)

    # -- what we announce to others ---------------------------------------------------------------------

    def _introduce(self, info: PeerInfo) -> None:
        """Announce our addresses in each connection. If the addresses change, all links reconnect."""
        addresses = info.addresses[: TOLD_GATEWAYS.value]
        where = f"Namespace/{self._settings.system_namespace}"
        self._report(() if addresses else (LinkProblem.NoGatewayToLinkBack(where, "linking"),))
        present = self._introduction
        own = self._own()
        member = Member(
            info.cluster,
            info.network,
            own.trust_domain,
            own.namespace,
            own.service_account,
            self._issuer(),
            addresses,
            info.gateway_namespace,
            info.gateway_service_account,
        )
        member = _steady(member, present, info)
        if addresses and member != present:
            self._introduction = member
            self._federation.introduce(member)

    def _announce_members(
        self, rows: tuple[PeerSnapshot, ...], proven: Mapping[ObjectKey, Member | None]
    ) -> None:
        """Announce the clusters that are connected to us. Omit those that we only heard about from peers."""
        present: dict[str, Member] = {}
        for row in rows:
            connected = row.counts.freshness is Freshness.FRESH and row.status.state is not PeerState.REFUSED
            before, member = self._announced.get(row.cluster), proven[row.key]
            member = before if member is None else _steady(member, before, row.counts.info)
            if connected and member is not None and _takes_part(row):
                present.setdefault(row.cluster, member)
        if len(present) > MEMBERS.value:
            hit(MEMBERS)
            present = dict(sorted(present.items())[: MEMBERS.value])
        earlier, self._announced = self._announced, present
        names = sorted(earlier.keys() | present.keys())
        if changed := [name for name in names if earlier.get(name) != present.get(name)]:
            self._federation.announce_members([(name, present.get(name)) for name in changed])

    # -- our links ---------------------------------------------------------------------------------------

    def _links(
        self, rows: tuple[PeerSnapshot, ...], proven: Mapping[ObjectKey, Member | None], announced: Announced
    ) -> Iterator[CurrentLink]:
        now = self._clock.time()
        self._since = {row.key: self._since.get(row.key, now) for row in rows}
        # A link has no cluster label if the id is not a valid label value. Then the link's name gives the id.
        nameless = any(not row.remote.cluster and not row.cluster for row in rows)
        known = (*announced.introduced, *announced.reported) if nameless else ()
        names = {link_name(each.cluster): each.cluster for each in known}
        for row in rows:
            since, last, shown = self._since[row.key], row.counts.last_heartbeat, row.refused
            cluster = row.remote.cluster or row.cluster or names.get(row.key.name, "")
            silent = now - max(last, since)
            if last and row.remote.stays_while_reached and row.counts.freshness is not Freshness.EXPIRED:
                silent = min(silent, self._expire_after - 1)  # the link stays as long as its imports
            yield CurrentLink(
                cluster=cluster,
                remote=row.remote,
                member=proven[row.key],
                takes_part=row.status.state is not PeerState.LIVE or _takes_part(row),
                # If another replica or an earlier process made the link, assume that the peer has answered.
                answered=last > 0 or cluster not in self._linked,
                silent=silent,
                # The Gateway records the proof only after the next write.
                pending=row.remote.pending and not (last > 0 and row.traffic.issuer == row.remote.issuer),
                refused=None if shown is None else (",".join(shown.uris), shown.issuer_key_sha256),
            )

    def _without_misnamed(self, links: Iterable[CurrentLink]) -> tuple[CurrentLink, ...]:
        """Delete automatic links without a cluster label at which another cluster than theirs answers."""
        kept = []
        for link in links:
            remote = link.remote
            if remote.automatic and link.cluster and remote.key.name != link_name(link.cluster):
                log.info("cluster_unlinked", cluster=link.cluster, gateway=str(remote.key))
                self.store.delete(remote.key)
            else:
                kept.append(link)
        return tuple(kept)

    def _without_left(self, announced: Announced, links: Iterable[CurrentLink]) -> Announced:
        """Leave out clusters that no longer link automatically, even if others still announce them."""
        self._left |= {link.cluster for link in links if not link.takes_part}
        if not self._left:
            return announced
        reported = {member.cluster for member in announced.reported}
        self._left &= reported - {member.cluster for member in announced.introduced}
        return Announced(
            announced.introduced, [each for each in announced.reported if each.cluster not in self._left]
        )

    def _write(self, choice: Choice, links: tuple[CurrentLink, ...], announced: Announced) -> None:
        proven = {*announced.introduced, *(link.member for link in links)}
        refused = dict(choice.refused)
        written: dict[str, ObjectKey] = {}
        names = {link.remote.key.name: link.cluster for link in links if link.cluster in choice.links}
        for cluster, member in choice.links.items():
            if member is None:
                continue
            if (other := names.setdefault(link_name(cluster), cluster)) != cluster:
                refused[cluster] = f"its link would have the same name as the link to cluster {other}"
            elif reason := self._leads_here(member):
                refused[cluster] = reason
            else:
                if self._linked.get(cluster) != member:
                    log.info("cluster_linked", cluster=cluster, issuer=member.issuer)
                self._linked[cluster] = member
                tree = self._manifest(member, pending=cluster in choice.pending)
                written[cluster] = ObjectKey(tree["metadata"]["namespace"], tree["metadata"]["name"])
                self.store.put(tree, proven=member in proven)
        for link in sorted(links, key=lambda link: link.member is None):
            key = link.remote.key
            if not link.remote.automatic:
                continue
            # If the peer's gateway moved to another namespace, there are two links. Keep the working one.
            double = written.setdefault(link.cluster, key) != key
            # A link may belong to another revision of peerd. Keep such a link even if our revision refuses
            # the cluster, but delete it if the cluster is gone.
            allowed_there = link.cluster in refused and not self._is_own(link.remote)
            if double or (link.cluster not in choice.links and not allowed_there):
                log.info("cluster_unlinked", cluster=link.cluster, gateway=str(key))
                self.store.delete(key)
        self._linked = {cluster: each for cluster, each in self._linked.items() if cluster in choice.links}
        for cluster, reason in refused.items():
            if self._refused.get(cluster) != reason:
                log.warning("cluster_not_linked", cluster=cluster, reason=reason)
        self._refused = refused

    def _leads_here(self, member: Member) -> str:
        """If an address of *member* is ours, return a reason for refusal. Otherwise return an empty text."""
        for each in member.addresses:
            packed = parse_ip(each.value)
            if packed is not None and (owner := self._federation.owner_of_announced(packed)):
                return f"its address {each.value} belongs to {owner} here"
            if packed is None and not is_foreign_name(each.value, self._settings.domain):
                return f"its address {each.value} is a local name; if that is right, link it by hand"
        return ""

    def _manifest(self, member: Member, *, pending: bool) -> dict[str, Any]:
        # Prefer the namespace of the peer's gateway: an istiod expects the link there.
        known = member.gateway_namespace in self._namespaces
        where = member.gateway_namespace if known else self._namespaces[0]
        return automatic_link(member, where, self._own(), self._revision, self._expire_text, pending=pending)

    def _is_own(self, remote: RemotePeer) -> bool:
        """Return whether an automatic link belongs to this revision of peerd, or to a stopped revision.

        A link that names no revision comes from an older version of peerd, and counts as ours.
        """
        return remote.revision in {"", self._revision, *self._ended}


def _takes_part(row: PeerSnapshot) -> bool:
    return row.counts.info is not None and CAPABILITY in row.counts.info.capabilities


def _steady(member: Member, before: Member | None, info: PeerInfo | None) -> Member:
    """Return *member* with its previous addresses, as long as the cluster still announces any of them.

    This way, adding a node to that cluster causes no update.
    """
    if before is None or info is None or not set(before.addresses) & set(info.addresses):
        return member
    return msgspec.structs.replace(member, addresses=before.addresses)


def _proven(row: PeerSnapshot) -> Member | None:
    """Return how a connected peer describes itself, together with the identity that the peer has proved."""
    info, remote = row.counts.info, row.remote
    if row.status.state is not PeerState.LIVE or info is None or not row.traffic.issuer or not info.addresses:
        return None
    return Member(
        info.cluster,
        info.network,
        remote.trust_domain,
        remote.namespace,
        remote.service_account,
        row.traffic.issuer,
        info.addresses[: TOLD_GATEWAYS.value],
        info.gateway_namespace,
        info.gateway_service_account,
    )
