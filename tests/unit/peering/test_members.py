"""Clusters announce their known peers to each other, over real connections."""

from random import Random

from peerd.limits import MEMBER_TELLERS
from peerd.model.kube.meta import ObjectKey
from peerd.peering import discovery_peers as choice
from peerd.peering.core.members import CAPABILITY
from peerd.peering.discovery_peers import DiscoveryPeers
from tests.support.rigs.peering import member, renamed


async def test_some_peers_are_asked_which_clusters_they_know(monkeypatch, new_peer):
    monkeypatch.setattr(choice, "MEMBER_TELLERS", MEMBER_TELLERS._replace(value=1))
    names = ("east", "west", "north", "old")
    east, west, north, old = (new_peer(name) for name in names)
    discovery = east.dialer.parts.discovery = DiscoveryPeers(Random(1))
    for each in (west, north):
        each.info = renamed(each.info, capabilities=(CAPABILITY,))
        each.service.commit_members([("south", member("south")), ("far", member("far"))])
    old.service.commit_members([("south", member("south"))])
    for each in (east, west, north, old):
        await each.start()
    keys = [east.link(old), east.link(west)]
    await east.until(lambda: all(east.row(key).counts.synced for key in keys), "both")
    assert discovery.asked == {keys[1]}
    assert set(east.importer.members(keys[1])) == {member("south"), member("far")}
    assert list(east.importer.members(keys[0])) == []

    changed = []
    east.importer.members_changed = lambda: changed.append(True) or east.moved.set()
    west.service.commit_members([("far", None)])
    await east.until(lambda: set(east.importer.members(keys[1])) == {member("south")}, "the removal")
    assert changed

    last = east.link(north)
    await east.until(lambda: east.row(last).counts.synced, "north")
    assert list(east.importer.members(last)) == []

    east.dialer.configure([(keys[1], None)])
    assert discovery.asked == set(), "nobody asks a peer for its members once its Gateway is deleted"


class Mesh:
    """Clusters numbered 0 to *size* - 1. Each has links, and asks some of its peers for members."""

    def __init__(self, size):
        self.links = [set() for _ in range(size)]
        self.discovery = [DiscoveryPeers(Random(number)) for number in range(size)]

    def connect(self, first, second):
        for here, there in ((first, second), (second, first)):
            self.links[here].add(there)
            self.discovery[here].connected(ObjectKey("", str(there)))

    def settle(self):
        """Add links until no cluster learns of any more clusters."""
        while new := [
            (here, there)
            for here, linked in enumerate(self.links)
            for there in {
                each for teller in self.discovery[here].asked for each in self.links[int(teller.name)]
            }.difference(linked, {here})
        ]:
            for pair in new:
                self.connect(*pair)


def test_two_large_meshes_that_join_by_their_last_clusters_become_one(monkeypatch):
    """The test has 48 clusters, and each asks a quarter of the usual number of peers."""
    monkeypatch.setattr(choice, "_FIRST", 4)
    mesh, half = Mesh(48), 24
    for start in (0, half):
        for number in range(start + 1, start + half):
            mesh.connect(start, number)
            mesh.settle()
    assert {len(linked) for linked in mesh.links} == {half - 1}
    mesh.connect(half - 1, 2 * half - 1)  # the newest clusters, which no peer has asked yet
    mesh.settle()
    assert {len(linked) for linked in mesh.links} == {2 * half - 1}


def test_the_number_of_peers_that_are_asked_hardly_grows_with_the_mesh():
    discovery = DiscoveryPeers(Random(1))
    for number in range(1_000):
        discovery.connected(ObjectKey("", str(number)))
    assert 16 < len(discovery.asked) < 50
    asked = set(discovery.asked)
    for number in range(1_000):
        assert discovery.connected(ObjectKey("", str(number))) == (ObjectKey("", str(number)) in asked)
