"""Links clusters that have joined."""

from functools import partial

from peerd.kube.base import NOT_FOUND
from peerd.kube.resources import CONFIG_MAP, GATEWAY, ISSUERS_CONFIG_MAP, ROOTS_KEY
from peerd.model import keys
from peerd.model.audience import KnownCluster
from peerd.model.keys import ISSUER
from peerd.model.kube.gateway import REMOTE_CLASS
from peerd.operate import link
from peerd.operate.control_plane import PageError
from peerd.operate.describe import describe
from peerd.operate.errors import NotDoneError
from peerd.operate.expose import DEFAULT_NAMESPACE
from peerd.operate.install.running_istio import argument
from peerd.operate.join.site import CardPeer, Other, Plan, Site
from peerd.operate.links import Link, find_links, read_side
from peerd.operate.overview import read_overview
from peerd.operate.plan.steps import Action, Later, Wait, Write
from peerd.operate.trees import Tree, annotation
from peerd.peering.renewals.pins import read_records
from peerd.peering.renewals.stores import KEY
from peerd.publish import link_manifests
from peerd.transport.tls import public_key_sha256


def trusted_namespaces(site: Site) -> set[str]:
    """Return the namespaces in which a link has an effect."""
    running = argument(site.peerd, "--trusted-gateway-namespaces") if site.peerd else DEFAULT_NAMESPACE
    gateways = site.journal.values.get("peerd", {}).get("gateways") or {}
    return {site.istio.namespace, *gateways.get("trustedNamespaces", running.split(","))} - {""}


async def read_links(site: Site) -> list[Link]:
    """Return the links that name their cluster. This needs no running peerd."""
    client = site.cluster.client
    lists = [
        await client.list(GATEWAY, each, empty_on={NOT_FOUND}) for each in sorted(trusted_namespaces(site))
    ]
    return [each for trees in lists for each in find_links(trees, {}) if each.cluster]


def _issuer(site: Other) -> str:
    """Return the key of a cluster's CA, or "" if a program may replace that CA at any time."""
    if isinstance(site, CardPeer):
        return site.card.certificates.issuer
    return public_key_sha256(site.ca.bundle.certificate) if site.ca and ROOTS_KEY in site.ca.files else ""


async def accepts(site: Site, other: Other, links: list[Tree]) -> bool:
    """A pin that has followed a renewal must stay. A new one would refuse the former CA too early."""
    found = await site.cluster.client.get(CONFIG_MAP, site.istio.namespace, ISSUERS_CONFIG_MAP) or {}
    records, issuer = read_records((found.get("data") or {}).get(KEY, "").encode()), _issuer(other)
    for tree in links:
        pin = annotation(tree, ISSUER.name)
        followed = records.get(KnownCluster(other.name, pin))
        if issuer in pin or (followed and issuer == followed.current):
            return True
        if pin and isinstance(other, CardPeer) and not link.problem_of(tree):
            return True  # the file is older than the link's CA
    return False


async def plan_link(plan: Plan, site: Site, other: Other) -> bool:
    """Return whether *site* then has a link to *other*."""
    issuer = _issuer(other)
    links = [each.tree for each in await read_links(site) if each.cluster == other.name]
    if site.peer(other).linked and await accepts(site, other, links):
        return True
    if site.peer(other).linked and not links:
        ends = (
            f"--from {site} --to {other}" if isinstance(other, Site) else f"{site.cluster.option} --peer FILE"
        )
        again = f"peerd multicluster link {ends} --pin"
        plan.notes.append(f"{site}: its link to {other} was deleted; `{again}` makes it again")
        return False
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
    title = f"Link to {other}" + (", and accept only its CA and that CA's successors" if issuer else "")
    make = Later(partial(make_link, site, other), like=[] if links else [_sample(site, other)])
    plan.add(site, title, effect, make, site.note(site.peer(other), linked=True))
    return True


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
    side, pin = await read_side(site.cluster), bool(_issuer(other))
    if isinstance(other, CardPeer):
        card = other.card
    else:
        overview = await read_overview(other.cluster)
        card = await describe(other.cluster, overview)
        pin |= overview.follows_renewals and side.overview.follows_renewals
    return await link.plan(side, card, link.Wanted(pin=pin))


async def make_link(site: Site, other: Other) -> list[Action]:
    planned = []

    async def obstacle() -> str:
        """A peerd needs a moment to learn a new root, or the address of its gateway."""
        try:
            planned.append(await read_link(site, other))
        except (NotDoneError, PageError) as error:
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
    works = link.wait([planned], lambda line: site.options.say(f"  {line}"))
    return [*writes, works] if site.options.patience else writes
