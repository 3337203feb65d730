"""Links clusters that have joined."""

import shlex
import time
from collections.abc import Sequence
from functools import partial

from peerd.explain.facts import dig
from peerd.kube.base import NOT_FOUND
from peerd.kube.resources import GATEWAY, ROOTS_KEY
from peerd.model import keys
from peerd.model.kube.gateway import REMOTE_CLASS
from peerd.model.wording import awaits_link_back
from peerd.operate import link, pins
from peerd.operate.describe import describe
from peerd.operate.errors import CommandError, NotDoneError
from peerd.operate.join import families, one_way_links, values
from peerd.operate.join.site import CardPeer, Other, Plan, Site
from peerd.operate.link_moves import finish_move
from peerd.operate.links import Link, find_links, problem_of, read_side
from peerd.operate.namespaces import GATEWAY_NAMESPACE
from peerd.operate.overview import read_overview
from peerd.operate.plan.executor import carry_out_and_tell
from peerd.operate.plan.steps import Action, Later, Wait, Write
from peerd.operate.trees import arguments, label
from peerd.publish import link_manifests
from peerd.transport.tls import public_key_sha256

_TRUSTED = ("peerd", "gateways", "trustedNamespaces")


def trusted_namespaces(site: Site) -> set[str]:
    """Return the namespaces in which a link has an effect, before or after this run."""
    running = arguments(site.peerd, "--trusted-gateway-namespaces")
    listed = dig(values.wanted(site), *_TRUSTED)
    if not isinstance(listed, list):
        listed = [] if site.peerd else [GATEWAY_NAMESPACE]
    return {site.istio.namespace, *running, *map(str, listed)} - {""}


async def read_links(site: Site) -> list[Link]:
    """Return the links that name their cluster. This needs no running peerd."""
    return [link for link in await read_all_links(site) if link.cluster]


async def read_all_links(site: Site) -> list[Link]:
    client = site.cluster.client
    lists = [
        await client.list(GATEWAY, each, empty_on={NOT_FOUND}) for each in sorted(trusted_namespaces(site))
    ]
    return [each for trees in lists for each in find_links(trees, {})]


def _issuer(site: Other) -> str:
    """Return the key of a cluster's CA, or "" if a program may replace that CA at any time."""
    if isinstance(site, CardPeer):
        return site.card.certificates.issuer
    return public_key_sha256(site.ca.bundle.certificate) if site.ca and ROOTS_KEY in site.ca.files else ""


async def _running_issuer(site: Site) -> str:
    """Return the CA of the certificate of a cluster's peerd, or "" if none says so."""
    try:
        chain = (await read_overview(site.cluster)).certificates.chain
    except CommandError:
        return ""
    return chain[0].key_sha256 if chain else ""


async def accepts(site: Site, other: Other, present: Link) -> bool:
    """Return whether an existing link's pin suits the other cluster's CA.

    A pin that has followed a renewal must stay. A new one would refuse the former CA too early.
    """
    issuer = _issuer(other)
    record = await pins.followed(site.cluster, site.istio.namespace, present)
    if not present.pin:
        is_renewed = record.current == issuer and len(record.accepted(time.time())) > 1
        return not issuer or (is_renewed and other.name not in site.options.replace)
    if other.name in site.options.replace:
        return issuer == record.current
    accepted = set(record.accepted(time.time()))
    if isinstance(other, CardPeer):  # if the link works, then the card is older than the link's CA
        return issuer in {"", present.pin, record.current} or present.reaches_peer
    if other.ca is None:  # one replica may still have a certificate from the former CA
        return await _running_issuer(other) in {"", *accepted}
    lasting = accepted - (record.former.keys() - record.unconfirmed.keys())
    if public_key_sha256(other.ca.bundle.certificate) in lasting:
        return True
    return not issuer and await _running_issuer(other) in {"", *lasting}


async def needs_link(site: Site, other: Other) -> bool:
    """Whether the link to *other* is missing or outdated."""
    for each in await read_links(site):
        if each.cluster == other.name and await accepts(site, other, each):
            is_renamed = isinstance(other, Site) and label(each.tree, keys.NETWORK) not in {"", other.network}
            return is_renamed or not site.peer(other).linked
    return True


async def plan_link(plan: Plan, site: Site, other: Other, details: Sequence[str] = ()) -> bool:
    """Return whether *site* then has a link to *other*. *details* are further lines for the plan."""
    if not await needs_link(site, other):
        return True
    links = [each for each in await read_links(site) if each.cluster == other.name]
    if site.peer(other).linked and not links and site.name not in site.options.replace:
        again = pin_command(site, other)
        plan.notes.append(f"{site}: its link to {other} was deleted; `{again}` makes it again")
        return False
    await families.check_link(plan, site, other)
    # Here that namespace may be a tenant's, so only the operator can allow links in it.
    if other.gateway_namespace not in trusted_namespaces(site):
        plan.refuse(
            site,
            f"istiod needs the link to {other} in the namespace of that gateway, {other.gateway_namespace};"
            " if no tenant can write there, list it in peerd.gateways.trustedNamespaces of --values",
        )
    effect = f"global Services get the endpoints in {other}; other Services stay as they are"
    if site.remote_secrets:
        effect += ". A new connection can fail while ztunnels learn of the second gateway"
    if site.network == other.network:
        effect += f". Both are on network {site.network}, so their Pods must reach each other"
    is_pinned = _issuer(other) or any(each.pin for each in links)
    title = f"Link to {other}" + (", and accept only its CA and that CA's successors" if is_pinned else "")
    make = Later(partial(make_link, site, other), like=[] if links else [_sample(site, other)])
    plan.add(site, "\n".join((title, *details)), effect, make, site.note(site.peer(other), linked=True))
    return True


def pin_command(site: Site, other: Other) -> str:
    if isinstance(other, Site):
        words = ["--from", str(site), "--to", str(other), "--pin"]
    else:
        words = ["--context", str(site), "--peer", "FILE", "--pin", "--replace", str(other)]
    return shlex.join(("peerd", "multicluster", "link", *words, *site.access))


def _sample(site: Site, other: Other) -> Write:
    """Return a link for the dry run. It lacks the address, which the other gateway may not have yet."""
    metadata = {
        "labels": link_manifests.valid_labels({keys.CLUSTER: other.name, keys.NETWORK: other.network})
    }
    spec = {"gatewayClassName": REMOTE_CLASS, "listeners": link_manifests.listeners()}
    tree = link_manifests.gateway(
        link_manifests.link_name(other.name), other.gateway_namespace, metadata, spec
    )
    return Write(site.cluster, "apply", GATEWAY, tree)


async def read_link(site: Site, other: Other) -> link.PlannedLink:
    """Return the link as it should be. Raises NotDoneError or PageError while a peerd is not ready for it."""
    side = await read_side(site.cluster)
    if isinstance(other, CardPeer):
        pin, replace = bool(_issuer(other)), (other.name,) if other.may_replace(site) else ()
        return await link.plan(side, other.card, link.Wanted(cards=(other.card,), pin=pin, replace=replace))
    card = await describe(other.cluster, await read_overview(other.cluster))
    return await link.plan(side, card, link.Wanted(pin=True))


async def make_link(site: Site, other: Other) -> list[Action]:
    planned = []

    async def obstacle() -> str:
        """Plan the link, or return why that is not yet possible.

        A peerd needs a moment to learn a new root, or the address of its gateway.
        """
        try:
            planned.append(await read_link(site, other))
        except CommandError as error:
            return str(error)
        return ""

    return [Wait(obstacle), Later(lambda: _write(site, other, planned[0]))]


async def _write(site: Site, other: Other, planned: link.PlannedLink) -> list[Action]:
    if (name := planned.card.cluster) != other.name:
        raise NotDoneError(f"context {other}: peerd calls it {name}, not {other.name}; correct its clusterId")
    if _issuer(other) and planned.card.certificates.issuer not in {"", _issuer(other)}:
        raise NotDoneError(
            f"context {other}: peerd's certificate is not from the CA in Secret cacerts, so the link would"
            " pin the former CA; restart istiod there, and then peerd"
        )
    writes = [action for step in await link.steps(planned) for action in step.actions]
    if isinstance(other, Site) or other.may_replace(site):
        writes.append(Later(partial(_end_other_cas, site, planned)))

    def say(line: str) -> None:
        site.options.say(f"  {line}")

    if not site.peerd:
        writes.append(Later(partial(one_way_links.end_strangers, site)))
    writes.append(Later(partial(finish_move, planned, say, site.options.patience)))
    if not site.options.patience:
        return writes
    if isinstance(other, CardPeer):
        return [*writes, link.wait([planned], say)]
    # A cluster refuses a link until it has one back. So the second link of a pair also waits for the first.
    back = [each for each in await read_links(other) if each.cluster == site.name]
    is_refused = any(awaits_link_back(problem_of(each.tree)) for each in back)
    both = [planned, await read_link(other, site)] if is_refused else [planned]
    return [*writes, link.wait(both, say, for_link_back=bool(back))]


async def _end_other_cas(site: Site, planned: link.PlannedLink) -> None:
    await carry_out_and_tell(await link.plan_pin(planned), lambda line: site.options.say(f"  {line}"))
