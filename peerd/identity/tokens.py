"""Service account tokens: their claims, and the classes that verify them (wire-contract §5.3)."""

from collections import OrderedDict
from collections.abc import Mapping
from contextvars import ContextVar
from hashlib import sha256
from pathlib import Path
from typing import Annotated, Any, Protocol

import msgspec

from peerd import limits
from peerd.files import read_file
from peerd.identity import jwt
from peerd.identity.jwt import JwtError, Keys
from peerd.limits import CA_FILE_BYTES
from peerd.model.clock import Clock
from peerd.model.identity import Caller, CallerKind, SpiffeId
from peerd.model.record import Record

_SUBJECT = "system:serviceaccount:"

# The issuer's clock may differ from peerd's. So a token is accepted shortly before it becomes valid, but
# never after it expires.
_EARLY_SECONDS = 60
# Larger numbers are not real times, and may cause an overflow.
_Moment = Annotated[float, msgspec.Meta(gt=-1e15, lt=1e15)]


class _Named(Record, frozen=True):
    name: str = ""
    uid: str = ""


class _Bound(Record, frozen=True):
    namespace: str = ""
    serviceaccount: _Named = _Named()
    pod: _Named | None = None


class _Claims(Record, frozen=True):
    iss: str | None = None
    aud: str | tuple[str, ...] = ()
    sub: str = ""
    exp: _Moment | None = None
    nbf: _Moment | None = None
    bound: _Bound | None = msgspec.field(name="kubernetes.io", default=None)


SHOWN_BY: ContextVar[str] = ContextVar("shown_by", default="")
"""The host that sent the token that is being verified. Each host has its own queue for TokenReviews."""


class TokenRefusedError(Exception):
    """A token was not accepted as proof of an account. The message is for our log, not for the caller."""


def check_size(token: str) -> None:
    if len(token) > limits.TOKEN_BYTES.value:
        limits.hit(limits.TOKEN_BYTES)
        raise TokenRefusedError(f"the token is larger than {limits.TOKEN_BYTES.value} bytes")


def account_of(user: str) -> tuple[str, str] | None:
    """Return the namespace and name of *user*, or None if *user* is not a service account."""
    namespace, _, account = user.removeprefix(_SUBJECT).partition(":")
    return (namespace, account) if user.startswith(_SUBJECT) and namespace and account else None


class VerifiedToken(Record, frozen=True):
    """The account of a verified token. The Pod fields are empty unless the token is bound to a Pod."""

    namespace: str
    service_account: str
    pod_name: str = ""
    pod_uid: str = ""

    def caller(self, trust_domain: str) -> Caller:
        identity = SpiffeId(trust_domain, self.namespace, self.service_account)
        return Caller(CallerKind.WORKLOAD, identity, self.pod_name, self.pod_uid)


class TokenVerifier(Protocol):
    """Verifies tokens, either with a key set (`JwksVerifier`) or by a TokenReview at the API server."""

    async def verify(self, token: str) -> VerifiedToken:
        """Verify *token*, and return its account. Raises TokenRefusedError with the reason."""


class JwksVerifier:
    """Verifies tokens with the keys in a JWKS file, which is read again when it changes.

    One of the keys must have signed the token. The token must be meant for one of *audiences*, be valid now,
    and name an account. If *issuer* is not empty, the token must also come from that issuer.

    Raises TokenRefusedError: the file has no usable keys when the verifier is created.
    """

    def __init__(self, path: Path, audiences: tuple[str, ...], clock: Clock, issuer: str = "") -> None:
        self._path = path
        self._audiences = frozenset(audiences)
        self._issuer = issuer
        self._clock = clock
        self._state: tuple[int, int] | None = None
        self._keys: Keys = {}
        # The account and expiry time of each accepted token, keyed by the token's digest. They are cached
        # because a ztunnel sends the same token repeatedly.
        self._good: OrderedDict[bytes, tuple[VerifiedToken, float]] = OrderedDict()
        self._refresh()
        if not self._keys:
            raise TokenRefusedError(self.problem)

    problem = ""
    """Why the file is unusable, or an empty string. While it is unusable, the last good keys stay in use."""

    async def verify(self, token: str) -> VerifiedToken:
        check_size(token)
        self._refresh()
        now, digest = self._clock.time(), sha256(token.encode()).digest()
        known = self._good.get(digest)
        if known is not None and now < known[1]:
            return known[0]
        try:
            claims = jwt.verify(token, self._keys)
        except JwtError as error:
            raise TokenRefusedError(f"the token {error}") from error
        account = read_claims(claims, self._audiences, self._issuer, now)
        self._good[digest] = account, float(claims["exp"])
        if len(self._good) > limits.TOKEN_REVIEWS_KEPT.value:
            limits.hit(limits.TOKEN_REVIEWS_KEPT)
            self._good.popitem(last=False)
        return account

    def _refresh(self) -> None:
        try:
            status = self._path.stat()
            state = (status.st_mtime_ns, status.st_size)
            if state == self._state:
                return
            self._keys = jwt.read_jwks(read_file(self._path, CA_FILE_BYTES))
            self._good.clear()
        except OSError as error:
            self.problem = f"{self._path}: cannot be read: {error.strerror}"
        except JwtError as error:
            self.problem = f"{self._path}: {error}"
        else:
            self._state, self.problem = state, ""


def read_claims(
    claims: Mapping[str, Any], audiences: frozenset[str], issuer: str, now: float
) -> VerifiedToken:
    """Check the claims of a token whose signature is good. *now* is in Unix seconds.

    Raises TokenRefusedError if the issuer, the audience or the validity period is wrong. It is also raised if
    the claims do not name exactly one account.
    """
    try:
        given = msgspec.convert(claims, _Claims)
    except msgspec.ValidationError as error:
        raise TokenRefusedError(f"the token's claims cannot be used: {error}") from error
    if issuer and given.iss != issuer:
        raise TokenRefusedError(f"the token was issued by {given.iss!r}, expected {issuer!r}")
    meant = {given.aud} if isinstance(given.aud, str) else set(given.aud)
    if not meant & audiences:
        raise TokenRefusedError(
            f"the token is meant for {', '.join(sorted(meant)) or 'nobody'},"
            f" expected {' or '.join(sorted(audiences))}"
        )
    if given.exp is None:
        raise TokenRefusedError("the token never expires; use a bound token, which has an expiry time")
    if now >= given.exp:
        raise TokenRefusedError(f"the token expired {now - given.exp:.0f} s ago")
    if given.nbf is not None and now + _EARLY_SECONDS < given.nbf:
        wait = given.nbf - now
        raise TokenRefusedError(f"the token is not valid for another {wait:.0f} s; check the clocks")
    return _account(given)


def _account(claims: _Claims) -> VerifiedToken:
    account = account_of(claims.sub)
    if account is None:
        raise TokenRefusedError(f"the token's subject {claims.sub!r} is not a service account")
    bound = claims.bound
    if bound is None or bound == _Bound():
        return VerifiedToken(*account)
    if (bound.namespace, bound.serviceaccount.name) != account:
        raise TokenRefusedError(
            f"the token's subject {claims.sub!r} contradicts its bound account"
            f" {bound.namespace}/{bound.serviceaccount.name}"
        )
    pod = bound.pod or _Named()
    return VerifiedToken(*account, pod.name, pod.uid)
