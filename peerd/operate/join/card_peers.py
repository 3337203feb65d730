"""Peers of another team, which `join` knows only by their cards."""

import shlex

from peerd.model import forms
from peerd.model.identity import SpiffeId
from peerd.operate import card_links
from peerd.operate.card import Card
from peerd.operate.clusters import access_options
from peerd.operate.errors import NotDoneError
from peerd.operate.join import linking, roots
from peerd.operate.join.site import CardPeer, Plan, Site
from peerd.operate.trust import of_card


def card_peer(card: Card) -> CardPeer:
    """Check what `join` needs beyond a link: names for labels, and the own root. Raises NotDoneError."""
    where = f'the card of cluster "{card.cluster}"'
    fix = "make it again with this release's `peerd multicluster card`"
    for field, name in (("cluster", card.cluster), ("network", card.network)):
        if not forms.fits(forms.NETWORK, name):
            raise NotDoneError(f"{where}: {field}: {name!r} cannot be the value of a label; {fix}")
    own = tuple(
        root for key, root in of_card(card).certificates().items() if card.certificates.root in {"", key}
    )
    if len(own) != 1:
        raise NotDoneError(f"{where}: certificates.root: names none of the roots in rootsPem; {fix}")
    return CardPeer(card, own)


def trusts(file: CardPeer, site: Site) -> bool:
    return not roots.own_roots(site).keys().isdisjoint(file.card.certificates.roots)


def card_command(site: Site) -> str:
    access = access_options(site.options.kubeconfig, site.cluster)
    return shlex.join(("peerd", "multicluster", "card", "--context", str(site), *access))


def exchange(site: Site, file: CardPeer) -> str:
    return (
        f"send the output of `{card_command(site)}` to {file}. When that team has"
        " joined with it, run this command with their new file"
    )


async def plan_link(plan: Plan, site: Site, file: CardPeer) -> bool:
    """Link only to a peer that trusts us already: its peerd learns a root before its ztunnels do."""
    if not trusts(file, site):
        plan.notes.append(f"{site}: NOT LINKED YET, because {file} does not trust its root")
        return False
    card, links, own = file.card, await linking.read_links(site), _identity_of_peerd(site)
    for link in card_links.touched_links(card, links):
        changed = card_links.changes(card, link, own, pin=True)
        if ("address" in changed and not link.reaches_peer) or (
            changed and file.name in site.options.replace
        ):
            site.peer(file).linked = False
    if await linking.needs_link(site, file):
        allowed = file.may_replace(site)
        if problem := await card_links.refusal(site.cluster, card, links, own, pin=True, allowed=allowed):
            plan.refuse(site, problem)
        plan.chores.append(
            f"{site}: if {file} has no link back yet, send it the output of `{card_command(site)}`"
        )
    if file.name in site.remote_clusters:
        plan.chores.append(
            f"{site}: its remote secret for {file} stays; delete it when the link works, and run this again"
        )
    return await linking.plan_link(plan, site, file, card_links.summary(card, links, own, pin=True))


def _identity_of_peerd(site: Site) -> SpiffeId:
    pod = site.peerd["spec"]["template"]["spec"] if site.peerd else {}
    return SpiffeId(site.istio.trust_domain, site.istio.namespace, pod.get("serviceAccountName", "peerd"))
