"""Sends Kubernetes Events about local objects. Each change is reported once, at a limited rate.

The name of an Event is made from its content. So a repeated report only increases the count of the existing
Event, even if another process created that Event. Events are best effort: peerd retries a failed write a few
times, and no other work waits for the write.
"""

import asyncio
import random
from collections import Counter, deque
from hashlib import sha256
from typing import Any, NamedTuple

import msgspec
import structlog

from peerd.kube.base import CONFLICT, TOO_MANY_REQUESTS, ApiError, ApiUnreachableError
from peerd.kube.client import KubeClient
from peerd.kube.lease import Permit, while_held
from peerd.kube.notices import NoticeKind, Transition
from peerd.kube.rate_limits import ObjectLimits, keep_working
from peerd.kube.resources import EVENT, SERVICE, Resource
from peerd.limits import EVENTS, EVENTS_PER_OBJECT, EVENTS_WAITING, hit
from peerd.model.clock import Clock
from peerd.model.generated import FIELD_MANAGER
from peerd.model.printable import rfc3339
from peerd.model.record import Record
from peerd.model.retry import TokenBucket, retry_wait
from peerd.status.conditions import shorten

log = structlog.get_logger("peerd.events")

NORMAL, WARNING = "Normal", "Warning"
# After a burst of EVENTS_PER_OBJECT Events, an object gets at most one Event per interval of this length.
_OBJECT_SECONDS = 60.0
_REPEAT_SECONDS = 600.0  # the same Event is not sent again within this time
_ATTEMPTS = 5
_ATTEMPT_SECONDS = 10.0  # time limit of one attempt, because Events are sent one after another
_REMEMBERED = 10_000  # how many sent Events are remembered


class InvolvedObject(Record, frozen=True):
    """The object that an Event is about. If `uid` is empty, peerd looks up the uid before sending.

    With `may_be_absent`, the Event is sent even if the object does not exist, because the Event explains why
    the object is missing.
    """

    resource: Resource
    namespace: str
    name: str
    uid: str = ""
    may_be_absent: bool = False

    @property
    def event_namespace(self) -> str:
        return self.namespace or "default"


class Event(Record, frozen=True):
    """`type` is `Normal` or `Warning`. `reason` is one CamelCase word. `time` is in wall-clock seconds."""

    involved: InvolvedObject
    type: str
    reason: str
    message: str
    time: float

    @property
    def name(self) -> str:
        """The name includes a hash of the content, so equal Events get the same name."""
        involved = self.involved
        content = "\0".join((involved.resource.kind, involved.uid, self.type, self.reason, self.message))
        return f"{involved.name[:200]}.{sha256(content.encode()).hexdigest()[:16]}"


class Events:
    """Queues and sends Events. Call `run` in a task, and `record` at any time from the same loop.

    A replica without the *permit* records no Events, because another replica records them.
    """

    def __init__(self, client: KubeClient, *, clock: Clock, source: random.Random, permit: Permit) -> None:
        self._client = client
        self._clock = clock
        self._random = source
        self._permit = permit
        self._queue: deque[tuple[Event, int]] = deque()  # each Event with its number of failed attempts
        self._limit = TokenBucket(EVENTS.value, 10 * EVENTS.value, clock.monotonic())
        self._object_limits: ObjectLimits[tuple[str, str, str]] = ObjectLimits(
            1 / _OBJECT_SECONDS, EVENTS_PER_OBJECT.value
        )
        self._recorded: dict[tuple[InvolvedObject, str, str, str], float] = {}  # with the monotonic time
        self._paused_until = 0.0
        self._wake = asyncio.Event()
        self.counts: Counter[str] = Counter()
        """Events by outcome: `written`, `repeated` (not sent again), `dropped`."""

    def record(self, involved: InvolvedObject, type_: str, reason: str, message: str) -> None:
        """Queue an Event, unless it was sent recently or its object has too many Events."""
        if self._permit.remaining() <= 0:
            return
        now = self._clock.monotonic()
        message = shorten(message)
        key = involved, type_, reason, message
        previous = self._recorded.get(key)
        if previous is not None and now - previous < _REPEAT_SECONDS:
            self.counts["repeated"] += 1
            return
        if type_ == NORMAL and involved.resource is SERVICE and self._limit.wait(now, len(self._queue) + 1):
            hit(EVENTS)  # the Service's status says the same, and warnings must not wait behind these
            self.counts["dropped"] += 1
            return
        object_key = involved.resource.kind, involved.namespace, involved.name
        if self._object_limits.wait(object_key, now) > 0:
            hit(EVENTS_PER_OBJECT)
            self.counts["dropped"] += 1
            return
        self._object_limits.take(object_key, now)
        if len(self._recorded) >= _REMEMBERED:
            self._recorded.clear()
        self._recorded[key] = now
        if len(self._queue) >= EVENTS_WAITING.value:
            hit(EVENTS_WAITING)
            self.counts["dropped"] += 1
            self._queue.popleft()
        self._queue.append((Event(involved, type_, reason, message, self._clock.time()), 0))
        self._wake.set()

    async def run(self) -> None:
        await keep_working(self.work, self._wake)

    async def work(self) -> float | None:
        """Send Events within the rate limit. Return the seconds to wait, or None if the queue is empty."""
        while self._queue:
            if self._permit.remaining() <= 0:
                self._queue.clear()  # the replica that holds the Lease sends its own Events
                return None
            now = self._clock.monotonic()
            limited = self._limit.wait(now)
            wait = max(self._paused_until - now, limited)
            if wait > 0:
                if limited == wait:
                    hit(EVENTS)
                return wait
            self._limit.take(now)
            event, failures = self._queue.popleft()
            await self._send(event, failures)
        return None

    async def _send(self, event: Event, failures: int) -> None:
        try:
            async with while_held(self._permit, _ATTEMPT_SECONDS):
                event_with_uid = await self._add_uid(event)
                if event_with_uid is not None:
                    await self._create(event_with_uid)
        except (TimeoutError, ApiUnreachableError) as error:
            self._retry(event, failures, str(error) or "no answer", 0.0)
        except ApiError as error:
            if error.status in {TOO_MANY_REQUESTS, 500, 502, 503, 504}:
                self._retry(event, failures, str(error), error.retry_after)
            else:
                self.counts["dropped"] += 1
                log.warning("event_refused", about=event.involved.name, reason=str(error))
        else:
            self.counts["dropped" if event_with_uid is None else "written"] += 1

    def _retry(self, event: Event, failures: int, reason: str, at_least: float) -> None:
        if failures + 1 >= _ATTEMPTS:
            self.counts["dropped"] += 1
            log.warning("event_not_written", about=event.involved.name, reason=reason)
            return
        self._paused_until = self._clock.monotonic() + max(at_least, retry_wait(failures, self._random))
        self._queue.appendleft((event, failures + 1))

    async def _add_uid(self, event: Event) -> Event | None:
        """Return the Event with its object's uid, which `kubectl describe` needs.

        Return None if the object does not exist, unless `may_be_absent` is set.
        """
        involved = event.involved
        if involved.uid:
            return event
        fields = f"metadata.name={involved.name}"
        trees = await self._client.list(involved.resource, involved.namespace, fields=fields)
        if not trees:
            return event if involved.may_be_absent else None
        uid = (trees[0].get("metadata") or {}).get("uid", "")
        return msgspec.structs.replace(event, involved=msgspec.structs.replace(involved, uid=uid))

    async def _create(self, event: Event) -> None:
        try:
            await self._client.create(EVENT, self._manifest(event), manager=FIELD_MANAGER)
        except ApiError as error:
            if error.status != CONFLICT:
                raise
            await self._raise_count(event)

    async def _raise_count(self, event: Event) -> None:
        """Increase the count of an existing Event. API servers keep Events for an hour."""
        namespace = event.involved.event_namespace
        tree = await self._client.get(EVENT, namespace, event.name)
        count = 1 if tree is None else int(tree.get("count") or 1)
        patch = {"count": count + 1, "lastTimestamp": rfc3339(event.time)}
        await self._client.merge(EVENT, namespace, event.name, patch, manager=FIELD_MANAGER)

    def _manifest(self, event: Event) -> dict[str, Any]:
        involved, time = event.involved, rfc3339(event.time)
        reference = {
            "apiVersion": involved.resource.api_version,
            "kind": involved.resource.kind,
            "namespace": involved.namespace,
            "name": involved.name,
            "uid": involved.uid,
        }
        return {
            "metadata": {"namespace": involved.event_namespace, "name": event.name},
            "involvedObject": {key: value for key, value in reference.items() if value},
            "type": event.type,
            "reason": event.reason,
            "message": event.message,
            "count": 1,
            "firstTimestamp": time,
            "lastTimestamp": time,
            "source": {"component": "peerd"},
            "reportingComponent": "peerd",
            "reportingInstance": "",
        }


class EventReason(NamedTuple):
    """The `type` and `reason` of the Event for a changed condition.

    If `previous` is set, the Event is sent only if the condition had that status before the change.
    """

    type: str
    reason: str
    previous: str = ""


TRANSITION_REASONS: dict[tuple[str, str], EventReason] = {
    ("gloo.solo.io/PeerConnected", "Connected"): EventReason(NORMAL, "PeerConnected"),
    ("gloo.solo.io/PeerConnected", "Connecting"): EventReason(WARNING, "PeerLost", "True"),
    ("gloo.solo.io/PeerConnected", "Unreachable"): EventReason(WARNING, "PeerUnreachable"),
    ("gloo.solo.io/PeerConnected", "Stale"): EventReason(WARNING, "PeerStale"),
    ("gloo.solo.io/PeerConnected", "Expired"): EventReason(WARNING, "PeerExpired"),
    ("gloo.solo.io/PeerConnected", "Refused"): EventReason(WARNING, "PeerRefused"),
    ("gloo.solo.io/PeeringSucceeded", "Synced"): EventReason(NORMAL, "PeerSynced"),
    ("gloo.solo.io/PeerDataPlaneProgrammed", "Reached"): EventReason(NORMAL, "PeerGatewayReached"),
    ("gloo.solo.io/PeerDataPlaneProgrammed", "Unreachable"): EventReason(WARNING, "PeerGatewayUnreachable"),
    ("gloo.solo.io/PeerDataPlaneProgrammed", "GatewayNeeded"): EventReason(WARNING, "PeerGatewayUnreachable"),
    ("gloo.solo.io/PeerDataPlaneProgrammed", "Lossy"): EventReason(WARNING, "PeerPathIsLossy"),
    ("Accepted", "Self"): EventReason(NORMAL, "PeerIsSelf"),
    ("Accepted", "Invalid"): EventReason(WARNING, "GatewayInvalid"),
    ("Programmed", "AddressNotAssigned"): EventReason(WARNING, "GatewayWithoutAddress"),
    ("peering.peerd.io/Problem", "NotServed"): EventReason(WARNING, "NotServed"),
    ("peering.peerd.io/Problem", "NotAsMeant"): EventReason(WARNING, "NotAsMeant"),
    ("peering.peerd.io/Federated", "Exported"): EventReason(NORMAL, "Federated"),
    ("peering.peerd.io/Federated", "OnlyHere"): EventReason(NORMAL, "OnlyHere", "True"),
    ("peering.peerd.io/Federated", "NotExported"): EventReason(NORMAL, "NotExported", "True"),
    ("peering.peerd.io/Reachable", "OutsideMesh"): EventReason(WARNING, "PodsOutsideMesh"),
    ("peering.peerd.io/Reachable", "Sidecars"): EventReason(WARNING, "PodsOutsideMesh"),
    ("peering.peerd.io/Reachable", "OtherNetwork"): EventReason(WARNING, "PodsOutsideMesh"),
    ("peering.peerd.io/Reachable", "Waypoint"): EventReason(WARNING, "WaypointUnusable"),
    ("peering.peerd.io/Reachable", "NoTargetPort"): EventReason(WARNING, "NoTargetPort"),
    ("peering.peerd.io/Reachable", "NotReady"): EventReason(WARNING, "PodsNotReady"),
    ("peering.peerd.io/Reachable", "PeersLeftOut"): EventReason(WARNING, "NoEndpoints"),
    ("peering.peerd.io/Reachable", "NoEndpoints"): EventReason(WARNING, "NoEndpoints"),
    ("peering.peerd.io/Reachable", "OnlyElsewhere"): EventReason(NORMAL, "OnlyElsewhere"),
    ("peering.peerd.io/Reachable", "Policy"): EventReason(WARNING, "CallersRefused"),
    ("peering.peerd.io/Reachable", "NetworkPolicy"): EventReason(WARNING, "CallersRefused"),
    ("peering.peerd.io/Reachable", "BridgePolicy"): EventReason(WARNING, "CallersRefused"),
    ("peering.peerd.io/Reachable", "BridgeEnvoy"): EventReason(WARNING, "CallersRefused"),
    ("peering.peerd.io/Reachable", "Bridged"): EventReason(NORMAL, "Bridged"),
    ("peering.peerd.io/Reachable", "InMesh"): EventReason(NORMAL, "PodsInMesh", "False"),
    ("peering.peerd.io/Routed", "Moved"): EventReason(WARNING, "CallsMoved"),
    ("peering.peerd.io/Routed", "NoWay"): EventReason(WARNING, "CallsFail"),
    ("peering.peerd.io/Routed", "NoEndpoints"): EventReason(WARNING, "NoEndpoints"),
    ("peering.peerd.io/Takeover", "Refused"): EventReason(WARNING, "TakeoverRefused"),
    ("Conflict", "PortConflict"): EventReason(WARNING, "PortConflict"),
    ("Conflict", "TrafficDistributionConflict"): EventReason(WARNING, "TrafficDistributionConflict"),
    ("Conflict", "LabelsConflict"): EventReason(WARNING, "LabelsConflict"),
    ("Conflict", "NoConflicts"): EventReason(NORMAL, "ConflictResolved", "True"),
}

NOTICE_REASONS = {
    NoticeKind.REVERTED: "GeneratedObjectReverted",
    NoticeKind.TAKEN: "GeneratedNameTaken",
    NoticeKind.REFUSED: "WriteRefused",
}


def reason_of(transition: Transition) -> EventReason | None:
    """Return None if the changed condition needs no Event."""
    reason = TRANSITION_REASONS.get((transition.after["type"], transition.after["reason"]))
    previous = "" if transition.before is None else transition.before["status"]
    return reason if reason is not None and reason.previous in {"", previous} else None
