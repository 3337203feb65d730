"""Generated objects on a real API server, for names that are long, invalid or similar (D36)."""

from tests.support.rigs.addon import IN_MESH
from tests.support.rigs.clusters import Cluster, namespace, pod, service, system
from tests.support.rigs.peer_writes import KINDS, Link, Rig

GLOBAL = {"solo.io/service-scope": "global"}
LONG, OTHER = "n" * 63, "s" * 63
# Any text can be a cluster id. The last two differ only in the part that is cut off in object names.
CLUSTERS = ("west.prod", "west-prod", "West_Prod", "west/prod", "w" * 252 + "x", "w" * 252 + "y")


async def test_every_peer_has_an_entry_whatever_it_is_called(either_api):
    rig = Rig(either_api)
    rig.api.namespace(LONG)
    rig.east.apply([namespace(LONG, IN_MESH)])
    links = []
    for number, name in enumerate(CLUSTERS, 1):
        west = Cluster(name, [system(f"net-{number}"), service(OTHER, GLOBAL, namespace=LONG)])
        west.apply([pod("p", OTHER, "10.9.0.1", namespace=LONG)])
        links.append(Link(rig.east, west, f"west-{number}", f"net-{number}"))
        links[-1].announce(rig.now)
        await rig.work(3)
    there = rig.api.objects
    assert {f"{KINDS[plural]}/{where}/{name}" for plural, where, name in there} == set(rig.east.generated)
    entries = {name: tree for (plural, _, name), tree in there.items() if plural == "workloadentries"}
    whose = {tree["metadata"]["annotations"]["peering.peerd.io/cluster"] for tree in entries.values()}
    assert whose == set(CLUSTERS)
    assert max(map(len, entries)) <= 253
    assert rig.notices == []
    for link in links:
        link.unlink()
    await rig.work(15)
    assert rig.api.objects == {}


async def test_names_that_could_collide_stay_distinct(either_api):
    """Simply joining the cluster, namespace and service names would give different objects the same name."""
    rig = Rig(either_api)
    rig.api.namespace("shop-cart")
    rig.east.apply([namespace("shop-cart", IN_MESH)])
    west = Cluster("west", [system("west")])
    for where, name in (("shop-cart", "web"), ("shop", "cart-web"), ("shop", "web")):
        west.apply(
            [service(name, GLOBAL, namespace=where), pod(f"{name}-1", name, "10.9.0.1", namespace=where)]
        )
    other = Cluster("west.shop", [system("other")])  # `west.shop`+`web` may collide with `west`+`shop.web`
    other.apply([service("web", GLOBAL), pod("web-1", "web", "10.9.0.2")])
    for name, cluster, network in (("west", west, "west"), ("other", other, "other")):
        Link(rig.east, cluster, name, network).announce(rig.now)
    await rig.work(5)
    there = rig.api.objects
    assert {f"{KINDS[plural]}/{where}/{name}" for plural, where, name in there} == set(rig.east.generated)
    assert sum(plural == "workloadentries" for plural, *_ in there) == 4
    assert rig.notices == []
