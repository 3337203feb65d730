"""One check of workloads: does any Pod of the given services answer with the right identity?"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass

from peerd.derive.local.waypoints import HBONE_PORT
from peerd.limits import PROBE_CONNECTIONS, hit
from peerd.model.address import Workload, ip_text
from peerd.model.clock import Clock
from peerd.model.identity import SpiffeId
from peerd.model.kube.meta import ObjectKey
from peerd.model.retry import TokenBucket
from peerd.model.routing import ProbedService
from peerd.peering.targets import Resolve
from peerd.probes.base import Probe, ProbeError, identity_problem
from peerd.probes.handshakes import find_failure
from peerd.probes.rate_limits import check
from peerd.probes.results import LinkResults
from peerd.probes.services import Group, Target

SECONDS = 4.5
"""A check fails if no attempt has succeeded after this time."""

_SLOW_GATEWAY = 1.5  # seconds. A tunnel that begins later may lack the time to succeed
_ALWAYS = 3  # so many attempts are made even if the budget is used up, or the gateway is silent


@dataclass(frozen=True, slots=True)
class Dialling:
    """What all checks share."""

    probe: Probe
    clock: Clock
    resolve_announced: Resolve  # refuses addresses of our own cluster
    results: Callable[[ObjectKey], LinkResults]
    budget: TokenBucket  # for retries, and for new connections to gateways
    free: int  # so many attempts of each check take nothing from the budget


class WorkloadCheck:
    """Each attempt asks the next of *targets*. With *in_part*, handshakes with Pods are partial."""

    def __init__(
        self, dialling: Dialling, group: Group, targets: Iterator[Target], *, in_part: bool = False
    ) -> None:
        self._dialling = dialling
        self._group = group
        self._targets = targets
        self._in_part = in_part
        self.attempts = 0
        self._arrived = 0  # the attempts that no fault of the gateway has stopped
        self._sent_away = 0  # those whose connection the gateway has refused or ended
        self._failure = "no answer"

    @property
    def is_conclusive(self) -> bool:
        """Whether a failure is that of the workloads. Gateways have checks of their own."""
        return 2 * self._arrived > self.attempts

    @property
    def was_sent_away(self) -> bool:
        """Whether the gateway has refused or ended the connections, instead of being slow."""
        return 2 * self._sent_away > self.attempts

    async def run(self, attempts: int) -> str:
        """Return why nothing answers, or the empty string.

        The first two attempts get some time alone, because usually one is enough.
        """
        further = attempts - _ALWAYS
        waits = [1.0, 0.5, *(0.5 / further for _ in range(further))][: attempts - 1]
        return await check(self._attempt, [*waits, SECONDS - sum(waits)])

    async def _attempt(self) -> str:
        if self.attempts >= _ALWAYS and not (self._arrived and self._has_budget()):
            return self._failure
        group, target = self._group, next(self._targets, None)
        if target is None or target.service is None or target not in group.targets:
            return self._failure  # it was removed meanwhile
        self.attempts += 1
        position, target.position = target.position, target.position + 1
        if group.kind.is_direct:
            failure = await self._ask_endpoint(target, target.endpoint(group.kind, position))
        else:
            failure = await self._ask_through_gateway(target, target.service, position)
        if failure:
            self._failure = failure
        else:
            target.position = position  # stay with what answers
            group.note_answer(target, self._dialling.clock.monotonic())
        return failure

    async def _ask_endpoint(self, target: Target, endpoint: Workload) -> str:
        ip, account = ip_text(endpoint.addresses[0]), endpoint.service_account or "default"
        identity = SpiffeId(endpoint.trust_domain or "cluster.local", endpoint.namespace, account)
        self._arrived += 1
        self._begin(target, is_extra=self.attempts > 1)
        try:
            await self._dialling.resolve_announced(ip)
        except OSError as error:
            return str(error)
        return await find_failure(
            self._dialling.probe, ip, HBONE_PORT, None if self._in_part else str(identity), is_workload=True
        )

    async def _ask_through_gateway(self, target: Target, service: ProbedService, position: int) -> str:
        gateways = self._dialling.results(self._group.link).gateway_addresses()
        if not gateways:
            return "no address of the gateway answers"
        # Ports take turns too, because a named target port may have no Pod.
        authority = f"{service.host}:{service.ports[position % len(service.ports)]}"
        gateway, began = gateways[position % len(gateways)], self._dialling.clock.monotonic()
        has_arrived = False
        try:
            # A retry needs a new connection, which may lead to another replica of the gateway.
            connection = await self._dialling.probe.enter(*gateway, new=self.attempts > 1)
            self._begin(target, is_extra=connection.is_new)
            has_arrived = self._dialling.clock.monotonic() - began < _SLOW_GATEWAY
            self._arrived += has_arrived
            return identity_problem(await connection.handshake(authority), service.identities)
        except ProbeError as error:
            return str(error)
        except Exception as error:  # noqa: BLE001 (whatever a far end sends, it must not stop peerd)
            self._arrived -= has_arrived
            self._sent_away += 1
            return str(error) or type(error).__name__

    def _begin(self, target: Target, *, is_extra: bool) -> None:
        self._group.note_attempt(target)
        if is_extra and self.attempts > self._dialling.free and self._has_budget():
            self._dialling.budget.take(self._dialling.clock.monotonic())

    def _has_budget(self) -> bool:
        is_empty = self._dialling.budget.wait(self._dialling.clock.monotonic()) > 0
        if is_empty:
            hit(PROBE_CONNECTIONS)
        return not is_empty
