"""Turns one cluster of a set-up into its Kubernetes objects."""

from peerd.model.keys import REGION, ZONE
from tests.conformance.side_effects.extras import BOUND, EXTRAS, SUBSETS, Tree
from tests.conformance.side_effects.setups import BY_AGE, CONTAINER_PORTS, PORTS, Setup, parse_pod
from tests.support.builders.audiences import key_of
from tests.support.builders.drafts import BY_RULE, EAST, Draft, Member, Site, running_gateway
from tests.support.builders.kube_objects import GLOBAL, kube_object
from tests.support.builders.link_kinds import OWNERS_CA, PIN, links_of_kind, with_importers
from tests.support.rigs.routing import notes
from tests.support.rigs.subsets import naming


def objects_of(setup: Setup, key: str) -> list[Tree]:
    """Return all objects of the cluster *key*. Of two with one name, the later one counts."""
    place, site = setup.clusters[key], setup.site(key)
    drafts = {"shop": Draft("shop", 1), "lab": Draft("lab", 2)}
    shop, lab = drafts.values()
    if place.ports:
        _add_service(setup, key, shop)
    if setup.lab:
        lab.service(site, "try", BOUND if setup.is_addon else {})
        lab.pods(site)
    for draft in [shop] * place.waypoint + [lab] * (setup.lab and setup.is_addon):
        draft.waypoint(site)
    if setup.subsets:
        _add_subsets(setup, site, shop)
    for extra in place.extras:
        EXTRAS[extra](drafts, site)
    for position, pod in enumerate(map(parse_pod, place.pods)):
        name, labels = f"app-{position}", {"app": "app"} | pod.labels
        ports = {port: CONTAINER_PORTS[port] for port in pod.ports}
        address = pod_address(site, position)
        shop.members[site].append(Member(name, address, labels, "app", pod.ready, zone=pod.zone, ports=ports))
    return [*_installation(setup, key), *shop.trees(site), *lab.trees(site)]


def pod_address(site: Site, position: int) -> str:
    return f"10.{site.number}.0.{position + 1}"


def gateway_addresses(setup: Setup, key: str) -> list[str]:
    """Return the addresses of a peer's gateway. The last digit of each is the peer's number."""
    site = setup.site(key)
    more = (f"198.51.100.{tens}{site.number}" for tens in range(1, setup.clusters[key].addresses))
    return [*more, site.gateway]


def issuer(setup: Setup, key: str) -> str:
    return key_of(EAST.name if setup.clusters[key].link == OWNERS_CA else setup.site(key).name)


def _add_service(setup: Setup, key: str, shop: Draft) -> None:
    place, site = setup.clusters[key], setup.site(key)
    wishes = {
        "weights": ",".join(f"{setup.names.get(to, to)}={weight}" for to, weight in setup.weights.items()),
        "failover": ",".join(setup.names.get(to, to) for to in setup.failover),
        "min_ready": str(setup.min_ready or ""),
        "rollout_window": "10m" * setup.rollout_window,
        "export_to": setup.names.get(place.export_to, place.export_to),
    }
    annotations = notes(**wishes) | {"networking.istio.io/traffic-distribution": setup.distribution}
    shop.service(
        site,
        labels=BY_RULE | (GLOBAL if setup.scope else {}) | (BOUND if place.waypoint else {}),
        annotations={name: value for name, value in annotations.items() if value},
        ports=[PORTS[port] for port in place.ports],
        created=f"2026-01-0{1 + BY_AGE.index(key)}T00:00:00Z",
    )


def _add_subsets(setup: Setup, site: Site, shop: Draft) -> None:
    shop.add(site, "DestinationRule", "versions", {"host": "app", "subsets": SUBSETS})
    if site == EAST and setup.subsets == "named":
        shop.add(site, "VirtualService", "versions", naming("app", SUBSETS))
    elif site == EAST and setup.subsets == "routed":
        route = [{"destination": {"host": "app", "subset": to["name"]}, "weight": 50} for to in SUBSETS]
        door = (
            {"hosts": ["app"]} if setup.east.waypoint else {"hosts": ["shop.example"], "gateways": ["door"]}
        )
        shop.add(site, "VirtualService", "versions", door | {"http": [{"route": route}]})


def _installation(setup: Setup, key: str) -> list[Tree]:
    """Return the objects of a cluster's operator."""
    place, site = setup.clusters[key], setup.site(key)
    gateway, *behind = running_gateway()
    trees = site.base()
    if place.lists_importers:
        trees = with_importers(trees, *(setup.site(each).name for each in setup.clusters))
    trees.append(gateway | {"status": {"addresses": [{"type": "IPAddress", "value": site.gateway}]}})
    if key != "east":
        return [*trees, *links_of_kind(place.link, EAST.link())]
    for zone in sorted(set("abc") - set(setup.zones)):
        trees.append(kube_object("Node", f"east-{zone}", labels={REGION: EAST.region, ZONE: "a"}))
    for peer, its in setup.peers.items():
        said = {"solo.io/draining-weight": str(its.drain), PIN: issuer(setup, peer)}
        link = setup.site(peer).link(*gateway_addresses(setup, peer)[:-1], annotations=said)
        trees += links_of_kind(its.own_link, link)
    return trees + (behind if setup.gateway else [])
