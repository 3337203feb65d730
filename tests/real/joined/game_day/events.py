"""The faults and chores of a game day, and the order in which a seed draws them."""

import time
from collections.abc import Callable
from contextlib import contextmanager
from functools import partial
from typing import NamedTuple

from tests.real import faults, sample
from tests.real.clusters import Cluster
from tests.real.joined.game_day.stage import ROLLED
from tests.real.joined.later import renew_ca
from tests.real.joined.team import istiod
from tests.real.operators import ROLES
from tests.real.with_istiod.shop import WAYPOINT

PEERS = ROLES[1:]
_WORKLOADS = {
    "peerd": Cluster.peerd,
    "istiod": istiod,
    "ztunnel": Cluster.ztunnel,
    "gateway": lambda cluster: cluster.gateways()[0],
    "waypoint": lambda cluster: cluster.get("deployment", WAYPOINT),
    "application": sample.servers,
}


class Kind(NamedTuple):
    title: str
    """Its row in the manual."""
    make: Callable
    """Takes the team and a cluster. Returns a context manager that yields a `Fault`."""
    parts: str
    """What it disturbs or needs in its cluster. Events that share a part are never in one round."""
    roles: tuple[str, ...] = ROLES
    is_outage: bool = False
    """A round has at most one outage, because a Service could lose both its clusters."""
    takes_out: bool = False
    """While it lasts, the cluster must not answer other clusters' calls to `ROLLED`."""
    restarts_control_plane: bool = False
    stops_status: bool = False
    lasts: int = 0
    """Seconds until the status is compared, if calls may fail for longer than the status usually needs."""
    returns_within: int = 60
    """Seconds from the repair until calls are as usual."""
    never_with: tuple[str, ...] = ()
    """The kinds, in any cluster, beside which the manual promises nothing."""
    alert: str = ""
    """It must become pending at least."""


class Event(NamedTuple):
    kind: Kind
    role: str

    def __repr__(self):
        return f"{self.role}: {self.kind.title}"

    def can_meet(self, other):
        if self.kind.is_outage and other.kind.is_outage:
            return False
        if self.kind.title in other.kind.never_with or other.kind.title in self.kind.never_with:
            return False
        return self.role != other.role or set(self.kind.parts.split()).isdisjoint(other.kind.parts.split())


def _pods(part, cluster):
    return cluster.pods(_WORKLOADS[part](cluster))


def _cut(verdict, team, cluster):
    return faults.cut_off(cluster, verdict, [other for other in team.clusters if other is not cluster])


def _kill(part, _, cluster):
    return faults.killed(cluster, _pods(part, cluster)[0])


def _freeze(part, _, cluster):
    return faults.frozen(cluster, _pods(part, cluster)[0])


def _lose_api_server(_, cluster):
    return faults.api_server_away(cluster, _pods("peerd", cluster) + _pods("istiod", cluster))


@contextmanager
def _stop_peerd(_, cluster):
    began = time.monotonic()
    with faults.peerd_stopped(cluster):
        yield (fault := faults.Fault(began, time.monotonic()))
    fault.repaired = time.monotonic()


@contextmanager
def _chore(do, undo=None):
    began = time.monotonic()
    do()
    fault = faults.Fault(began, time.monotonic(), time.monotonic())
    try:
        yield fault
    finally:
        if undo:
            undo()
            fault.repaired = time.monotonic()


def _roll(part, _, cluster):
    return _chore(lambda: cluster.roll_out(_WORKLOADS[part](cluster)))


def _drain(team, cluster):
    command = f"peerd multicluster drain {ROLES[team.clusters.index(cluster)]}"
    return _chore(partial(team.run, command), partial(team.run, f"{command} --weight 0"))


def _unshare(_, cluster):
    label = partial(cluster.kubectl, "label", "service", ROLLED)
    return _chore(partial(label, "istio.io/global-"), partial(label, "istio.io/global=true"))


def _renew(team, cluster):
    return _chore(partial(renew_ca, team, cluster))


_outage = partial(Kind, roles=PEERS, is_outage=True, takes_out=True)
_crash = partial(Kind, is_outage=True)
_restart = partial(Kind, restarts_control_plane=True)
KINDS = (
    _outage("a peer's packets vanish", partial(_cut, faults.VANISH), "gateway peerd"),
    _outage("a peer's connections are refused", partial(_cut, faults.REFUSE), "gateway peerd"),
    _outage("a peer's only gateway hangs", partial(_freeze, "gateway"), "gateway"),
    _outage(
        "a peer's path loses 20 to 35 % of its packets",
        lambda _, cluster: faults.lossy(cluster, share=0.25),
        "gateway peerd",
        lasts=60,
        returns_within=120,
        never_with=("a peer is drained",),
        alert="PeerdPathLossy",
    ),
    _outage(
        "a peer's firewall forgets its connections",
        lambda _, cluster: faults.forgetful_firewall(cluster),
        "gateway peerd",
        takes_out=False,
        lasts=50,
        never_with=("a replica of peerd is killed", "all replicas of peerd stop", "peerd rolls"),
    ),
    _crash("the only gateway is killed", partial(_kill, "gateway"), "gateway peerd istiod"),
    _crash("a peer's only ztunnel is killed", partial(_kill, "ztunnel"), "ztunnel istiod", ("west",)),
    _crash("the only waypoint is killed", partial(_kill, "waypoint"), "waypoint istiod"),
    _restart("a replica of peerd is killed", partial(_kill, "peerd"), "peerd istiod"),
    Kind("a replica of peerd hangs", partial(_freeze, "peerd"), "peerd"),
    _restart("all replicas of peerd stop", _stop_peerd, "peerd istiod"),
    _restart("istiod is killed", partial(_kill, "istiod"), "istiod"),
    Kind("the API server is away", _lose_api_server, "peerd istiod", stops_status=True),
    _restart("peerd rolls", partial(_roll, "peerd"), "peerd"),
    _restart("istiod rolls", partial(_roll, "istiod"), "istiod"),
    Kind("the gateway rolls", partial(_roll, "gateway"), "gateway peerd"),
    Kind("the application rolls", partial(_roll, "application"), "peerd istiod ztunnel"),
    Kind("a peer is drained", _drain, "peerd", PEERS, takes_out=True),
    Kind("a peer's Service loses its label", _unshare, "peerd", ("west",), takes_out=True),
    Kind("a peer gets a new intermediate CA", _renew, "istiod", ("west",)),
)


def draw_rounds(chance, spared):
    """Yield rounds for ever. Each has one event or two, with the second at which each begins.

    Kinds come from a shuffled deck, so that a day has all of them. peerd and istiod never restart in the
    cluster *spared*, so a leak shows there.
    """

    def events(kind):
        return [Event(kind, role) for role in kind.roles if role != spared or not kind.restarts_control_plane]

    deck = []
    while True:
        deck = deck or chance.sample(KINDS, len(KINDS))
        starts = {(first := chance.choice(events(deck.pop()))): 0}
        fitting = [event for kind in deck for event in events(kind) if event.can_meet(first)]
        if fitting and chance.random() < 0.6:
            second = chance.choice(fitting)
            deck.remove(second.kind)
            starts[second] = chance.randrange(10)
        yield starts
