"""Decides which clusters to link to automatically (decision D48).

An announcement from another cluster is trusted only as an address to dial. The cluster that answers at this
address must prove its identity, and must be on the allow list. Until then the link is *pending*. After that,
the link *holds* the cluster's id: neither another CA nor the word of other members can change the link.
"""

from collections import Counter, defaultdict
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence

from peerd.limits import MEMBERS, hit
from peerd.model.federation import HostPort, Member, RemotePeer
from peerd.model.gateway_history import host_port
from peerd.model.identity import SpiffeId
from peerd.model.kube.meta import ObjectKey
from peerd.model.record import Record

FIRST_ANSWER = 60.0
"""A link that never connected is dropped after this many seconds, unless the cluster is still announced."""

SHORT_BREAK = 60.0
"""How many seconds a cluster stays the owner of its CA after it stops answering (see `_owners`)."""

_ANY = "*"
_TRIED = 2  # so many reported addresses are dialled; each may delay the next attempt by a timeout


class Allowed(Record, frozen=True):
    """An entry of the allow list. `*` stands for any value."""

    cluster: str = _ANY
    trust_domain: str = _ANY
    issuer: str = _ANY

    def admits(self, member: Member) -> bool:
        pairs = (
            (self.cluster, member.cluster),
            (self.trust_domain, member.trust_domain),
            (self.issuer, member.issuer),
        )
        return all(allowed in {_ANY, value} for allowed, value in pairs)


class CurrentLink(Record, frozen=True):
    """One of our links, as it is now."""

    cluster: str
    remote: RemotePeer
    member: Member | None = None
    """The peer's description and proven identity; None unless the link is connected and in sync."""
    takes_part: bool = True
    """Whether the connected peer links automatically, too."""
    answered: bool = False
    silent: float = 0.0
    """Seconds since the peer's last answer or, if it never answered, since peerd first saw the link."""
    pending: bool = False
    """Whether the cluster never answered at the link's address with the link's CA."""
    refused: tuple[str, str] | None = None
    """The identity and issuer of a control plane that answers at the link's address, but does not match."""


class Announced(Record, frozen=True):
    """What other clusters announce about themselves (`introduced`) and about each other (`reported`).

    A cluster introduces itself when it connects to us.
    """

    introduced: Sequence[Member] = ()
    reported: Sequence[Member] = ()


class Choice(Record, frozen=True):
    """The automatic links that should exist (by cluster), and the reasons for refusing other clusters."""

    links: Mapping[str, Member | None]
    """A value of None means that the existing link stays as it is."""
    refused: Mapping[str, str]
    """Reasons by cluster id. If two clusters have the same id, that id is both here and in `links`."""
    pending: frozenset[str] = frozenset()
    """The clusters in `links` whose new link has yet to be proven."""
    reported: Mapping[ObjectKey, tuple[HostPort, ...]] = {}
    """For silent links: other addresses at which members report their clusters. They are only dialled."""


def allow_list(entries: Iterable[str], trust_domain: str) -> tuple[Allowed, ...]:
    """Read `CLUSTER[=TRUST-DOMAIN[=ISSUER]]`. The trust domain defaults to *trust_domain*, which is ours."""
    allowed = []
    for entry in entries:
        cluster, domain, issuer = (*entry.split("="), "", "")[:3]
        allowed.append(Allowed(cluster, domain or trust_domain, issuer or _ANY))
    return tuple(allowed)


def choose_links(
    own: str,
    links: Iterable[CurrentLink],
    announced: Announced,
    allowed: Sequence[Allowed],
    expire_after: int,
) -> Choice:
    """Return the automatic links that cluster *own* should have.

    A silent peer is forgotten after *expire_after* seconds (0: never), unless another peer is connected to
    it. If we are connected to no member at all, no peer is forgotten, because the fault may be in our own
    network.
    """
    links = sorted(links, key=lambda link: (link.remote.automatic, link.remote.created, link.remote.key))
    issuers = _owners(links, announced)
    present = {link.cluster for link in links if link.remote.automatic}
    written = {link.cluster for link in links if not link.remote.automatic}
    working = {link.cluster for link in links if not link.remote.automatic and link.member is not None}
    excluded = {own, *(link.cluster for link in links if not link.takes_part)}
    # Skip reports about connected clusters, because a full mesh produces thousands of such reports.
    connected = {link.cluster for link in links if link.member is not None}
    reported = [member for member in announced.reported if member.cluster not in connected]
    announced = Announced(announced.introduced, reported)
    holders = _Holders(links, reported, allowed, expire_after)
    pending: set[str] = set()
    chosen: dict[str, Member | None] = {}
    refused: dict[str, str] = {}
    for member, keep in _candidates(links, holders.admitted(announced), holders.heard, expire_after):
        cluster = member.cluster
        # A link created by a user replaces the automatic link to that cluster, once the user's link works.
        replaced = cluster in working or (cluster in written and cluster not in present)
        if cluster in chosen or cluster in excluded or replaced:
            continue
        entries = [entry for entry in allowed if entry.admits(member)]
        owner = issuers.get(member.issuer, cluster)
        if not entries:
            refused[cluster] = (
                f"it is not in linking-allow (trust domain {member.trust_domain}, CA {member.issuer})"
            )
        elif owner != cluster and all(entry.issuer == _ANY for entry in entries):
            refused[cluster] = (
                f"its CA {member.issuer} also certifies cluster {owner}; if these are two clusters, list"
                f" it as {cluster}={member.trust_domain}={member.issuer} in linking-allow"
            )
        elif len(chosen) >= MEMBERS.value:
            hit(MEMBERS)
            refused[cluster] = f"there are {MEMBERS.value} automatic links already"
        else:
            chosen[cluster] = None if keep else member
            if not keep and cluster not in connected and not holders.vouch_for(member):
                pending.add(cluster)
    refused = {cluster: reason for cluster, reason in refused.items() if cluster not in chosen}
    refused |= holders.refusals(announced) | _doubles(links, announced)
    return Choice(chosen, refused, frozenset(pending), holders.elsewhere())


class _Holders:
    """The automatic links that hold their cluster's id although they are not connected.

    Without this rule, any member could take the place of another member that restarts.
    """

    def __init__(
        self,
        links: Iterable[CurrentLink],
        reported: Iterable[Member],
        allowed: Sequence[Allowed],
        expire_after: int,
    ) -> None:
        silent = {
            link.cluster: link
            for link in links
            if link.remote.automatic and link.member is None and not link.pending
        }
        self._named = [entry for entry in allowed if entry.issuer != _ANY]
        self.heard: dict[str, list[Member]] = defaultdict(list)
        """The reports about these clusters that name the link's own CA."""
        for member in reported:
            if member.cluster in silent and member.issuer == silent[member.cluster].remote.issuer:
                self.heard[member.cluster].append(member)
        self._links = {
            cluster: link
            for cluster, link in silent.items()
            if not expire_after or link.silent < expire_after or cluster in self.heard
        }

    def admitted(self, announced: Announced) -> Announced:
        """Leave out the announcements that may not change a link."""
        return Announced(
            [each for each in announced.introduced if self._is_free_for(each) or self.vouch_for(each)],
            [each for each in announced.reported if self._is_free_for(each) or self._answers_as(each)],
        )

    def vouch_for(self, member: Member) -> bool:
        """Return whether *member* has the CA of its link, or answers at the link's address with another."""
        link = self._links.get(member.cluster)
        return link is not None and (link.remote.issuer == member.issuer or link.refused == _proof(member))

    def refusals(self, announced: Announced) -> dict[str, str]:
        return {
            each.cluster: (
                f"a control plane at {each.addresses[0].value} uses this id with another CA. If that is the"
                f" same cluster, delete Gateway {self._links[each.cluster].remote.key}, or list it as"
                f" {each.cluster}={each.trust_domain}={each.issuer} in linking-allow"
            )
            for each in announced.introduced
            if not self._is_free_for(each) and not self.vouch_for(each)
        }

    def elsewhere(self) -> dict[ObjectKey, tuple[HostPort, ...]]:
        places = {}
        for cluster, records in self.heard.items():
            remote = self._links[cluster].remote
            if others := [each for each in records if _places(each, remote) != _dialled(remote)]:
                places[remote.key] = tuple(sorted(_places(_most_reported(others), remote)))[:_TRIED]
        return places

    def _is_free_for(self, member: Member) -> bool:
        """Return whether a member may take its cluster id.

        The id is free if no link holds it, or if the operator names the other CA in the allow list.
        """
        link = self._links.get(member.cluster)
        if link is None:
            return True
        return member.issuer != link.remote.issuer and any(entry.admits(member) for entry in self._named)

    def _answers_as(self, member: Member) -> bool:
        link = self._links[member.cluster]
        return link.refused == _proof(member) and _places(member, link.remote) == _dialled(link.remote)


def _proof(member: Member) -> tuple[str, str]:
    return str(SpiffeId(member.trust_domain, member.namespace, member.service_account)), member.issuer


def _places(member: Member, remote: RemotePeer) -> set[HostPort]:
    return {host_port(each.value, each.control_port or remote.port) for each in member.addresses}


def _dialled(remote: RemotePeer) -> set[HostPort]:
    return {host_port(each, remote.port) for each in remote.addresses}


def _owners(links: Iterable[CurrentLink], announced: Announced) -> dict[str, str]:
    """Return the owner of each CA: the first cluster that proves it has a certificate from that CA.

    Without this rule, a member could announce clusters that do not exist, and answer in their names. A
    cluster keeps its CA during a short disconnection, so that no other cluster can take the CA meanwhile.
    """
    owners: dict[str, str] = {}
    introduced: dict[str, list[Member]] = defaultdict(list)
    for member in announced.introduced:
        introduced[member.issuer].append(member)
    for link in links:
        issuer = link.remote.issuer
        if link.member is not None:
            owners.setdefault(link.member.issuer, link.cluster)
            continue
        lately = link.remote.automatic and not link.pending and link.silent < SHORT_BREAK
        if lately and not any(_is_renamed(link, member) for member in introduced[issuer]):
            owners.setdefault(issuer, link.cluster)
    for member in announced.introduced:
        owners.setdefault(member.issuer, member.cluster)
    return owners


def _is_renamed(link: CurrentLink, member: Member) -> bool:
    """Return whether the link's cluster was renamed: *member* has the link's address but a different id."""
    places = {each.value for each in member.addresses if each.control_port in {0, link.remote.port}}
    return member.cluster != link.cluster and not places.isdisjoint(link.remote.addresses)


def _doubles(links: Iterable[CurrentLink], announced: Announced) -> dict[str, str]:
    """Return a message for each id that two connected clusters share. Only one of the two is linked.

    They count as two clusters only if both their CAs and their addresses differ. Otherwise peerd assumes that
    a single cluster has changed.
    """
    known = {link.cluster: link.member for link in links if link.member is not None}
    problems: dict[str, str] = {}
    for member in announced.introduced:
        first = known.setdefault(member.cluster, member)
        if first.issuer != member.issuer and not set(first.addresses) & set(member.addresses):
            places = [each.addresses[0].value for each in (first, member)]
            problems[member.cluster] = (
                f"two clusters have this id, at {places[0]} and at {places[1]}; only the first one is linked."
                " Cluster ids must be unique"
            )
    return problems


def _candidates(
    links: Iterable[CurrentLink], announced: Announced, heard: Container[str], expire_after: int
) -> Iterator[tuple[Member, bool]]:
    """Yield pairs: a candidate, and whether its link stays unchanged. The most reliable come first."""
    present = {link.cluster: link for link in links if link.remote.automatic}
    alone = not announced.introduced and not any(
        link.member is not None and link.takes_part for link in links
    )
    for link in present.values():
        if link.member is not None:
            yield link.member, not (link.remote.outdated or link.remote.pending)
    for member in announced.introduced:
        yield member, member.cluster in present and _leads_to(present[member.cluster].remote, member)
    reported: dict[str, list[Member]] = defaultdict(list)
    for member in announced.reported:
        reported[member.cluster].append(member)
    for cluster, link in present.items():
        patience = (0 if alone else expire_after) if link.answered else FIRST_ANSWER
        same = any(_leads_to(link.remote, member) for member in reported[cluster])
        if same or (not reported[cluster] and (cluster in heard or link.silent < patience or not patience)):
            yield _as_member(link), True
    for records in reported.values():
        if records:
            yield _most_reported(records), False


def _most_reported(records: Sequence[Member]) -> Member:
    if all(record is records[0] for record in records):
        return records[0]
    counts = Counter(records)
    return max(counts, key=lambda member: (counts[member], str(member)))


def _leads_to(remote: RemotePeer, member: Member) -> bool:
    """Return whether a link and *member* describe the cluster in the same way."""
    places = {address.value for address in member.addresses}
    return (
        set(remote.addresses) == places
        and remote.network in {"", member.network}
        and (remote.trust_domain, remote.namespace, remote.service_account, remote.issuer)
        == (member.trust_domain, member.namespace, member.service_account, member.issuer)
    )


def _as_member(link: CurrentLink) -> Member:
    remote = link.remote
    return Member(
        link.cluster,
        remote.network,
        remote.trust_domain,
        remote.namespace,
        remote.service_account,
        remote.issuer,
        (),
    )
