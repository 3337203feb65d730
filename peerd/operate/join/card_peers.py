"""Peers of another team, which `join` knows only by their cards."""

from peerd.model import forms
from peerd.operate.card import Card
from peerd.operate.errors import NotDoneError
from peerd.operate.join import linking, roots
from peerd.operate.join.site import CardPeer, Plan, Site
from peerd.operate.link import problem_of
from peerd.operate.trust import of_card


def card_peer(card: Card) -> CardPeer:
    """Find the cluster's own root among those that it trusts. Raises NotDoneError."""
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


def exchange(site: Site, file: CardPeer) -> str:
    return (
        f"send the output of `peerd multicluster card {site.cluster.option}` to {file}. When that team has"
        " joined with it, run this command with their new file"
    )


async def plan_link(plan: Plan, site: Site, file: CardPeer) -> bool:
    """Link only to a peer that trusts us already: its peerd learns a root before its ztunnels do."""
    if not trusts(file, site):
        plan.notes.append(
            f"{site}: NOT LINKED YET, because {file} does not trust its root. After this run,"
            f" {exchange(site, file)}"
        )
        return False
    addresses = ", ".join(address.value for address in file.card.gateway.addresses)
    for link in await linking.read_links(site):
        if link.cluster == file.name and link.address != addresses and problem_of(link.tree):
            site.peer(file).linked = False
    if file.name in site.remote_clusters:
        plan.notes.append(
            f"{site}: its remote secret for {file} stays; delete it when the link works, and run this again"
        )
    return await linking.plan_link(plan, site, file)
