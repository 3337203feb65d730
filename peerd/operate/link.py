"""Link clusters: write Gateways of class `istio-remote`, and wait until the peers are connected."""

from collections.abc import Callable, Sequence
from itertools import product

from peerd.kube.resources import GATEWAY
from peerd.model import forms, keys
from peerd.model.audience import KnownCluster
from peerd.model.balancers import hint_for_unreachable
from peerd.model.identity import parse_spiffe_id
from peerd.model.keys import ISSUER
from peerd.model.mode import RunMode
from peerd.model.record import Record
from peerd.model.wording import awaits_link_back, renewal_takes_hours
from peerd.operate import card_links, gateway_needs, linked_from, manifests
from peerd.operate.apply import owner_of, plan_gateway
from peerd.operate.card import Card
from peerd.operate.clusters import Cluster
from peerd.operate.describe import describe
from peerd.operate.errors import Attempt, NotDoneError, errors_of
from peerd.operate.links import Link, Side, problem_of, read_sides
from peerd.operate.namespaces import GATEWAY_NAMESPACE
from peerd.operate.pages import PEERS
from peerd.operate.pins import plan_new_pin
from peerd.operate.plan.steps import Step, Wait
from peerd.operate.trees import NAMESPACE, Tree, annotation, conditions, key_of
from peerd.operate.trust import (
    Addition,
    Consent,
    check_consent,
    of_card,
    of_overview,
    plan_addition,
    plan_trust,
)
from peerd.publish.link_manifests import link_name
from peerd.status.conditions import CONNECTED

_OWNERS_CHOICES = (
    *(keys.IMPORT_NAMESPACES, keys.SEGMENT_DOMAINS, keys.ALLOW_TAKEOVER, keys.ALLOW_STEERING),
    *(keys.EXPIRE_AFTER, keys.DRAINING_WEIGHT, keys.LOCAL_HOP),
)


class Wanted(Record, frozen=True):
    """The links to make.

    Each of `pairs` is a source context and a target context, and gets one link. Every cluster also gets a
    link to each cluster in `cards`. If `namespace` is empty, a namespace is chosen for each link.
    `replace` has the clusters whose links a card may change. Links are pinned in any case, but with `pin`
    the peer's former CAs stop counting at once.
    """

    pairs: tuple[tuple[str, str], ...] = ()
    cards: tuple[Card, ...] = ()
    namespace: str = ""
    pin: bool = False
    consent: Consent = Consent()
    replace: tuple[str, ...] = ()


class PlannedLink(Record, frozen=True):
    """A link from `side` to `card`.

    `manifests` ends with the Gateway. If the Namespace does not exist yet, its manifest comes first.
    `additions` are the trust domains that either cluster must list first. `summary` says what the link
    trusts, if that comes from a file. `replaced` are the links to that cluster in other namespaces, which
    link_moves.py deletes once this one works. `far_side` is the cluster of `card`, if we have access to it.
    `keeps_cas` says that the CAs to which a pin has moved go on counting.
    """

    side: Side
    card: Card
    manifests: tuple[Tree, ...]
    additions: tuple[Addition, ...] = ()
    summary: tuple[str, ...] = ()
    replaced: tuple[Link, ...] = ()
    far_side: Side | None = None
    keeps_cas: bool = False
    is_foreign: bool = False  # the card is a file from another team

    @property
    def gateway(self) -> Tree:
        return self.manifests[-1]

    def __str__(self) -> str:
        return key_of(self.gateway)


async def plan_links(clusters: Sequence[Cluster], wanted: Wanted, attempt: Attempt) -> list[PlannedLink]:
    """Return all links that are possible, and report why the other links are not possible."""
    sides = {side.cluster.context: side for side in await read_sides(clusters, attempt)}
    for side, card in product(sides.values(), wanted.cards):
        with errors_of(side.cluster.context):
            check(side, card)  # otherwise the other clusters would take the card for this one
    own: dict[str, Card] = {}
    for target in dict.fromkeys(target for _, target in wanted.pairs if target in sides):
        with attempt(target):
            own[target] = await describe(sides[target].cluster, sides[target].overview, wanted.namespace)
    known = [of_overview(side.overview) for side in sides.values()]
    check_consent(wanted.consent, [*known, *map(of_card, wanted.cards)])
    requested: list[tuple[str, Card, Side | None]] = [
        (source, own[target], sides[target]) for source, target in wanted.pairs if target in own
    ]
    requested += [(source, card, None) for source in sides for card in wanted.cards]
    planned = []
    for source, card, far_side in requested:
        if source in sides:
            with attempt(source):
                planned.append(await plan(sides[source], card, wanted, far_side))
    return planned


async def plan(side: Side, card: Card, wanted: Wanted, far_side: Side | None = None) -> PlannedLink:
    """Return the link from *side* to the cluster of *card*; raises NotDoneError if they cannot be linked.

    *far_side* is that cluster, if we have access to it. Even for a one-way link, it must trust *side*.
    """
    check(side, card)
    consent = wanted.consent
    if far_side is not None and all(map(_has_domain_of_its_name, (side, far_side))):
        consent = Consent(domains=True, roots=consent.roots)
    additions = plan_trust(side, of_card(card), consent)
    if far_side is not None and consent != Consent():
        additions += plan_trust(far_side, of_overview(side.overview), consent)
    card, present = await _gateway_and_link(side, card, wanted.namespace, far_side)
    if present is not None and present.automatic:
        raise NotDoneError(
            f'cluster "{side.name}" links to "{card.cluster}" automatically (Gateway {present}); to link it'
            " by hand, set linking to manual there"
        )
    if present is not None:
        namespace, name = present.namespace, present.name
    else:
        namespace, name = choose_namespace(side, card, wanted.namespace), link_name(card.cluster)
    touched = card_links.touched_links(card, side.links)
    is_forced = wanted.pin or card.cluster in wanted.replace
    kept = None if is_forced or not touched else await _kept_pin(side, card, present or touched[0])
    pin = wanted.pin or any(
        ISSUER.name in (each.tree["metadata"].get("annotations") or {}) for each in touched
    )
    keeps_cas = kept is not None or not (pin or is_forced)  # a first pin has no former CAs to end
    pin |= kept is None and forms.fits(forms.SHA256, card.certificates.issuer)
    summary = []
    if card in wanted.cards:
        own, allowed = parse_spiffe_id(side.overview.identity), card.cluster in wanted.replace
        if problem := await card_links.refusal(side.cluster, card, side.links, own, pin=pin, allowed=allowed):
            raise NotDoneError(f'cluster "{side.name}": {problem}')
        summary = card_links.summary(card, side.links, own, pin=pin)
    gateway = manifests.remote_gateway(name, namespace, card, side.overview, pin=pin)
    if kept:
        gateway["metadata"]["annotations"][ISSUER.name] = kept
    for each in side.links:  # a link that has never worked may not know its cluster
        if each.key == key_of(gateway):
            manifests.correct(gateway, each.tree, manifests.link_annotations(card))
    others = [each for each in side.links_to(card.cluster) if each.namespace != namespace]
    if former := present or next(iter(others), None):
        gateway["metadata"]["annotations"] |= _choices_of(former)
    is_moved = present is None or wanted.namespace
    replaced = tuple(each for each in others if is_moved and not each.automatic and not owner_of(each.tree))
    exists = present is not None or await side.cluster.client.get(NAMESPACE, "", namespace) is not None
    needed = [] if exists else [manifests.namespace(namespace)]
    if (
        present is None
        and namespace == GATEWAY_NAMESPACE
        and namespace not in side.overview.gateway_namespaces.run
    ):
        needed += gateway_needs.rights(side.overview, namespace)  # or peerd would not trust that namespace
    trees = (*needed, gateway)
    facts = far_side, keeps_cas, card in wanted.cards
    return PlannedLink(side, card, trees, additions, tuple(summary), replaced, *facts)


async def _kept_pin(side: Side, card: Card, link: Link) -> str | None:
    """Return the pin that an existing link must keep, which may be empty. None means that it gets a new one.

    A new pin would refuse the workloads that still have certificates from the peer's former CA.
    """
    if not link.pin and owner_of(link.tree):
        return ""
    # An operator may read this page, but perhaps not the ConfigMap with the pins.
    rows = await PEERS.read(side.cluster)
    cas = {
        ca for row in rows if row.gateway == link.key for ca in (*row.pinned_issuers, *row.admitted_issuers)
    }
    issuer = card.certificates.issuer
    return link.pin if issuer in cas and (len(cas) > 1 or issuer == link.pin) else None


def _has_domain_of_its_name(side: Side) -> bool:
    """Return whether a cluster is as a ServiceMeshController makes it. Its links always need the list."""
    return side.overview.mode == RunMode.STANDALONE and side.overview.trust_domain == side.name


def _choices_of(link: Link) -> dict[str, str]:
    """Return the annotations by which the owner has adjusted a link. A link that moves must keep them."""
    written = link.tree["metadata"].get("annotations") or {}
    return {
        key.name: written[key.name] for key in _OWNERS_CHOICES if key.name in written and not link.automatic
    }


async def _gateway_and_link(
    side: Side, card: Card, namespace: str, far_side: Side | None
) -> tuple[Card, Link | None]:
    """Return the card with the gateway to which the link must lead, and the link if it exists.

    A link stays with the peer's gateway in its own namespace. Without one there, istiod would expect a wrong
    identity, so its proxies need a new link.
    """
    links = [link for link in side.links_to(card.cluster) if namespace in {"", link.namespace}]
    if same := next((link for link in links if link.namespace == card.gateway.namespace), None):
        return card, same
    if not links:
        return card, None
    present = links[0]
    if far_side is not None:
        nearest = await describe(far_side.cluster, far_side.overview, present.namespace)
        if nearest.gateway.namespace == present.namespace:
            return nearest, present
    is_kept = present.automatic or not side.overview.mode.has_istiod
    return card, present if is_kept else None


def check(side: Side, card: Card) -> None:
    if side.name == card.cluster:
        raise NotDoneError(
            f'both clusters have the id "{side.name}": they are the same cluster, or one of them needs'
            " another clusterId in the values of the chart peerd"
        )


def choose_namespace(side: Side, card: Card, wanted: str) -> str:
    trusted = side.overview.gateway_namespaces.remote
    preferred = (card.gateway.namespace, GATEWAY_NAMESPACE, side.overview.system_namespace)
    namespace = wanted or next(name for name in preferred if name in trusted)
    if namespace not in trusted:
        raise NotDoneError(
            f'cluster "{side.name}": links work only in {", ".join(trusted)}; use one of these, or add'
            f" {namespace} to gateways.trustedNamespaces in the values of the chart peerd"
        )
    if namespace != card.gateway.namespace and side.overview.mode.has_istiod:
        theirs = card.gateway.namespace
        fix = f"add {theirs} to gateways.trustedNamespaces of the chart peerd"
        if theirs in trusted:
            fix = (
                f"leave out --namespace, or first run `peerd multicluster expose --namespace {namespace}` in"
                f' "{card.cluster}"'
            )
        raise NotDoneError(
            f'cluster "{side.name}": istiod expects the gateway of "{card.cluster}" in the namespace of the'
            f" link, but it is in {theirs}; {fix}"
        )
    return namespace


async def steps(link: PlannedLink) -> list[Step]:
    """Return the steps that write a link. Raises NotDoneError if they would change a deployment tool's."""
    side, card = link.side, link.card
    applied = (
        f'Gateway {link} applied to cluster "{side.name}" pointing to cluster "{card.cluster}"'
        f' (network "{card.network}")'
    )
    twins = [
        f"Gateway {other} leads there, too; delete one of the two"
        for other in side.links_to(card.cluster)
        if str(other) != str(link) and other not in link.replaced
    ]
    trust = [step for addition in link.additions for step in await plan_addition(addition)]
    writes = await plan_gateway(
        side.cluster,
        side.name,
        link.manifests,
        lambda outcome: "\n  ".join((applied, str(outcome), *link.summary, *twins)),
    )
    return trust + writes


async def plan_pin(link: PlannedLink) -> list[Step]:
    """Return the steps after which only the CA that *link* pins counts for its cluster. Write it first."""
    issuer = "" if link.keeps_cas else annotation(link.gateway, ISSUER.name)
    return await plan_new_pin(link.side, KnownCluster(link.card.cluster, issuer)) if issuer else []


async def right_to_call(link: PlannedLink, wanted: Wanted) -> linked_from.Edit | None:
    """Return the edit that a one-way link needs in the cluster that it calls."""
    side, called = link.side, link.far_side
    if called is None or called.links_to(side.name):
        return None
    if (called.cluster.context, side.cluster.context) in wanted.pairs:
        return None
    return await linked_from.edit(called, add=[linked_from.as_caller(side)])


def _hint(link: Tree, cluster: str) -> str:
    if conditions(link).get(CONNECTED, {}).get("reason") not in {"Connecting", "Unreachable"}:
        return ""
    return hint_for_unreachable(
        cluster, next((each["value"] for each in link["spec"].get("addresses") or ()), "")
    )


def wait(links: Sequence[PlannedLink], say: Callable[[str], None], *, for_link_back: bool = True) -> Wait:
    """Return the wait until all links work. It tells of each one that does.

    It does not wait until another team links back. Without *for_link_back*, it waits for no cluster to do so.
    """
    waiting = list(links)

    async def obstacle() -> str:
        problems = []
        for link in tuple(waiting):
            metadata = link.gateway["metadata"]
            tree = await link.side.cluster.client.get(GATEWAY, metadata["namespace"], metadata["name"])
            direction = f'"{link.side.name}" to "{link.card.cluster}"'
            problem = problem_of(tree or {})
            if renewal_takes_hours(problem):
                waiting.remove(link)
                say(f"{direction}: connected and in sync; {problem.partition(': ')[2]}")
            elif awaits_link_back(problem) and (link.is_foreign or not for_link_back):
                waiting.remove(link)
                say(f"{direction}: no calls yet, because {problem.partition(': ')[2]}")
            elif problem:
                problems.append(f"{direction}: {problem}{_hint(tree or {}, link.card.cluster)}")
            else:
                waiting.remove(link)
                say(f"{direction}: connected and in sync")
        return "; ".join(problems)

    return Wait(obstacle)
