"""What a link trusts because of a card, and when a card may change a link that exists.

A card is not signed, and whoever has seen one can copy its fields. So no field proves who wrote it.
"""

from collections.abc import Iterable, Sequence

import msgspec

from peerd.derive.imports.gateway_addresses import hbone_port, xds_port
from peerd.model import keys
from peerd.model.identity import SpiffeId
from peerd.model.kube.gateway import Gateway
from peerd.operate.card import Card
from peerd.operate.clusters import Cluster
from peerd.operate.links import Link
from peerd.operate.pins import pinned_issuers
from peerd.operate.trees import annotation, label
from peerd.publish.link_manifests import link_name

_ALWAYS_SHOWN = ("address", "network", "CA")
_ANY = "any"


def are_alike(first: str, second: str) -> bool:
    """Whether a reader could mix up two clusters' names, or their links would be one object."""
    return first.lower() == second.lower() or link_name(first) == link_name(second)


def touched_links(card: Card, links: Iterable[Link]) -> list[Link]:
    """Return the links that the card's link would overwrite or compete with."""
    name = link_name(card.cluster)
    return [link for link in links if link.name == name or are_alike(link.cluster, card.cluster)]


def changes(card: Card, link: Link, own: SpiffeId, *, pin: bool) -> dict[str, str]:
    """Return the present value of each fact that *card* would change. *own* is our peerd's identity."""
    new = _of_card(card, pin=pin)
    return {name: old for name, old in _of_link(link, own).items() if old != new[name]}


def summary(card: Card, links: Sequence[Link], own: SpiffeId, *, pin: bool) -> list[str]:
    """Return the lines of a plan: what the link will trust, and what it trusted before."""
    touched = touched_links(card, links)
    before = changes(card, touched[0], own, pin=pin) if touched else {}
    lines = [
        f"{name}: {value}" + (f" (was {before[name]})" if name in before else " (as before)" * bool(touched))
        for name, value in _of_card(card, pin=pin).items()
        if name in _ALWAYS_SHOWN or name in before
    ]
    others = [
        each for each in links if each not in touched and label(each.tree, keys.NETWORK) == card.network
    ]
    if others and card.network:
        lines.append(f"{others[0].peer} is on that network too, so calls to it may go to this address")
    return lines


async def refusal(
    cluster: Cluster, card: Card, links: Sequence[Link], own: SpiffeId, *, pin: bool, allowed: bool
) -> str:
    """Return why *card* may not be used, or "". With *allowed*, it may change the link to its cluster."""
    for link in touched_links(card, links):
        if link.cluster not in {"", card.cluster}:
            return (
                f'the card of "{card.cluster}" clashes with Gateway {link}, the link to "{link.cluster}";'
                " ask its owner to give that cluster another name"
            )
        before, new = changes(card, link, own, pin=pin), _of_card(card, pin=pin)
        has_pinned_ca = card.certificates.issuer in await pinned_issuers(cluster, own.namespace, link)
        harmless = {"CA"} if has_pinned_ca or before.get("CA") == _ANY else set()
        if has_pinned_ca and not link.reaches_peer:
            harmless |= {"address", "ports"}  # this repairs the link after its gateway has moved
        if before.keys() - harmless and not allowed:
            listed = ", ".join(f"{name} from {old} to {new[name]}" for name, old in before.items())
            return f"the card would change Gateway {link}: {listed}; {how_to_allow(card)}"
    return ""


def how_to_allow(card: Card) -> str:
    return f"if the owner of {card.cluster} confirms this card, add --replace {card.cluster}"


def _of_card(card: Card, *, pin: bool) -> dict[str, str]:
    gateway, plane = card.gateway, card.control_plane
    return {
        "address": ", ".join(sorted(each.value for each in gateway.addresses)),
        "ports": _ports(gateway.control_port, gateway.data_port, gateway.service_type),
        "network": card.network or _ANY,
        "CA": card.certificates.issuer if pin else _ANY,
        "peerd": str(SpiffeId(card.trust_domain, plane.namespace, plane.service_account)),
        "gateway": f"{gateway.namespace}/{gateway.service_account}",
        "locality": f"{card.region}/{card.zone}",
    }


def _of_link(link: Link, own: SpiffeId) -> dict[str, str]:
    """Leave out the gateway and the locality if the link does not name them."""
    tree, gateway = link.tree, msgspec.convert(link.tree, Gateway)
    peerd = SpiffeId(
        annotation(tree, keys.TRUST_DOMAIN.name) or own.trust_domain,
        annotation(tree, keys.PEER_NAMESPACE.name) or own.namespace,
        annotation(tree, keys.PEER_ACCOUNT.name) or own.service_account,
    )
    service_type = annotation(tree, keys.PREFERRED_SERVICE_TYPE.name).lower()
    facts = {
        "address": ", ".join(sorted(each.value for each in gateway.spec.addresses)) or "none",
        "ports": _ports(xds_port(gateway), hbone_port(gateway), service_type),
        "network": label(tree, keys.NETWORK) or _ANY,
        "CA": link.pin or _ANY,
        "peerd": str(peerd),
    }
    if account := annotation(tree, keys.GATEWAY_ACCOUNT.name):
        facts["gateway"] = f"{link.namespace}/{account}"
    if region := label(tree, keys.REGION):
        facts["locality"] = f"{region}/{label(tree, keys.ZONE)}"
    return facts


def _ports(control: int, data: int, service_type: str) -> str:
    return f"{control} and {'the announced one' if service_type == 'nodeport' or not data else data}"
