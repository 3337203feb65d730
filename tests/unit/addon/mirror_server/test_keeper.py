"""The Secret of the mirrors over time, with a model of istiod that fails where the real one loses calls."""

import re

import msgspec
import pytest

from peerd import limits
from peerd.addon.mirror_server.kubeconfigs import (
    SecretEntry,
    kubeconfig,
    mirror_name,
    new_credentials,
    read_entry,
)
from peerd.addon.mirror_server.peer_state import PeerSyncState
from peerd.addon.mirror_server.readers import IstiodReaders
from peerd.addon.mirror_server.reconciler import SecretReconciler
from peerd.addon.mirror_server.secret import ReplicaReport
from peerd.model.changes import ObjectChange
from peerd.model.istio_faults import version_of_istiod
from peerd.model.kube.core import Pod
from peerd.model.kube.meta import ObjectKey
from tests.support.builders.kube_objects import SYSTEM, pod

URL = "https://peerd.istio-system.svc:15019"
WEST = SecretEntry("west", "west", new_credentials(URL, "", 2e9))


def istiod_pod(name, **options):
    tree = pod(name, "istiod", "10.0.0.1", **{"namespace": SYSTEM} | options)
    return [ObjectChange("Pod", ObjectKey(tree["metadata"]["namespace"], name), msgspec.convert(tree, Pod))]


class Cluster:
    """istiod sees the Secret only every third second, and ignores the ids in `real`."""

    def __init__(self, *real):
        self.now, self.data, self.annotations = 2e9, {}, {}
        self.real, self.taken = set(real), {}
        self.waiting = set()  # ids that istiod knows, but has not asked for since an outage
        self.peers, self.agents = {"west": PeerSyncState()}, ()
        self.restart()

    def time(self):
        return self.now

    monotonic = time

    def restart(self):
        self.readers = IstiodReaders("a", SYSTEM)
        self.readers.apply(istiod_pod("istiod-0"))
        self.keeper = SecretReconciler(self.readers, self)
        self.keeper.url, self.keeper.versions = URL, [(1, 30, 3)]

    def run(self, seconds, *, is_away=False):
        for _ in range(seconds):
            self.now += 1
            self.keeper.update(
                {key: read_entry(key, text) for key, text in self.data.items()}, self.annotations
            )
            if not self.now % 3:
                self._istiod()
            self.waiting &= self.data.keys()
            read = (entry for key, entry in self.taken.items() if key not in self.waiting)
            counts = {} if is_away else {entry.reader_key: [1] * 6 for entry in read}
            versions = tuple(map(version_of_istiod, self.agents))
            self.readers.update(ReplicaReport(counts, versions=versions), self.now)
            self.keeper.follow_readers(self.peers)
            changed = self.data | self.keeper.changes(self.peers) | self.keeper.wake()
            self.data = {key: text for key, text in changed.items() if text is not None}
        return sorted(re.sub(r"-[0-9a-f]{6,}$", "", key) for key in self.data)

    def _istiod(self):
        before, self.taken = self.taken, {}
        for key in self.data.keys() - self.real:
            if entry := read_entry(key, self.data[key]) or before.get(key):
                assert before.get(key, entry) == entry, "a kubeconfig has changed in place"
                self.taken[key] = entry
        had = {entry.name for entry in before.values()} & self.peers.keys()
        assert had <= {entry.name for key, entry in before.items() if key in self.taken}, "a gap"


CAUSES = {
    "request": lambda cluster: cluster.annotations.update({"peerd.io/replace-credentials": "1"}),
    "age": lambda cluster: setattr(cluster, "now", cluster.now + 3300 * 86_400),
    "damage": lambda cluster: cluster.data.update(west=b"{}", stranger=b"x"),
}


@pytest.mark.parametrize("restart_after", [0, 2, 8, 10, 12, 16])
@pytest.mark.parametrize("cause", CAUSES)
def test_credentials_are_replaced_without_a_gap_even_if_peerd_restarts(cause, restart_after):
    cluster = Cluster()
    assert cluster.run(10) == ["west"]
    old = cluster.taken["west"].credentials
    CAUSES[cause](cluster)
    cluster.run(restart_after)
    cluster.restart()
    assert cluster.run(40) == ["west"]
    new = cluster.taken["west"].credentials
    assert (new.token != old.token, new.key != old.key, cluster.keeper.settled()) == (True, True, {"west"})


def test_an_id_stays_while_one_ready_istiod_has_not_taken_the_next():
    cluster = Cluster()
    cluster.run(10)
    cluster.readers.apply(istiod_pod("istiod-1") + istiod_pod("copy", namespace="tenant"))
    cluster.annotations["peerd.io/second-ids"] = "north, west"
    assert cluster.run(200) == ["west", "west-peerd"]
    cluster.readers.apply(istiod_pod("istiod-1", ready=False))
    assert cluster.run(10) == ["west-peerd"]
    cluster.annotations.clear()
    assert cluster.run(20) == ["west"]


def test_a_mirror_stands_beside_a_real_remote_secret_until_that_is_deleted():
    cluster = Cluster("west")
    assert cluster.run(25) == ["west", "west-peerd"]
    assert (cluster.keeper.is_taken("west"), cluster.keeper.is_any_ignored()) == (True, True)
    CAUSES["request"](cluster)
    assert cluster.run(40) == ["west", "west-peerd"]
    assert cluster.keeper.is_replaced()
    cluster.real.clear()
    assert cluster.run(15) == ["west"]
    assert not cluster.keeper.is_any_ignored()


def test_our_own_mirror_keeps_its_one_id_while_istiod_reads_it_from_an_older_replica():
    """That replica reports no reader. Removing a second id later would make istiod 1.31.0 miss changes."""
    cluster = Cluster("peerd-weights")
    cluster.run(10)
    cluster.peers["peerd-weights"] = PeerSyncState()
    assert cluster.run(300) == ["peerd-weights", "west"]


def test_our_own_mirror_stands_beside_that_of_a_former_secret():
    cluster = Cluster("west", "peerd-weights")
    cluster.peers["peerd-weights"] = PeerSyncState()
    assert cluster.run(25) == ["peerd-weights", "peerd-weights-peerd", "west", "west-peerd"]


def test_nothing_moves_while_istiod_waits_after_an_outage():
    cluster = Cluster()
    cluster.run(10)
    cluster.restart()
    assert cluster.run(120, is_away=True) == ["west"]


@pytest.mark.parametrize("returns", [True, False])
def test_an_old_id_stays_while_istiod_may_still_wait_for_its_first_list(returns):
    """A real istiod 1.31.6 read no change of the Secret after such a removal."""
    cluster = Cluster()
    cluster.run(10)
    cluster.waiting = {"west"}
    cluster.restart()
    CAUSES["request"](cluster)
    assert cluster.run(60) == ["west", "west-peerd"]
    assert not cluster.keeper.is_replaced()
    if returns:
        cluster.waiting.clear()
    assert cluster.run(25 if returns else 100) == ["west"]
    assert cluster.keeper.is_replaced()


def test_an_empty_cluster_comes_and_goes_after_a_first_list_that_may_be_late():
    cluster = Cluster()
    cluster.run(5)
    cluster.keeper.began(cluster.taken["west"])
    assert cluster.run(20) == ["west"]
    cluster.keeper.began(cluster.taken["west"])
    for _ in range(2):
        assert cluster.run(4) == ["peerd-wake", "west"]
        assert cluster.run(5) == cluster.run(19) == ["west"]
    assert cluster.run(4) == ["west"]


def test_no_id_goes_unasked_while_an_istiod_would_need_a_restart_for_it():
    cluster = Cluster()
    cluster.keeper.versions = [(1, 31, 0)]
    cluster.peers["north"] = PeerSyncState()
    cluster.run(30)
    cluster.keeper.began(cluster.taken["west"])
    del cluster.peers["north"]
    assert cluster.run(5) == cluster.run(200) == ["north", "west"]
    CAUSES["request"](cluster)
    assert cluster.run(40) == ["west"]


@pytest.mark.parametrize(
    ("deployment", "agents", "is_away", "stays"),
    [
        ((1, 31, 6), ["pilot-discovery/1.31.1"], False, True),
        ((1, 31, 6), ["pilot-discovery/1.31.1", "pilot-discovery/1.31.6"], False, True),
        ((1, 31, 6), ["pilot-discovery/1.31.1"], True, True),
        ((1, 31, 0), ["pilot-discovery/1.31.6"], False, False),
        ((), ["pilot-discovery/1.31.6"], False, False),
        ((), ["pilot-discovery/1.31.6"], True, True),
        ((1, 31, 0), ["pilot-discovery/unknown"], False, True),
        ((1, 31, 6), ["kubectl/v1.31.0"], False, False),
    ],
)
def test_the_connected_istiods_decide_whether_an_unlinked_id_stays(deployment, agents, is_away, stays):
    cluster = Cluster()
    cluster.keeper.versions, cluster.agents = [deployment], agents
    cluster.peers["north"] = PeerSyncState()
    cluster.run(30)
    del cluster.peers["north"]
    assert ("north" in cluster.run(10, is_away=is_away)) == stays


def test_a_late_list_wakes_only_an_istiod_that_needs_it_by_its_own_word():
    cluster = Cluster()
    cluster.run(30)
    cluster.keeper.began(cluster.taken["west"], (1, 31, 0))
    assert cluster.run(4) == ["west"]


def test_peers_over_the_limit_displace_none_and_the_secret_fits_during_a_move():
    cluster = Cluster()
    cluster.run(2)
    cluster.peers |= {f"production-eu-{number}": PeerSyncState() for number in range(limits.MIRRORS.value)}
    assert (len(cluster.run(2)), "west" in cluster.data) == (limits.MIRRORS.value, True)
    assert 3 * sum(map(len, cluster.data.values())) < 1 << 20
    cluster.peers.clear()
    assert cluster.run(1) == []


@pytest.mark.parametrize("name", ["arn:aws:eks:eu:1:cluster/a", "a" * 253, "peerd-wake", "west-peerd-0a1b2c"])
def test_a_peer_gets_a_valid_key_that_no_other_can_take(name):
    key = mirror_name(name)
    assert re.fullmatch(r"[-\w]{1,200}", key)
    assert len({name, key, mirror_name(key)}) == 3


def test_any_cut_from_a_kubeconfig_is_noticed_or_leaves_token_and_key_whole():
    text = kubeconfig(WEST)
    for at in range(len(text)):
        entry = read_entry("west", text[:at] + text[at + 4 :])
        assert entry is None or (entry.credentials.token, entry.credentials.key) == (
            WEST.credentials.token,
            WEST.credentials.key,
        )


def test_replicas_add_up_their_watches_and_forget_a_dead_replica():
    replicas, stored = {name: IstiodReaders(name, SYSTEM) for name in "ab"}, {}

    def exchange(**reports):
        for _ in range(4):
            for name, report in reports.items():
                replicas[name].update(report, 0)
                for key, text in replicas[name].annotations().items():
                    stored.pop(key, None)
                    stored.update({key: msgspec.json.decode(text, type=ReplicaReport)} if text else {})
                for replica in replicas.values():
                    replica.stored(dict(stored))
        assert not any(replicas[name].annotations() for name in reports), "they never stop writing"

    exchange(
        a=ReplicaReport({WEST.reader_key: [1, 1, 1, 0, 0, 0]}, ("west",)),
        b=ReplicaReport({WEST.reader_key: [0, 0, 0, 1, 1, 1]}),
    )
    assert (replicas["a"].count(WEST), replicas["a"].is_connected_elsewhere("west")) == (1, True)
    exchange(a=ReplicaReport({WEST.reader_key: [1, 1, 1, 1, 1, 0]}, ("west",)))
    assert (replicas["a"].count(WEST), replicas["a"].is_connected_elsewhere("west")) == (0, False)
