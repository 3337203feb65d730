"""The Services of a game day, and its steady calls."""

from contextlib import ExitStack, contextmanager

from peerd.model.istio_faults import READY_TOO_EARLY
from peerd.operate.check.istio_releases import has_fault
from tests.real import load, sample
from tests.real.clusters import at_once
from tests.real.joined.many import until_all_answer
from tests.real.joined.streams import DENIED, DOOR, Stream, contexts
from tests.real.joined.team import SERVERS, istiod
from tests.real.joined.waypoints import guarded, waypoints
from tests.real.operators import ROLES
from tests.real.with_istiod import shop
from tests.real.with_istiod.shop import BEHIND_WAYPOINT, EVERYWHERE, WITH_GLOBAL_NAME, ordinary
from tests.support.rigs.documented import commands

ROLLED = "rolled"
"""Has a Deployment in each cluster."""
GUARDED = "guarded"
"""Has Pods, a waypoint and a DENY in each cluster."""
ABROAD = "abroad"
"""Has Pods, a waypoint and a DENY only in west and north."""
FAR = [f"far{number}" for number in range(94)]
"""These have Pods in west and north. With the team's own, there are 100 global Services."""
_AT_THE_DOOR = FAR[::12]
_NAMED = FAR[::10]
"""These ask for a global name."""
_LIMITED_PODS = 3


def _objects(*, is_east):
    yield shop.service(ROLLED, EVERYWHERE, {"app": "server"})
    yield from guarded(GUARDED)
    yield load.service(load.LIMITED, EVERYWHERE | BEHIND_WAYPOINT)
    for name in FAR:
        yield shop.service(
            name, WITH_GLOBAL_NAME if name in _NAMED else EVERYWHERE, None if is_east else SERVERS
        )
    if is_east:
        yield shop.service(ABROAD, EVERYWHERE)
        yield shop.ingress(*map(ordinary, (ABROAD, *_AT_THE_DOOR)), name="game")
    else:
        yield from guarded(ABROAD)


def _give_istiod_time(team, role):
    """Follow the advice that `peerd join` prints for Istio 1.30.3. The change stays."""
    cluster = getattr(team, role)
    if has_fault(istiod(cluster), READY_TOO_EARLY):
        (patch,) = commands("docs/platform/istio-releases.md", "Delay istiod's readiness")
        team.run(patch.replace("kubectl", f"kubectl --context {role}"))
        cluster.settle(istiod(cluster))


@contextmanager
def staged(team):
    def install(cluster):
        sample.install(cluster, 1, [])
        stack.callback(sample.install, cluster, 0, [])
        stack.enter_context(cluster.applied(*_objects(is_east=cluster is team.east)))
        if cluster is not team.east:
            stack.enter_context(cluster.applied(load.deployment(cluster, 0)))
            load.scale(cluster, _LIMITED_PODS)

    at_once(lambda role: _give_istiod_time(team, role), ROLES)
    with waypoints(team.clusters), ExitStack() as stack:
        at_once(install, team.clusters)
        until_all_answer(team.east, [*map(ordinary, FAR), *map(sample.host, _NAMED)])
        yield


def steady_calls(team):
    """14 new connections a second."""
    east, west, north = team.clusters
    far = Stream(east, list(map(ordinary, FAR)), contexts(west, north), rate=2)
    rolled = Stream(east, [ordinary(ROLLED)], contexts(*team.clusters), rate=2)
    equal = Stream(east, [ordinary(GUARDED)], {f"{cluster} passed" for cluster in team.clusters}, rate=2)
    abroad = Stream(east, [ordinary(ABROAD)], {f"{west} passed", f"{north} passed"}, rate=1)
    forbidden = {"path": "/admin", "answers": {DENIED}, "rate": 1}
    return {
        "far": far,
        "far, global name": far._replace(hosts=list(map(sample.host, _NAMED)), rate=1),
        "far, ingress": far._replace(hosts=list(map(ordinary, _AT_THE_DOOR)), door=DOOR, rate=2),
        ROLLED: rolled,
        f"{ROLLED}, from north": rolled._replace(cluster=north),
        GUARDED: equal,
        f"{GUARDED}, /admin": equal._replace(**forbidden),
        ABROAD: abroad,
        f"{ABROAD}, ingress, /admin": abroad._replace(door=DOOR, **forbidden),
    }


@contextmanager
def steady_load(team, seconds):
    """Send gRPC requests through east's waypoint. One peer can carry them, but one Pod cannot."""
    with load.loading(team.east, seconds) as caller:
        caller.begin([load.way("grpc", ordinary(load.LIMITED))], _LIMITED_PODS * load.POD_RATE / 2)
        yield caller


def passes_waypoint(stream):
    return stream.service in {GUARDED, ABROAD}


def choosers(team, stream):
    """Return the clusters whose proxies choose the way of a call. A peer's waypoint spreads it again."""
    return team.clusters if stream.service == ABROAD else [stream.cluster]
