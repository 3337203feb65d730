"""The guarantees of mode addon, checked every second on what each istiod has read.

A *route* is a cluster, its peer, a Service's name, and whether it is the synthetic waypoint of the global
name.
"""

from collections import Counter
from math import inf
from typing import NamedTuple

from peerd.derive.names.generated_names import SYNTHETIC_PREFIX
from peerd.model.federation import PeerState, count_healthy
from tests.simulation.addon.oracle import exported_pods, is_in_global_name, spans
from tests.simulation.call_checks import LEFT_WITHIN, PODS_LEFT_WITHIN
from tests.simulation.checks import Checks
from tests.simulation.guarantees import DEAD_PATHS, NO_WRITE_NEEDED, NOT_ERASED, RIGHT_SERVICE
from tests.simulation.replica import gateway_key
from tests.simulation.user_actions import NAMES

LONG_EXPIRY = 86_400
_RECONNECTED = 150.0  # seconds: client-go may wait a minute for its watch, and another for a list
_UNNOTICED = 45.0  # seconds without a heartbeat until a replica gives up its connection
_PASSED_ON = 2.0  # seconds until a replica without probes has heard from the other that a path is dead
_BELIEVED = 75.0  # seconds for which it goes on without hearing from the other
_BACKOFF = 30.0  # seconds until a watch is back after an error
_LEFT_DESPITE_LOSS = {"vanish": 10.0, "refuse": 40.0}  # seconds; loss explains the first failed probes
_LOSS_REMEMBERED = 240.0  # seconds: a phase of faults, in which replicas may be away, and the clean minute


class Route(NamedTuple):
    here: str
    peer: str
    name: str
    is_synthetic: bool


class IstiodChecks(Checks):
    def __init__(self, world):
        super().__init__(world.history, world.truth, world.replicas)
        self._world = world
        self._held = {}  # by istiod: the routes that have endpoints
        self.moves = Counter()  # by the istiod's name and the route: how often it came or went
        self._unheard_at = {}  # by cluster: when its replicas last could not exchange notes
        self._relied = {}  # by cluster and peer: a replica relied on the other's probes when the path died
        self._paths = {}  # by cluster and peer: the fault for each replica, and since when
        self._dead_at = {}  # by cluster and peer: when the path last had a fault
        self._lost_at, self._lossy_at = {}, {}  # the same for any loss of packets, and for a heavy one
        self._allowed, self._wanted = set(), set()
        self._wanted_since = {}
        self._exported = set()  # clusters and Services, of all times: a replica may restore old imports
        # The next three start again at each quiet moment.
        self._spanning = set()  # clusters and Services
        self._withdrawn = set()  # routes
        self._shaken = set()  # pairs of a cluster and a peer that it had a reason to leave

    def quiet(self, now):
        self.look(now)
        self.quiet_at, self.armed = now, True
        self._spanning, self._withdrawn = set(), set()
        self._shaken = {link for link, at in self._dead_at.items() if now - at < PODS_LEFT_WITHIN}
        self._shaken |= {link for link, at in self._lossy_at.items() if now - at < _LOSS_REMEMBERED}
        self.follow_users()

    def routes(self, cluster):
        """Return the routes that any istiod of a cluster has."""
        istiods = (istiod for istiod in self._world.istiods.values() if istiod.cluster is cluster)
        return sorted({route for istiod in istiods for route in self._held.get(istiod, ())})

    def leftovers(self):
        """Yield the endpoints that must still go, even if they get no calls."""
        for istiod in self._world.istiods.values():
            for route in self._held.get(istiod, ()):
                if route not in self._allowed:
                    yield f"{istiod.name} still has {_text(route)}"

    def pod_created(self, _cluster, _pod, _now):
        """No check has a deadline for this."""

    def ended(self, _replica):
        """The end of a replica excuses nothing."""

    def pod_deleted(self, cluster, _pod, _address, _now):
        """On one network, probes may miss the Pod before the peer tells of it."""
        self._shaken |= {(here, cluster) for here in self.truth.clusters if self._is_flat(here, cluster)}

    def secret_deleted(self, cluster):
        self._shaken |= {(cluster, peer) for peer in self.truth.clusters}

    def follow_users(self):
        self._allowed = {
            Route(here, peer, name, is_synthetic)
            for here, peer in self._links()
            for name in NAMES
            for is_synthetic in (False, True)
            if exported_pods(self.truth, peer, name)
            and (
                is_in_global_name(self._world, here, peer, name)
                if is_synthetic
                else spans(self.truth, here, name)
            )
        }
        wanted = set(filter(self._is_wanted, self._allowed))
        services = [(cluster, name) for cluster in self.truth.clusters for name in NAMES]
        self._exported |= {service for service in services if exported_pods(self.truth, *service)}
        self._spanning |= {service for service in services if spans(self.truth, *service)}
        self._withdrawn |= self._wanted - wanted
        self._wanted_since |= dict.fromkeys(wanted - self._wanted, self._world.loop.time())
        self._wanted = wanted
        self._follow_paths(self._world.loop.time())

    def look(self, now):
        self._follow_paths(now)
        for istiod in self._world.istiods.values():
            if istiod.has_news:
                istiod.has_news = False
                self._read(istiod)
            for route in self._held.get(istiod, ()) if self.armed else ():
                self._check_path(istiod, route, now)

    def _links(self):
        return [(here.name, peer) for here in self._world.addons for peer in self.truth.links[here.name]]

    def _is_flat(self, here, peer):
        return self._world.clusters[here].network == self._world.clusters[peer].network

    def _is_wanted(self, route):
        """A global name prefers our Pods and those on our network."""
        here, peer, name, is_synthetic = route
        near = (other for other in (here, *self.truth.links[here]) if self._is_flat(here, other))
        is_outdone = is_synthetic and any(exported_pods(self.truth, other, name) for other in near)
        return (here, peer) not in self.truth.drained and not is_outdone

    def _follow_paths(self, now):
        world = self._world
        for link in self._links():
            here, peer = world.clusters[link[0]], world.clusters[link[1]]
            faults = {world.fabric.fault(replica.name, peer.address) for replica in here.replicas}
            if link not in self._paths or self._paths[link][0] != faults:
                self._paths[link] = faults, now
            is_faulty = faults != {""} or world.fabric.queued[peer.name] > 1
            if is_faulty:
                self._dead_at[link] = now
            if peer.name in world.fabric.lossy:
                self._lost_at[link] = now
            if world.fabric.is_lossy(peer.name):
                self._lossy_at[link] = now
                self._shaken.add(link)
            if "" in faults:
                self._relied[link] = any(_relies_on_other(replica, peer.name) for replica in here.replicas)
            if not all(map(_exchanges_notes, here.replicas)):
                self._unheard_at[here.name] = now
            may_expire = self.truth.expiry[link] < LONG_EXPIRY and not all(
                replica.running and replica.peer_state(peer.name) is PeerState.LIVE
                for replica in here.replicas
            )
            if is_faulty or may_expire or self._is_edited(*link):
                self._shaken.add(link)

    def _is_edited(self, here, peer):
        return max(self.truth.edited_at(here, peer), self._world.moved_at.get(peer, -1.0)) >= self.quiet_at

    def _read(self, istiod):
        before = self._held.get(istiod, [])
        held = self._held[istiod] = sorted(
            {
                self._route(istiod, remote.peer, service, pod)
                for remote in istiod.served().values()
                if remote.peer in self.truth.clusters
                for service, pod in remote.endpoints()
            }
        )
        if held != before:
            self.moves.update((istiod.name, _text(route)) for route in sorted({*held} ^ {*before}))
            self.history.note(istiod.name, f"has {', '.join(map(_text, held)) or 'no endpoint'}")
        for route in before:
            if self.armed and route in self._wanted - self._withdrawn and route[:2] not in self._shaken:
                holds = route in held or self._is_on_its_way(istiod, route)
                self.check(NOT_ERASED, holds, f"{istiod.name} has lost {_text(route)}")

    def _is_on_its_way(self, istiod, route):
        """Return whether a new route has not reached a replica that takes its connection for healthy."""
        serving = (self.replicas[watch.at] for watch in _watches(istiod, route.peer) if watch.at)
        return self._world.loop.time() - self._wanted_since[route] <= _UNNOTICED and any(
            replica.running and replica.peer_state(route.peer) is PeerState.LIVE and _lacks(replica, route)
            for replica in serving
        )

    def _route(self, istiod, peer, service, pod):
        """Return the route of an endpoint, and check that its Pod belongs there."""
        is_synthetic = service.startswith(SYNTHETIC_PREFIX)
        name = service.removeprefix(SYNTHETIC_PREFIX).rpartition("-")[0] if is_synthetic else service
        route = Route(istiod.cluster.name, peer, name, is_synthetic)
        account, address = pod["spec"]["serviceAccountName"], pod["status"].get("podIP", "")
        is_real = address.startswith("10.")
        is_theirs = not is_real or self.truth.pods.get((peer, address), "").startswith(f"{name}-")
        holds = self._may_exist(route) and account in self._accounts(route) and is_theirs
        self.check(
            RIGHT_SERVICE, holds, f"{istiod.name} gives {service} the Pod {account} at {address} of {peer}"
        )
        return route

    def _accounts(self, route):
        return {f"{route.name}-{route.peer}"}

    def _may_exist(self, route):
        here, peer, name, is_synthetic = route
        return (peer, name) in self._exported and (is_synthetic or (here, name) in self._spanning)

    def _check_path(self, istiod, route, now):
        here, peer, name, _ = route
        faults, since = self._paths[here, peer]
        if "" in faults or self._is_edited(here, peer) or self.truth.touched_since(here, name, self.quiet_at):
            return
        limit = PODS_LEFT_WITHIN if self._is_flat(here, peer) else max(map(LEFT_WITHIN.get, faults))
        if since - self._lost_at.get((here, peer), -inf) < _LOSS_REMEMBERED:
            limit = max(limit, *map(_LEFT_DESPITE_LOSS.get, faults))
        if self._relied.get((here, peer)):
            is_heard = self._unheard_at.get(here, 0.0) < since - _BACKOFF
            limit += _PASSED_ON if is_heard else _BELIEVED
        seconds = now - max(since, self._served_since(istiod, peer, now))
        if seconds > 0 and self._has_other_path(istiod, route):
            guarantee = NO_WRITE_NEEDED if istiod.cluster.api.is_down else DEAD_PATHS
            self.check(
                guarantee, seconds <= limit, f"{istiod.name} has {_text(route)}, dead for {seconds:.0f} s"
            )

    def _served_since(self, istiod, peer, now):
        """Return since when a running replica can tell the istiod of a change."""
        running = {
            replica.name: replica.disturbed_at if _probes(replica) else now
            for replica in istiod.cluster.replicas
        }
        followed = max(
            max(watch.since, running[watch.at]) if self._reaches_last_process(watch) else now
            for watch in _watches(istiod, peer)
        )
        return min(followed, max(istiod.started, *running.values()) + _RECONNECTED)

    def _reaches_last_process(self, watch):
        """After a power loss, a watch of the dead process stays open until istiod's next ping."""
        return bool(watch.at) and watch.since >= self.replicas[watch.at].started

    def _has_other_path(self, istiod, route):
        if not route.is_synthetic and exported_pods(self.truth, route.here, route.name):
            return True
        others = (other for other in self._held[istiod] if other[2:] == route[2:] and other in self._wanted)
        serving = [self.replicas[watch.at] for watch in _watches(istiod, route.peer) if watch.at]
        return any(
            other[:2] not in self._shaken and not any(_has_not_learned(replica, other) for replica in serving)
            for other in others
        )


def _watches(istiod, peer):
    return [remote.kinds["pods"] for remote in istiod.served().values() if remote.peer == peer]


def _has_not_learned(replica, route):
    """Return whether a new replica still waits for the route's peer, and has restored no such endpoint.

    istiod may have the route from an earlier replica. The new one cannot know that, and keeps its last path.
    """
    link = gateway_key(route.peer)
    return replica.running and link in replica.peerd.federation.unsynced() and _lacks(replica, route)


def _lacks(replica, route):
    key = str(gateway_key(route.peer)), f"shop/{route.name}"
    imported = replica.peerd.world.global_services.imports.values.get(key)
    return imported is None or not count_healthy(imported.service.capacity)


def _relies_on_other(replica, peer):
    return bool(replica.peerd and replica.peerd.paths._prober.results(gateway_key(peer))._confirmed)


def _exchanges_notes(replica):
    path = replica.api_path
    return _probes(replica) and path.calm and not path.is_cut and not replica.cluster.api.is_down


def _probes(replica):
    return replica.running and replica.peerd.identity.proof.is_certified


def _text(route):
    return f"{route.name}{'.mesh' if route.is_synthetic else ''} of {route.peer}"
