"""Checks the workloads of all peers, again and again (decision D60).

One check asks whether any service of a peer answers. It finds a fault of the whole cluster within seconds,
however many services there are. While it succeeds, a service that another cluster has too is also checked by
itself if the peer names it as suspect. Where no peer can tell us, all such services take turns.

All clusters probe the same gateways. So each gateway gets only its share of our checks of single services,
and hardly any while it is slow: they would prove little, and make it slower.
"""

import asyncio
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from itertools import repeat

import structlog

from peerd.derive.imports.imported_services import import_key
from peerd.limits import (
    GATEWAY_PROBES,
    PROBE_CONNECTIONS,
    PROBED_ADDRESSES,
    PROBED_PEERS,
    PROBED_SERVICES,
    PROBES,
    hit,
)
from peerd.model.address import Workload
from peerd.model.clock import Clock
from peerd.model.kube.meta import ObjectKey
from peerd.model.retry import TokenBucket
from peerd.model.routing import Health, ProbedService
from peerd.peering.targets import Resolve
from peerd.probes.attempts import Dialling, WorkloadCheck
from peerd.probes.base import TUNNEL_REFUSED, Probe
from peerd.probes.checks import Checks
from peerd.probes.gateway_share import ATTEMPTS, GatewayShare
from peerd.probes.rate_limits import DirectChecks, Rate, Tasks
from peerd.probes.results import LinkResults
from peerd.probes.services import NEW_SECONDS, FairQueue, Group, Target

log = structlog.get_logger("peerd.probe")

SERVICE_SECONDS = 4.0
POD_SECONDS = 3.0  # for a whole peer on our own network, where no gateway's check notices its loss
RESTING_SECONDS = 4.0  # between two checks among all services that nobody suspects
_GROUP_ATTEMPTS = 30
_WHILE_SLOW = 3  # attempts through a slow gateway
_AT_ONCE = 6  # checks of services in their first second. A peerd that lacks CPU time must not start more
_ROUTINE = "(routine)"  # pays for all checks without a suspicion, as if it were a namespace
_UNREAD_SECONDS = 1.0  # between two checks without a suspicion, while a peer cannot read its gateway
_BURST = 500  # of PROBE_CONNECTIONS
_GATEWAY_FIRST = 0.5  # seconds to wait while no address of a gateway has answered
_START_SECONDS = 5.0  # services that arrive so soon after our start, or a peer's return, are only new to us
_PATIENCE = 3  # checks in a row that the gateway did not let in


class WorkloadProber:
    """Fills the `groups` of the results of *links*."""

    def __init__(
        self,
        clock: Clock,
        tasks: Tasks,
        direct: DirectChecks,
        links: Mapping[ObjectKey, LinkResults],
        changed: Callable[[ObjectKey], None],
    ) -> None:
        self._clock = clock
        self._tasks = tasks
        self._direct = direct
        self._links = links
        self._changed = changed
        # Each has its own budget, so that broken services cannot weaken the checks of whole peers.
        self._for_groups: Dialling
        self._for_services: Dialling
        self._group_rate = Rate(clock, PROBED_PEERS, SERVICE_SECONDS)
        # Suspect and broken services have their own queue, so that their calls move soon among thousands.
        self._urgent, self._routine, self._resting = FairQueue(), FairQueue(), FairQueue()
        self._queued = asyncio.Event()
        self._running: dict[WorkloadCheck, float] = {}  # the checks of services, and when they began

    def start(self, probe: Probe, resolve_announced: Resolve) -> None:
        def dialling(free: int) -> Dialling:
            budget = TokenBucket(PROBE_CONNECTIONS.value, _BURST, self._clock.monotonic())
            return Dialling(probe, self._clock, resolve_announced, self._results, budget, free)

        self._for_groups, self._for_services = dialling(free=2), dialling(free=0)
        self._tasks.start(self, self._serve_queues)
        self._tasks.start(self._resting, self._wake_resting)

    def _results(self, key: ObjectKey) -> LinkResults:
        return self._links.get(key) or LinkResults()

    # -- what is checked ---------------------------------------------------------------------------------

    def update(
        self,
        key: ObjectKey,
        services: Iterable[tuple[str, ProbedService | None]],
        endpoints: Iterable[tuple[str, Workload | None]],
    ) -> bool:
        """Receive the changes of one link, and return whether they may have changed its results.

        Results cover all services of a peer. A sync must not compute them again for every few new ones.
        """
        link = self._results(key)
        touched: dict[str, Target] = {}

        def touch(name: str) -> Target:
            touched[name] = link.targets[name] = link.targets.get(name) or Target(name)
            return touched[name]

        for name, service in services:
            touch(name).service = service
        for uid, endpoint in endpoints:
            for name in _services_of(link.endpoints.pop(uid, None)):
                touch(name).put_endpoint(uid, None)
            for name in _services_of(endpoint):
                touch(name).put_endpoint(uid, endpoint)
            if endpoint is not None:
                link.endpoints[uid] = endpoint
        before = _healths(link)
        has_results = any(target.checks is not None for target in touched.values())
        now = self._clock.monotonic()
        are_new = link.was_watched(now - _START_SECONDS)
        for target in touched.values():
            if are_new and target.kind is not target.find_kind():
                target.known_at = now + NEW_SECONDS
            self._place(key, link, target)
        for group in list(link.groups.values()):
            self._start_or_stop(link, group)
        return has_results or _healths(link) != before or not {None, Health.GOOD}.issuperset(before.values())

    def queue_again(self, *groups: Group) -> None:
        for group in groups:
            for target in group.shared:
                self._enqueue(group, target)

    def check_soon(self, group: Group, target: Target) -> None:
        if target in group.shared:
            self._enqueue(group, target, is_urgent=True)

    def _place(self, key: ObjectKey, link: LinkResults, target: Target) -> None:
        kind, is_shared = target.find_kind(), target.service is not None and target.service.is_shared
        if target.kind is not None and (target.kind is not kind or not is_shared):
            old = link.groups[target.kind]
            self._forget(old, target)
            old.unshare(target)
            if target.kind is not kind:
                del old.targets[target]
                target.asked = target.answered = 0
        target.kind = kind
        if kind is not None:
            group = link.groups[kind] = link.groups.get(kind) or Group(key, kind)
            group.targets[target] = None
            if is_shared and (target.is_suspect or target not in group.shared):
                for changed in group.share(target):
                    self._enqueue(group, changed)
        elif target.service is None and not target.endpoints:
            del link.targets[target.name]

    def _start_or_stop(self, link: LinkResults, group: Group) -> None:
        if not (group.targets if group.kind.is_direct else group.shared):
            self._tasks.stop(group)
            group.checks = Checks()
            if not group.targets:
                del link.groups[group.kind]
        elif group not in self._tasks:
            if link.known.was_silent and not group.kind.is_direct:
                # Otherwise each restart of peerd would send calls there for a few seconds.
                group.checks.note("no answer to earlier probes", self._clock.monotonic())
            follow = self._follow_direct if group.kind.is_direct else self._follow_through_gateway
            self._tasks.start(group, partial(follow, group))

    def _forget(self, group: Group, target: Target) -> None:
        self._tasks.stop(target)
        for queue in (self._urgent, self._routine, self._resting):
            queue.discard(group, target)
        target.checks = None

    # -- whether any service of a peer answers -----------------------------------------------------------

    async def _follow_direct(self, group: Group) -> None:
        async def ask(*, in_part: bool) -> str:
            targets = group.candidates(self._clock.monotonic())
            check = WorkloadCheck(self._for_groups, group, targets, in_part=in_part)
            return await check.run(_attempts(group))

        await self._direct.repeat(
            ask,
            group.checks,
            partial(self._note, group),
            POD_SECONDS,
            few=PROBES.value * POD_SECONDS,
        )

    async def _follow_through_gateway(self, group: Group) -> None:
        refused = 0
        while True:
            if not self._results(group.link).gateway_addresses():
                # Among many links, no gateway gets a new result sooner.
                await asyncio.sleep(max(_GATEWAY_FIRST, len(self._links) / PROBED_ADDRESSES.value))
                continue
            began = await self._group_rate.acquire()
            check = WorkloadCheck(self._for_groups, group, group.candidates(began))
            is_slow = self._results(group.link).is_slow(began)
            attempts = min(_attempts(group), _WHILE_SLOW) if is_slow else _attempts(group)
            failure = await check.run(1 if refused >= _PATIENCE else attempts)
            group.seconds = self._clock.monotonic() - began
            if failure and not self._results(group.link).gateway_addresses():
                continue  # the gateway's own checks have explained it
            if not failure or (check.is_conclusive and refused < _PATIENCE):
                self._note(group, failure, began)
            refused = refused + 1 if failure and not check.is_conclusive else 0
            if refused == _PATIENCE:
                log.warning("workloads_not_probed", gateway=str(group.link), problem=failure)
            if refused >= _PATIENCE and check.was_sent_away:
                self._record(group, group.checks, failure, "gateway_probed", address=group.kind.value)
            elif refused == _PATIENCE:
                self._give_up(group)
            await asyncio.sleep(began + SERVICE_SECONDS - self._clock.monotonic())

    def _note(self, group: Group, failure: str, began: float) -> None:
        if failure and not group.is_silent(began):
            return  # the next check asks further namespaces
        answered = group.checks.answers
        self._record(group, group.checks, failure, "gateway_probed", address=group.kind.value)
        if not answered and not failure:
            self.queue_again(group)

    def _give_up(self, group: Group) -> None:
        """Forget the results of a group.

        The gateway answers, but too slowly to judge the workloads. Old results must not stay for ever.
        """
        group.checks = Checks()
        for target in group.shared:
            self._forget(group, target)
        self._changed(group.link)

    # -- each service by itself --------------------------------------------------------------------------

    def _enqueue(self, group: Group, target: Target, *, is_urgent: bool = False) -> None:
        if group.checks.answers and target not in self._tasks:
            chosen = self._urgent if is_urgent else self._queue_for(group, target)
            for queue in (self._urgent, self._routine, self._resting):
                (queue.add if queue is chosen else queue.discard)(group, target)
            self._queued.set()

    def _queue_for(self, group: Group, target: Target) -> FairQueue:
        if target.is_suspect or target.has_failed:
            return self._urgent
        if group.kind.is_direct or not self._results(group.link).known.names_suspects:
            return self._routine
        return self._routine if group.awaits(target) else self._resting

    async def _wake_resting(self) -> None:
        """Find, in the end, what no gateway notices: a wrong certificate, or a proxy that hangs."""
        while True:
            await asyncio.sleep(RESTING_SECONDS)
            self._start_next([self._resting])

    async def _serve_queues(self) -> None:
        rate, queues = Rate(self._clock, PROBED_SERVICES), [self._routine, self._urgent]
        while await self._queued.wait():
            busy_since = self._clock.monotonic()
            while any(queues):
                await asyncio.sleep(self._for_services.budget.wait(self._clock.monotonic(), 2 * ATTEMPTS))
                now = await rate.acquire()
                if now - busy_since > SERVICE_SECONDS:
                    hit(PROBED_SERVICES)
                if sum(now - began < 1 for began in self._running.values()) < _AT_ONCE:
                    queues.reverse()
                    self._start_next(queues)
            self._queued.clear()

    def _start_next(self, queues: Iterable[FairQueue]) -> None:
        for queue in queues:
            is_open = partial(self._is_open, is_routine=queue is self._routine)
            while taken := queue.take(is_open, partial(self._has_room, queue)):
                group, target = taken
                if group.checks.answers:  # otherwise `_note` queues it again when the peer is back
                    if not group.kind.is_direct:
                        self._results(group.link).share.checked_at = self._clock.monotonic()
                    payer = self._payer(queue, target.namespace)
                    self._tasks.start(target, partial(self._check_service, group, target, payer))
                    return

    def _is_open(self, group: Group, *, is_routine: bool) -> bool:
        """Return whether the gateway of *group* may get another check of a single service."""
        if group.kind.is_direct or not group.checks.answers:
            return True
        link, now = self._results(group.link), self._clock.monotonic()
        link.share.pay(now, self._attempt_seconds(link))
        if link.is_slow_for(group, now):
            pause = max(SERVICE_SECONDS, self._attempt_seconds(link))
        else:
            pause = _UNREAD_SECONDS if is_routine and link.known.is_unread else 0
        if now < link.share.checked_at + pause:
            hit(GATEWAY_PROBES)
            return False
        return bool(link.gateway_addresses())

    def _has_room(self, queue: FairQueue, group: Group, target: Target) -> bool:
        if group.kind.is_direct or not group.checks.answers:
            return True
        link = self._results(group.link)
        has_room = link.share.has_room(self._payer(queue, target.namespace), self._attempt_seconds(link))
        if not has_room:
            hit(GATEWAY_PROBES)
        return has_room or (target.has_failed and self._clock.monotonic() >= link.share.recheck_at)

    def _payer(self, queue: FairQueue, namespace: str) -> str:
        """Return who owes the attempts of a check. A namespace pays only for its services in trouble."""
        return namespace if queue is self._urgent else _ROUTINE

    def _attempt_seconds(self, link: LinkResults) -> float:
        """Return the seconds between two attempts at a gateway. If a peer does not say, count our links."""
        return (link.known.callers or len(self._links) or 1) / GATEWAY_PROBES.value

    async def _check_service(self, group: Group, target: Target, payer: str) -> None:
        began, checks = self._clock.monotonic(), target.checks or Checks()
        check = WorkloadCheck(self._for_services, group, repeat(target))
        self._running[check], is_new = began, target.is_new(began)
        link = self._results(group.link)
        share, seconds = GatewayShare() if group.kind.is_direct else link.share, self._attempt_seconds(link)
        if is_recheck := target.has_failed and not share.has_room(payer, seconds):
            share.recheck_at = began + 2 * seconds
        attempts = 1 if is_new or is_recheck or checks.health is Health.FAILING else ATTEMPTS
        share.charge(payer, attempts)  # in advance, because many checks may fail at once
        try:
            failure = await check.run(attempts)
        finally:
            del self._running[check]
            share.charge(payer, check.attempts - attempts)
        if is_recheck and not failure:
            share.recheck_at -= seconds
        may_be_chance = is_recheck and checks.health is not Health.FAILING  # it may have met the one bad Pod
        if not failure or (check.is_conclusive and not is_new and not may_be_chance):
            target.checks = checks
            if failure or checks.health is not None:
                self._record(group, checks, failure, "service_probed", service=target.name)
            else:
                checks.note(failure, began)  # a first answer is no news
        await asyncio.sleep(began + SERVICE_SECONDS - self._clock.monotonic())
        self._tasks.finish(target)
        self._enqueue(group, target)

    def _record(self, group: Group, checks: Checks, failure: str, event: str, **what: str) -> None:
        may_be_loss = failure and not failure.startswith(TUNNEL_REFUSED) and not group.kind.is_direct
        if may_be_loss and self._results(group.link).loses_packets:
            return
        before = checks.health
        # The first cause stays, so that status is not written again for each Pod that fails in another way.
        checks.note(failure and (checks.failure or failure), self._clock.monotonic())
        if checks.health is not None and checks.health is not before:
            log.info(
                event, gateway=str(group.link), **what, problem=failure, health=checks.health.name.lower()
            )
            self._changed(group.link)


def _healths(link: LinkResults) -> dict[Group, Health | None]:
    return {group: group.checks.health for group in link.groups.values()}


def _attempts(group: Group) -> int:
    if group.checks.health is Health.FAILING:
        return 2  # the service that answered last, and one other
    return min(_GROUP_ATTEMPTS, ATTEMPTS * len(group.targets))


def _services_of(endpoint: Workload | None) -> list[str]:
    return [] if endpoint is None else [import_key("", entry.service)[1] for entry in endpoint.services]
