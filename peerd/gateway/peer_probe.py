"""Check whether the gateways of peers answer, by a TLS handshake with each HBONE address (decision D33).

A probe checks that the gateway can be reached and has the identity that our ztunnels require. It does not
check what is behind the gateway. Every peerd replica sends its own probes, because it needs the results for
the ztunnels that it serves (D46).
"""

import asyncio
import random
from collections.abc import Awaitable, Callable, Iterable
from heapq import nsmallest

import structlog

from peerd.derive.federation.gateways import address_text
from peerd.limits import PROBES, hit
from peerd.model.clock import Clock
from peerd.model.federation import Answers, HostPort, NetworkGateway
from peerd.model.gateway_history import host_port
from peerd.model.kube.meta import ObjectKey
from peerd.model.retry import TokenBucket
from peerd.peering.targets import Resolve
from peerd.publish.gateway_conditions import Path, PathFacts
from peerd.transport.dial import SECONDS, DialError, connected
from peerd.transport.tls import TlsError, TlsSource, peer_certificate

log = structlog.get_logger("peerd.probe")

INTERVAL = 30.0
_FAILURES = 2  # failures in a row before a gateway counts as unreachable; one may be just a lost packet
_AT_ONCE = 16
_LOOK = 1.0
_TRUSTED_AGAIN = 5  # successes in a row that a failed address needs before ztunnels use it again

Probe = Callable[[str, int], Awaitable[tuple[str, ...]]]
"""Returns the URI SANs of the server at an address (IP or host name) and port; raises ProbeError."""

_Way = tuple[str, str, str]


class ProbeError(Exception):
    """There was no answer, or the server cannot be trusted. The error message gives the reason."""


def tls_probe(source: TlsSource) -> Probe:

    async def probe(host: str, port: int) -> tuple[str, ...]:
        material = source.current()
        try:
            async with connected(host, port, material) as (_, writer):
                return peer_certificate(writer.get_extra_info("ssl_object"), material).uris
        except (DialError, TlsError) as error:
            raise ProbeError(str(error)) from error

    return probe


class _State:
    def __init__(self, gateway: NetworkGateway, due: float) -> None:
        self.gateway = gateway
        self.due = due
        self.asked = False  # whether any probe has ended, with or without success
        self.reached = False
        self.failures = 0
        self.successes = 0  # in a row
        self.answered_at = 0.0
        self.failing_since = 0.0
        self.replaced = False  # this address failed while another address of the same gateway answered
        self.failure = ""

    def answered(self, now: float) -> None:
        self.asked = self.reached = True
        self.failures, self.failure = 0, ""
        self.answered_at = now
        self.successes += 1
        if self.successes >= _TRUSTED_AGAIN:
            self.replaced = False

    def failed(self, failure: str, now: float, others: Iterable["_State"]) -> None:
        """Record a failure. *others* has one state for each other address of the same gateway."""
        self.asked, self.successes = True, 0
        self.failures += 1
        if not self.reached or self.failures >= _FAILURES:
            self.reached, self.failure = False, failure
        if self.failures > 1:
            # Another address counts only if it has answered since this address first failed. So no address
            # counts if the whole gateway was down.
            self.replaced |= any(each.reached and each.answered_at > self.failing_since for each in others)
            return
        self.failing_since = now
        self.due = min(self.due, now + SECONDS)  # probe again soon
        for each in others:
            each.due = min(each.due, now)


class GatewayProbes:
    """Probes all gateways of peers. Call `run` in a task.

    Args:
        resolve_announced: resolves a peer's announced address, and refuses addresses of our own cluster.
        changed: called with the key of an istio-remote Gateway when its `facts` or `answers` have changed.
    """

    def __init__(
        self,
        probe: Probe,
        *,
        clock: Clock,
        source: random.Random,
        resolve_announced: Resolve,
        changed: Callable[[ObjectKey], None],
    ) -> None:
        self._probe = probe
        self._clock = clock
        self._random = source
        self._resolve_announced = resolve_announced
        self._changed = changed
        self._states: dict[_Way, _State] = {}
        self._by_gateway: dict[ObjectKey, dict[_Way, None]] = {}
        self._bucket = TokenBucket(PROBES.value, PROBES.value, clock.monotonic())
        self._running: set[asyncio.Task[None]] = set()

    def ways(self, changes: Iterable[tuple[_Way, NetworkGateway | None]]) -> None:
        """Receive changed addresses from derivation (`Commit.ways`)."""
        now = self._clock.monotonic()
        for way, gateway in changes:
            key = ObjectKey(way[0], way[1])
            if gateway is None:
                self._states.pop(way, None)
                held = self._by_gateway.get(key, {})
                held.pop(way, None)
                if not held:
                    self._by_gateway.pop(key, None)
            else:
                before = self._states.get(way)
                if before is None or _asked(before.gateway) != _asked(gateway):
                    self._states[way] = _State(gateway, now)
                elif before.gateway != gateway:
                    before.gateway, before.due = gateway, now
                self._by_gateway.setdefault(key, {})[way] = None
            self._changed(key)

    def facts(self, key: ObjectKey) -> PathFacts:
        states = [each for each in self._states_of(key) if not each.gateway.spare]
        if not states:
            return PathFacts(
                Path.UNKNOWN, "add an HBONE listener (15008) and an address, or expose the peer's gateway"
            )
        reached = [each for each in states if each.reached]
        failed = [each for each in states if each.asked and not each.reached]
        problems = "; ".join(f"{address_text(each.gateway)}: {each.failure}" for each in failed)
        if reached:
            addresses = ", ".join(address_text(each.gateway) for each in reached)
            answer = f"{addresses} answers as {_expected(reached[0].gateway)}"
            return PathFacts(Path.REACHED, f"{answer}; {problems}" if problems else answer)
        if len(failed) < len(states):
            return PathFacts(Path.PROBING, "not probed yet")
        return PathFacts(Path.UNREACHABLE, problems)

    def answers(self, key: ObjectKey) -> Answers | None:
        """Return which addresses ztunnels can use, or None if that is not known at the moment.

        The result includes spare addresses, which are probed as possible replacements.
        """
        states = self._states_of(key)
        reached = [each for each in states if each.reached]
        if not reached or any(not each.reached and not each.replaced for each in states):
            return None
        answering = [each for each in reached if not each.replaced] or reached
        silent = [each for each in states if each not in answering]
        return Answers(tuple(map(_place, answering)), tuple(map(_place, silent)))

    def _states_of(self, key: ObjectKey) -> list[_State]:
        return [self._states[way] for way in sorted(self._by_gateway.get(key, ()))]

    async def run(self) -> None:
        try:
            while True:
                self.start_due()
                await asyncio.sleep(_LOOK)
        finally:
            for task in self._running:
                task.cancel()

    def start_due(self) -> None:
        now = self._clock.monotonic()
        for way, state in nsmallest(
            _AT_ONCE + 1, self._states.items(), key=lambda each: (each[1].due, each[0])
        ):
            if state.due > now:
                return
            if len(self._running) >= _AT_ONCE or self._bucket.wait(now) > 0:
                hit(PROBES)
                return
            self._bucket.take(now)
            state.due = now + INTERVAL * self._random.uniform(0.9, 1.1)
            task = asyncio.ensure_future(self._ask(way, state))
            self._running.add(task)
            task.add_done_callback(self._running.discard)

    async def _ask(self, way: _Way, state: _State) -> None:
        gateway, key = state.gateway, ObjectKey(way[0], way[1])
        failure = await self._find_failure(gateway)
        before, now = (self.facts(key), self.answers(key)), self._clock.monotonic()
        if failure:
            state.failed(failure, now, [each for each in self._states_of(key) if each is not state])
        else:
            state.answered(now)
        if self._states.get(way) is state and (self.facts(key), self.answers(key)) != before:
            log.info("gateway_probed", gateway=str(key), address=address_text(gateway), problem=failure)
            self._changed(key)

    async def _find_failure(self, gateway: NetworkGateway) -> str:
        """Return why ztunnels could not use a gateway, or the empty string."""
        try:
            uris = await self._find_identities(gateway)
        except (ProbeError, OSError) as error:
            return str(error)
        if _expected(gateway) in uris:
            return ""
        return f"its certificate names {', '.join(uris) or 'no identity'}, not {_expected(gateway)}"

    async def _find_identities(self, gateway: NetworkGateway) -> tuple[str, ...]:
        port = gateway.address.hbone_mtls_port
        if not gateway.address_from_peer:
            return await self._probe(gateway.value, port)
        failure: Exception = ProbeError("it has no address")
        for address in await self._resolve_announced(gateway.value):
            try:
                return await self._probe(address, port)
            except ProbeError as error:
                failure = error
        raise failure


def _asked(gateway: NetworkGateway) -> tuple[object, ...]:
    return gateway.value, gateway.address.hbone_mtls_port, _expected(gateway)


def _expected(gateway: NetworkGateway) -> str:
    return str(gateway.identity)


def _place(state: _State) -> HostPort:
    return host_port(state.gateway.value, state.gateway.address.hbone_mtls_port)
