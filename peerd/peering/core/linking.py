"""Decides which clusters to link to automatically (decision D48).

An announcement from another cluster is trusted only as an address to dial. The cluster that answers at this
address must prove its identity, and must be on the allow list.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence

from peerd.limits import MEMBERS, hit
from peerd.model.federation import Member, RemotePeer
from peerd.model.record import Record

FIRST_ANSWER = 60.0
"""A link that never connected is dropped after this many seconds, unless the cluster is still announced."""

SHORT_BREAK = 60.0
"""How many seconds a cluster stays the owner of its CA after it stops answering (see `_owners`)."""

_ANY = "*"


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


class Link(Record, frozen=True):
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


def allow_list(entries: Iterable[str], trust_domain: str) -> tuple[Allowed, ...]:
    """Read `CLUSTER[=TRUST-DOMAIN[=ISSUER]]`. The trust domain defaults to *trust_domain*, which is ours."""
    allowed = []
    for entry in entries:
        cluster, domain, issuer = (*entry.split("="), "", "")[:3]
        allowed.append(Allowed(cluster, domain or trust_domain, issuer or _ANY))
    return tuple(allowed)


def choose_links(
    own: str, links: Iterable[Link], announced: Announced, allowed: Sequence[Allowed], expire_after: int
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
    chosen: dict[str, Member | None] = {}
    refused: dict[str, str] = {}
    for member, keep in _candidates(links, announced, expire_after):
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
    refused = {cluster: reason for cluster, reason in refused.items() if cluster not in chosen}
    return Choice(chosen, refused | _doubles(links, announced))


def _owners(links: Iterable[Link], announced: Announced) -> dict[str, str]:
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
        lately = link.remote.automatic and link.answered and link.silent < SHORT_BREAK
        if lately and not any(_is_renamed(link, member) for member in introduced[issuer]):
            owners.setdefault(issuer, link.cluster)
    for member in announced.introduced:
        owners.setdefault(member.issuer, member.cluster)
    return owners


def _is_renamed(link: Link, member: Member) -> bool:
    """Return whether the link's cluster was renamed: *member* has the link's address but a different id."""
    places = {each.value for each in member.addresses if each.control_port in {0, link.remote.port}}
    return member.cluster != link.cluster and not places.isdisjoint(link.remote.addresses)


def _doubles(links: Iterable[Link], announced: Announced) -> dict[str, str]:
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
    links: Iterable[Link], announced: Announced, expire_after: int
) -> Iterator[tuple[Member, bool]]:
    """Yield pairs: a candidate, and whether its link stays unchanged. The most reliable come first."""
    present = {link.cluster: link for link in links if link.remote.automatic}
    alone = not announced.introduced and not any(
        link.member is not None and link.takes_part for link in links
    )
    for link in present.values():
        if link.member is not None:
            yield link.member, not link.remote.outdated
    for member in announced.introduced:
        yield member, member.cluster in present and _leads_to(present[member.cluster].remote, member)
    reported: dict[str, list[Member]] = defaultdict(list)
    for member in announced.reported:
        reported[member.cluster].append(member)
    for cluster, link in present.items():
        patience = (0 if alone else expire_after) if link.answered else FIRST_ANSWER
        same = any(_leads_to(link.remote, member) for member in reported[cluster])
        if same or (not reported[cluster] and (link.silent < patience or not patience)):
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


def _as_member(link: Link) -> Member:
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
