"""Links and unlinks clusters that have joined."""

from peerd.kube.base import NOT_FOUND
from peerd.kube.resources import GATEWAY, ROOTS_KEY
from peerd.model.keys import ISSUER
from peerd.operate import link
from peerd.operate.control_plane import PageError
from peerd.operate.describe import describe
from peerd.operate.errors import NotDoneError
from peerd.operate.expose import DEFAULT_NAMESPACE
from peerd.operate.install.running_istio import argument
from peerd.operate.join.site import Plan, Site, manager_of
from peerd.operate.links import Link, find_links, read_side
from peerd.operate.overview import read_overview
from peerd.operate.trees import annotation
from peerd.transport.tls import public_key_sha256


def _namespaces(site: Site) -> set[str]:
    """Return the namespaces in which a link has an effect."""
    running = argument(site.peerd, "--trusted-gateway-namespaces") if site.peerd else DEFAULT_NAMESPACE
    gateways = site.journal.values.get("peerd", {}).get("gateways") or {}
    return {site.istio.namespace, *gateways.get("trustedNamespaces", running.split(","))} - {""}


async def read_links(site: Site) -> list[Link]:
    """Return the links that name their cluster. This needs no running peerd."""
    client = site.cluster.client
    lists = [await client.list(GATEWAY, each, empty_on={NOT_FOUND}) for each in sorted(_namespaces(site))]
    return [each for trees in lists for each in find_links(trees, {}) if each.cluster]


def _issuer(site: Site) -> str:
    """Return the key of the CA to pin, or "" if a program may replace that CA at any time.

    Requests skip the second of two waypoints only if the link is pinned.
    """
    return public_key_sha256(site.ca.bundle.certificate) if site.ca and ROOTS_KEY in site.ca.files else ""


async def plan_link(plan: Plan, site: Site, other: Site) -> bool:
    """Return whether *site* then has a link to *other*."""
    issuer = _issuer(other)
    links = [each.tree for each in await read_links(site) if each.cluster == other.name]
    if site.peer(other).linked and any(issuer in annotation(tree, ISSUER.name) for tree in links):
        return True
    if site.peer(other).linked and not links:
        again = f"peerd multicluster link --from {site} --to {other}" + (" --pin" if issuer else "")
        plan.notes.append(f"{site}: its link to {other} was deleted; `{again}` makes it again")
        return False
    # Here that namespace may be a tenant's, so only the operator can allow links in it.
    if other.istio.namespace not in _namespaces(site):
        plan.refuse(
            site,
            f"istiod needs the link to {other} in the namespace of that gateway, {other.istio.namespace};"
            " if no tenant can write there, list it in peerd.gateways.trustedNamespaces of --values",
        )

    async def run() -> None:
        await make_link(site, other)
        site.peer(other).linked = True
        await site.note()

    effect = f"global Services get the endpoints in {other}; other Services stay as they are"
    if site.remote_secrets:
        effect += ". A new connection can fail while ztunnels learn of the second gateway"
    if site.journal.network == other.journal.network:
        effect += f". Both are on network {site.journal.network}, so their Pods must reach each other"
    plan.add(site, f"Link to {other}" + (", and accept only its current CA" if issuer else ""), effect, run)
    return True


async def make_link(site: Site, other: Site) -> None:
    planned, wanted = [], link.Wanted(pin=bool(_issuer(other)))

    async def obstacle() -> str:
        """A peerd needs a moment to learn a new root, or the address of its gateway."""
        try:
            card = await describe(other.cluster, await read_overview(other.cluster))
            planned.append(await link.plan(await read_side(site.cluster), card, wanted))
        except (NotDoneError, PageError) as error:
            return str(error)
        return ""

    await site.until(obstacle)
    if (name := planned[0].card.cluster) != other.name:
        raise NotDoneError(f"{other.cluster}: peerd calls it {name}, not {other.name}; correct its clusterId")
    if wanted.pin and planned[0].card.certificates.issuer not in {"", _issuer(other)}:
        raise NotDoneError(
            f"{other.cluster}: peerd's certificate is not from the CA in Secret cacerts, so the link would"
            " pin the former CA; restart istiod there, and then peerd"
        )
    await link.write(planned[0], lambda _: None)
    await link.wait(planned, site.options.patience, lambda line: site.options.say(f"  {line}"))


def plan_unlink(plan: Plan, site: Site, gone: Link, *, has_secret: bool) -> None:
    if manager := "automatic linking" if gone.automatic else manager_of(gone.tree):
        plan.refuse(site, f"Gateway {gone} belongs to {manager}, which would make it again; remove it there")

    async def run() -> None:
        if peer := site.journal.peers.get(gone.cluster):
            peer.linked = False
            await site.note()
        await site.cluster.client.delete(GATEWAY, gone.namespace, gone.name)

    if has_secret:
        effect = "none to a Service's cluster-local name fails, because the remote secret takes over"
    else:
        effect = f"none goes to {gone.cluster} any more; calls to Services that run only there FAIL"
    plan.add(site, f"Delete the link to {gone.cluster}", effect, run)
