"""The plan of `leave`. It has only the steps that are still missing."""

from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from functools import partial
from itertools import permutations

from peerd.kube.resources import GATEWAY, SECRET
from peerd.operate.clusters import Cluster, access_options, peerd_command
from peerd.operate.drain import served_only_by
from peerd.operate.errors import CommandError, NotDoneError
from peerd.operate.install.running_istio import NoIstiodError, StandaloneError
from peerd.operate.join import (
    istiod,
    linking,
    lists,
    mirrors,
    releases,
    remote_secrets,
    replacement,
    restarts,
    roots,
    takeovers,
)
from peerd.operate.join.journal import NAME
from peerd.operate.join.site import NO_EFFECT, Options, Plan, Site, manager_of, read_site
from peerd.operate.links import Link, read_side
from peerd.operate.plan.steps import Action, Write, delete
from peerd.operate.trees import argument

_FROM_GIT = "for Git, see docs/platform/replace-a-cluster.md"
TAKE_OUT = "docs/platform/standalone.md#take-a-cluster-out"
FORGET = "`peerd leave --lost NAME --peers CONTEXTS` removes a lost cluster's root and links from the others"


async def read_for_leave(cluster: Cluster, options: Options, *, stays: bool = False) -> Site:
    """Read a cluster as `read_site` does. If it has no istiod, the error says how to part without `leave`."""
    try:
        return await read_site(cluster, options)
    except StandaloneError as error:
        unlink = peerd_command(
            "multicluster unlink", (cluster.context, "OTHER"), *access_options(options.kubeconfig, cluster)
        )
        rest = "leave it out of --peers" if stays else "uninstall its mesh if you want"
        raise NotDoneError(
            f"{error.finding}, and `leave` only undoes `peerd join`. Run `{unlink}` for each linked cluster,"
            f" and then {rest} ({TAKE_OUT})"
        ) from None
    except NoIstiodError as error:
        raise NotDoneError(error.finding) from None


async def plan_leave(leaving: Sequence[Site], staying: Sequence[Site], lost: Collection[str] = ()) -> Plan:
    """Plan `peerd leave`.

    The *staying* clusters undo only what they did for the *leaving* ones, and for those named *lost*.
    """
    plan = Plan()
    plan.notes += (f"{site}: has not joined" for site in staying if not site.name)
    sites = [site for site in (*leaving, *staying) if site.name]
    names = {site: site.name or _former_name(plan, site, sites) for site in (*leaving, *sites)}
    links = {site: await linking.read_links(site) for site in sites}
    for name in lost:
        await _check_lost(plan, name, links)
    gone = {site: {*lost, *(names[other] for other in leaving)} for site in sites}
    for site in (*leaving, *staying):
        deleted = {link.key for link in links.get(site, ()) if site in leaving or link.cluster in gone[site]}
        ending = {*lost, *(names[other] or _likely_name(other) for other in leaving)}
        await _note_leftovers(plan, site, deleted, None if site in leaving else ending)
    leaving = [site for site in leaving if site.name]
    for site in leaving:
        linked = {link.cluster for link in links[site]}
        gone[site] = {*site.journal.peers, *linked}
        # A peer that has neither a link nor a secret of ours loses nothing.
        tied = linked.union(name for name, peer in site.journal.peers.items() if peer.secret_key)
        _check_absent(plan, site, tied.difference(lost, names.values()))
    served: dict[Site, set[str]] = {site: set() for site in sites}  # the peers behind a remote secret
    for site, other in permutations(names, 2):
        if names[other] in gone.get(site, ()) and remote_secrets.plan_return(plan, site, other, names[other]):
            served[site].add(names[other])
    for site in sites:
        await lists.plan_removal(plan, site, set(lost) if site in leaving else gone[site])
        await _plan_unlinking(
            plan, site, [link for link in links[site] if link.cluster in gone[site]], served[site]
        )
    for site in leaving:
        releases.plan_uninstall(plan, site)
    for site in leaving:
        await takeovers.plan_removal(plan, site)
    flags = {}
    for site in sites:
        callers = {name for other, name in names.items() if site.istio.cluster in other.remote_clusters}
        callers |= {other.name for other in sites if site.name in served[other]}
        remote = served[site] | callers | site.remote_clusters.difference(lost)
        await _plan_distrust(plan, site, gone[site], remote)
        if site in leaving:
            flags[site] = istiod.plan_former_settings(plan, site, has_secrets=bool(remote))
    await _plan_restarts(plan, sites, flags, lost)
    # A leaving cluster keeps its name until the others have forgotten it.
    for site in sorted(sites, key=lambda site: site in leaving):
        _plan_forgetting(plan, site, gone[site], lost, leaves=site in leaving)
    if plan.steps and staying:
        options = staying[0].access
        plan.next = [
            f"`{peerd_command('status', map(str, staying), *options)}` says whether the mesh is well"
        ]
    return plan


def _former_name(plan: Plan, site: Site, joined: Sequence[Site]) -> str:
    """Return the name by which others still know a cluster that has left without them."""
    for other in joined:
        for name, peer in other.journal.peers.items():
            if peer.uid and peer.uid == site.istio.uid:
                return name
    plan.notes.append(f"{site}: has not joined" + (f". If it was rebuilt: {FORGET}" if joined else ""))
    return ""


def _likely_name(site: Site) -> str:
    """Return the name of a cluster without a journal: that in its peerd's arguments, or else its context."""
    return argument(site.peerd, "--cluster-id") or str(site)


async def _note_leftovers(plan: Plan, site: Site, deleted: set[str], ending: set[str] | None) -> None:
    """Note what should go, but is not *deleted*: the links to the *ending* clusters, or with None all."""
    if site.peerd and not site.name:
        (plan.leftovers if ending is None else plan.notes).append(
            f"{site}: peerd runs there, but NOTHING IS UNDONE without Secret {NAME}; restore that from a"
            f" backup, or remove peerd, links and roots where they come from ({_FROM_GIT}; after"
            f" `peerd install`, {TAKE_OUT})"
        )
    links: Sequence[Link] = await linking.read_all_links(site)
    if ending and not all(link.cluster for link in links):
        with suppress(CommandError):  # only peerd knows where such a link leads
            links = (await read_side(site.cluster)).links
    plan.leftovers += (
        f"{site}: the link to {link.cluster or 'an unknown cluster'} STAYS; remove Gateway {link} where it"
        f" comes from ({_FROM_GIT})"
        for link in links
        if link.key not in deleted and (ending is None or link.cluster in {"", *ending})
    )


def _check_absent(plan: Plan, site: Site, absent: Collection[str]) -> None:
    names = ", ".join(sorted(absent))
    if absent and site.options.force:
        later = f"peerd leave {site.cluster.option} --peers CONTEXTS"
        plan.notes.append(f"{site}: its root and the links to it stay in {names}, until you run `{later}`")
    elif absent:
        plan.refuse(
            site,
            f"it is linked with {names}; name the contexts of clusters that stay with --peers, or use --force"
            " if you cannot reach them",
        )


async def _check_lost(plan: Plan, name: str, links: Mapping[Site, Sequence[Link]]) -> None:
    """Check the name of a lost cluster.

    A mistyped name must not look like success, and the operator must learn what stays trusted.
    """
    present = {site.name for site in links}
    known = {
        peer for site in links for peer in (*site.journal.peers, *(link.cluster for link in links[site]))
    }
    for site in links:
        known |= await lists.importers_of(site)
    if name not in known - present:
        choices = ", ".join(sorted(known - present)) or "none"
        plan.problems.append(f"--lost {name}: is not one of the other peers of these clusters: {choices}")
        return
    if others := sorted(known - present - {name}):
        plan.notes.append(f"nothing changes in {', '.join(others)}; if they know {name}, add them to --peers")
    for site in links:
        if not roots.only_for(site, [name]):
            plan.notes.append(
                f"{site}: `join` added no root for {name} alone, so the CA of {name} MAY STAY TRUSTED. If its"
                " key is not safe, replace that root (docs/platform/certificates.md)"
            )
        if name in site.remote_clusters:
            plan.chores.append(f"{site}: delete the remote secret for {name} yourself")


async def _plan_unlinking(plan: Plan, site: Site, links: Sequence[Link], served: set[str]) -> None:
    """Delete *links*, and name the Services that lose all endpoints. Remote secrets take over *served*."""
    ending = {link.cluster for link in links} - served
    try:
        names = await replacement.names_of(site) if ending else []
    except CommandError as error:
        plan.notes.append(f"{site}: the Services that run only in other clusters cannot be listed: {error}")
        names = []
    for link in links:
        if manager := "automatic linking" if link.automatic else manager_of(link.tree):
            plan.refuse(
                site, f"Gateway {link} belongs to {manager}, which would make it again; remove it there"
            )
        lines = [f"Delete the link to {link.cluster}"]
        effect = "none to a Service's ordinary name fails, because the remote secret takes over"
        if link.cluster in ending:
            there = (name for name in names if any(row.cluster == link.cluster for row in name.clusters))
            lines += (f"no remaining cluster serves {host}" for host in served_only_by(there, ending))
            effect = f"none goes to {link.cluster} any more; calls to Services that run only there FAIL"
        peer = site.journal.peers.get(link.cluster)
        notes = [site.note(peer, linked=False)] if peer else []
        plan.add(site, "\n".join(lines), effect, *notes, Write(site.cluster, "delete", GATEWAY, link.tree))


async def _plan_distrust(plan: Plan, site: Site, gone: set[str], remote: set[str]) -> None:
    """Keep what is needed for calls through remote secrets, to or from the clusters *remote*."""
    if kept := roots.only_for(site, gone) - roots.only_for(site, gone - remote):
        plan.notes.append(
            f"{site}: KEEPS the root {' and '.join(sorted(kept))}, which a remote secret here or there needs;"
            " to remove that root, first delete the secret"
        )
    if await roots.plan_distrust(plan, site, gone - remote) and not site.options.restart:
        plan.notes.append(f"{site}: a removed root stays trusted until all {restarts.renewal(site)}")


async def _plan_restarts(
    plan: Plan, sites: Sequence[Site], flags: Mapping[Site, istiod.Flags], lost: Collection[str]
) -> None:
    for site in sites:
        await restarts.plan_istiod(plan, site, flags.get(site, {}))
        if "istiod" in plan.stale(site):
            roots.check_loaded(plan, site)
    restarts.plan_proxies(plan, sites, adds_trust=False)
    for site in sites:
        if site not in flags and roots.only_for(site, lost):  # a leaving cluster has no gateway any more
            await restarts.plan_own_gateways(plan, site, sorted(lost))


def _plan_forgetting(plan: Plan, site: Site, gone: set[str], lost: Collection[str], *, leaves: bool) -> None:
    names = sorted(gone & site.journal.peers.keys())
    secret = partial(delete, site.cluster, SECRET, site.istio.namespace)
    rests: list[Action] = [secret(remote_secrets.copy_name(name)) for name in lost]
    rests.append(mirrors.set_second_ids(site, remove=names))
    if leaves:
        plan.add(site, f"Delete Secret {NAME}", NO_EFFECT, *rests, secret(NAME))
    elif names:
        kept = {name: peer for name, peer in site.journal.peers.items() if name not in gone}
        plan.add(
            site, f"Remove {', '.join(names)} from Secret {NAME}", NO_EFFECT, *rests, site.note(peers=kept)
        )
