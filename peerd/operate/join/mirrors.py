"""Hands a peer over between a remote secret and peerd's mirror, and waits until istiod reads the mirror.

istiod takes each cluster id once. So while a remote secret has a peer's name, the mirror needs a second id.
"""

from collections.abc import Collection, Sequence
from functools import partial

from peerd.kube.resources import DEPLOYMENT, SECRET
from peerd.model.key_values import split_list
from peerd.model.mirror_secret import MIRRORS_LABEL, SECOND_IDS, MirrorsView, mirror_secret
from peerd.model.wording import awaits_link_back
from peerd.operate.control_plane import PEERDS, PageError
from peerd.operate.join.linking import read_links
from peerd.operate.join.site import NO_EFFECT, Plan, Site, revision_of
from peerd.operate.links import problem_of
from peerd.operate.pages import MIRRORS
from peerd.operate.plan.steps import Action, Later, Wait, Write, delete, patch
from peerd.operate.trees import Tree, annotation

_ALL = "*"


async def read_view(site: Site) -> MirrorsView:
    return await MIRRORS.read(site.cluster)


async def _secrets(site: Site) -> list[Tree]:
    """Each revision of peerd has one."""
    return await site.cluster.client.list(SECRET, site.istio.namespace, labels=f"{MIRRORS_LABEL}=true")


def _second_ids(secret: Tree) -> set[str]:
    return set(split_list(annotation(secret, SECOND_IDS)))


def in_use(site: Site, peers: Collection[str]) -> set[str]:
    """Return the names that istiod has from elsewhere."""
    return {site.istio.cluster, *site.remote_clusters}.intersection(peers)


def set_second_ids(site: Site, *, add: Collection[str] = (), remove: Collection[str] = ()) -> Later:
    async def patches() -> list[Write]:
        writes = []
        for secret in await _secrets(site):
            before = _second_ids(secret)
            after = before.difference(remove).union(add)
            if after != before and _ALL not in before:
                changes = {"metadata": {"annotations": {SECOND_IDS: ",".join(sorted(after)) or None}}}
                writes.append(patch(site.cluster, SECRET, secret, changes))
        return writes

    return Later(patches)


async def _asked(site: Site) -> set[str]:
    return {name for secret in await _secrets(site) for name in _second_ids(secret)}


async def plan_second_ids(plan: Plan, site: Site, peers: Collection[str]) -> None:
    """Plan a second cluster id for the mirror of each peer that a remote secret still has.

    This comes before peerd starts. Otherwise a new istiod could take an empty mirror for the cluster.
    """
    asked = await _asked(site)
    missing = sorted(in_use(site, peers) - asked)
    if not missing or _ALL in asked:
        return
    name = mirror_secret(site.revision)
    metadata = {"name": name, "namespace": site.istio.namespace, "labels": {MIRRORS_LABEL: "true"}}
    create = [] if await _secrets(site) else [Write(site.cluster, "apply", SECRET, {"metadata": metadata})]
    title = f"Ask peerd in Secret {name} to show {', '.join(missing)} to istiod under a second id"
    plan.add(site, title, NO_EFFECT, *create, set_second_ids(site, add=missing))


async def plan_wait(plan: Plan, site: Site, peers: Sequence[str]) -> None:
    """End each plan that changes *site* with the proof that its istiods read the mirrors of *peers*."""
    needless = (await _asked(site)).intersection(peers) - in_use(site, peers)
    if not (site in plan.changed or needless or site.journal.awaits_mirrors):
        return
    site.journal.awaits_mirrors = True
    site.journal.lost_cluster |= bool(needless) and site.restarts_after_removal

    async def settle_ids() -> list[Action]:
        return [
            *await _delete_former_secrets(site),
            set_second_ids(site, add=in_use(site, peers), remove=peers),
        ]

    plan.add(
        site,
        "Wait until istiod reads the linked clusters from peerd",
        NO_EFFECT,
        Later(settle_ids),
        Wait(partial(not_read, site, peers)),
        site.note(awaits_mirrors=False),
    )


async def _delete_former_secrets(site: Site) -> list[Action]:
    """After a change of revision, the old Secret would keep istiod at its last view of the peers."""
    peerds = await site.cluster.client.list(DEPLOYMENT, site.istio.namespace, labels=PEERDS)
    former = {secret["metadata"]["name"] for secret in await _secrets(site)}
    former -= {mirror_secret(revision_of(peerd)) for peerd in peerds}

    async def deletions() -> list[Write]:
        unused = former - {(await read_view(site)).secret}
        return [delete(site.cluster, SECRET, site.istio.namespace, name) for name in sorted(unused)]

    return [Wait(partial(not_read, site, None, settled=False)), Later(deletions)] if former else []


async def not_read(site: Site, peers: Collection[str] | None, *, settled: bool = True) -> str:
    """Say why an istiod lacks the mirror of one of *peers*, or return "". None stands for all peers."""
    try:
        view = await read_view(site)
    except PageError as error:  # the Pod may just have been replaced
        return str(error)
    if not view.secret:
        return "peerd serves no mirrors, so istiod sees no peer; set its --mirror-addr, as its chart does"
    secret = await site.cluster.client.get(SECRET, site.istio.namespace, view.secret)
    if secret is None or view.second_ids != annotation(secret, SECOND_IDS):
        return f"peerd does not keep Secret {view.secret} up to date: {view.error or 'see its log'}"
    done = {mirror.cluster: mirror.settled if settled else mirror.taken for mirror in view.mirrors}
    waiting = sorted(name for name in (done if peers is None else peers) if not done.get(name))
    if waiting:  # a peer of another team has no mirror until that team links back
        refused = {each.cluster for each in await read_links(site) if awaits_link_back(problem_of(each.tree))}
        waiting = [name for name in waiting if name not in refused]
    if waiting:
        fix = f"let istiod reach {view.url}, and run `peerd check {site.cluster.option}`"
        return f"not every istiod reads peerd's mirror of {', '.join(waiting)}; {view.error or fix}"
    return ""


def free_id(site: Site, cluster: str) -> list[Action]:
    """Move a mirror away from the id *cluster*. peerd drops that id only when istiod reads the second one."""

    async def obstacle() -> str:
        if any(cluster in (secret.get("data") or ()) for secret in await _secrets(site)):
            return f"peerd's mirror keeps the id {cluster}, which the remote secret needs; see peerd's log"
        return ""

    return [set_second_ids(site, add=[cluster]), Wait(obstacle)]


async def drop_id(site: Site, cluster: str) -> list[Write]:
    """Free the id without peerd. istiod then has no endpoint of that cluster."""
    return [patch(site.cluster, SECRET, secret, {"data": {cluster: None}}) for secret in await _secrets(site)]
