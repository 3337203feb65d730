"""Which connections are replaced after a silence or the loss of a gateway's replica, and how often."""

from collections import Counter

import pytest
from structlog.testing import capture_logs

from peerd.app.dead_connections import TimedDeadConnections
from peerd.derive.commit import Commit
from peerd.limits import CONNECTION_RENEWALS
from peerd.model.kube.meta import ObjectKey
from peerd.model.routing import OWN_GATEWAY, CallShare, ClusterShare, Reason, Reconnected, ReplicaState
from peerd.model.work_budget import WorkBudget

READY, BUSY, STOPPING = ReplicaState
WEST, NORTH = (ObjectKey("istio-system", name) for name in ("west", "north"))
REVIEWS, CART, SUBSET = ("reviews", "west"), ("cart", "west"), ("reviews 0", "west")
POOLS = {REVIEWS: str(WEST), CART: str(WEST), ("reviews", "north"): str(NORTH), SUBSET: OWN_GATEWAY}


class Rig:
    def __init__(self, pools=POOLS):
        self.now, self.steps, self.for_peers = 0, [], []
        self.connections = TimedDeadConnections(
            self,
            WorkBudget(),
            self,
            lambda changes: self.steps.extend((self.now, to.key, to.parts) for to in changes),
        )
        self.commit(envoy_pools=pools, gateway_replicas={"a": READY, "b": READY})
        self.wait(10)

    def monotonic(self):
        return self.now

    def replace_connections(self, delay, **options):
        self.for_peers.append((self.now + delay, options))
        return 1

    def reconnected_exports(self):
        return []

    def follow_reconnected_exports(self, names):
        pass

    def commit(self, **tables):
        self.connections.committed(
            Commit(0, **{name: tuple(table.items()) for name, table in tables.items()})
        )

    def wait(self, seconds):
        for _ in range(seconds):
            self.now += 1
            self.connections.tick()

    def reconnected_within(self, seconds):
        self.wait(seconds)
        return {key for _, key, parts in self.steps if parts == 4}


def test_a_silence_replaces_only_the_connections_to_that_peer_and_only_once():
    rig = Rig()
    with capture_logs() as logs:
        rig.connections.note_silence(WEST, rig.now)
        assert (rig.reconnected_within(10), rig.for_peers) == ({REVIEWS, CART}, [])
    assert [(line["event"], line["names"]) for line in logs] == [("connections_renewed", 2)]
    rig.connections.follow_store(Reconnected())
    rig.connections.follow_store(rig.connections.to_store())
    rig.wait(300)
    assert len(rig.steps) == 2 * 4

    successor = Rig()
    successor.connections.follow_store(rig.connections.to_store())
    successor.wait(300)
    assert [step[1:] for step in successor.steps] == [(CART, 4), (REVIEWS, 4)]


@pytest.mark.parametrize(("next_ready", "reconnects"), [("a", 0), ("c", 1)])
def test_peers_keep_their_connections_to_a_gateways_only_replica_until_another_one_is_ready(
    next_ready, reconnects
):
    rig = Rig({})
    rig.commit(gateway_replicas={"b": STOPPING})
    rig.commit(gateway_replicas={"b": None})
    rig.for_peers.clear()
    rig.commit(gateway_replicas={"a": None})
    rig.wait(30)
    assert not rig.for_peers
    rig.commit(gateway_replicas={next_ready: READY})
    rig.wait(30)
    assert len(rig.for_peers) == reconnects


@pytest.mark.parametrize(("away", "reconnected"), [(20, {REVIEWS}), (1, {REVIEWS, CART})])
def test_a_name_that_left_the_peer_during_a_cut_already_has_new_connections(away, reconnected):
    rig = Rig()
    silent_at = rig.now
    rig.commit(envoy_pools={CART: None})
    rig.wait(away)
    rig.commit(envoy_pools={CART: str(WEST)})
    rig.connections.note_silence(WEST, silent_at)
    assert rig.reconnected_within(10) == reconnected


@pytest.mark.parametrize(
    "states",
    [[None], [STOPPING], [STOPPING, None], [BUSY, None]],
    ids=["lost", "stops", "stops and goes", "busy and lost"],
)
def test_a_replica_that_goes_replaces_the_connections_of_peers_and_of_our_subsets_once(states):
    rig = Rig()
    for state in states:
        rig.commit(gateway_replicas={"a": state})
        rig.wait(1)
    assert (rig.reconnected_within(15), len(rig.for_peers)) == ({SUBSET}, 1)


def test_replicas_that_are_busy_in_turn_or_together_keep_their_connections():
    rig = Rig()
    for a, b, seconds in [(BUSY, READY, 50), (BUSY, BUSY, 300), (BUSY, READY, 20), (READY, BUSY, 50)]:
        rig.commit(gateway_replicas={"a": a, "b": b})
        rig.wait(seconds)
    rig.commit(gateway_replicas={"b": READY, "starting": BUSY})
    assert (rig.reconnected_within(120), rig.for_peers) == (set(), [])


def test_a_replica_that_stays_unready_beside_a_ready_one_loses_its_connections_once():
    rig = Rig()
    rig.commit(gateway_replicas={"a": BUSY})
    assert (rig.reconnected_within(75), len(rig.for_peers)) == ({SUBSET}, 1)
    rig.commit(gateway_replicas={"a": None})
    rig.wait(300)
    assert len(rig.for_peers) == 1


def test_a_rollout_reconnects_many_subsets_in_turn_and_a_new_replica_reconnects_none():
    rig = Rig({(f"subset {n}", "west"): OWN_GATEWAY for n in range(600)})
    rig.commit(gateway_replicas={"c": READY})
    assert not rig.reconnected_within(30)
    rig.commit(gateway_replicas={"a": STOPPING})
    assert len(rig.reconnected_within(25)) == 600
    assert max(Counter(time for time, *_ in rig.steps).values()) <= len(rig.steps) / 10


def test_a_flapping_replica_causes_no_storm_and_its_last_loss_is_not_forgotten():
    rig = Rig()
    for state in [None, READY] * 30:
        rig.commit(gateway_replicas={"a": state})
        rig.wait(1)
    assert len(rig.for_peers) == CONNECTION_RENEWALS.value
    rig.wait(600)
    assert len(rig.for_peers) == CONNECTION_RENEWALS.value + 1


def test_one_peers_silences_use_up_only_its_own_limit():
    rig = Rig()
    for _ in range(60):
        rig.connections.note_silence(WEST, rig.now)
        rig.wait(10)
    assert sum(key == CART for _, key, _ in rig.steps) < 4 * 3 * CONNECTION_RENEWALS.value
    rig.connections.note_silence(NORTH, rig.now)
    assert ("reviews", "north") in rig.reconnected_within(10)


@pytest.mark.parametrize(("share", "reconnected"), [(0, {("reviews", "north")}), (1, set())])
def test_connections_through_the_hop_are_reconnected_when_all_replicas_have_left_a_lossy_peer(
    share, reconnected
):
    rig = Rig({("reviews", "north"): OWN_GATEWAY, CART: OWN_GATEWAY, ("reviews", "south"): "south"})
    rig.commit(
        call_shares={("reviews", str(WEST)): ClusterShare("west", str(WEST), CallShare(Reason.LOSSY, share))}
    )
    rig.wait(5)
    assert not rig.steps
    assert rig.reconnected_within(15) == reconnected


@pytest.mark.parametrize("returns", [True, False])
def test_a_waypoints_replica_that_stays_unready_for_a_minute_reconnects_its_services_once_in_turns(returns):
    rig, key = Rig(), ("shop/reviews", "a")
    rig.commit(busy_waypoints={key: True})
    rig.wait(59)
    assert not rig.connections.is_idle
    rig.commit(busy_waypoints={key if returns else ("shop/reviews", "b"): False})
    rig.wait(300)
    assert rig.for_peers == ([] if returns else [(70, {"is_urgent": False, "only": {"shop/reviews"}})])
    assert (rig.steps, rig.connections.is_idle) == ([], True)
