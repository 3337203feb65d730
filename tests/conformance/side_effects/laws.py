"""Six laws about two set-ups that differ by one edit. They know none of peerd's rules.

1. What a call does not use moves no Pod's load.
2. A further Pod beside two or more moves at most twice the busiest Pod's load, and costs its cluster no call.
3. A fully drained cluster, or one with the weight 0, gets no call that a healthy, wanted one would answer.
   More drain or less weight never raises a share, and a drain takes its percentage.
4. A further Pod, peer, address or node fails no call.
5. Names, order, history, the local hop and scaled weights change no cluster's share.
6. A cluster that gets no calls, before or after its edit, moves none.

Each returns by how many percentage points one kind of calls breaks it.
"""

from collections import Counter
from typing import Any, NamedTuple

from tests.conformance.side_effects.loads import Call, Load
from tests.conformance.side_effects.setups import Setup


class Pair(NamedTuple):
    """The set-ups *before* and *after* an edit in the cluster *at*, and the loads of one *call* in both."""

    before: Setup
    after: Setup
    at: str
    call: Call
    old: Load
    new: Load
    is_idle: bool  # the edited cluster gets no call by this name, from no caller and on no port

    @property
    def setups(self) -> tuple[Setup, Setup]:
        return self.before, self.after

    @property
    def gain(self) -> float:
        """The points by which the share of the edited cluster rises."""
        return self.new.by_cluster()[self.at] - self.old.by_cluster()[self.at]

    @property
    def moved(self) -> float:
        return _moved(self.old, self.new)

    @property
    def moved_between_clusters(self) -> float:
        return _moved(self.old.by_cluster(), self.new.by_cluster())

    @property
    def is_port_edited(self) -> bool:
        """Whether the edit gives the called port to a Service or a Pod."""
        port = self.call.port
        old, new = (
            {key: to.serving(port) for key, to in setup.clusters.items() if port in to.numbers}
            for setup in self.setups
        )
        return old != new


def _moved(old: Counter[Any], new: Counter[Any]) -> float:
    return sum(abs(old[key] - new[key]) for key in old.keys() | new.keys()) / 2


def unused_things_move_nothing(pair: Pair) -> float:
    return 0 if pair.is_port_edited else pair.moved


def one_pod_moves_little(pair: Pair) -> float:
    pods = len(pair.before.clusters[pair.at].serving(pair.call.port))
    if not pair.is_port_edited:
        return pair.moved
    if pods < 2 or pair.old.failing:
        return 0
    return max(pair.moved - 2 * min(pair.old.busiest, pair.new.busiest), -pair.gain)


def drains_and_weights_hold(pair: Pair) -> float:
    old, new = (setup.clusters[pair.at] for setup in pair.setups)
    share = pair.old.by_cluster()[pair.at]
    if old.pods != new.pods:
        others = [key for key, taken in pair.new.by_cluster().items() if taken > 1]
        is_answered = pair.new.failing < 1 and all(_is_wanted(pair, key) for key in others)
        return share if is_answered else 0
    kept = share * (100 - new.drain) / 100 if new.drain and not old.drain else 0
    return max(pair.gain, kept - share - pair.gain)


def _is_wanted(pair: Pair, key: str) -> bool:
    """Return whether the user would rather have the calls in the cluster *key* than in the edited one."""
    setup, place = pair.before, pair.before.clusters[key]
    if place.health != "GOOD" or place.drain == 100:
        return False
    return setup.clusters[pair.at].drain == 100 or (bool(setup.weights.get(key)) and not place.drain)


def more_fails_nothing(pair: Pair) -> float:
    return pair.new.failing - pair.old.failing


def only_the_meaning_counts(pair: Pair) -> float:
    return pair.moved_between_clusters


def idle_clusters_move_nothing(pair: Pair) -> float:
    return pair.moved if pair.is_idle else 0


LAWS = {
    1: unused_things_move_nothing,
    2: one_pod_moves_little,
    3: drains_and_weights_hold,
    4: more_fails_nothing,
    5: only_the_meaning_counts,
    6: idle_clusters_move_nothing,
}
