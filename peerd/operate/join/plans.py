"""The plan of `join`. It has only the steps that are still missing."""

from collections.abc import Sequence
from itertools import permutations

from peerd.derive.names.scope import SHARING_LABEL
from peerd.kube.resources import SECRET
from peerd.operate.clusters import peerd_command
from peerd.operate.join import (
    access,
    card_peers,
    choosing,
    gateway_exposure,
    gateways,
    images,
    istiod,
    linking,
    mesh_settings,
    mirrors,
    one_way_links,
    pairs,
    reach,
    releases,
    remote_secrets,
    restarts,
    roots,
    takeovers,
    values,
)
from peerd.operate.join.checks import check_and_name
from peerd.operate.join.journal import NAME, secret_of
from peerd.operate.join.live import read_live
from peerd.operate.join.replacement import global_services
from peerd.operate.join.site import NO_EFFECT, CardPeer, Other, Plan, Site
from peerd.operate.links import problem_of
from peerd.operate.plan.steps import Later, Write
from peerd.operate.upgrade_closures import upgrade_closures

_FEW_ROOTS = 3


async def plan_join(sites: Sequence[Site], files: Sequence[CardPeer] = ()) -> Plan:
    """First let the clusters trust each other, then link them, and only then remove remote secrets.

    A plan that has nothing else to do goes on with the links that the clusters never had.
    """
    plan, joining = Plan(), set(filter(images.is_joining, sites))
    links = await pairs.read_links(sites)
    unlinked, may_link = pairs.never_linked(sites, links), pairs.may_be_for_links(sites)
    if not await check_and_name(plan, sites, files):
        return plan
    values.inherit(plan, sites)
    set_aside = {(site, other): site.journal.peers.pop(other.name) for site, other in unlinked}
    _plan_journals(plan, sites)
    await _plan_trust(plan, sites, files, unlinked)
    await _plan_istiods(plan, sites)
    # Before the proxies restart, so that a wrong image costs no connection.
    await _plan_peerds(plan, sites, joining)
    await _plan_links(plan, sites, files, links, set(permutations(sites, 2)) - unlinked)
    if unlinked and may_link and not plan.steps and not plan.problems:
        for (site, other), peer in set_aside.items():
            site.journal.peers[other.name] = peer
        await _plan_trust(plan, sites, files, set())
        await _plan_istiods(plan, sites)
        await _plan_links(plan, sites, (), links, unlinked)
    else:
        pairs.keep_unlinked(plan, sites, unlinked)
    plan.next = await _next_steps(plan, sites, files)
    return plan


async def _plan_links(
    plan: Plan, sites: Sequence[Site], files: Sequence[CardPeer], links: pairs.Links, wanted: set[pairs.Pair]
) -> None:
    """Restart the proxies that lack a root, make the links, and let them replace remote secrets."""
    restarts.plan_proxies(plan, sites, adds_trust=True)
    linked = {
        (site, other)
        for other, site in permutations(sites, 2)
        if (site, other) in wanted and await linking.plan_link(plan, site, other)
    }
    pairs.note_absent_peers(plan, linked, sites, links)
    by_file = {
        (site, file) for file in files for site in sites if await card_peers.plan_link(plan, site, file)
    }
    for pair in permutations(sites, 2):
        if pair in linked:
            await remote_secrets.plan_removal(plan, *pair)
    for site in sites:
        peers = {other.name for source, other in linked | by_file if source is site}
        # An upgrade also concerns peers that are not named, but one that is down must not block it.
        peers.update(link.cluster for link in await linking.read_links(site) if not problem_of(link.tree))
        await mirrors.plan_wait(plan, site, sorted(peers - {site.name}))
    for site in sites:
        await restarts.plan_after_removal(plan, site)


async def _plan_peerds(plan: Plan, sites: Sequence[Site], joining: set[Site]) -> None:
    has_other_work = bool(plan.steps or joining) or _adds_links(sites)
    new = [site for site in sites if site.is_new]
    installed = {site: await read_live(site) for site in sites}
    choosing.choose(plan, installed)
    images.choose(plan, installed, joining)
    first_install = len(plan.steps)
    planned = {site: await releases.plan_install(plan, site, live) for site, live in installed.items()}
    if upgraded := [e for e in sites if e.peerd and not e.has_foreign_peerd and not e.journal.installed]:
        installs, plan.steps[first_install:] = plan.steps[first_install:], []
        await one_way_links.plan_upgrade(plan, upgraded, sites)
        plan.steps += installs
        closures = await upgrade_closures([site.cluster for site in sites if site.peerd])
        plan.notes += (f"{context}: {each.message}; {each.fix}" for context, each in closures)
    for site, after in planned.items():
        await reach.check(plan, site, after)
        if after:
            images.check_downgrade(plan, site, installed[site], after, has_other_work=has_other_work)
            await gateways.check_limits(plan, site, installed[site], after)
            await gateways.check_removal(plan, site, installed[site], after, sites)
            await gateway_exposure.plan_move(plan, site, installed[site], after, sites)
        if after and site in new:
            access.check_new(plan, site, after, installed)


def _adds_links(sites: Sequence[Site]) -> bool:
    return any(not peer.linked for site in sites for peer in site.journal.peers.values())


async def _next_steps(plan: Plan, sites: Sequence[Site], files: Sequence[CardPeer]) -> list[str]:
    """Return the last lines of a run. They show the README's commands first."""
    first = sites[0]
    options = first.access
    if waiting := [(site, file) for site in sites for file in files if not card_peers.trusts(file, site)]:
        return [card_peers.exchange(*pair) for pair in waiting]
    if len(sites) == 1 and not files and not await linking.read_links(first):
        again = peerd_command(
            "join", (str(first), "OTHER"), "--image", first.journal.image or "IMAGE", *options
        )
        card = card_peers.card_command(first)
        return [
            f"{first} has no link yet. To add a cluster, run `{again}`",
            f"if another team runs that cluster, send it the output of `{card}`, and pass its card to --peer",
        ]
    if not plan.steps:
        return []
    status = f"`{peerd_command('status', map(str, sites), *options)}` says whether the mesh is well"
    if not _adds_links(sites) or any([await global_services(site) for site in sites]):
        return [status]
    if not mesh_settings.label_shares(sites):
        return ["label a Service in each cluster as meshConfig.serviceScopeConfigs asks", status]
    label = f"{first.tools.kubectl} --namespace NAMESPACE label service NAME {SHARING_LABEL}"
    return [f"label a Service in each cluster, as with `{label}`, and call it by its ordinary name", status]


def _plan_journals(plan: Plan, sites: Sequence[Site]) -> None:
    for site in sites:
        if not site.journal_version:
            title = f"Create Secret {NAME}, which notes each change. Peers will call this cluster {site.name}"
            empty = Write(site.cluster, "apply", SECRET, secret_of(site.istio.namespace, NAME, {}))
            plan.add(site, title, NO_EFFECT, Later(site.store, like=[empty]))


async def _plan_trust(
    plan: Plan, sites: Sequence[Site], files: Sequence[CardPeer], unlinked: set[pairs.Pair]
) -> None:
    """Give each cluster the roots of its peers, and a network name for its Envoys."""
    everybody: list[Other] = [*sites, *files]
    for site in sites:
        others = [other for other in everybody if other is not site and (site, other) not in unlinked]
        await restarts.note_stale(plan, site, others)
        roots.plan_trust(plan, site, others)
        istiod.plan_network(plan, site)
    if len(plan.new_roots) > _FEW_ROOTS:
        plan.notes.append(
            "each further root restarts the proxies of all clusters; give a fleet one root"
            " (docs/platform/certificates.md)"
        )


async def _plan_istiods(plan: Plan, sites: Sequence[Site]) -> None:
    """Give each istiod its rules and flags, restart it if needed, and keep its cluster ids apart."""
    for site in sites:
        await takeovers.plan_rules(plan, site)
    for site in sites:
        await restarts.plan_istiod(plan, site, await istiod.plan_flags(plan, site))
    for site in sites:
        await mirrors.plan_second_ids(plan, site, site.journal.peers)
