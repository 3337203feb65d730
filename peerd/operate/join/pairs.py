"""Decides which of the named clusters `join` links, and names those that stay unlinked.

Not every mesh links all its clusters: the spokes of a hub may be meant not to call each other. A command that
names them all, such as an upgrade, must keep that. So two clusters that have both joined get their first link
only from a run that has nothing else to do, or with --link-joined.
"""

from collections.abc import Mapping, Sequence
from itertools import permutations

from peerd.model.printable import some
from peerd.operate.clusters import peerd_command
from peerd.operate.join import choosing, linking
from peerd.operate.join.site import Other, Plan, Site
from peerd.operate.trees import containers

Pair = tuple[Site, Site]
"""The cluster that has a link, and the cluster to which it leads."""
Links = Mapping[Site, set[str]]
"""The names of the clusters to which each cluster has a link."""


async def read_links(sites: Sequence[Site]) -> Links:
    return {site: {link.cluster for link in await linking.read_links(site)} for site in sites}


def never_linked(sites: Sequence[Site], links: Links) -> set[Pair]:
    """Return the pairs of joined clusters for which nobody has asked for a link, in this run or before.

    Call this before the plan adds the named clusters to each other's journals.
    """
    image, link_joined = sites[0].options.image, sites[0].options.link_joined
    if link_joined:
        return set()
    is_upgrade = bool(image) and any(site.journal.installed and site.journal.image != image for site in sites)
    # A cluster without any peer has joined only in order to be linked later.
    takes_lone = link_joined is None and not is_upgrade and not _continues(sites)

    def is_added(site: Site) -> bool:
        return not site.journal_version or (takes_lone and not site.journal.peers and not links[site])

    def is_known(site: Site, other: Site) -> bool:
        back = other.journal.peers.get(site.name)
        # An interrupted run may have stored the pair in only one of the two journals.
        has_begun = back is not None and not back.linked and site.name not in links[other]
        return other.name in site.journal.peers or other.name in links[site] or has_begun

    return {pair for pair in permutations(sites, 2) if not (any(map(is_added, pair)) or is_known(*pair))}


def may_be_for_links(sites: Sequence[Site]) -> bool:
    """Return whether a run that has nothing else to do may link the clusters that were never linked."""
    return sites[0].options.link_joined is None and not _continues(sites)


def _continues(sites: Sequence[Site]) -> bool:
    """Return whether this run repeats or finishes one that left some of the same clusters unlinked."""
    if all(site.journal.named_together != {each.name for each in sites} for site in sites):
        return False
    return any(
        _has_flags(site)
        or site.journal.was_named_without_flags
        or (site.journal.image and not site.journal.installed)
        for site in sites
    )


def _has_flags(site: Site) -> bool:
    options = site.options
    return bool(
        options.image
        or options.values is not None
        or options.set_flags
        or options.approved
        or choosing.asked(site)
    )


def keep_unlinked(plan: Plan, sites: Sequence[Site], unlinked: set[Pair]) -> None:
    """Note in the journals that this run leaves pairs *unlinked*, and print one command that links them."""
    for site in sites if unlinked else ():
        site.journal.named_together = {each.name for each in sites}
        site.journal.was_named_without_flags = not _has_flags(site) and site.options.link_joined is None
    contexts = (str(site) for site in sites if any(site in pair for pair in unlinked))
    command = peerd_command("join", contexts, "--link-joined", *sites[0].access)
    _note_unlinked(plan, sites, unlinked, f"run `{command}`")


def _note_unlinked(plan: Plan, sites: Sequence[Site], unlinked: set[Pair], fix: str) -> None:
    if not unlinked or sites[0].options.link_joined is not None:
        return
    for site in sites:
        if others := [str(other) for other in sites if (site, other) in unlinked]:
            plan.notes.append(f"{site}: has NO LINK to {some(others)}, and this run makes none")
    plan.notes.append(f"if you want all these links, {fix}")


def unlinked_in_files(plan: Plan, sites: Sequence[Site], links: Links) -> set[Pair]:
    """Return the pairs that the files of --generate leave unlinked, because an upgrade adds no link."""
    options = sites[0].options
    running = {site: containers(site.peerd)[0].get("image") for site in sites if site.peerd and links[site]}
    is_upgrade = any(image not in {None, options.image} for image in running.values())
    if options.link_joined or (options.link_joined is None and not is_upgrade):
        return set()
    unlinked = {(site, other) for site, other in permutations(running, 2) if other.name not in links[site]}
    _note_unlinked(plan, sites, unlinked, "run the command again with `--link-joined`")
    return unlinked


def note_new_link(plan: Plan, site: Site, other: Other, links: Links, *, is_ready: bool) -> None:
    """Name a link that a generated file adds, or prepares. Between two spokes, it may be unwanted."""
    text = f"{site}: this file {'ADDS' if is_ready else 'prepares'} a link to {other}"
    have_joined = isinstance(other, Site) and links[site] and links[other]
    if have_joined and site.options.link_joined is None:
        text += "; to leave it out, run the command again with `--no-link-joined`"
    plan.notes.append(text)


def note_absent_peers(plan: Plan, linked: set[Pair], sites: Sequence[Site], links: Links) -> None:
    """Name the peers of each newly *linked* cluster that stay unlinked, because the command omits them."""
    named = {site.name for site in sites}
    for site in sites:
        others = [other for other in sites if (site, other) in linked and other.name not in links[site]]
        absent = {other: links[other] - named - links[site] for other in others}
        if names := ", ".join(sorted(set().union(*absent.values()))):
            through = " and ".join(str(other) for other in others if absent[other])
            plan.notes.append(
                f"{site}: gets NO LINK to {names}, because the peers of {through} are not passed on; if it"
                " needs their Services, add their contexts to --contexts"
            )
