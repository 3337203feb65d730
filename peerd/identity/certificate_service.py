"""The `CreateCertificate` call: authenticate, authorise, and sign (wire-contract §5.4)."""

import asyncio
from collections import Counter
from collections.abc import Callable, Collection
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import structlog

from peerd import limits
from peerd.identity.authentication import Authenticate, allowance_of
from peerd.identity.ca_bundle import CaBundle
from peerd.identity.certificate_messages import decode_certificate_request, encode_certificate_response
from peerd.identity.certificate_rules import ImpersonationRefusedError, PodIndex, check_impersonation
from peerd.identity.certificate_signer import (
    MAX_TTL,
    MAX_TTL_FOR_OTHERS,
    NO_ADDITIONS,
    Additions,
    SigningError,
    SigningFault,
    lifetime,
    sign_request,
)
from peerd.identity.fair_queue import FairQueue, QueueFullError
from peerd.identity.holders import Holders
from peerd.model.clock import Clock
from peerd.model.diagnostic import Diagnostic
from peerd.model.identity import PLACEHOLDER_NAMESPACE, Caller, CertificateRequest
from peerd.model.problems.identity import IdentityProblem
from peerd.model.resource import DecodeError
from peerd.transport.address import host_of
from peerd.transport.base import StatusCode, Stream, StreamClosed
from peerd.transport.log_limit import LogLimit

log = structlog.get_logger(__name__)

AUTHENTICATION_REFUSAL = "request authenticate failure"
IMPERSONATION_REFUSAL = "request impersonation authentication failure"

# The number of requests that are handled at the same time: one is signed while the next is decoded. A higher
# number would not be faster.
_TURNS = 2
_TIME_TO_ASK = 30.0  # seconds; a client sends its request right after it opens the call
_LOGGED_CHARACTERS = 2_000  # the caller writes parts of these texts

_STATUS = {
    SigningFault.REQUEST: StatusCode.INVALID_ARGUMENT,
    SigningFault.TTL: StatusCode.INVALID_ARGUMENT,
    SigningFault.NOT_READY: StatusCode.INTERNAL,
}


class CertificateService:
    """Answers certificate requests of ztunnels, gateways and workloads.

    *trusted* lists the accounts (`namespace/account`) that may request certificates for the workloads on
    their own node. Signing runs in one separate thread, so that the event loop can continue. More threads
    would slow the loop down, because `cryptography` holds the interpreter lock while it signs.

    A caller without a Pod gets certificates for a day at most, unless *long_for_all* is true. This covers
    more callers than machines, because a removed machine's token still works for a while.

    Only certificates that a ztunnel holds, on a node or a machine, get *additions*. Any other holder could
    show a placeholder to a sidecar with Istio's older mutual TLS, where a policy matches any URI.

    `counts` holds the counters for metrics (wire-contract §5.9): `requests`, `issued`,
    `authentication_failures`, and one counter for each kind of signing error.
    """

    def __init__(
        self,
        bundle: Callable[[], CaBundle],
        authenticate: Authenticate,
        pods: PodIndex,
        trusted: Collection[str],
        clock: Clock,
        *,
        long_for_all: bool = False,
        additions: Callable[[CaBundle], Additions] = lambda _bundle: NO_ADDITIONS,
        is_machine: Callable[[Caller], bool] = lambda _caller: False,
    ) -> None:
        self._additions = additions
        self._is_machine = is_machine
        self._long_for_all = long_for_all
        self._shortened: Diagnostic | None = None
        self._shortened_until = 0.0
        self._bundle = bundle
        self._authenticate = authenticate
        self._pods = pods
        self._trusted = frozenset(trusted)
        self._clock = clock
        self._pool = ThreadPoolExecutor(max_workers=1, thread_name_prefix="sign")
        self._turns = FairQueue(_TURNS)
        self._log_limit = LogLimit()
        self.counts: Counter[str] = Counter()
        self.holders = Holders()

    async def handle(self, stream: Stream) -> None:
        """Handle CREATE_CERTIFICATE_METHOD. Raises StreamClosed with istiod's codes and texts."""
        self.counts["requests"] += 1
        # Authenticate and read the request first, so that unknown or silent callers do not fill the queue.
        caller = await self._caller(stream)
        account = caller.identity and f"{caller.identity.namespace}/{caller.identity.service_account}"
        stream.admit(allowance_of(caller, trusted=account in self._trusted))
        try:
            async with asyncio.timeout(_TIME_TO_ASK):
                message = await stream.receive()
        except TimeoutError:
            raise StreamClosed(
                StatusCode.DEADLINE_EXCEEDED, f"no request came within {_TIME_TO_ASK:g} s"
            ) from None
        limit = limits.CSRS_WAITING
        try:
            async with self._turns.take(f"{caller.identity} {caller.pod_uid}", limit.value):
                chain = await self._answer(stream, caller, message or b"")
        except QueueFullError:
            limits.hit(limit)
            raise StreamClosed(
                StatusCode.RESOURCE_EXHAUSTED, f"{limit.value} certificate requests are waiting; try again"
            ) from None
        self.counts["issued"] += 1
        await stream.send(encode_certificate_response(chain))

    @property
    def diagnostics(self) -> tuple[Diagnostic, ...]:
        """Name the last caller that got a shorter certificate than it asked for, until that one expires."""
        if self._shortened is None or self._clock.time() >= self._shortened_until:
            return ()
        return (self._shortened,)

    def close(self) -> None:
        """Stop the signing thread. Requests that are still waiting for the thread will fail."""
        self._pool.shutdown(wait=False, cancel_futures=True)

    async def _answer(self, stream: Stream, caller: Caller, message: bytes) -> tuple[str, ...]:
        try:
            request = decode_certificate_request(message)
        except DecodeError as error:
            raise StreamClosed(StatusCode.INVALID_ARGUMENT, str(error)) from None
        identity = self._identity(stream, caller, request)
        if request.signer:
            raise StreamClosed(
                StatusCode.INVALID_ARGUMENT, f"CSR signing error (no signer {request.signer!r} is configured)"
            )
        return await self._sign(stream, request, caller, identity)

    async def _caller(self, stream: Stream) -> Caller:
        try:
            return await self._authenticate(stream)
        except StreamClosed as refused:
            self.counts["authentication_failures"] += 1
            raise StreamClosed(refused.code, AUTHENTICATION_REFUSAL) from None

    def _identity(self, stream: Stream, caller: Caller, request: CertificateRequest) -> str:
        if not request.impersonated:
            if caller.identity is None or caller.identity.namespace == PLACEHOLDER_NAMESPACE:
                self.counts["authentication_failures"] += 1
                self._warn(stream, "certificate refused", reason="the caller has no identity")
                raise StreamClosed(StatusCode.UNAUTHENTICATED, AUTHENTICATION_REFUSAL)
            return str(caller.identity)
        if not self._pods.synced:
            raise StreamClosed(StatusCode.UNAVAILABLE, "the Pods of this cluster are not known yet")
        try:
            return check_impersonation(caller, request.impersonated, self._trusted, self._pods)
        except ImpersonationRefusedError as error:
            self.counts["authentication_failures"] += 1
            self._warn(
                stream,
                "impersonation refused",
                caller=str(caller.identity),
                wanted=request.impersonated,
                reason=str(error),
            )
            raise StreamClosed(StatusCode.UNAUTHENTICATED, IMPERSONATION_REFUSAL) from None

    def _warn(self, stream: Stream, event: str, **fields: str) -> None:
        if (more := self._log_limit.allow(host_of(stream.remote))) is not None:
            cut = {name: text[:_LOGGED_CHARACTERS] for name, text in fields.items()}
            log.warning(event, remote=stream.remote, **cut, **more)

    def _ttl(self, request: CertificateRequest, caller: Caller) -> int:
        ttl = request.validity_seconds
        if not MAX_TTL_FOR_OTHERS < ttl <= MAX_TTL:  # above MAX_TTL, signing fails for every caller
            return ttl
        if request.impersonated or caller.identity is None:
            return MAX_TTL_FOR_OTHERS
        if caller.pod_name or self._long_for_all:
            return ttl
        self._shortened_until = self._clock.time() + MAX_TTL_FOR_OTHERS
        self._shortened = IdentityProblem.CertificateShortened(
            f"ServiceAccount/{caller.identity.namespace}/{caller.identity.service_account}", "(certificate)"
        )
        return MAX_TTL_FOR_OTHERS

    async def _sign(
        self, stream: Stream, request: CertificateRequest, caller: Caller, identity: str
    ) -> tuple[str, ...]:
        ttl = self._ttl(request, caller)
        bundle, now = self._bundle(), self._clock.time()
        for_ztunnel = request.impersonated or self._is_machine(caller)
        additions = self._additions(bundle) if for_ztunnel else NO_ADDITIONS
        try:
            chain = await asyncio.get_running_loop().run_in_executor(
                self._pool,
                partial(sign_request, bundle, request.csr, identity, ttl, now, additions=additions),
            )
        except SigningError as error:
            self.counts[f"error_{error.fault.value}"] += 1
            self._warn(stream, "certificate not signed", identity=identity, reason=str(error))
            raise StreamClosed(_STATUS[error.fault], f"CSR signing error ({error})") from None
        self.holders.note(caller, identity, now, min(lifetime(ttl), bundle.not_after - now))
        return chain
