"""The registry of open streams, for debug pages, metrics and `istioctl proxy-status`."""

import itertools
from bisect import bisect_left
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from itertools import accumulate

from peerd.model.address import parse_ip
from peerd.model.identity import Caller, CallerKind
from peerd.model.record import Record
from peerd.transport.base import StatusCode, StreamClosed
from peerd.xds.core.messages import Node
from peerd.xds.core.replies import TypeView


class HistogramView(Record, frozen=True):
    """A snapshot of a histogram. Each item of `buckets` is an upper bound with its cumulative count."""

    buckets: tuple[tuple[float, int], ...] = ()
    count: int = 0
    sum: float = 0.0


class Histogram:
    """Counts values in buckets with ascending upper *bounds*."""

    def __init__(self, bounds: tuple[float, ...]) -> None:
        self._bounds = bounds
        self._counts = [0] * (len(bounds) + 1)
        self.sum = 0.0

    @property
    def count(self) -> int:
        return sum(self._counts)

    def observe(self, value: float) -> None:
        self._counts[bisect_left(self._bounds, value)] += 1
        self.sum += value

    def view(self) -> HistogramView:
        totals = list(accumulate(self._counts))
        return HistogramView(tuple(zip(self._bounds, totals, strict=False)), totals[-1], self.sum)


@dataclass(slots=True, eq=False)
class Connection:
    """One open stream. `views` returns the present state of its subscriptions."""

    id: str
    caller: Caller
    remote: str
    connected_at: float
    views: Callable[[], tuple[TypeView, ...]]
    node: Node = field(default_factory=Node)
    asked: tuple[str, ...] = ()  # types that the client requested and is allowed to get

    @property
    def proxy(self) -> str:
        """`<pod>.<namespace>` from the node id, or the whole id if it does not have four parts."""
        parts = self.node.id.split("~")
        return parts[2] if len(parts) == 4 else self.node.id


# These are istiod's bucket bounds. Smaller bounds are added because peerd's merge window lasts only 10 ms.
_CONVERGENCE = (0.01, 0.025, 0.05, 0.1, 0.5, 1.0, 3.0, 5.0, 10.0, 20.0, 30.0)
_PUSH_TIME = (0.001, 0.01, 0.1, 0.5, 1.0, 3.0, 5.0, 10.0, 20.0, 30.0)
_PUSH_SIZE = (1e3, 1e4, 1e5, 1e6, 4e6, 1e7, 4e7, 2e8)  # the default limit of gRPC clients is 4 MB


class ConnectionRegistry:
    """Holds the open streams, and counts events since the process started.

    `rejects` counts NACKs by type URL. `refused` and `ended` count streams by the name of their gRPC status.
    """

    def __init__(self) -> None:
        self._open: dict[str, Connection] = {}
        self._numbers = itertools.count(1)
        self.rejects: Counter[str] = Counter()
        self.refused: Counter[str] = Counter()
        self.ended: Counter[str] = Counter()
        self._pushed: dict[str, tuple[Histogram, Histogram]] = {}  # type URL -> (sizes, times)
        self.convergence = Histogram(_CONVERGENCE)
        """Time from the first change of a merge window until that change was sent on a stream."""

    def __iter__(self) -> Iterator[Connection]:
        return iter(list(self._open.values()))

    def __len__(self) -> int:
        return len(self._open)

    def add(
        self, caller: Caller, remote: str, connected_at: float, views: Callable[[], tuple[TypeView, ...]]
    ) -> Connection:
        connection = Connection(str(next(self._numbers)), caller, remote, connected_at, views)
        self._open[connection.id] = connection
        return connection

    def awaits_ack(self, kind: CallerKind) -> bool:
        """Return whether a client of this *kind* has not yet answered its last response of some type."""
        theirs = (each for each in self._open.values() if each.caller.kind is kind)
        return any(view.status == "STALE" for each in theirs for view in each.views())

    def count_push(self, type_url: str, size: int, seconds: float) -> None:
        counted = self._pushed.get(type_url)
        if counted is None:
            counted = self._pushed[type_url] = Histogram(_PUSH_SIZE), Histogram(_PUSH_TIME)
        sizes, times = counted
        sizes.observe(size)
        times.observe(seconds)

    @property
    def pushes(self) -> Counter[str]:
        return Counter({url: sizes.count for url, (sizes, _) in self._pushed.items()})

    @property
    def push_sizes(self) -> dict[str, HistogramView]:
        return {url: sizes.view() for url, (sizes, _) in self._pushed.items()}

    @property
    def push_times(self) -> dict[str, HistogramView]:
        """How long it took to write responses, in seconds, by type URL."""
        return {url: times.view() for url, (_, times) in self._pushed.items()}

    def remove(self, connection: Connection) -> None:
        self._open.pop(connection.id, None)


_KINDS = ("ztunnel", "sidecar", "router", "waypoint", "agentgateway")


def check_node(node: Node | None, caller: Caller) -> None:
    """Raise StreamClosed if the node is missing, is malformed, or does not match the caller's identity."""
    if node is None or not node.id:
        raise StreamClosed(StatusCode.INVALID_ARGUMENT, "the first request must carry a node with an id")
    parts = node.id.split("~")
    if len(parts) != 4 or parts[0] not in _KINDS:
        raise StreamClosed(
            StatusCode.INVALID_ARGUMENT,
            f"node id {node.id[:200]!r} is not <kind>~<ip>~<pod>.<namespace>~<domain>"
            f" with a kind of {', '.join(_KINDS)}",
        )
    if not any(map(parse_ip, (parts[1], *node.text("INSTANCE_IPS").split(",")))):
        raise StreamClosed(StatusCode.INVALID_ARGUMENT, f"node id {node.id[:200]!r} names no IP address")
    check_node_identity(caller, node.id, node.text("NAMESPACE"), node.text("SERVICE_ACCOUNT"))


def check_node_identity(caller: Caller, node_id: str, namespace: str, service_account: str) -> None:
    """Compare a node with its caller's identity.

    *namespace* and *service_account* come from NAMESPACE and SERVICE_ACCOUNT in the node's metadata, and may
    be empty. Without NAMESPACE, the namespace is the first DNS label in the last part of *node_id*. Callers
    on loopback have no identity, so they are not checked.

    Raises:
        StreamClosed: PERMISSION_DENIED if the node does not match the identity.
    """
    if caller.kind is CallerKind.LOOPBACK:
        return
    wanted = namespace or node_id.rpartition("~")[2].partition(".")[0]
    identity = caller.identity
    if (
        identity is None
        or (wanted and identity.namespace != wanted)
        or (service_account and identity.service_account != service_account)
    ):
        raise StreamClosed(
            StatusCode.PERMISSION_DENIED,
            f"authorization failed: no identities ([{identity or ''}]) matched {wanted}/{service_account}",
        )
