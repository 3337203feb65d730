"""Finds the roots of all clusters in a mesh by reading the debug pages of some clusters (D52)."""

from collections.abc import Callable, Collection, Iterable, Sequence

from cryptography import x509

from peerd.identity.pem import name_of
from peerd.identity.rotation import Member, Obstacle, before_signing
from peerd.model.diagnostic import Level
from peerd.model.federation import ListedDomain, Root, Trust
from peerd.operate.clusters import Cluster
from peerd.operate.control_plane import PageError, find_replicas, searched
from peerd.operate.pages import MESH, MeshRow, TrustPart
from peerd.operate.times import seconds_of
from peerd.transport.tls import public_key_sha256

RotationStep = Callable[[Iterable[Member], Root, float], tuple[Obstacle, ...]]
"""`before_signing` or `before_removal`."""


async def obstacles(
    clusters: Iterable[Cluster],
    root: x509.Certificate,
    step: RotationStep,
    now: float,
    changed: Collection[str] = (),
) -> tuple[Obstacle, ...]:
    """Ask every peerd of *clusters*, and return the clusters for which *step* is not safe.

    *step* checks one step of a root rotation: signing under *root*, or removing *root*.

    *changed* has the ids of the clusters that take the step. If all of these clusters answer, only their
    trust domains are checked.
    Raises ApiError, ApiUnreachableError: a cluster cannot be reached.
    """
    pages: list[Sequence[MeshRow]] = []
    in_the_way: list[Obstacle] = []
    for cluster in clusters:
        replicas = await find_replicas(cluster)
        if not replicas:
            problem = f"no Pod of peerd runs there {await searched(cluster)}, so its roots are not known"
            in_the_way.append(_not_asked(cluster, problem))
        for replica in replicas:
            try:
                pages.append(await MESH.read(cluster, replica))
            except PageError as error:
                in_the_way.append(_not_asked(cluster, f"a peerd does not say which roots it has: {error}"))
    asked = [page[0] for page in pages]
    key = public_key_sha256(root)
    issuers = {each.trust and each.trust.issuer for each in asked}
    if step is before_signing and not in_the_way and issuers <= {key}:
        return ()  # all clusters sign under this root already, so they all trust it
    chosen = [each for each in asked if each.cluster in changed]
    if {each.cluster for each in chosen} != set(changed):
        chosen = []
    mesh = members(pages)
    for domain in sorted({each.trust_domain for each in chosen or asked}):
        in_the_way += step(mesh, Root(key, name_of(root), trust_domain=domain), now)
    return tuple(dict.fromkeys(in_the_way))


def _not_asked(cluster: Cluster, text: str) -> Obstacle:
    return Obstacle(cluster.context, text, "start or upgrade its peerd", Level.UNKNOWN)


def members(pages: Iterable[Sequence[MeshRow]]) -> tuple[Member, ...]:
    """Return the members of the mesh with their roots, by combining several `/debug/mesh` pages.

    The first row of a page describes the cluster that served the page. That row is the best source of data
    about the cluster. The next best source is a peer that is connected to the cluster, and the worst is a
    peer that has lost its connection. If replicas give different answers, the result contains all of these
    answers.
    """
    ranked: dict[str, tuple[int, list[Member]]] = {}
    for page in pages:
        for position, row in enumerate(page):
            rank = 2 if position == 0 else int(row.heard)
            best, reports = ranked.get(row.cluster, (-1, []))
            if rank > best:
                reports = []
            if rank >= best:
                ranked[row.cluster] = rank, [*reports, _member(row)]
    chosen: list[Member] = []
    for rank, reports in ranked.values():
        latest = [max(reports, key=lambda each: each.unknown_since or 0.0)]
        chosen += dict.fromkeys(reports) if rank else latest
    return tuple(chosen)


def _member(row: MeshRow) -> Member:
    return Member(
        row.cluster,
        row.trust_domain,
        None if row.trust is None else _trust(row.trust),
        None if row.heard else seconds_of(row.unknown_since),
    )


def _trust(trust: TrustPart) -> Trust:
    return Trust(
        tuple(
            Root(
                each.key_sha256,
                each.name,
                seconds_of(each.not_after),
                each.trust_domain,
                seconds_of(each.since),
            )
            for each in trust.roots
        ),
        trust.issuer,
        seconds_of(trust.issuer_since),
        trust.lifetime_seconds,
        trust.behind,
        tuple(ListedDomain(each.name, each.root, seconds_of(each.renewed_at)) for each in trust.listed),
    )
