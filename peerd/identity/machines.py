"""Recognise machines outside Kubernetes, and renew their tokens (docs/optional/machines.md)."""

from collections import Counter
from collections.abc import Callable, Iterable, Sequence

import structlog

from peerd.identity.authentication import Authenticate, allowance_of
from peerd.identity.fair_queue import FairQueue, QueueFullError
from peerd.kube.base import FORBIDDEN, ApiError, ApiTransport, ApiUnreachableError
from peerd.kube.client import KubeClient, request_token
from peerd.limits import MACHINE_TOKENS_WAITING, hit
from peerd.model.changes import Change, ObjectChange
from peerd.model.identity import Caller, CallerKind
from peerd.model.keys import MACHINES
from peerd.model.kube.istio import WorkloadEntry
from peerd.model.kube.meta import ObjectKey
from peerd.transport.base import StatusCode, Stream, StreamClosed

log = structlog.get_logger(__name__)

TOKEN_SECONDS = 24 * 3600
"""How long a machine's token is valid. The machine renews the token every hour."""

_AT_ONCE = 8


class Machines:
    """The service accounts of machines. Pass `apply` the same object changes that derivation receives.

    A WorkloadEntry names a machine's account. The entry counts only if its Namespace has the label
    `peerd.io/machines=true`. Without this rule, anyone who may write into a namespace could read the
    addresses of the whole mesh.
    """

    def __init__(self) -> None:
        self._namespaces: set[str] = set()
        self._entries: dict[ObjectKey, str] = {}  # the account of each WorkloadEntry
        self._accounts: Counter[tuple[str, str]] = Counter()

    def apply(self, changes: Iterable[Change]) -> None:
        for change in changes:
            if not isinstance(change, ObjectChange):
                continue
            if change.kind == "Namespace":
                namespace = change.object
                allowed = namespace is not None and MACHINES.read(namespace.metadata)
                (self._namespaces.add if allowed else self._namespaces.discard)(change.key.name)
            elif change.kind == "WorkloadEntry":
                entry = change.object
                self._put(change.key, entry.spec.service_account if isinstance(entry, WorkloadEntry) else "")

    def has(self, caller: Caller) -> bool:
        """Return whether the caller is a machine. A caller whose token is bound to a Pod is not a machine."""
        identity = caller.identity
        return (
            caller.kind is CallerKind.WORKLOAD
            and identity is not None
            and not caller.pod_name
            and identity.namespace in self._namespaces
            and (identity.namespace, identity.service_account) in self._accounts
        )

    def _put(self, key: ObjectKey, account: str) -> None:
        old = self._entries.pop(key, "")
        if old:
            self._accounts[key.namespace, old] -= 1
            if not self._accounts[key.namespace, old]:
                del self._accounts[key.namespace, old]
        if account:
            self._entries[key] = account
            self._accounts[key.namespace, account] += 1


class MachineTokens:
    """Gives a machine a new token for its own account, if its present token is still valid.

    The API server issues the token. `peerd machine add` gives peerd the right to request tokens for the
    machine's account.

    Args:
        transport: the API server; None if peerd runs without an API server.
        audiences: the token audiences that peerd accepts.
    """

    def __init__(
        self,
        authenticate: Authenticate,
        is_machine: Callable[[Caller], bool],
        transport: ApiTransport | None,
        audiences: Sequence[str],
    ) -> None:
        self._authenticate = authenticate
        self._is_machine = is_machine
        self._client = None if transport is None else KubeClient(transport)
        self._audiences = audiences[:1]
        self._turns = FairQueue(_AT_ONCE)

    async def handle(self, stream: Stream) -> None:
        """Handle RENEW_TOKEN_METHOD: the request is empty, and the answer is the token as text."""
        caller = await self._authenticate(stream)
        identity = caller.identity
        if identity is None or not self._is_machine(caller):
            text = f"{identity} is not a machine: no WorkloadEntry names its account (`peerd machine list`)"
            raise StreamClosed(StatusCode.PERMISSION_DENIED, text)
        stream.admit(allowance_of(caller, trusted=True))
        if self._client is None:
            text = "peerd has no API server that could issue a token; use `peerd certs token`"
            raise StreamClosed(StatusCode.FAILED_PRECONDITION, text)
        try:
            async with self._turns.take(str(identity), MACHINE_TOKENS_WAITING.value):
                token = await request_token(
                    self._client,
                    identity.namespace,
                    identity.service_account,
                    audiences=self._audiences,
                    seconds=TOKEN_SECONDS,
                )
        except QueueFullError:
            hit(MACHINE_TOKENS_WAITING)
            text = f"{MACHINE_TOKENS_WAITING.value} machines already wait for a token; try again"
            raise StreamClosed(StatusCode.RESOURCE_EXHAUSTED, text) from None
        except (ApiError, ApiUnreachableError) as error:
            log.warning("machine_token_refused", identity=str(identity), reason=str(error))
            text = "the API server did not issue a token; try again"
            if isinstance(error, ApiError) and error.status == FORBIDDEN:
                text = "peerd may not renew this token; run `peerd machine add` for this machine again"
            raise StreamClosed(StatusCode.UNAVAILABLE, text) from None
        await stream.send(token.encode())
