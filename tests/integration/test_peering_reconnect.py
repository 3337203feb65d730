"""The cost of a reconnect when nothing has changed.

The client reconnects to the same replica, to another replica, or to a restarted replica. Each reconnect takes
at most 1 KiB of gRPC messages in each direction, whatever the number of services.
"""

from peerd.model.changes import ImportChange
from peerd.model.federation import PeerState
from tests.support.builders.mesh_certs import Authority
from tests.support.rigs.peering import renamed, service

MOST = 1024 - 64  # with a margin for later additions
SERVICES = 10_000
EAST, WEST = "e" * 63, "w" * 63  # the longest allowed names; each is sent more than once


async def test_a_reconnect_with_nothing_changed_costs_a_kibibyte_each_way(new_peer, root):
    authority = Authority(WEST, root)
    east = new_peer(EAST, Authority("east", root), instance="peerd-0123abcd")
    # The replicas of a cluster share only their lineage. A restarted replica also keeps only the lineage.
    one, two, again = (new_peer(WEST, authority, instance=f"peerd-0000000{n}") for n in range(3))
    for each in (one, two, again):
        each.info = renamed(each.info, version="v" * 40)
    exports = [service(f"s{number}", 3) for number in range(SERVICES)]
    await east.start()
    for replica in (one, two):
        await replica.start(*exports)
    key = await east.sync_with(one)
    assert len(east.imports[key]) == SERVICES
    east.changes.clear()
    costs: dict[str, tuple[int, int]] = {}

    async def reconnected(how, to):
        await east.until(lambda: east.row(key).traffic.epoch == to.epoch, how, 30)
        await east.until_state(key, PeerState.LIVE)
        traffic = east.row(key).traffic
        costs[how] = traffic.received_bytes, traffic.sent_bytes

    await one.hang_up()
    await east.until(lambda: not east.row(key).connected)
    await one.listen(one.address)
    await reconnected("the same replica", one)

    east.dialer.configure([(key, east.gateway(two, key=key))])
    await reconnected("another replica", two)

    await two.hang_up()
    await east.until(lambda: not east.row(key).connected)
    again.service.commit([(each.resource_name, each) for each in exports])
    again.service.commit_info(again.info)
    again.service.sources_synced()
    await again.listen(two.address)
    await reconnected("its restart", again)

    assert list(costs) == ["the same replica", "another replica", "its restart"]
    assert all(max(each) <= MOST for each in costs.values()), costs
    assert not [change for change in east.changes if isinstance(change, ImportChange)]
