"""Ask the cluster's API server to verify tokens (TokenReview), and cache its answers.

The API server refuses the tokens of deleted Pods and accounts. A check against a key set cannot detect such
tokens. Answers are cached for a minute, so that many reconnecting ztunnels do not overload the API server. A
revoked token may therefore still be accepted for up to a minute.
"""

import asyncio
from collections import OrderedDict
from collections.abc import Callable, Sequence
from hashlib import sha256

import msgspec
from jwt.utils import base64url_decode

from peerd import limits
from peerd.identity.fair_queue import FairQueue, QueueFullError
from peerd.identity.tokens import SHOWN_BY, TokenRefusedError, VerifiedToken, account_of, check_size
from peerd.kube.base import ApiError, ApiTransport, ApiUnreachableError, Response
from peerd.model.clock import Clock
from peerd.model.record import Record

GOOD_SECONDS = 60.0
"""How long the result for an accepted token is cached."""
BAD_SECONDS = 10.0
"""How long the result for a refused token is cached. This limits the load from clients that keep retrying."""
OUTAGE_SECONDS = 12 * 3600.0
"""How long a ztunnel's last review counts while the API server gives no new one."""
OUTAGE_WAIT_SECONDS = 5.0
"""How long such a ztunnel waits for the new review. Its connection is closed after 20 s."""

_PATH = "/apis/authentication.k8s.io/v1/tokenreviews"
_SECONDS = 10.0
_USUAL_BYTES = 2048
_GROUP = "system:serviceaccounts"


class _User(Record, frozen=True):
    username: str = ""
    groups: tuple[str, ...] = ()
    extra: dict[str, tuple[str, ...]] = {}


class _Status(Record, frozen=True):
    authenticated: bool = False
    user: _User = _User()
    audiences: tuple[str, ...] = ()
    error: str = ""


class _Review(Record, frozen=True):
    status: _Status = _Status()


class _Claims(Record, frozen=True):
    exp: float


class _Kept(Record, frozen=True):
    """The cached result for one token: an account, or the reason for refusal. It expires at `until`."""

    until: float
    account: VerifiedToken | None
    reason: str = ""
    in_outage_until: float = 0.0


class TokenReviewVerifier:
    """A `peerd.identity.tokens.TokenVerifier` that asks the API server to review each token.

    A token must be meant for one of *audiences*.

    If the API server does not answer, the token is refused. This result is not cached, to allow a retry.
    The exception is a token that was accepted before, if *is_ztunnel* was true for it then and still is.
    """

    def __init__(
        self,
        transport: ApiTransport,
        audiences: Sequence[str],
        clock: Clock,
        is_ztunnel: Callable[[VerifiedToken], bool] = lambda _account: False,
    ) -> None:
        self._transport = transport
        self._audiences = tuple(audiences)
        self._clock = clock
        self._is_ztunnel = is_ztunnel
        # Separate caches, so that bad tokens cannot evict good ones, and a tenant's not those of ztunnels.
        self._ztunnels: OrderedDict[bytes, _Kept] = OrderedDict()
        self._good: OrderedDict[bytes, _Kept] = OrderedDict()
        self._bad: OrderedDict[bytes, _Kept] = OrderedDict()
        self._asking: dict[bytes, asyncio.Future[_Kept]] = {}
        self._turns = FairQueue(limits.TOKEN_REVIEWS_AT_ONCE.value)

    async def verify(self, token: str) -> VerifiedToken:
        check_size(token)
        digest = sha256(token.encode()).digest()  # the token itself is not stored
        kept = self._ztunnels.get(digest) or self._good.get(digest) or self._bad.get(digest)
        if kept is None or self._clock.monotonic() >= kept.until:
            kept = await self._review(digest, token)
        if kept.account is None:
            raise TokenRefusedError(kept.reason)
        return kept.account

    async def _review(self, digest: bytes, token: str) -> _Kept:
        """Review *token*. Concurrent callers with the same token share one review."""
        asking = self._asking.get(digest)
        if asking is None:
            asking = asyncio.ensure_future(self._ask(token))
            self._asking[digest] = asking
            asking.add_done_callback(lambda done: self._answered(digest, done))
        if self._for_outage(digest):
            await asyncio.wait([asking], timeout=OUTAGE_WAIT_SECONDS)
            if (not asking.done() or asking.exception()) and (earlier := self._for_outage(digest)):
                return earlier
        return await asyncio.shield(asking)

    def _for_outage(self, digest: bytes) -> _Kept | None:
        kept = self._ztunnels.get(digest)
        if kept is None or kept.account is None or self._clock.monotonic() >= kept.in_outage_until:
            return None
        return kept if self._is_ztunnel(kept.account) else None

    def _answered(self, digest: bytes, done: asyncio.Future[_Kept]) -> None:
        del self._asking[digest]
        if done.cancelled() or done.exception() is not None:
            return
        answer = done.result()
        for table in (self._ztunnels, self._good, self._bad):
            table.pop(digest, None)
        if answer.account is None:
            table = self._bad
        else:
            table = self._ztunnels if self._is_ztunnel(answer.account) else self._good
        table[digest] = answer
        if len(table) > limits.TOKEN_REVIEWS_KEPT.value:
            limits.hit(limits.TOKEN_REVIEWS_KEPT)
            table.popitem(last=False)

    async def _ask(self, token: str) -> _Kept:
        if self._turns.taken:
            limits.hit(limits.TOKEN_REVIEWS_AT_ONCE)
        review = {
            "apiVersion": "authentication.k8s.io/v1",
            "kind": "TokenReview",
            "spec": {"token": token, "audiences": self._audiences},
        }
        # A token waits in memory even after its caller has left.
        places = limits.TOKEN_REVIEWS_WAITING.value * _USUAL_BYTES // max(_USUAL_BYTES, len(token))
        try:
            async with self._turns.take(SHOWN_BY.get(), places):
                response = await self._transport.request(
                    "POST", _PATH, body=msgspec.json.encode(review), timeout=_SECONDS
                )
            status = _read(response)
        except QueueFullError:
            limits.hit(limits.TOKEN_REVIEWS_WAITING)
            raise TokenRefusedError(f"{places} tokens are already waiting for their review") from None
        except (ApiError, ApiUnreachableError, msgspec.DecodeError) as error:
            raise TokenRefusedError(f"the token could not be reviewed: {error}") from error
        now = self._clock.monotonic()
        try:
            account = read_status(status, self._audiences)
        except TokenRefusedError as refused:
            return _Kept(now + BAD_SECONDS, None, str(refused))
        left = _left(token, self._clock.time())
        return _Kept(now + min(GOOD_SECONDS, left), account, in_outage_until=now + min(OUTAGE_SECONDS, left))


def _read(response: Response) -> _Status:
    if not 200 <= response.status < 300:
        raise ApiError("review a token", response)
    return msgspec.json.decode(response.body, type=_Review).status


def _left(token: str, now: float) -> float:
    """Return the seconds until an accepted token expires, or infinity if it has no expiry time."""
    try:
        _, claims, _ = token.split(".")
        return msgspec.json.decode(base64url_decode(claims), type=_Claims).exp - now
    except ValueError, msgspec.DecodeError, RecursionError:
        return float("inf")


def read_status(status: _Status, audiences: Sequence[str]) -> VerifiedToken:
    """Return the account in the status of a TokenReview (wire-contract §5.3). Raises TokenRefusedError."""
    if not status.authenticated:
        raise TokenRefusedError(f"the API server refuses the token: {status.error or 'no reason given'}")
    if not set(status.audiences) & set(audiences):
        # An API server that does not support audiences returns an empty list. Refuse the token in that case
        # too, because it may be meant for another service.
        raise TokenRefusedError(
            f"the token is meant for {', '.join(status.audiences) or 'nobody in particular'},"
            f" expected {' or '.join(sorted(audiences))}"
        )
    user = status.user
    account = account_of(user.username)
    if account is None or _GROUP not in user.groups:
        raise TokenRefusedError(f"the token's user {user.username!r} is not a service account")
    return VerifiedToken(*account, _extra(user, "pod-name"), _extra(user, "pod-uid"))


def _extra(user: _User, name: str) -> str:
    values = user.extra.get(f"authentication.kubernetes.io/{name}", ())
    return values[0] if values else ""
