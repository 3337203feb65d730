"""Clusters on one network exchange their endpoints, over real sockets and TLS (D19, D20, D31)."""

import pytest

from peerd.model.changes import ImportedWorkloadChange
from peerd.model.federation import FederationScope, PeerState
from peerd.model.kube.meta import ObjectKey
from peerd.model.resource import ADDRESS, ResourceChange
from peerd.peering.persistence import ImportJournal
from peerd.xds.core.address import encode_address
from tests.support.builders.mesh_certs import Authority
from tests.support.rigs.peering import inbound, renamed, service, workload
from tests.support.waiting import until


@pytest.fixture
def flat(new_peer):
    def make(*arguments, **options):
        cluster = new_peer(*arguments, **options)
        cluster.info = renamed(cluster.info, network="flat")
        return cluster

    return make


def pod(number, *services, **fields):
    return workload("west", number, *services, network="flat", **fields)


@pytest.fixture
async def pair(flat):
    east, west = flat("east"), flat("west")
    await east.start()
    west.export(*((each.uid, each) for each in (pod(1), pod(2))))
    await west.start(service("reviews", 2))
    key = await east.sync_with(west)
    return east, west, key


async def test_endpoints_of_a_peer_on_our_network_arrive_as_they_are(pair):
    east, _, key = pair
    assert east.workloads[key] == {each.uid: each for each in (pod(1), pod(2))}
    assert east.row(key).counts.workloads == 2


async def test_a_replaced_pod_is_one_workload_each_way_and_at_once(pair):
    """On a common network, each changed Pod is sent at once, as one Workload (D20)."""
    east, west, key = pair
    east.changes.clear()
    west.export((pod(2).uid, None), (pod(3).uid, pod(3)))
    await east.until(lambda: set(east.workloads[key]) == {pod(1).uid, pod(3).uid})
    assert sorted((change.uid, change.workload) for change in east.changes) == [
        (pod(2).uid, None),
        (pod(3).uid, pod(3)),
    ]


async def test_endpoints_are_removed_when_their_peer_leaves_the_network(pair):
    east, west, key = pair
    for network in ("another", ""):
        east.importer.set_network(network)
        east.dialer.update_hello("", network)
        await east.until(lambda: not east.workloads[key], "not ours any more")
        east.importer.set_network("flat")
        east.dialer.update_hello("", "flat")
        await east.until(lambda: len(east.workloads[key]) == 2, "and again")
    west.service.commit_info(renamed(west.info, network="elsewhere"))
    await east.until_state(key, PeerState.REFUSED)


async def test_a_peer_cannot_see_endpoints_of_another_network_by_claiming_it(pair):
    """A Hello is not verified, so peerd uses the network that the peer reported when peerd dialled it."""
    east, west, key = pair
    west.locations.put(ObjectKey("istio-system", "peer-east"), renamed(east.info, network="far away"))
    await east.until(lambda: not east.workloads[key], "the running stream ended")
    west.locations.put(ObjectKey("istio-system", "peer-east"), None)
    await east.until(lambda: len(east.workloads[key]) == 2)


async def test_endpoints_of_segment_services_are_for_that_segment(pair):
    east, west, key = pair
    secret = service("secret", scope=FederationScope.SEGMENT)
    west.service.commit([(secret.resource_name, secret)])
    west.service.commit_workloads([(pod(9, "secret").uid, pod(9, "secret"))], same_segment=True)
    await east.until(lambda: pod(9).uid in east.workloads[key])
    east.dialer.update_hello("blue", "flat")
    await east.until(lambda: pod(9).uid not in east.workloads[key])
    assert len(east.workloads[key]) == 2


async def test_a_bad_workload_is_refused_by_name_and_the_rest_is_used(pair):
    """The workload names a service in another namespace (D23). Its sender is told why it was refused."""
    east, west, key = pair
    hijack = pod(7, namespace="shop")
    hijack = renamed(hijack, services=(renamed(hijack.services[0], service="shop/bank.bank.mesh.internal"),))
    west.export((hijack.uid, hijack), (pod(8).uid, pod(8)))
    await east.until(lambda: pod(8).uid in east.workloads[key])
    assert hijack.uid not in east.workloads[key]
    ((name, reason),) = east.row(key).counts.refused
    assert name == f"Address {hijack.uid}"
    assert "not a global service of the peer" in reason
    west.export((pod(10).uid, pod(10)))
    await east.until(lambda: pod(10).uid in east.workloads[key], "sent once the refusal was heard")
    (peer,) = inbound(west.service)
    (seen,) = [each for each in peer.machine.statuses() if each.type_url == ADDRESS]
    assert hijack.uid in seen.error


async def test_workloads_of_a_peer_that_is_not_on_our_network_are_refused(new_peer, flat):
    east, west = new_peer("east"), flat("west")
    await east.start()
    await west.start(service("reviews", 2))
    for view in west.service._exports._views.values():
        view.commit([ResourceChange(ADDRESS, pod(1).uid, encode_address(pod(1)))])
    key = await east.sync_with(west)
    assert east.workloads == {}
    ((_, reason),) = east.row(key).counts.refused
    assert "reached through a gateway" in reason


async def test_endpoints_survive_a_restart_and_a_sync_sweeps_those_that_went_meanwhile(root, tmp_path, flat):
    authority = Authority("east", root)
    west = flat("west")
    west.export(*((each.uid, each) for each in (pod(1), pod(2))))
    await west.start(service("reviews", 2))
    journal = ImportJournal(tmp_path / "imports")
    east = flat("east", authority, storage=journal)
    await east.start()
    key = east.link(west)
    await east.until(lambda: len(east.workloads.get(key, ())) == 2)
    await east.until_state(key, PeerState.LIVE)
    await east.stop()
    journal.close()
    west.export((pod(2).uid, None))

    journal = ImportJournal(tmp_path / "imports")
    again = flat("east", authority, storage=journal)
    again.importer.restore(journal.load())
    restored = again.importer.restored_changes(again.clock.time())
    assert ImportedWorkloadChange(key, pod(2).uid, pod(2)) in restored
    await again.start()
    again.link(west)
    assert set(again.workloads[key]) == {pod(1).uid, pod(2).uid}, "restored before west answers"
    await again.until(lambda: set(again.workloads[key]) == {pod(1).uid})
    again.dialer.configure([(key, None)])
    assert again.workloads[key] == {}
    await again.stop()
    await west.stop()
    journal.close()


async def test_the_first_peer_on_the_network_waits_until_all_is_encoded_and_misses_nothing(flat):
    """Thousands of endpoints are encoded in slices. The peer also gets changes made between two slices."""
    east, west = flat("east"), flat("west")
    pods = {number: pod(number) for number in range(3000)}
    west.export(*((each.uid, each) for each in pods.values()))
    await west.start(service("reviews", 2))
    await east.start()
    key = east.link(west)
    await until(lambda: west.service._exports._encoding is not None, pause=0)
    assert not west.service._exports._encoding.done()
    changed = pod(2999, canonical_name="changed meanwhile")
    west.export((pod(0).uid, None), (pod(2998).uid, None), (changed.uid, changed))
    await east.until_state(key, PeerState.LIVE)
    assert len(east.workloads[key]) == 2998
    assert east.workloads[key][changed.uid] == changed
