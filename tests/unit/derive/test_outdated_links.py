"""Links whose addresses are no longer those of the peer's gateway (decision D46)."""

import itertools

import msgspec
import pytest

from peerd.limits import TOLD_NODES
from peerd.model.address import NamespacedHostname, NetworkAddress, ip_text
from peerd.model.changes import GatewayHistoryChange, ImportChange, PeerChange
from peerd.model.federation import (
    Answers,
    DataPlaneAddress,
    Freshness,
    GatewayHistory,
    GatewayRecord,
    PeerInfo,
    PeerView,
)
from peerd.model.gateway_history import announced_places, remember
from peerd.model.gateway_record import recorded_history, write_record
from peerd.model.kube.gateway import GatewayAddressField
from peerd.model.kube.meta import ObjectKey
from peerd.model.mode import RunMode
from peerd.model.resource import PEER_INFO
from peerd.peering.core.importer import Importer
from peerd.peering.core.resources import PEER_INFO_NAME, encode_peer_info, peer_info_payload
from peerd.peering.core.storage import StoredPeer, StoredResource
from tests.support.rigs.clusters import Cluster, pod, put, remote_gateway, service, system
from tests.support.rigs.peering import service as exported
from tests.unit.derive.builders import NAME
from tests.unit.peering.west import EAST, received

WEST = ObjectKey("istio-system", "west")
OLD, NEW = "203.0.113.7", "203.0.113.9"
THIRD = "203.0.113.11"
NOW = 1_000_000.0
LABEL = {"topology.istio.io/cluster": "west"}
BY_NODE_PORT = {"peering.solo.io/preferred-data-plane-service-type": "NodePort"}
MOVED = f"the gateway of cluster west is no longer at {OLD} but at {NEW}"


def info(*values, port=15008, control=15012):
    return peer_info(*(DataPlaneAddress("IPAddress", value, port, control) for value in values))


def peer_info(*addresses):
    return PeerInfo("west", "west", "cluster.local", "lineage", addresses=addresses)


def peer_change(info, freshness=Freshness.FRESH):
    return PeerChange(WEST, PeerView(WEST, info, freshness))


class East(Cluster):
    """East, linked to west. West exports one service and has sent the PeerInfos *infos*, in that order."""

    def __init__(self, *infos, written=(OLD,), labels=LABEL, annotations=None, objects=(), **settings):
        gateway = remote_gateway("west", "west", *written, labels=labels, annotations=annotations)
        super().__init__("east", [system("east"), *objects, gateway], **settings)
        self.history = GatewayHistory(link=tuple(written))
        for before, now in itertools.pairwise(infos):
            self.history = remember(self.history, before, now)
        reviews = ImportChange(WEST, "shop/reviews", exported("reviews", 2, network="west"))
        self.apply([peer_change(infos[-1]), reviews, GatewayHistoryChange(WEST, self.history)])

    def probed(self, answering=(), silent=(), **fields):
        """Tell derivation which addresses answer probes."""
        data = Answers(*(tuple((each, 15008) for each in hosts) for hosts in (answering, silent)))
        self.history = msgspec.structs.replace(self.history, **({"data": data} | fields))
        self.apply([GatewayHistoryChange(WEST, self.history)])

    @property
    def peer(self):
        return self.peers.get("istio-system/west")

    @property
    def used(self):
        """The gateways through which requests reach west's service."""
        gateways = [each.network_gateway for each in self.workloads_of(NAME)]
        return {_text(each) for each in gateways if each is not None}

    @property
    def probes(self):
        """All probed addresses, whether they are used or not."""
        return {place for _, _, place in self.paths}

    @property
    def link_problems(self):
        return [each.message for each in self.problems("Gateway/istio-system/west")]

    @property
    def fixes(self):
        return [each.fix for each in self.diagnostics.values() if each.object == "Gateway/istio-system/west"]


def _text(gateway):
    match gateway.destination:
        case NetworkAddress(_, address):
            return f"{ip_text(address)}:{gateway.hbone_mtls_port}"
        case NamespacedHostname(_, host):
            return f"{host}:{gateway.hbone_mtls_port}"


def test_a_link_may_have_another_address_than_the_peer_announces():
    """The link may go through NAT or a private network. As long as the link works, nothing changes."""
    east = East(info(NEW))
    assert (east.used, east.link_problems) == ({f"{OLD}:15008"}, [])
    east.probed(answering=(OLD, NEW))
    assert (east.used, east.link_problems) == ({f"{OLD}:15008"}, [])
    east.probed(answering=(OLD,), silent=(NEW,))
    assert (east.used, east.link_problems) == ({f"{OLD}:15008"}, [])


@pytest.mark.provokes("LinkOutdated")
def test_an_address_that_the_peer_no_longer_announces_is_replaced_once_the_new_one_answers():
    """The peer's gateway Service was recreated.

    Open connections still work, so a warning is the only sign of the new address.
    """
    east = East(info(OLD), info(NEW))
    assert east.used == {f"{OLD}:15008"}
    assert east.probes == {f"{OLD}:15008", f"{NEW}:15008"}
    assert east.link_problems == [f"{MOVED}; the new address has not answered yet, so peerd uses the old one"]
    east.probed(answering=(OLD, NEW))
    assert east.used == {f"{NEW}:15008"}
    assert east.link_problems == [f"{MOVED}; peerd uses the new address until this is corrected"]
    assert east.fixes == [f"write {NEW} instead of {OLD}, or run `peerd multicluster link`"]
    assert (east.peer.outdated, east.peer.announced) == (east.link_problems[0], ((NEW, 15012),))

    east.apply([remote_gateway("west", "west", NEW, labels=LABEL)])
    assert (east.used, east.link_problems) == ({f"{NEW}:15008"}, [])
    assert (east.peer.outdated, east.peer.announced) == ("", ())


def test_a_failing_address_is_replaced_by_an_announced_one_until_it_answers_again():
    """The peer never announced the failing address. For example, it may have announced a host name."""
    east = East(info(NEW))
    east.probed(answering=(NEW,), silent=(OLD,))
    assert east.used == {f"{NEW}:15008"}
    text = f"{OLD} does not answer; cluster west announces {NEW}, which answers"
    assert east.link_problems == [f"{text}; peerd uses the new address until this is corrected"]
    east.probed(answering=(OLD, NEW))
    assert (east.used, east.link_problems) == ({f"{OLD}:15008"}, [])


def test_of_several_addresses_only_the_outdated_one_is_replaced():
    private = "10.9.0.1"
    east = East(info(OLD), info(NEW), written=(OLD, private))
    east.probed(answering=(NEW, private), silent=(OLD,))
    assert east.used == {f"{private}:15008", f"{NEW}:15008"}


def test_ports_can_be_outdated_too():
    """A new Service gets a new NodePort."""
    east = East(info(OLD), info(OLD, port=31508, control=31512))
    east.probed(data=Answers(((OLD, 31508),), ((OLD, 15008),)))
    assert east.used == {f"{OLD}:31508"}
    text = f"the gateway of cluster west is no longer at {OLD}:15008 but at {OLD}:31508"
    assert east.link_problems == [f"{text}; peerd uses the new address until this is corrected"]
    (fix,) = east.fixes
    assert fix == (
        "set the port of the HBONE listener to 31508 and set the port of listener xds-tls to 31512,"
        " or run `peerd multicluster link`"
    )
    assert east.peer.announced == ((OLD, 31512),)


def test_a_link_by_node_port_follows_the_peer_and_its_own_address_is_reported():
    """Requests use the announced address, but after a restart peerd would dial the removed node."""
    east = East(info(OLD, port=31508), info(NEW, port=31508), annotations=BY_NODE_PORT)
    assert east.used == {f"{NEW}:31508"}
    assert east.link_problems == [f"{MOVED}; peerd still tries the old address until this is corrected"]


def test_a_node_port_that_is_created_again_is_outdated():
    """The node stays the same. While the Service is being recreated, the peer has no address."""
    infos = info(OLD, port=31508), info(), info(OLD, port=31509, control=31513)
    east = East(*infos, annotations=BY_NODE_PORT)
    moved = f"the gateway of cluster west is no longer at {OLD}:15012 but at {OLD}:31513"
    assert east.link_problems == [f"{moved}; peerd still tries the old address until this is corrected"]


NODES = [f"203.0.113.{number}" for number in range(100, 100 + TOLD_NODES.value)]


@pytest.mark.parametrize(
    ("before", "now"),
    [
        (info(OLD), info()),  # the Service is being recreated, so there is no new address yet
        (info(OLD, *NODES[1:]), info(*NODES)),  # peers announce only some of their nodes
        (info(OLD), info(OLD, control=0)),  # an operator has downgraded the peer
    ],
    ids=["no address", "many nodes", "older version"],
)
def test_harmless_address_changes_do_not_make_a_link_outdated(before, now):
    east = East(before, now)
    assert (east.used, east.link_problems) == ({f"{OLD}:15008"}, [])


def test_in_mode_addon_the_outdated_link_is_only_reported():
    """While the old address answers, mirrors keep it: Envoys may be unable to dial the new port."""
    east = East(info(OLD), info(NEW), mode=RunMode.ADDON)
    east.probed(answering=(NEW, OLD))
    assert {way.value for way in east.paths.values() if not way.spare} == {OLD}
    assert east.link_problems == [f"{MOVED}; istiod uses the old address until this is corrected"]


@pytest.mark.parametrize(
    ("labels", "used"), [({}, OLD), (LABEL, NEW), ({"topology.istio.io/cluster": "north"}, OLD)]
)
def test_an_edited_link_may_mean_another_cluster(labels, used):
    """After an edit, addresses announced by the old peer apply only if a label still names that peer."""
    east = East(info(NEW), labels=labels)
    east.probed(answering=(NEW,), silent=(OLD,), link=("198.51.100.1",))
    assert east.used == {f"{used}:15008"}


@pytest.mark.provokes("AnnouncedAddressRefused")
@pytest.mark.parametrize(
    "value",
    [
        "10.0.0.1", "10.96.0.7", "10.9.0.1", "127.0.0.1", "::1", "::ffff:10.0.0.1", "::ffff:a00:1", "0.0.0.0",
        "169.254.169.254", "fe80::1", "224.0.0.1", "localhost", "api", "db.shop.svc", "x y.example",
        "db.shop.svc.cluster.local", "-a.example.org", "",
    ],
)  # fmt: skip
def test_a_peer_cannot_announce_addresses_of_this_cluster(value):
    status = {"addresses": [{"type": "InternalIP", "address": "10.9.0.1"}]}
    node = put("Node", {"metadata": {"name": "n"}, "status": status})
    objects = (node, service("db", clusterIP="10.96.0.7"), pod("d", "db", "10.0.0.1"))
    types = DataPlaneAddress("Hostname", value, 15008, 15012), DataPlaneAddress("IPAddress", value, 6443)
    announced = peer_info(*types)
    assert announced_places(announced)
    east = East(info(OLD), announced, objects=objects)
    east.probed(answering=(value,), silent=(OLD,))
    assert east.used == east.probes == {f"{OLD}:15008"}
    assert east.peer.announced == ()

    east.apply([remote_gateway("west", "west", labels=LABEL)])
    assert east.used == east.probes == set()
    assert east.peer is None


def link_with_record(address, record):
    """Return the link with the addresses that peerd wrote into its status."""
    change = remote_gateway("west", "west", address, labels=LABEL)
    entries = [("IPAddress", OLD), *write_record(record, 1)]
    addresses = tuple(GatewayAddressField(value, type_) for type_, value in entries)
    status = msgspec.structs.replace(change.object.status, addresses=addresses)
    return msgspec.structs.replace(change, object=msgspec.structs.replace(change.object, status=status))


@pytest.fixture
def moved():
    """Return east after its peer has moved. East has recorded the move in the link's status."""
    east = East(info(OLD), info(NEW))
    east.probed(answering=(NEW,), silent=(OLD,))
    return east


def test_a_peerd_without_its_state_directory_finds_the_new_address_in_the_gateways_status(moved):
    """A new Pod has no other record of the new address, and the old address does not answer."""
    before = moved.peer
    fresh = Cluster("east", [system("east"), link_with_record(OLD, before.record)])
    peer = fresh.peers["istio-system/west"]
    assert (peer.announced, peer.outdated) == (before.announced, before.outdated)
    assert peer.record == before.record
    assert set(fresh.paths) == set(moved.paths)
    assert [way.value for way in fresh.paths.values() if not way.spare] == [NEW]

    history = recorded_history(peer.record, peer.addresses)
    fresh.apply([peer_change(info(NEW)), GatewayHistoryChange(WEST, history)])
    assert fresh.peers["istio-system/west"] == before

    edited = Cluster("east", [system("east"), link_with_record("198.51.100.9", before.record)])
    assert edited.peers["istio-system/west"].announced == (), "the record belongs to another address"


def test_a_replica_with_an_outdated_peer_info_finds_the_new_address_in_the_status(moved):
    """Otherwise the replica would remove the address from the status, and later replicas would miss it."""
    other = East(info(OLD))
    other.apply([link_with_record(OLD, moved.peer.record)])
    assert other.used == {f"{OLD}:15008"}, "the replica's data may be newer than the record"
    other.apply([peer_change(info(OLD), Freshness.STALE)])
    assert other.used == {f"{NEW}:15008"}
    assert (other.peer.announced, other.peer.record) == (moved.peer.announced, moved.peer.record)


class Replica(Cluster):
    """A new Pod of east. It restores a snapshot of five seconds ago, in which west was at *address*."""

    def __init__(self, address, record):
        super().__init__("east", [system("east"), link_with_record(OLD, record)])
        self.importer = Importer(EAST, self.apply)
        resource = StoredResource(WEST, PEER_INFO, PEER_INFO_NAME, "", peer_info_payload(info(address)))
        history = GatewayHistory((OLD,), data=Answers(((address, 15008),)))
        self.importer.restore([StoredPeer(WEST, NOW - 5, (resource,), True, history)])
        self.importer.configure(WEST, self.peers[str(WEST)], NOW)

    def connect(self, address):
        closed = self.importer.connection_opened(WEST)
        self.importer.put(WEST, PEER_INFO, [received(encode_peer_info(info(address)))])
        self.importer.heartbeat(WEST, NOW)
        return closed

    @property
    def calls_and_dials(self):
        dialled = [host for host, _ in self.peers[str(WEST)].announced]
        return [way.value for way in self.paths.values() if not way.spare], dialled


@pytest.mark.parametrize("stored", [OLD, THIRD, NEW])
def test_a_fresh_snapshot_from_before_a_move_does_not_undo_it(moved, stored):
    """The status is written at once, but a snapshot may wait for half a minute."""
    replica = Replica(stored, moved.peer.record)
    assert replica.calls_and_dials == ([NEW], [NEW])
    assert replica.peers[str(WEST)].record == moved.peer.record
    replica.connect(NEW)
    assert replica.calls_and_dials == ([NEW], [NEW])


def test_a_replica_follows_the_status_as_soon_as_it_loses_the_peer(moved):
    """It may become the leader before the peer is stale, and would then erase the new address."""
    replica = Replica(OLD, GatewayRecord())
    closed = replica.connect(OLD)
    replica.apply([link_with_record(OLD, moved.peer.record)])
    assert replica.calls_and_dials == ([OLD], [])
    closed(NOW)
    assert replica.calls_and_dials == ([NEW], [NEW])


def test_a_move_that_the_status_does_not_show_yet_outlasts_the_connection(moved):
    replica = Replica(NEW, moved.peer.record)
    replica.connect(THIRD)(NOW)
    assert replica.peers[str(WEST)].announced == ((THIRD, 15012),)


def test_mirrors_leave_the_links_address_only_when_it_is_dead():
    """Envoys cannot dial every port, so a working address is worth more than an announced one."""
    east = East(info(OLD), info(NEW), mode=RunMode.ADDON)
    for answering, silent, used, text in (
        ((OLD, NEW), (), OLD, "istiod uses the old address"),
        ((NEW,), (OLD,), NEW, "peerd uses the new address"),
    ):
        east.probed(answering, silent)
        assert {way.value for way in east.paths.values() if not way.spare} == {used}
        assert f"{MOVED}; {text} until this is corrected" in east.link_problems
