"""The services of a peer as probes see them: which one is asked next, and what their silence proves."""

import math
from collections import OrderedDict
from collections.abc import Callable, Iterator
from enum import Enum
from itertools import cycle, islice

import msgspec
import xxhash

from peerd.model.address import Workload
from peerd.model.kube.meta import ObjectKey
from peerd.model.record import shared
from peerd.model.routing import Health, ProbedService
from peerd.probes.checks import Checks

SAMPLE = 20
"""If so many namespaces have stopped answering, and no other one answers, the rest need not be asked."""
NEW_SECONDS = 30.0
"""How long a peer's gateway and ztunnels may take to learn of a service that it has announced."""
_SKIPPED = 16  # groups or namespaces at most for one check, because thousands of peers may be away


class Kind(Enum):
    """What answers for a service. An answer of one kind says nothing about the others."""

    PODS = "Pods"  # on our own network
    MACHINES = "machines"  # on our own network
    BEHIND_GATEWAY = "Pods behind its gateway"
    WAYPOINTS = "waypoints behind its gateway"

    @property
    def is_direct(self) -> bool:
        return self in {Kind.PODS, Kind.MACHINES}


class Target(msgspec.Struct, eq=False, gc=False):
    """One service of one peer. There may be 200,000, so the garbage collector skips them."""

    name: str  # `<namespace>/<name>`
    service: ProbedService | None = None
    endpoints: dict[Kind, dict[str, Workload]] | None = None  # on our own network, by their uid
    kind: Kind | None = None  # of the group that it is in
    checks: Checks | None = None  # its own, once it has been checked by itself
    position: int = 0  # chooses the Pod, or the port and gateway address, of the next attempt
    asked: int = 0  # the number that its group gave to the last attempt
    answered: int = 0  # the same for the last attempt with an answer
    known_at: float = -math.inf  # when the peer's proxies must know it

    @property
    def namespace(self) -> str:
        return self.name.partition("/")[0]

    @property
    def answers(self) -> bool:
        return self.answered == self.asked > 0

    @property
    def is_suspect(self) -> bool:
        return self.service is not None and self.service.is_suspect

    @property
    def has_failed(self) -> bool:
        """Whether its own checks have failed, and it is not stable again yet."""
        return self.checks is not None and self.checks.health is not Health.GOOD

    def is_new(self, now: float) -> bool:
        """Whether its silence proves nothing yet."""
        return not self.answered and now < self.known_at

    def put_endpoint(self, uid: str, endpoint: Workload | None) -> None:
        kind, kinds = Kind.PODS if "//Pod/" in uid else Kind.MACHINES, self.endpoints or {}
        if endpoint is None:
            kinds.get(kind, {}).pop(uid, None)
        else:
            kinds.setdefault(kind, {})[uid] = endpoint
        self.endpoints = {each: found for each, found in kinds.items() if found} or None

    def find_kind(self) -> Kind | None:
        """Return the kind of workload that a probe of this service tests.

        A machine outlives its cluster, so it must not answer for Pods.
        """
        if self.service is None:
            return None
        if not self.service.is_direct:
            return Kind.WAYPOINTS if self.service.has_waypoint else Kind.BEHIND_GATEWAY
        return next((each for each in Kind if each in (self.endpoints or ())), None)

    def endpoint(self, kind: Kind, position: int) -> Workload:
        endpoints = (self.endpoints or {})[kind].values()
        return next(islice(endpoints, position % len(endpoints), None))


class Group:
    """The services of one peer and kind. `checks` says whether any of them answers."""

    def __init__(self, link: ObjectKey, kind: Kind) -> None:
        self.link = link
        self.kind = kind
        self.checks = Checks()
        self.seconds = 0.0  # that the last check through the gateway took
        self.targets: dict[Target, None] = {}
        self.shared: dict[Target, None] = {}  # those that another cluster has too
        self._samples: dict[str, Target] = {}  # one of `shared` for each namespace
        self._attempts = 0
        self._answered = 0  # the number of attempts at the last answer
        self._answering: Target | None = None

    def share(self, target: Target) -> list[Target]:
        """Add a service to `shared`. Return it, and any others that now need a first check."""
        self.shared[target], before = None, len(self._samples)
        self._samples.setdefault(shared(target.namespace), target)
        return list(self._samples.values()) if before == SAMPLE < len(self._samples) else [target]

    def unshare(self, target: Target) -> None:
        self.shared.pop(target, None)
        if self._samples.get(target.namespace) is target:
            del self._samples[target.namespace]

    def awaits(self, target: Target) -> bool:
        """Whether `is_silent` needs its first result, because there are too many namespaces to ask all."""
        is_sample = self._samples.get(target.namespace) is target
        return is_sample and target.checks is None and len(self._samples) > SAMPLE

    def note_attempt(self, target: Target) -> None:
        self._attempts = target.asked = self._attempts + 1

    def note_answer(self, target: Target, now: float) -> None:
        if target.is_new(now) and self.checks.health is Health.FAILING:
            self.checks.forgive()  # a new service must not wait because others were broken
        target.answered, self._answered, self._answering = target.asked, self._attempts, target

    def candidates(self, now: float) -> Iterator[Target]:
        """Yield the service that answered last. Then namespaces take turns, because one may be closed."""
        if self._answering is not None and self._answering in self.targets:
            yield self._answering
        is_failing = self.checks.health is Health.FAILING

        def waits(target: Target) -> bool:
            return not is_failing and target.is_new(now)

        namespaces = [
            sorted(targets, key=lambda one: (not one.answers, waits(one), one.asked))
            for targets in self.namespaces()
        ]
        namespaces.sort(key=lambda targets: (waits(targets[0]), _turn_of(targets)))
        yield from map(next, cycle(map(cycle, namespaces)))

    def is_silent(self, now: float) -> bool:
        """Return whether enough namespaces have been asked since the last answer to give up all services.

        A namespace that has never answered may be closed to probes, so it does not speak for others.
        """
        known = ([one for one in targets if not one.is_new(now)] for targets in self.namespaces())
        namespaces = list(filter(None, known))
        silent = [each for each in namespaces if any(one.asked > self._answered for one in each)]
        return (
            len(silent) == len(namespaces) > 0
            or sum(any(one.answered for one in each) for each in silent) >= SAMPLE
        )

    def namespaces(self) -> list[list[Target]]:
        found: dict[str, list[Target]] = {}
        for target in self.targets:
            found.setdefault(target.namespace, []).append(target)
        return list(found.values())

    def faults(self) -> Iterator[tuple[str, Health]]:
        """Yield the services whose health is not good."""
        common = self.checks.health or Health.GOOD
        for target in self.shared if common is Health.GOOD else self.targets:
            own = None if target.checks is None else target.checks.health
            if (health := max(common, own or Health.GOOD)) is not Health.GOOD:
                yield target.name, health


def _turn_of(namespace: list[Target]) -> tuple[int, int]:
    """Namespaces that answer come first, and then those that have not been asked for longest.

    The first are shuffled, because the namespaces of one tenant often have similar names.
    """
    if namespace[0].answers:
        return 0, xxhash.xxh32_intdigest(namespace[0].namespace.encode())
    return 1, max(each.asked for each in namespace)


class FairQueue:
    """Services that wait for a check. Peers take turns, and so do the namespaces of each peer."""

    def __init__(self) -> None:
        self._groups: OrderedDict[Group, dict[str, list[Target]]] = OrderedDict()

    def __bool__(self) -> bool:
        return bool(self._groups)

    def add(self, group: Group, target: Target) -> None:
        waiting = self._groups.setdefault(group, {}).setdefault(target.namespace, [])
        if target not in waiting:
            waiting.append(target)

    def discard(self, group: Group, target: Target) -> None:
        namespaces = self._groups.get(group, {})
        if target in namespaces.get(target.namespace, ()):
            namespaces[target.namespace].remove(target)
            if not namespaces[target.namespace]:
                del namespaces[target.namespace]
            if not namespaces:
                del self._groups[group]

    def take(
        self, is_open: Callable[[Group], bool], has_room: Callable[[Group, Target], bool]
    ) -> tuple[Group, Target] | None:
        """Return the next service, or None if the next few groups and namespaces have no room for a check."""
        for group in list(islice(self._groups, _SKIPPED)):
            self._groups.move_to_end(group)
            namespaces = self._groups[group]
            for namespace in list(islice(namespaces, _SKIPPED)) if is_open(group) else ():
                waiting = namespaces[namespace] = namespaces.pop(namespace)
                if has_room(group, target := waiting[0]):
                    self.discard(group, target)
                    return group, target
        return None
