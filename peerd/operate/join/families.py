"""IP families: whether the Pods of one cluster can call the gateway of another."""

from collections.abc import Iterable, Sequence

from peerd.model.address import ip_family
from peerd.operate.join import values
from peerd.operate.join.live import read_objects
from peerd.operate.join.site import CardPeer, Other, Plan, Site
from peerd.status.gateway_conditions import service_addresses

_OF_AWS = "service.beta.kubernetes.io/aws-load-balancer-ip-address-type"


async def choose(sites: Sequence[Site]) -> None:
    """Give a new gateway of a dual-stack cluster a family that all the other clusters have."""
    for site in sites:
        own = site.istio.families
        common = [family for family in own if all(family in (each.istio.families or own) for each in sites)]
        if common and common[0] != own[0] and not _asked(site):
            service = (await read_objects(site, {})).service
            # Kubernetes does not change the first family of a Service.
            if service is None or service["spec"].get("ipFamilies", [])[:1] == common[:1]:
                site.gateway_family = common[0]


async def check_link(plan: Plan, site: Site, other: Other) -> None:
    """Refuse a link to a gateway that the Pods of *site* cannot call."""
    own = site.istio.families
    if len(own) != 1:  # they are unknown, or the Pods have both
        return
    is_flat = site.network == other.network and isinstance(other, Site)
    theirs = set(other.istio.families) if isinstance(other, Site) and is_flat else await _of_gateway(other)
    if not theirs or own[0] in theirs:
        return
    what = f"the Pods of {other}, on the same network, have" if is_flat else f"the gateway of {other} has"
    text = f"its Pods have only {own[0]}, but {what} only {min(theirs)}"
    if site.options.force or site.peer(other).linked:
        plan.notes.append(f"{site}: {text}, so calls need a translation of addresses")
    elif is_flat:
        plan.refuse(site, f"{text}; give the clusters different networks, or a common IP family")
    else:
        plan.refuse(
            site,
            f"{text}; give that gateway an {own[0]} address (docs/start/compatibility.md#ip-families)."
            " If your network translates between the families, give `peerd join` the flag --force",
        )


async def _of_gateway(other: Other) -> set[str]:
    """Return the families that a gateway has or will get, or none if they are not known."""
    if isinstance(other, CardPeer):
        return _of_addresses((each.type, each.value) for each in other.card.gateway.addresses)
    if _OF_AWS in values.map_at(values.wanted(other), values.SERVICE_ANNOTATIONS):
        return set()
    if asked := _asked(other):
        return asked
    service = (await read_objects(other, {})).service
    if service and (addresses := service_addresses(service)):
        return _of_addresses(addresses)
    return {other.gateway_family} if other.gateway_family else set(other.istio.families[:1])


def _of_addresses(addresses: Iterable[tuple[str, str]]) -> set[str]:
    """Return none if there is a host name, which may have addresses of any family."""
    families = {ip_family(value) if kind == "IPAddress" else "" for kind, value in addresses}
    return set() if "" in families else families


def _asked(site: Site) -> set[str]:
    """Return the families that `--values` asks for."""
    spec = values.map_at(values.wanted(site), values.SERVICE_SPEC)
    if spec.get("ipFamilyPolicy") in ("PreferDualStack", "RequireDualStack"):
        return set(site.istio.families)
    listed = spec.get("ipFamilies")
    return set(map(str, listed)) if isinstance(listed, list) else set()
