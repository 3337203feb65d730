"""Decide whether a step in a root certificate rotation is safe for every cluster (decision D52)."""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

from peerd.limits import DESCRIBED_ROOTS, hit
from peerd.model.diagnostic import Level
from peerd.model.federation import Root, Trust
from peerd.model.printable import moment, some
from peerd.model.record import Record


class Member(Record, frozen=True):
    """A cluster of the mesh. `trust` is None if the cluster does not announce its roots.

    `unknown_since` is None if the cluster is connected, and 0 if it has never been connected.
    """

    cluster: str
    trust_domain: str = ""
    trust: Trust | None = None
    unknown_since: float | None = None

    def root(self, key: str, domain: str) -> Root | None:
        """Return the root with which the cluster verifies *domain*, also if it only lists that domain."""
        if self.trust is None:
            return None
        domains = {domain, self.trust_domain} if self.lists(domain, "") else {domain}
        held = (each for each in self.trust.roots if each.key_sha256 == key and each.trust_domain in domains)
        # Until its ztunnels have an approved root, the cluster says when they will.
        approved = (
            Root(key, trust_domain=domain, since=each.renewed_at and each.renewed_at - self.trust.lifetime)
            for each in self.trust.listed
            if (each.name, each.root) == (domain, key)
        )
        return next(held, None) or next(approved, None)

    def lists(self, domain: str, root: str | None = None) -> bool:
        """Whether the cluster lists *domain*: under *root*, under its own roots (""), or under any."""
        listed = () if self.trust is None else self.trust.listed
        return any(each.name == domain and root in {None, each.root} for each in listed)


class Obstacle(Record, frozen=True):
    """A cluster that a rotation step would or might cut off, with the reason and the fix."""

    cluster: str
    text: str
    fix: str
    level: Level = Level.WARNING  # before the step is taken; INFO if only waiting is needed

    def __str__(self) -> str:
        return f"{self.cluster}: {self.text}; {self.fix}"


def before_signing(members: Iterable[Member], root: Root, now: float) -> tuple[Obstacle, ...]:
    """Return the clusters that might not trust *root* for the trust domain that *root* belongs to."""
    return _worst(_before_signing(members, root, now))


def _before_signing(
    members: Iterable[Member], root: Root, now: float, *, in_use: bool = False
) -> Iterator[Obstacle]:
    domain = root.trust_domain
    for member in members:
        held, trust = member.root(root.key_sha256, domain), member.trust
        if silent := _silent(member, f"it may not trust the root {root.name!r}"):
            yield silent
        elif held is None:
            yield Obstacle(member.cluster, f"does not trust the root {root.name!r}", _add(member, domain))
        elif trust is not None:
            until = held.since + trust.lifetime
            # Only clusters whose ztunnels talk to that trust domain must wait. Other programs reload their
            # root files.
            if (member.trust_domain == domain or member.lists(domain)) and until > now:
                text = f"its workloads may not have the root {root.name!r} until {moment(until)}"
                # If this root was added after the cluster's oldest root, some workload surely lacks it. In a
                # new cluster, all roots were added at the same time.
                late = in_use and held.since > min(each.since for each in trust.roots)
                yield Obstacle(member.cluster, text, "wait until then", Level.UNKNOWN if late else Level.INFO)
            elif trust.behind:
                text = "some ConfigMaps istio-ca-root-cert still have other roots"
                fix = "see peerd's log there (`root_not_written`)"
                # Perhaps the ConfigMaps differ only in a root that does not matter here.
                yield Obstacle(member.cluster, text, fix, Level.UNKNOWN)


def before_removal(members: Iterable[Member], root: Root, now: float) -> tuple[Obstacle, ...]:
    """Return the clusters that might still use certificates issued under *root* in its trust domain."""
    return _worst(_before_removal(members, root, now))


def _before_removal(members: Iterable[Member], root: Root, now: float) -> Iterator[Obstacle]:
    members = tuple(members)
    removing = [each for each in members if each.trust_domain == root.trust_domain]
    for member in members:
        domain = member.trust_domain
        if domain not in {"", root.trust_domain} and not any(each.lists(domain, "") for each in removing):
            continue
        trust = member.trust
        if silent := _silent(member, f"it may sign under the root {root.name!r}"):
            yield silent
        elif trust is not None and trust.issuer == root.key_sha256:
            fix = f"run `peerd certs rotate --issuer` for {member.cluster} first, and update its Secret"
            yield Obstacle(member.cluster, f"signs under the root {root.name!r}", fix)
        elif trust is not None and not trust.issuer:
            text = "signs under a root that is not in its own file of roots"
            yield Obstacle(member.cluster, text, "add that root there", Level.UNKNOWN)
        elif trust is not None and (until := trust.issuer_since + trust.lifetime) > now:
            text = f"its workloads may have certificates under the root {root.name!r} until {moment(until)}"
            yield Obstacle(member.cluster, text, "wait until then", Level.INFO)


def _worst(obstacles: Iterable[Obstacle]) -> tuple[Obstacle, ...]:
    """Keep only the worst obstacle of each cluster. The replicas of a cluster may report different ones."""
    worst: dict[str, Obstacle] = {}
    for each in obstacles:
        before = worst.get(each.cluster)
        if before is None or (each.level, each.text) > (before.level, before.text):
            worst[each.cluster] = each
    return tuple(worst.values())


def _add(member: Member, domain: str) -> str:
    if member.trust_domain == domain or member.lists(domain, ""):
        fix = f"add it with `peerd certs rotate --add-root` for {member.cluster}, and update its Secret"
        return (
            fix
            if member.trust and member.trust.signs
            else f"{fix}; joined clusters: `peerd join --approve-root`"
        )
    if member.lists(domain):
        return f"approve it in {member.cluster} with `peerd multicluster link --approve-root`"
    return f"add it for {domain} to caCertificates in the mesh configuration of {member.cluster}"


def _silent(member: Member, doubt: str) -> Obstacle | None:
    """Return why a cluster's roots are unknown now; None if the cluster is connected and announces them."""
    if member.unknown_since is not None:
        since = f"since {moment(member.unknown_since)}" if member.unknown_since else "since the start"
        fix = "connect it again, or add its context to --contexts; if it is gone, delete the links to it"
        return Obstacle(member.cluster, f"unknown {since}, {doubt}", fix, Level.UNKNOWN)
    if member.trust is None:
        fix = "name its context with --contexts; if you have done so, upgrade its peerd"
        return Obstacle(member.cluster, f"does not say which roots it has, {doubt}", fix, Level.UNKNOWN)
    return None


class Stage(Record, frozen=True):
    """The state of one root during a rotation, and which clusters are not ready for the next step."""

    root: Root
    text: str
    obstacles: tuple[Obstacle, ...] = ()
    in_use: bool = False  # a cluster signs under it
    is_next: bool = False  # none does yet

    @property
    def broken(self) -> tuple[Obstacle, ...]:
        """The clusters that refuse certificates now."""
        return tuple(each for each in self.obstacles if self.in_use and each.level is Level.WARNING)


def stages(members: Sequence[Member], now: float) -> tuple[Stage, ...]:
    """Return the state of each root. A trust domain with only one root in the whole mesh is skipped."""
    roots: dict[tuple[str, str], Root] = {}
    used: dict[tuple[str, str], dict[str, None]] = {}  # the clusters; replicas count once
    holders: Counter[tuple[str, str]] = Counter()
    domains = {member.trust_domain for member in members if member.trust is not None}
    for member in members:
        trust = member.trust
        if trust is None:
            continue
        used.setdefault((member.trust_domain, trust.issuer), {})[member.cluster] = None
        for root in trust.roots:
            if root.trust_domain in domains:
                roots.setdefault((root.trust_domain, root.key_sha256), root)
                holders[root.trust_domain, root.key_sha256] += 1
    several = Counter(domain for domain, _ in roots)
    replaced = {key: root for key, root in roots.items() if several[root.trust_domain] > 1}
    if len(replaced) > DESCRIBED_ROOTS.value:
        hit(DESCRIBED_ROOTS)
        common = sorted(replaced, key=lambda key: -holders[key])[: DESCRIBED_ROOTS.value]
        replaced = {key: replaced[key] for key in common}
    in_use = [root for key, root in replaced.items() if key in used]
    return tuple(
        _stage(members, root, tuple(used.get(key, ())), in_use, now) for key, root in replaced.items()
    )


def _stage(
    members: Sequence[Member], root: Root, users: Sequence[str], in_use: Sequence[Root], now: float
) -> Stage:
    if users:
        missing = _worst(_before_signing(members, root, now, in_use=True))
        return Stage(root, f"{some(users)} {'sign' if len(users) > 1 else 'signs'} under it", missing, True)
    if _is_new(members, root, in_use):
        missing = before_signing(members, root, now)
        ready = (
            "new, and not all clusters can use it yet"
            if missing
            else "new, and all clusters have it: change the issuers"
        )
        return Stage(root, ready, missing, is_next=True)
    missing = before_removal(members, root, now)
    return Stage(root, "old, but still needed" if missing else "old and unused: remove it", missing)


def _is_new(members: Iterable[Member], root: Root, in_use: Sequence[Root]) -> bool:
    """Return whether an unused root is the new root of a rotation, and not the old one."""
    for member in members:
        held, trust = member.root(root.key_sha256, root.trust_domain), member.trust
        if held and trust and member.trust_domain == root.trust_domain:
            # Where meshes have roots of their own, the successor need not be this member's issuer.
            used = filter(None, (member.root(other.key_sha256, root.trust_domain) for other in in_use))
            last = max([trust.issuer_since, *(other.since for other in used)])
            if held.since != last:
                return held.since > last
    # No peerd was running when the roots changed, so the `since` times do not show which root is new. Assume
    # that the newer root expires later.
    return all(root.not_after > each.not_after for each in in_use if each.trust_domain == root.trust_domain)
