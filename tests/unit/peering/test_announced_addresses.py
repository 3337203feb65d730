"""If the Gateway's address does not answer, peerd dials the address that the peer announces (D46)."""

import msgspec
import pytest

from peerd.model.changes import GatewayHistoryChange
from peerd.model.federation import Answers, DataPlaneAddress, GatewayHistory, PeerState
from peerd.peering import link
from peerd.peering.targets import resolver_of_announced
from peerd.transport.address import split_address
from tests.support.rigs.peering import renamed, service
from tests.support.rigs.ports import unused_ports


@pytest.fixture
async def clusters(monkeypatch, new_peer):
    monkeypatch.setattr(link, "RETRY_LONGEST", 0.0)
    by_name = {name: new_peer(name) for name in ("east", "west", "north")}
    for name, cluster in by_name.items():
        await cluster.start(service(f"of-{name}"))
    return by_name


def history(east):
    histories = [each.history for each in east.changes if isinstance(each, GatewayHistoryChange)]
    return histories[-1] if histories else GatewayHistory()


def live(east, key):
    return lambda: east.row(key).status.state is PeerState.LIVE


async def test_a_dead_address_of_the_gateway_is_passed_over_until_it_answers(clusters, monkeypatch):
    monkeypatch.setattr(link, "_RETURN_SECONDS", 0.2)
    east, west = clusters["east"], clusters["west"]
    place = split_address(west.address)
    (old,) = unused_ports(1)
    key = east.link(west, port=old, announced=(place,))
    await east.until(live(east, key))
    assert east.row(key).traffic.address == west.address
    latest = history(east)
    assert latest.control == Answers((place,), (("127.0.0.1", old),))
    assert latest.link == ("127.0.0.1",)

    server = west._server
    await west.listen(f"127.0.0.1:{old}")
    await east.until(lambda: history(east).control == Answers())
    await east.until(live(east, key))
    assert east.row(key).traffic.address == f"127.0.0.1:{old}"
    await server.close(0)


async def test_another_cluster_at_the_old_address_does_not_keep_the_peer_away(clusters):
    east, west, north = clusters.values()
    announced = (split_address(west.address),)
    key = east.link(west, port=split_address(north.address)[1], announced=announced)
    await east.until(lambda: "of-west" in str(east.imports.get(key)))
    assert east.row(key).traffic.address == west.address

    itself = msgspec.structs.replace(
        east.gateway(west), port=split_address(east.address)[1], announced=announced
    )
    east.dialer.configure([(key, itself)])
    await east.until(lambda: live(east, key)() and east.row(key).traffic.address == west.address)


async def test_new_peer_info_applies_to_the_next_connection(clusters):
    east, west = clusters["east"], clusters["west"]
    key = east.link(west)
    await east.until(live(east, key))
    since = east.row(key).status.since
    east.link(west, announced=(("192.0.2.1", 15012),))
    assert east.dialer._links[key].targets.announced == (("192.0.2.1", 15012),)
    assert live(east, key)()
    assert east.row(key).status.since == since


async def test_the_error_of_the_gateways_own_address_is_shown(clusters):
    east, west = clusters["east"], clusters["west"]
    old, new = unused_ports(2)
    key = east.link(west, port=old, announced=(("127.0.0.1", new),))
    await east.until(lambda: bool(east.row(key).status.last_error))
    assert f"127.0.0.1:{old} cannot be reached" in east.row(key).status.last_error


async def test_former_places_are_remembered_until_another_cluster_answers(clusters):
    east, west = clusters["east"], clusters["west"]
    west.info = renamed(west.info, addresses=(DataPlaneAddress("IPAddress", "203.0.113.7", 15008, 15012),))
    west.service.commit_info(west.info)
    key = east.link(west)
    await east.until(live(east, key))
    assert history(east).previous == ()
    west.info = renamed(west.info, addresses=(DataPlaneAddress("IPAddress", "203.0.113.9", 15008, 15012),))
    west.service.commit_info(west.info)
    await east.until(lambda: history(east).previous == (("203.0.113.7", 15008), ("203.0.113.7", 15012)))
    west.service.commit_info(renamed(west.info, lineage="built-anew"))
    await east.until(lambda: history(east).previous == ())


async def test_a_host_name_that_leads_to_us_is_not_dialled():
    async def resolve(_host):
        return ["203.0.113.7", "10.0.0.1"]

    resolver = resolver_of_announced(resolve, lambda address: "a Pod" if address[0] == 10 else "")
    with pytest.raises(OSError, match=r"10\.0\.0\.1 belongs to a Pod here"):
        await resolver("gw.example.org")
