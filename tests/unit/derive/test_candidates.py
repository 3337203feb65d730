"""Which of a peer's many addresses get calls, and which are probed, as the probes' answers change."""

import pytest
from msgspec.structs import replace

from peerd.limits import TOLD_GATEWAYS, TOLD_NODES
from peerd.model.changes import GatewayHistoryChange, PeerChange
from peerd.model.federation import Answers, DataPlaneAddress, Freshness, GatewayHistory, PeerInfo, PeerView
from peerd.model.kube.meta import ObjectKey
from peerd.model.mode import RunMode
from tests.support.rigs.clusters import Cluster, pod, remote_gateway, system

WEST = ObjectKey("istio-system", "west")
PORT, NAT = 31008, "192.0.2.1"
EXTERNAL = [f"203.0.113.{number}" for number in range(1, 21)]
INTERNAL = [f"172.20.0.{number}" for number in range(1, 21)]
BY_NODE_PORT = {"peering.solo.io/preferred-data-plane-service-type": "NodePort"}

pytestmark = pytest.mark.parametrize("mode", [RunMode.STANDALONE, RunMode.ADDON])


class East(Cluster):
    def __init__(self, mode, *written, annotations=BY_NODE_PORT, data=PORT):
        labels = {"topology.istio.io/cluster": "west"}
        link = remote_gateway("west", "west", *written, labels=labels, annotations=annotations, data=data)
        super().__init__("east", [system("east"), link], mode=mode)
        self.announce(EXTERNAL, INTERNAL)
        self.usual = self.used

    def announce(self, *kinds):
        first, second = (
            tuple(DataPlaneAddress("IPAddress", at, PORT, 31012) for at in each) for each in kinds
        )
        info = replace(
            PeerInfo("west", "west", "cluster.local", "1", addresses=first), internal_addresses=second
        )
        self.apply([PeerChange(WEST, PeerView(WEST, info, Freshness.FRESH))])

    def probed(self, answering, silent=()):
        answers = Answers(*(tuple((host, PORT) for host in hosts) for hosts in (answering, silent)))
        self.apply([GatewayHistoryChange(WEST, GatewayHistory(data=answers))])

    @property
    def used(self):
        return {way.value for way in self.paths.values() if not way.spare}

    @property
    def reserves(self):
        return [way.value for way in sorted(self.paths.values(), key=lambda way: way.reserve) if way.reserve]


def test_an_answer_of_a_reserve_moves_nothing_while_no_address_is_silent(mode):
    east = East(mode, NAT)
    assert len(east.usual) == TOLD_GATEWAYS.value
    assert {*east.reserves} == {NAT, *EXTERNAL, *INTERNAL} - east.usual
    east.probed([*east.usual, *east.reserves])
    assert east.used == east.usual


def test_a_silent_node_is_replaced_by_one_of_its_kind_and_is_still_probed(mode):
    east = East(mode, INTERNAL[0])
    dead, *others = sorted(east.usual)
    other = next(each for each in east.reserves if each in EXTERNAL)
    east.probed([*others, INTERNAL[0], other], [dead])
    assert east.used == {*others, other}
    assert dead in {way.value for way in east.paths.values() if not way.reserve}
    assert set(east.reserves[:11]) < set(EXTERNAL)


def test_the_links_address_is_tried_first_and_then_others_of_its_kind(mode):
    east = East(mode, INTERNAL[7])
    assert east.reserves[0] == INTERNAL[7]
    east.probed([INTERNAL[7], INTERNAL[9]], east.usual)
    assert east.used == {INTERNAL[7], INTERNAL[9]}
    assert set(east.reserves[:18]) < set(INTERNAL)
    assert {host for host, _ in east.peers[str(WEST)].announced[:20]} == set(INTERNAL)


def test_a_new_node_must_answer_first_while_others_are_silent(mode):
    east = East(mode, NAT)
    east.probed([NAT], east.usual)
    east.announce(["203.0.113.99"], [])
    assert east.used == {NAT}


def test_a_link_without_the_node_port_is_tried_on_that_port_too(mode):
    east = East(mode, NAT, data=15008)
    assert {place for _, _, place in east.paths} >= {f"{NAT}:15008", f"{NAT}:{PORT}"}


@pytest.mark.parametrize("written", [NAT, EXTERNAL[0]])
def test_a_link_without_the_annotation_is_left_only_when_it_is_silent(mode, written):
    east = East(mode, written, annotations=None)
    other = east.reserves[-1]
    east.probed([written, other], EXTERNAL[1:2])
    assert east.used == {written}
    east.probed([other], [written])
    assert east.used == {other}


def test_a_peer_cannot_have_our_own_or_too_many_addresses_probed(mode):
    east = East(mode, NAT)
    east.apply([pod("ours", "db", INTERNAL[0])])
    east.announce(EXTERNAL[:1], [INTERNAL[0], "169.254.169.254", "127.0.0.1"])
    assert east.reserves == [NAT]
    east.announce(*([f"198.{kind}.0.{number}" for number in range(200)] for kind in (18, 19)))
    assert len(east.paths) == 2 * TOLD_NODES.value + 1
