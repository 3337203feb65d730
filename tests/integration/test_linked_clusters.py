"""Whole peerds that admit only linked clusters, at the peer port and in the routes of their gateways."""

import shutil
import time

import pytest
import yaml

from peerd import limits
from peerd.gateway.envoy_routes import NOT_CHOSEN, ROUTE_NAME
from peerd.identity import ca_create, ca_rotate
from peerd.identity.ca_bundle import load_bundle
from peerd.model.federation import PeerState
from peerd.model.keys import CLUSTER, IMPORTERS, ISSUER, LINKED_FROM
from peerd.model.resource import ROUTE
from peerd.peering.renewals import linked_clusters
from peerd.transport.tls import public_key_sha256
from tests.support.builders import manifests
from tests.support.rigs.ports import unused_ports
from tests.support.waiting import until

ALL = "every cluster"


class Mesh:
    """West is called. Its peerd has a gateway port, but no Envoy runs."""

    def __init__(self, new_peerd, certs):
        self.certs = certs
        self.west = new_peerd("west", certificates=certs, gateway_addr="127.0.0.1:0")
        self.east, self.north = (new_peerd(name, certificates=certs) for name in ("east", "north"))
        self.west.service("pay", 1)
        self.names = {self.key(name): name for name in ("east", "west", "north")}

    def key(self, name):
        return public_key_sha256(load_bundle(self.certs / name, time.time()).certificate)

    def renew(self, name):
        root = ca_create.load_root(self.certs)
        ca_rotate.new_issuer(self.certs / name, root, time.time(), days=30, use_rsa=False)
        self.names[self.key(name)] = f"new {name}"

    def link(self, cluster, other, kind="unpinned", *, is_dead=False):
        port = unused_ports(1)[0] if is_dead else other.peer_port
        tree = yaml.safe_load(manifests.remote_gateway(other.name, ["127.0.0.1"], port))
        if "nameless" in kind:
            del tree["metadata"]["labels"][CLUSTER]
        if kind.startswith("pinned"):
            tree["metadata"].setdefault("annotations", {})[ISSUER.name] = self.key(other.name)
        cluster.write(f"peer-{other.name}", yaml.safe_dump(tree))

    def annotate(self, annotation, value):
        first, *others = yaml.safe_load_all((self.west.manifests / "system.yaml").read_text())
        first["metadata"]["annotations"] = {annotation.name: value}
        self.west.write("system", yaml.safe_dump_all([first, *others]))

    async def start(self, *clusters):
        for cluster in clusters:
            await cluster.start()
            await until(lambda cluster=cluster: cluster.peerd.federation.accepted_identities())

    def at_gateway(self):
        frame = bytes(self.west.peerd.store.collection(ROUTE).get(ROUTE_NAME).frame)
        if NOT_CHOSEN.encode() not in frame:
            return ALL
        return {name for key, name in self.names.items() if key.encode() in frame}

    async def admits(self, *names):
        await until(self.at_gateway, lambda found: found == {"west", *names})

    async def restart_west(self):
        """Without its imports, which also tell the CAs of peers. Return whom the first route admits."""
        await self.west.peerd._renewals.pins.refresh()
        await self.west.stop()
        (self.west.state / "imports").unlink(missing_ok=True)
        await self.start(self.west)
        return self.at_gateway()


@pytest.fixture
def mesh(new_peerd, certificates, tmp_path):
    return Mesh(new_peerd, shutil.copytree(certificates, tmp_path / "certs"))


async def imports(cluster):
    await cluster.until_peer("west", lambda row: row.status.state is PeerState.LIVE and row.counts.services)


async def is_refused(cluster):
    await cluster.until_peer("west", lambda row: LINKED_FROM.name in row.status.last_error)


@pytest.mark.parametrize("kind", ["pinned", "unpinned", "unpinned and nameless"])
async def test_an_unlinked_cluster_is_refused_and_the_others_keep_their_streams(mesh, kind):
    west, east, north = mesh.west, mesh.east, mesh.north
    for other in (east, north):
        mesh.link(west, other, kind)
        mesh.link(other, west, kind)
    await mesh.start(west, east, north)
    for other in (east, north):
        await imports(other)
    await mesh.admits("east", "north")
    since = east.peer("west").status.since
    west.delete("peer-north")
    await is_refused(north)
    await mesh.admits("east")
    assert (east.peer("west").status.state, east.peer("west").status.since) == (PeerState.LIVE, since)
    await west.until_peer("east", lambda row: row.status.state is PeerState.LIVE)
    assert (await west.page("/debug/overview"))["importers"] == ["east"]
    await east.stop()
    assert await mesh.restart_west() == {"west", "east"}
    west.delete("peer-east")
    await mesh.admits()
    assert await mesh.restart_west() == {"west"}, "the end of the last link does not open the cluster again"


@pytest.mark.parametrize("kind", ["pinned", "pinned and nameless", "unpinned", "unpinned and nameless"])
async def test_a_new_ca_counts_beside_the_old_one_although_our_link_is_dead(mesh, kind):
    west, east = mesh.west, mesh.east
    mesh.link(west, east, kind, is_dead=True)
    mesh.link(east, west)
    await mesh.start(west, east)
    await imports(east)
    await mesh.admits("east")
    await east.stop()
    mesh.renew("east")
    await mesh.start(east)
    await imports(east)
    await mesh.admits("east", "new east")
    await east.stop()
    mesh.renew("west")
    assert await mesh.restart_west() == {"west", "new west", "east", "new east"}


async def test_a_new_ca_without_a_proof_counts_once_it_answers_at_the_address(mesh):
    west, east = mesh.west, mesh.east
    mesh.link(west, east)
    mesh.link(east, west)
    await mesh.start(east, west)
    await mesh.admits("east")
    await east.stop()
    shutil.rmtree(east.state)
    mesh.renew("east")
    await mesh.start(east)
    await imports(east)
    await mesh.admits("east", "new east")


@pytest.fixture
async def renewed(mesh):
    """East has just got a new CA, and links to west."""
    await mesh.start(mesh.east)
    await mesh.east.stop()
    mesh.renew("east")
    mesh.link(mesh.east, mesh.west)
    return mesh


@pytest.mark.parametrize("kind", ["pinned", "unpinned"])
async def test_a_new_link_learns_the_former_ca_of_a_peer_that_has_just_renewed(renewed, kind):
    renewed.link(renewed.west, renewed.east, kind)
    await renewed.start(renewed.west, renewed.east)
    await renewed.admits("east", "new east")


@pytest.mark.parametrize("first", ["a link", "linked-from"])
async def test_the_first_pin_of_a_connected_peer_keeps_its_former_ca(renewed, first):
    mesh, west, east = renewed, renewed.west, renewed.east
    if first == "a link":
        mesh.link(west, east)
    await mesh.start(west, east)
    await imports(east)
    if first == "a link":
        await mesh.admits("east", "new east")
        mesh.link(west, east, "pinned")
        await west.until_peer("east", lambda row: row.remote.pin)
    else:
        mesh.annotate(LINKED_FROM, f"east={mesh.key('east')}")
    await mesh.admits("east", "new east")
    await east.stop()
    assert await mesh.restart_west() == {"west", "east", "new east"}


async def test_a_pin_that_replaces_another_ends_the_former_ca_at_once(mesh):
    west, east = mesh.west, mesh.east
    mesh.link(west, east, "pinned")
    mesh.link(east, west)
    await mesh.start(west, east)
    await east.stop()
    mesh.renew("east")
    mesh.link(west, east, "pinned")
    await mesh.admits("new east")
    await mesh.start(east)
    await imports(east)
    assert mesh.at_gateway() == {"west", "new east"}


async def test_an_upgrade_keeps_a_silent_peer_and_the_one_way_callers_that_come_in_time(mesh, monkeypatch):
    """An older release has stored imports, and none of our records."""
    west, east, north = mesh.west, mesh.east, mesh.north
    east.service("reviews", 1)
    mesh.link(west, east)
    await mesh.start(east, west)
    await west.until_peer("east", lambda row: row.status.state is PeerState.LIVE)
    await east.stop()
    await west.stop()
    (west.state / "issuers").unlink(missing_ok=True)
    mesh.link(north, west)
    await mesh.start(west, north)
    await imports(north)
    assert mesh.at_gateway() == ALL
    monkeypatch.setattr(west.peerd.linked, "_closes_at", 1.0)
    await mesh.admits("east", "north")
    assert await mesh.restart_west() == {"west", "east", "north"}
    mesh.annotate(LINKED_FROM, "none")
    await is_refused(north)


async def test_a_restart_with_stored_imports_is_no_upgrade(mesh):
    west = mesh.west
    mesh.link(west, mesh.east)
    await mesh.start(mesh.east, west)
    await west.until_peer("east", lambda row: row.status.state is PeerState.LIVE)
    await west.stop()
    await mesh.start(west)
    assert mesh.at_gateway() == {"west", "east"}


async def test_a_hand_written_one_way_link_outlasts_the_first_link_of_the_cluster_that_it_calls(mesh):
    west, east, north = mesh.west, mesh.east, mesh.north
    mesh.link(east, west)
    await mesh.start(west, east)
    await imports(east)
    assert mesh.at_gateway() == ALL
    mesh.link(west, north, "pinned")
    await mesh.admits("east", "north")
    assert await mesh.restart_west() == {"west", "east", "north"}
    overview = await west.page("/debug/overview")
    assert overview["linkedFrom"] == [{"cluster": "east", "issuer": mesh.key("east")}]
    mesh.annotate(LINKED_FROM, "none")
    await is_refused(east)
    await mesh.admits("north")


async def test_a_caller_beyond_the_limit_is_not_remembered(mesh, monkeypatch):
    monkeypatch.setattr(linked_clusters, "REMEMBERED_CALLERS", limits.REMEMBERED_CALLERS._replace(value=0))
    mesh.link(mesh.east, mesh.west)
    await mesh.start(mesh.west, mesh.east)
    await imports(mesh.east)
    mesh.link(mesh.west, mesh.north, "pinned")
    await mesh.admits("north")


async def test_a_caller_that_came_before_our_link_to_it_ends_with_that_link(mesh):
    west, east = mesh.west, mesh.east
    mesh.link(east, west)
    await mesh.start(west, east)
    await imports(east)
    mesh.link(west, east, is_dead=True)
    await mesh.admits("east")
    west.delete("peer-east")
    await is_refused(east)
    assert await mesh.restart_west() == {"west"}


async def test_a_cluster_without_any_link_back_needs_the_operators_word(mesh):
    west, north = mesh.west, mesh.north
    mesh.link(west, mesh.east, "pinned")
    mesh.link(north, west)
    await mesh.start(west, north)
    await is_refused(north)
    await mesh.admits("east")
    mesh.annotate(IMPORTERS, "*")
    await until(mesh.at_gateway, lambda found: found == ALL)
    mesh.annotate(LINKED_FROM, f"north={mesh.key('north')}")
    await mesh.admits("east", "north")
    await north.stop()
    mesh.renew("north")
    await mesh.start(north)
    await imports(north)
    await mesh.admits("east", "north", "new north")
    mesh.annotate(LINKED_FROM, "north")  # a mistake
    await is_refused(north)
    await mesh.admits("east")


async def test_with_automatic_links_the_allow_list_says_who_may_call(mesh):
    west, east, north = mesh.west, mesh.east, mesh.north
    west.settings |= {"linking": "automatic", "linking_allow": ("east",)}
    mesh.annotate(LINKED_FROM, "none")
    for other in (east, north):
        mesh.link(other, west)
    await mesh.start(west, east, north)
    await imports(east)
    await is_refused(north)
    await mesh.admits("east")
    await east.stop()
    west.settings["linking_allow"] = ("south",)
    assert await mesh.restart_west() == {"west"}
