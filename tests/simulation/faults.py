"""The events of a history: faults (*_faults.py) and actions of users (user_actions.py).

An event is a function that takes a Chaos and a Random. It does one thing, or raises NotNow. A temporary fault
ends when its time is over, or earlier if `Chaos.heal` is called.
"""

import asyncio
import contextlib
from functools import partial

FAULTS, USERS = {}, {}  # by name: the weight and the function


class NotNow(Exception):  # noqa: N818 (no error)
    """The event is not possible in the present state."""


def fault(weight, name=""):
    """Add a function to FAULTS. *weight* determines how often a run draws this fault."""
    return partial(add_event, FAULTS, weight, name)


def user_action(weight):
    return partial(add_event, USERS, weight, "")


def add_event(events, weight, name, act):
    events[name or act.__name__.replace("_", " ")] = weight, act
    return act


def draw(random, events):
    return random.choices(list(events), [weight for weight, _ in events.values()])[0]


class Chaos:
    """A world and its active faults."""

    def __init__(self, world):
        self.world = world
        self.note = world.note
        self.bad_clients = 0
        self._over = asyncio.Event()
        self._ending = []

    def later(self, seconds, end):
        """Call *end* after a while, or earlier if `heal` is called."""

        async def wait():
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(seconds):
                    await self._over.wait()
            ended = end()
            if ended is not None:
                await ended

        self._ending.append(asyncio.ensure_future(wait()))

    async def heal(self, after=0.0):
        """End all faults, once they have had *after* more seconds to end by themselves."""
        if after and self._ending:
            await asyncio.wait(self._ending, timeout=after)
        self._over.set()
        while self._ending:  # ending one fault can cause another
            ending, self._ending = self._ending, []
            await asyncio.gather(*ending)
        self._over.clear()
        for replica in self.world.replicas.values():
            replica.set_clock(0.0)
        self.note("world", "every fault ends")

    def cluster(self, random):
        return random.choice(list(self.world.clusters.values()))

    def two_clusters(self, random):
        return random.sample(list(self.world.clusters), 2)

    def two_hosts(self, random):
        """Choose two clusters, and return the name of one replica of each."""
        clusters = [self.world.clusters[name] for name in self.two_clusters(random)]
        return [random.choice(cluster.replicas).name for cluster in clusters]

    def running(self, random):
        return random.choice(some([each for each in self.world.replicas.values() if each.running]))


def some(candidates):
    if not candidates:
        raise NotNow
    return candidates
