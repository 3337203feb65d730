"""The guarantees about lost packets and dead connections, checked every second of a lone fault (rest.py)."""

import asyncio
from collections import Counter
from math import inf

from tests.simulation.addon.connections import EnvoyConnections
from tests.simulation.addon.oracle import exported_pods
from tests.simulation.guarantees import DEAD_CONNECTIONS, LOSSY_PATHS, REST

# All in seconds.
_RECONNECTED_WITHIN = 35.0
_REPEATED_WITHIN = 70.0
_LEFT_WITHIN, _CLEAN_FOR, BACK_WITHIN = 45.0, 55.0, 120.0
_DEADLY_SILENCE = 10.0  # after a shorter one, TCP soon sends its packets again


class BadNetworkChecks:
    """Judges what one istiod gives its proxies. No user may act meanwhile."""

    def __init__(self, world, istiod):
        self._world, self._here, self._check = world, istiod.cluster, world.validators.check
        self._began = world.loop.time()
        self._connections = EnvoyConnections(world, istiod)
        self._usual = [route for route in world.validators.routes(self._here) if not route.is_synthetic]
        # By peer:
        self._losses, self._silences = {}, {}  # the first and the last time of the fault
        self._suspected = set()  # a replica of peerd had no answer, although calls may have worked

    @property
    def is_settled(self):
        """Whether no connection is dead, and no reconnect is under way."""
        last = max(self._connections.opened_at.values(), default=-inf)
        is_quiet = not self._connections.reconnects or self._world.loop.time() > last + _REPEATED_WITHIN
        return is_quiet and not any(self._dead_connections())

    def causes(self):
        """Count the reasons to replace connections, by peer. Heavy loss can silence pings again and again."""
        minutes = Counter({peer: 1 + int(last - first) // 60 for peer, (first, last) in self._losses.items()})
        return minutes + Counter(self._suspected) + Counter(peer for peer, _ in self._world.fabric.deaths)

    async def run(self):
        while True:
            await asyncio.sleep(1.0)
            await self._connections.follow()
            now = self._world.loop.time()
            self._follow_paths(now)
            self._check_connections(now)
            self._check_calls(now)

    def _follow_paths(self, now):
        fabric = self._world.fabric
        for peer in sorted(self._world.truth.links[self._here.name]):
            address = self._world.clusters[peer].address
            silent = [fabric.fault(replica.name, address) == "vanish" for replica in self._here.replicas]
            if any(silent):
                self._suspected.add(peer)
            for spans, holds in ((self._silences, all(silent)), (self._losses, fabric.is_lossy(peer))):
                if holds:
                    spans[peer] = spans.get(peer, (now,))[0], now

    def _dead_connections(self):
        """Yield each endpoint whose connection is dead, and since when a new one would work."""
        deaths = [(peer, time, time) for peer, time in self._world.fabric.deaths]
        deaths += [(peer, *at) for peer, at in self._silences.items() if at[1] - at[0] >= _DEADLY_SILENCE]
        for peer, died_at, since in deaths:
            for endpoint, opened_at in self._connections.opened_at.items():
                if endpoint.peer == peer and opened_at < died_at:
                    yield endpoint, since

    def _check_connections(self, now):
        for endpoint, since in self._dead_connections():
            problem = f"Envoys still have a dead connection to {endpoint} after {now - since:.0f} s"
            self._check(DEAD_CONNECTIONS, now - since <= _RECONNECTED_WITHIN, problem)
        # A reconnect is undone if the replica with the Lease may have seen no cause for it. After a restart,
        # another replica may be a step behind.
        restarts = sum(replica.disturbed_at >= self._began for replica in self._world.replicas.values())
        for endpoint, count in self._connections.reconnects.items():
            causes = self.causes()[endpoint.peer]
            is_seen_by_all = not restarts and endpoint.peer not in {*self._suspected, *self._losses}
            most = causes if is_seen_by_all or not causes else 2 * (causes + restarts)
            self._check(REST, count <= most, f"{endpoint} was replaced {count} times for {causes} causes")

    def _check_calls(self, now):
        for route in self._usual:
            first, last = self._losses.get(route.peer, (inf, inf))
            if now < first + _LEFT_WITHIN:
                continue
            is_called = route in self._world.validators.routes(self._here)
            when = f"{now - first:.0f} s after the loss began, and {now - last:.0f} s after its end"
            if now > last + BACK_WITHIN or not self._can_leave(route):
                self._check(LOSSY_PATHS, is_called, f"{route} has no calls {when}")
            elif now < last + _CLEAN_FOR:
                self._check(LOSSY_PATHS, not is_called, f"{route} has calls {when}")

    def _can_leave(self, route):
        truth = self._world.truth
        pods = {at: exported_pods(truth, at, route.name) for at in (route.here, *truth.links[route.here])}
        theirs = pods.pop(route.peer)
        return 2 * sum(pods.values()) >= theirs
