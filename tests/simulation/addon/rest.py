"""The guarantee Rest: one fault in a calm mesh causes few moves and writes, and then none.

A *move* is a peer that enters or leaves a name in an istiod. Among overlapping faults, nobody could say which
one has caused it. So each seed begins with one fault alone.
"""

from collections import Counter
from typing import NamedTuple

from peerd.transport.tasks import cancel_all
from tests.simulation.addon.bad_networks import BadNetworkChecks
from tests.simulation.guarantees import AGREEMENT, REST

OTHER_WRITES = 30
"""For each fault in a cluster: to links, the Secret of the mirrors and the snapshot, and all Events."""
_LATE_WRITES = 4  # the messages of links, the snapshot and waking an istiod come up to a minute later
_CALM = 12.0  # seconds; the status of a new Service may change for 10 s
_AGREED_WITHIN = 20.0
_RECONNECT_WRITES = 8  # to each WorkloadEntry of a global name: four steps there, and four back


class Bound(NamedTuple):
    moves: int  # of each peer in each name
    writes: int  # to each Service, and to each object of a global name
    seconds: float = 45.0  # the fault ends after this time at the latest
    stable_after: int = 60  # seconds from the return of calls until the status is as before
    peers: int = 1  # that the fault hits


_NOTHING, _THERE_AND_BACK = Bound(0, 0), Bound(2, 2)
BOUNDS = {
    **dict.fromkeys(
        ("drop", "half-open", "pause", "restart", "crash", "api outage", "istiod drop"), _NOTHING
    ),
    **dict.fromkeys(("partition", "dead gateway", "replica without peer"), _THERE_AND_BACK),
    "slow peerd": Bound(0, 0, 110.0),
    "replica without probes": Bound(2, 4),  # the paths to two peers may fail and return one after the other
    "gateways with a limit": Bound(4, 8, 120.0),  # a peer may break once under the calls of the other
    **dict.fromkeys(("little loss", "forgetful firewall", "unready gateway replica"), _NOTHING),
    "slow gateways": Bound(12, 12, 100.0, peers=2),  # the only other path may flap too; this mesh is small
    "packet loss": Bound(2, 2, 300.0, 120),
}


def writes(cluster, start=0):
    """Count the attempts to write, by plural and name, from the request *start* on. The Lease is left out."""
    counts = Counter()
    for method, path, _ in cluster.api.requests[start:]:
        if method in {"POST", "PUT", "PATCH", "DELETE"} and "/namespaces/" in path and "/leases" not in path:
            _, plural, name, *_ = *path.partition("/namespaces/")[2].split("/"), ""
            counts[plural, name] += 1
    return counts


async def check_rest(chaos, fault, begin):
    """Await *begin*, which causes *fault*, and hold all that follows to its bound."""
    world, bound = chaos.world, BOUNDS[fault]
    await world.pass_time(_CALM)
    before, marks = _shown(world), _mark(world)
    judges = [BadNetworkChecks(world, istiod) for istiod in world.istiods.values()]
    judging = [world.background(judge.run()) for judge in judges]
    await begin()
    await world.pass_time(_AGREED_WITHIN)
    if world.fabric.blind:
        shown = _shown(world)
        world.validators.check(AGREEMENT, shown == before, f"without one replica's probes: {shown ^ before}")
    await chaos.heal(after=bound.seconds - _AGREED_WITHIN)
    await world.quiesce()
    # A peer may have its calls back before it is stable.
    await _until(world, bound.stable_after, lambda: _shown(world) == before and not _has_notes(world))
    await _until(world, 120, lambda: all(judge.is_settled for judge in judges))
    await world.pass_time(5.0)
    reconnects = max(count for judge in judges for count in (0, *judge.causes().values()))
    _judge(world, marks, bound, OTHER_WRITES * bound.peers, fault, reconnects=reconnects)
    marks = _mark(world)
    await world.pass_time(_CALM)
    _judge(world, marks, _NOTHING, _LATE_WRITES, f"the calm after {fault}")
    world.validators.check(REST, _shown(world) == before, f"{fault} has left {_shown(world) ^ before}")
    world.validators.check(REST, all(judge.is_settled for judge in judges), f"reconnects go on after {fault}")
    await cancel_all(*judging)


async def _until(world, seconds, holds):
    for _ in range(seconds):
        if holds():
            return
        await world.pass_time(1.0)


def _mark(world):
    world.validators.moves.clear()
    return {cluster: len(cluster.api.requests) for cluster in world.addons}


def _judge(world, marks, bound, other_writes, what, *, reconnects=0):
    check = world.validators.check
    for (istiod, route), count in world.validators.moves.items():
        check(REST, count <= bound.moves, f"{what} moved {route} {count} times in {istiod}")
    for cluster, start in marks.items():
        others = Counter()
        for (plural, name), count in writes(cluster, start).items():
            if plural in {"services", "serviceentries", "workloadentries"}:
                most = bound.writes + (_RECONNECT_WRITES * reconnects if plural == "workloadentries" else 0)
                check(REST, count <= most, f"{what} wrote {plural}/{name} {count} times")
            else:
                others[plural] += count
        check(REST, others.total() <= other_writes, f"{what} wrote {dict(others)} in {cluster.name}")


def _shown(world):
    """Return what the istiods have, and the reasons in the status of links and Services."""
    return {route for cluster in world.addons for route in world.validators.routes(cluster)} | {
        (cluster.name, key, condition["type"], condition["reason"])
        for cluster in world.addons
        for kind in ("Gateway", "Service")
        for key, tree in cluster.api.objects(kind).items()
        for condition in tree.get("status", {}).get("conditions", ())
    }


def _has_notes(world):
    return any(
        replica.peerd.mirrors.secret.probes for cluster in world.addons for replica in cluster.replicas
    )
