"""Checks the paths to all peers, again and again: each IP address of a gateway, or a few Pods (decision D60).

Every replica of peerd does so, because it needs the results for the ztunnels that it serves.
"""

import asyncio
from collections import Counter
from collections.abc import Callable, Coroutine, Iterable
from functools import partial
from typing import Any

import structlog

from peerd.derive.local.waypoints import HBONE_PORT
from peerd.limits import PEER_ADDRESSES, PROBED_ADDRESSES, PROBES, hit
from peerd.model.address import Workload, WorkloadStatus, ip_text, parse_ip
from peerd.model.clock import Clock
from peerd.model.federation import NetworkGateway
from peerd.model.gateway_history import host_port_text
from peerd.model.identity import SpiffeId
from peerd.model.kube.meta import ObjectKey
from peerd.model.retry import TokenBucket
from peerd.model.routing import Health
from peerd.peering.targets import Resolve
from peerd.probes.handshakes import Probe, check, find_failure
from peerd.probes.results import Address, Checks, LinkResults

log = structlog.get_logger("peerd.probe")

GATEWAY_SECONDS = 1.0
POD_SECONDS = 3.0  # longer, because these probes reach users' Pods
LOOKUP_SECONDS = 5.0
_WHOLE_RATE = PROBES.value / 2  # handshakes a second; partial ones get the other half of the CPU time

_Attempt = Callable[..., Coroutine[Any, Any, str]]  # takes `in_part`; returns why it failed


class _Pods:
    """The ready Pods of one peer. Probes stay with one Pod while it answers."""

    def __init__(self) -> None:
        self.by_namespace: dict[str, dict[str, Workload]] = {}
        self._namespaces: dict[str, str] = {}  # by uid
        self.answering = ""  # the uid of the Pod that answered last

    def put(self, uid: str, pod: Workload | None) -> None:
        namespace = self._namespaces.pop(uid, None)
        if namespace is not None:
            del self.by_namespace[namespace][uid]
            if not self.by_namespace[namespace]:
                del self.by_namespace[namespace]
        if pod is not None and pod.addresses and pod.status is WorkloadStatus.HEALTHY:
            self._namespaces[uid] = pod.namespace
            self.by_namespace.setdefault(pod.namespace, {})[uid] = pod

    def take(self) -> tuple[str, Workload]:
        """Return the Pod for the next attempt. Namespaces take turns, because a policy may close one."""
        uid, self.answering = self.answering, ""
        namespace = self._namespaces.get(uid)
        if namespace is None:
            namespace = next(iter(self.by_namespace))
            uid = next(iter(self.by_namespace[namespace]))
        pods = self.by_namespace[namespace] = self.by_namespace.pop(namespace)
        pods[uid] = pods.pop(uid)
        return uid, pods[uid]


class Prober:
    """Probes what `gateways` and `pods` are given, while `run` runs.

    Args:
        resolve: looks up a host name in a link.
        resolve_announced: does so for an address from a peer, and refuses addresses of our own cluster.
        changed: called with the key of an istio-remote Gateway when its `results` may have changed.
    """

    def __init__(
        self,
        *,
        clock: Clock,
        resolve: Resolve,
        resolve_announced: Resolve,
        changed: Callable[[ObjectKey], None],
    ) -> None:
        self._clock = clock
        self._resolve = resolve
        self._resolve_announced = resolve_announced
        self._changed = changed
        self._probe: Probe
        self._links: dict[ObjectKey, LinkResults] = {}
        self._pods: dict[ObjectKey, _Pods] = {}
        self._group: asyncio.TaskGroup | None = None
        self._waiting: dict[object, Callable[[], Coroutine[Any, Any, None]]] = {}  # until `run` starts
        self._tasks: dict[object, asyncio.Task[None]] = {}  # by the Address or the Checks that a task fills
        self._handshakes = TokenBucket(_WHOLE_RATE, PROBES.value, clock.monotonic())
        self._paths: Counter[float] = Counter()  # how many are checked, by the seconds between two checks
        self._next_turn = {"probe": 0.0, "lookup": 0.0}

    def results(self, key: ObjectKey) -> LinkResults:
        return self._links.get(key) or LinkResults()

    async def run(self, probe: Probe) -> None:
        self._probe = probe
        try:
            async with asyncio.TaskGroup() as self._group:
                while self._waiting:
                    owner = next(iter(self._waiting))
                    self._start(owner, self._waiting.pop(owner))
                await asyncio.Event().wait()
        finally:
            self._group = None

    def gateways(self, changes: Iterable[tuple[tuple[str, str, str], NetworkGateway | None]]) -> None:
        """Receive changed addresses from derivation (`Commit.paths`)."""
        for (namespace, name, text), gateway in changes:
            key = ObjectKey(namespace, name)
            addresses = self._links.setdefault(key, LinkResults()).addresses
            address = addresses.get(text)
            if address is not None and gateway is not None and _asks_the_same(address.gateway, gateway):
                address.gateway = gateway
            else:
                if address is not None:
                    self._stop(addresses.pop(text), *address.records.values())
                if gateway is not None:
                    addresses[text] = Address(gateway)
                    self._start(addresses[text], partial(self._follow_address, key, addresses[text]))
            self._updated(key)

    def pods(self, changes: Iterable[tuple[ObjectKey, str, Workload | None]]) -> None:
        """Receive changed endpoints of peers on our own network: the link, the uid and the endpoint."""
        keys: dict[ObjectKey, None] = {}
        for key, uid, pod in changes:
            if key not in self._pods:
                self._pods[key] = _Pods()
            self._pods[key].put(uid, pod)
            keys[key] = None
        for key in keys:
            pods, link = self._pods[key], self._links.setdefault(key, LinkResults())
            if not pods.by_namespace:
                self._stop(link.pods)
                link.pods = None
                del self._pods[key]
            elif link.pods is None:
                link.pods = Checks()
                self._start(link.pods, partial(self._check_pods, key, pods, link.pods))
            else:
                continue
            self._updated(key)

    def _updated(self, key: ObjectKey) -> None:
        if not self._links[key].addresses and self._links[key].pods is None:
            del self._links[key]
        self._changed(key)

    def _start(self, owner: object, work: Callable[[], Coroutine[Any, Any, None]]) -> None:
        if self._group is None:
            self._waiting[owner] = work
        else:
            self._tasks[owner] = self._group.create_task(work())

    def _stop(self, *owners: object) -> None:
        for owner in owners:
            self._waiting.pop(owner, None)
            if owner in self._tasks:
                self._tasks.pop(owner).cancel()

    async def _follow_address(self, key: ObjectKey, address: Address) -> None:
        """Keep one task for each IP address behind a gateway's address."""
        gateway = address.gateway
        resolve = self._resolve_announced if gateway.address_from_peer else self._resolve
        is_name = parse_ip(gateway.value) is None
        while True:
            before = address.unresolved, list(address.records)
            try:
                ips, address.unresolved = await resolve(gateway.value), ""
            except OSError as error:
                ips, address.unresolved = before[1], f"cannot be resolved: {error.strerror or error}"
            if len(ips) > PEER_ADDRESSES.value:
                hit(PEER_ADDRESSES)
                ips = sorted(ips)[: PEER_ADDRESSES.value]
            self._stop(*[address.records.pop(ip) for ip in before[1] if ip not in ips])
            for ip in ips:
                if ip not in address.records:
                    checks = address.records[ip] = Checks()
                    self._start(checks, partial(self._check_gateway, key, address, ip))
            if (address.unresolved, list(address.records)) != before:
                self._changed(key)
            if address.records and not is_name:
                return
            await asyncio.sleep(LOOKUP_SECONDS)
            await self._turn("lookup")

    async def _check_gateway(self, key: ObjectKey, address: Address, ip: str) -> None:
        link, checks, port = self._links[key], address.records[ip], address.gateway.address.hbone_mtls_port
        identity = str(address.gateway.identity)

        async def attempt(*, in_part: bool) -> str:
            return await find_failure(self._probe, ip, port, None if in_part else identity)

        def note(failure: str, began: float) -> None:
            before = checks.health, checks.failure, address.replaced
            link.note(address, checks, failure, began=began, now=self._clock.monotonic())
            if (checks.health, checks.failure, address.replaced) != before:
                self._report(key, host_port_text((ip, port)), checks, before[0])

        await self._repeat(attempt, checks, note, GATEWAY_SECONDS)

    async def _check_pods(self, key: ObjectKey, pods: _Pods, checks: Checks) -> None:
        async def attempt(*, in_part: bool) -> str:
            if not pods.by_namespace:
                return "it has no ready Pod"
            uid, pod = pods.take()
            ip, account = ip_text(pod.addresses[0]), pod.service_account or "default"
            identity = str(SpiffeId(pod.trust_domain or "cluster.local", pod.namespace, account))
            try:
                await self._resolve_announced(ip)
            except OSError as error:
                return str(error)
            failure = await find_failure(self._probe, ip, HBONE_PORT, None if in_part else identity)
            if not failure:
                pods.answering = uid
            return failure

        def note(failure: str, _began: float) -> None:
            before = checks.health
            checks.note(failure, self._clock.monotonic())
            if checks.health is not before:
                self._report(key, "Pods", checks, before)

        await self._repeat(attempt, checks, note, POD_SECONDS)

    async def _repeat(
        self, attempt: _Attempt, checks: Checks, note: Callable[[str, float], None], seconds: float
    ) -> None:
        """Check one path every *seconds*. *note* receives why a check failed, and when it began.

        With many paths, whole TLS handshakes cost too much, so most checks only begin one.
        That does not check the identity. So a new or failed path counts as good only after a whole handshake.
        """
        self._paths[seconds] += 1
        proven_at = 0.0
        try:
            while True:
                began = await self._turn("probe")
                patiently, paths = checks.health in {None, Health.GOOD}, self._paths[seconds]
                in_part = paths > PROBES.value * seconds
                failure = await check(partial(attempt, in_part=in_part), patiently=patiently)
                # Routine handshakes take half of their rate. The rest is for paths that come back.
                is_due = not checks.answers or began - proven_at > 2 * paths / _WHOLE_RATE
                if in_part and not failure and is_due and self._may_shake_hands():
                    in_part, proven_at = False, began
                    failure = await check(partial(attempt, in_part=False), patiently=patiently)
                if failure or checks.answers or not in_part:
                    note(failure, began)
                await asyncio.sleep(began + seconds - self._clock.monotonic())
        finally:
            self._paths[seconds] -= 1

    def _may_shake_hands(self) -> bool:
        now = self._clock.monotonic()
        if self._handshakes.wait(now) > 0:
            hit(PROBES)
            return False
        self._handshakes.take(now)
        return True

    def _report(self, key: ObjectKey, address: str, checks: Checks, before: Health | None) -> None:
        if checks.health is not None and checks.health is not before:
            health = checks.health.name.lower()
            log.info(
                "gateway_probed", gateway=str(key), address=address, problem=checks.failure, health=health
            )
        self._changed(key)

    async def _turn(self, kind: str) -> float:
        """Wait until the limit allows one more probe or look-up, and return the time."""
        now = self._clock.monotonic()
        turn = max(now, self._next_turn[kind])
        self._next_turn[kind] = turn + 1 / PROBED_ADDRESSES.value
        if turn - now > GATEWAY_SECONDS:
            hit(PROBED_ADDRESSES)
        if turn > now:
            await asyncio.sleep(turn - now)
        return self._clock.monotonic()


def _asks_the_same(old: NetworkGateway, new: NetworkGateway) -> bool:
    return (old.identity, old.address_from_peer) == (new.identity, new.address_from_peer)
