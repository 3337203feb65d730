"""Any replica can store automatic links in the API server.

Without an API server, peerd keeps them in memory and on disk.
"""

import asyncio

import msgspec

from peerd.app.parts import SystemClock
from peerd.derive.imports.peers import is_automatic
from peerd.linking.stores import ClusterLinks, DirectoryLinks
from peerd.model.changes import ObjectChange
from peerd.model.federation import DataPlaneAddress, Member
from peerd.model.identity import SpiffeId
from peerd.model.kube import kinds
from peerd.model.kube.gateway import Gateway
from peerd.model.kube.meta import ObjectKey, ObjectMeta
from peerd.publish.link_manifests import automatic_link
from peerd.sources.decode import decode_tree
from peerd.state.keyed_log import Table
from tests.support.rigs.publishing import GATEWAY, running
from tests.support.rigs.virtual import virtual
from tests.support.waiting import until

ADDRESS = DataPlaneAddress("IPAddress", "192.0.2.7", 15008, 15012)
NORTH = Member("north", "north-net", "cluster.local", "istio-system", "peerd", "a" * 64, (ADDRESS,))
KEY = ObjectKey("istio-system", "istio-remote-peer-north")


def link(address="192.0.2.7"):
    member = msgspec.structs.replace(NORTH, addresses=(msgspec.structs.replace(ADDRESS, value=address),))
    own = SpiffeId("cluster.local", "istio-system", "peerd")
    return automatic_link(member, "istio-system", own, "default", "24h")


def written(rig):
    return rig.server.objects("Gateway").get((KEY.namespace, KEY.name))


def address(rig):
    return written(rig)["spec"]["addresses"][0]["value"]


def follow(rig, *stores):
    """Read the link from the API server and pass it to the stores, as a source would."""
    for store in stores:
        store.follow([ObjectChange("Gateway", KEY, decode_tree(kinds.GATEWAY, written(rig)))])


@virtual
async def test_any_replica_creates_a_link_and_the_writer_changes_and_deletes_it():
    async with running() as rig:
        other_replica = next(each for each in rig.replicas if each is not rig.writer)
        writer, other = ClusterLinks(rig.writer.publishing), ClusterLinks(other_replica.publishing)
        other.put(link(), proven=False)
        await asyncio.sleep(1)
        assert written(rig) is None, "only the writer creates an unproven link"
        other.put(link(), proven=True)
        await asyncio.sleep(1)
        assert address(rig) == "192.0.2.7"
        other.delete(KEY)
        other.put(link("192.0.2.8"), proven=False)
        await asyncio.sleep(1)
        assert address(rig) == "192.0.2.7", "only the writer deletes links or applies unproven changes"
        follow(rig, writer, other)
        other.put(link("192.0.2.9"), proven=False)
        await asyncio.sleep(1)
        assert address(rig) == "192.0.2.7"
        other.put(link("192.0.2.9"), proven=True)
        await asyncio.sleep(1)
        assert address(rig) == "192.0.2.9", "a cluster that moved may reach only this replica"

        held = written(rig)
        notes = {**held["metadata"]["annotations"], "solo.io/draining-weight": "50"}
        rig.server.put({**held, "metadata": {**held["metadata"], "annotations": notes}})
        writer.put(link("192.0.2.8"), proven=False)
        await asyncio.sleep(1)
        assert address(rig) == "192.0.2.8"
        assert written(rig)["metadata"]["annotations"]["solo.io/draining-weight"] == "50"

        follow(rig, writer)
        other.put(link("192.0.2.9"), proven=True)
        await asyncio.sleep(1)
        follow(rig, writer)
        await asyncio.sleep(60)
        assert address(rig) == "192.0.2.9", "the writer does not change back what another replica wrote"
        writer.delete(KEY)
        await asyncio.sleep(1)
        assert written(rig) is None


@virtual
async def test_a_link_that_somebody_deletes_comes_back_only_if_it_is_put_again():
    async with running(1) as rig:
        store = ClusterLinks(rig.writer.publishing)
        store.put(link(), proven=False)
        await asyncio.sleep(60)
        follow(rig, store)
        assert rig.server.delete("Gateway", KEY.namespace, KEY.name)
        store.follow([ObjectChange("Gateway", KEY, None)])
        await asyncio.sleep(60)
        assert written(rig) is None
        store.put(link(), proven=False)
        await asyncio.sleep(1)
        assert written(rig) is not None


@virtual
async def test_a_gateway_of_a_user_is_never_changed():
    """This holds even if the Gateway has the name of our link."""
    async with running() as rig:
        theirs = rig.server.put({**GATEWAY, "metadata": {"namespace": KEY.namespace, "name": KEY.name}})
        for replica in rig.replicas:
            store = ClusterLinks(replica.publishing)
            follow(rig, store)
            store.put(link(), proven=True)
            await asyncio.sleep(60)
            store.delete(KEY)
            await asyncio.sleep(60)
        assert written(rig)["spec"] == theirs["spec"]


class Directory:
    """A cluster without an API server; `objects` are its Gateways."""

    def __init__(self, path):
        self.objects = {}
        self.links = DirectoryLinks(Table(path), self.apply, SystemClock())

    def apply(self, changes):
        self.links.follow(changes)
        for change in changes:
            if change.object is None:
                self.objects.pop(change.key, None)
            else:
                self.objects[change.key] = change.object


async def test_links_in_memory_survive_a_restart(tmp_path):
    first = Directory(tmp_path / "links")
    recording = asyncio.ensure_future(first.links.run())
    first.links.put(link(), proven=False)
    gateway = first.objects[KEY]
    assert is_automatic(gateway)
    assert gateway.status.addresses == gateway.spec.addresses
    first.links.put(link(), proven=False)
    assert first.objects[KEY] is gateway, "putting the same link again changes nothing"
    await until(lambda: not first.links._table.dirty and first.links._recorded)
    recording.cancel()
    first.links._table.close()

    second = Directory(tmp_path / "links")
    second.links.restore()
    assert second.objects == {KEY: gateway}
    second.links.delete(KEY)
    assert second.objects == {}
    second.links._table.close()


def test_a_link_in_a_file_replaces_ours_of_the_same_name(tmp_path):
    directory = Directory(tmp_path / "links")
    directory.links.put(link(), proven=False)
    theirs = Gateway(ObjectMeta(KEY.name, KEY.namespace))
    directory.apply([ObjectChange("Gateway", KEY, theirs)])
    directory.links.put(link("192.0.2.8"), proven=False)
    directory.links.delete(KEY)
    assert directory.objects == {KEY: theirs}
    directory.apply([ObjectChange("Gateway", KEY, None)])
    directory.links.put(link(), proven=False)
    assert is_automatic(directory.objects[KEY])
    directory.links._table.close()
