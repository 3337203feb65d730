"""The only writer to the local API server: it keeps objects in the state that other parts of peerd request.

A part requests the state of an object with `ensure`. Watches report the live state with `observe`. The
writer:

- writes only differences, by server-side apply under peerd's field manager; it keeps the fields of other
  managers
- writes only while this replica holds the Lease (`Permit`), so every replica may make the same requests
- deletes an object only on request (`ensure(ref, None)`, `close_if_refused`), and only if peerd generated
  it and its uid is unchanged; `unrequested` lists the generated objects for which there is no request
- reverts and reports edits by others, but does not touch an object that someone else created; what another
  replica wrote is no edit
- retries a failed write and waits longer each time; a slow or failed write delays no other object
- limits writes per second, in total (`KUBE_WRITES`) and for each object (`OBJECT_WRITES`); priorities.py has
  the exceptions for writes that take an endpoint away

See managed_object.py for the states of one object, write_queue.py for the order of writes, and rate_limits.py
for the limits.
"""

import asyncio
import math
import random
from collections import Counter
from collections.abc import Callable, Container, Mapping
from contextlib import suppress
from datetime import UTC, datetime
from typing import Any

from peerd.kube.base import CONFLICT, NOT_FOUND, TOO_MANY_REQUESTS, ApiError, ApiUnreachableError
from peerd.kube.client import KubeClient
from peerd.kube.drift import removal_patch, transitions, with_transition_times
from peerd.kube.lease import AlwaysAllowed, Permit, while_held
from peerd.kube.managed_object import ManagedObject, WriterStep, encode
from peerd.kube.notices import Notice, Notices, Transition
from peerd.kube.objects import LiveObject, ObjectRequests, Ref, live_object
from peerd.kube.priorities import USUAL_PRIORITY, WritePriority
from peerd.kube.rate_limits import ObjectLimits, Overload, keep_working
from peerd.kube.resources import Resource
from peerd.kube.write_queue import WriteQueue
from peerd.limits import KUBE_WRITE_S, KUBE_WRITES, OBJECT_WRITES, hit
from peerd.model.clock import Clock
from peerd.model.retry import TokenBucket, retry_wait
from peerd.transport.tasks import cancel_all, is_set_within

OBJECT_WRITE_SECONDS = 10.0
"""Seconds between two writes of one object, once the object has used up its burst of OBJECT_WRITES writes."""

_FAILURES_BEFORE_CLOSING = 2  # one failure may be an accident, and a deletion loses the object's status
_IMMEDIATE_SECONDS = 0.5  # how long an immediate write waits for the running write of its object
_HANDOVER_SECONDS = 5.0  # how long watches may still report writes of the previous holder of the permit
# Kubernetes takes a status for a deleted Service as a new Service, and refuses that with 422.
_SERVICE_IS_GONE = "is invalid: spec.ports: Required value"


class Writer:
    """Call `run` in a task. All other methods may be called at any time from the same event loop.

    Args:
        clock: monotonic time for rate limits, wall time for the timestamps of conditions.
        source: random numbers for the jitter of retries.
        permit: tells for how long writes are allowed; call `wake` when this replica gets the permit.
        notify: receives notices, at most one per change.
        transitioned: receives changed conditions after they were written.
        owns: returns whether peerd is the only writer of a given condition type. A condition of such a type
            is removed if it is not requested.
        timed_by_reason: the condition types whose `lastTransitionTime` also changes with their reason.
    """

    def __init__(
        self,
        client: KubeClient,
        *,
        clock: Clock,
        source: random.Random,
        permit: Permit | None = None,
        notify: Callable[[Notice], None] = lambda _notice: None,
        transitioned: Callable[[Transition], None] = lambda _transition: None,
        owns: Callable[[str], bool] = lambda _type: False,
        timed_by_reason: Container[str] = (),
    ) -> None:
        self._requests = ObjectRequests(client)
        self._clock = clock
        self._random = source
        self._permit = permit or AlwaysAllowed()
        self._notices = Notices(notify)
        self._transitioned = transitioned
        self._owns, self._timed_by_reason = owns, timed_by_reason
        self._items: dict[Ref, ManagedObject] = {}
        self._alone_from = -math.inf  # changes that are seen earlier may come from another replica
        self._queue = WriteQueue()
        self._running: dict[Ref, asyncio.Timeout] = {}  # the writes that an immediate one may interrupt
        self._refused: dict[Ref, str] = {}
        self._overload = Overload(clock, source)
        self._limit = TokenBucket(KUBE_WRITES.value, 2 * KUBE_WRITES.value, clock.monotonic())
        self._object_limits: ObjectLimits[Ref] = ObjectLimits(1 / OBJECT_WRITE_SECONDS, OBJECT_WRITES.value)

    # -- requested and live state ------------------------------------------------------------------------

    def ensure(
        self,
        ref: Ref,
        manifest: Mapping[str, Any] | None,
        *,
        order: int = 0,
        exact: bool = True,
        priority: WritePriority = USUAL_PRIORITY,
    ) -> None:
        """Request that *ref* matches *manifest*. If *manifest* is None, request that *ref* does not exist.

        *manifest* is an object's JSON, with name, namespace and the fields that peerd owns. A generated
        object also has peerd's label (decision D36). The writer adds `apiVersion`, `kind` and the
        `lastTransitionTime` of conditions. Repeated requests cost nothing. Objects with a lower *order* are
        written first and deleted last. Use *exact* if peerd generates the whole object. The writer then
        removes fields that others add, except in metadata and status. Without *exact*, the API server may add
        defaults. A status is written only after its object exists. For a status, a *manifest* of None removes
        only the fields that peerd wrote. *priority* gives the write its place among those that wait.
        """
        item = self._item(ref)
        encoded = None if manifest is None else encode(manifest)
        if item.priority != priority:
            item.priority = priority
            self._queue.move(item)
        self._follow(item, item.request(encoded, order=order, exact=exact))
        if item.is_immediate and (running := self._running.pop(ref, None)):
            running.reschedule(asyncio.get_running_loop().time() + _IMMEDIATE_SECONDS)

    def close_if_refused(self, ref: Ref, patch: Mapping[str, Any] | None) -> None:
        """Say that a requested object must not stay as it is. None takes that back.

        If the request keeps failing, the writer tries the merge *patch*, and after that a deletion.
        """
        if (item := self._items.get(ref)) is not None:
            item.closing = patch

    def observe(self, ref: Ref, live: LiveObject | None) -> None:
        """Record what a watch reports. Call this in event order. *live* is None if the object is absent."""
        item = self._item(ref)
        self._follow(item, item.observe(live, self._clock.monotonic()))

    def forget(self, ref: Ref) -> None:
        """Take back the request for *ref*: peerd leaves the object as it is until the next `ensure`."""
        if (item := self._items.get(ref)) is not None:
            self._forget(item)

    def unrequested(self) -> list[Ref]:
        """Return the existing generated objects for which `ensure` has not been called yet."""
        refs = (
            ref
            for ref, item in self._items.items()
            if not item.requested and item.live is not None and (ref.subresource or item.live.generated)
        )
        return sorted(refs, key=lambda ref: ref.sort_key)

    def live(self, ref: Ref) -> LiveObject | None:
        """Return the last live state of *ref*. Its `tree` may be empty if the object is as requested."""
        item = self._items.get(ref)
        return None if item is None else item.live

    def problems(self) -> dict[Ref, str]:
        """Return the reason for each refused write, and for each name that is already taken."""
        return self._notices.problems(self._items)

    def refusals(self) -> Mapping[Ref, str]:
        """Return why the last write of each object has failed, unless the API server was busy or away."""
        return self._refused if self._permit.remaining() > 0 else {}

    @property
    def counts(self) -> Counter[tuple[str, str, str]]:
        return self._requests.counts

    @property
    def pending(self) -> int:
        return self._queue.pending

    async def load(self, resource: Resource, *, namespace: str = "") -> list[dict[str, Any]]:
        """Pass all generated objects of *resource* to `observe`, and return them. For kinds without a watch.

        Raises:
            ApiError, ApiUnreachableError: the list failed; nothing was observed.
        """
        trees = await self._requests.list_generated(resource, namespace)
        for tree in trees:
            meta = tree["metadata"]
            self.observe(Ref(resource, meta.get("namespace", ""), meta["name"]), live_object(tree))
        return trees

    # -- running -----------------------------------------------------------------------------------------

    def wake(self, *, inherited: bool = False) -> None:
        """Resume writing. Call this when this replica gets the permit, *inherited* from another or not."""
        if inherited:
            self._alone_from = self._clock.monotonic() + _HANDOVER_SECONDS
        self._queue.wake.set()

    async def run(self) -> None:
        await keep_working(self.work, self._queue.wake)

    async def work(self) -> float | None:
        """Do the writes that are due and allowed. Return the seconds until more work is due, or None."""
        writes: set[asyncio.Task[None]] = set()
        try:
            while True:
                for task in [task for task in writes if task.done()]:
                    writes.discard(task)
                    task.result()
                self._queue.wake.clear()
                wait = self._begin(writes)
                if not writes:
                    return wait
                await is_set_within(self._queue.wake, wait)
        finally:
            await cancel_all(*writes)

    def _begin(self, writes: set[asyncio.Task[None]]) -> float | None:
        """Begin the allowed writes. Return the seconds until the next one, or None to wait for `wake`."""
        queue = self._queue
        while True:
            now = self._clock.monotonic()
            for item in queue.due(now):
                self._follow(item, item.check(now))
            if not queue.is_ready:
                return queue.until_due(now)
            if self._permit.remaining() <= 0:
                return None  # until `wake`
            pause, limit = self._overload.wait(), self._limit.wait(now)
            due = queue.pop(is_paused=pause > 0, is_limited=limit > 0)
            if due is None:
                if limit > pause:
                    hit(KUBE_WRITES)
                return min(filter(None, (limit or pause, queue.until_due(now))), default=None)
            if not limit:
                self._limit.take(now)
            writes.add(asyncio.create_task(self._write(due)))

    # -- one object --------------------------------------------------------------------------------------

    async def _write(self, item: ManagedObject) -> None:
        interruption = asyncio.timeout(None)
        try:
            async with interruption, while_held(self._permit, KUBE_WRITE_S.value):
                if not item.is_immediate:
                    self._running[item.ref] = interruption
                done = await self._reconcile(item)
        except TimeoutError:
            if interruption.expired() or self._permit.remaining() <= 0:
                self._enqueue(item)  # if this replica lost the Lease, the new holder writes the object
            else:
                hit(KUBE_WRITE_S)
                self._failed(item, TimeoutError(f"no answer within {KUBE_WRITE_S.value} s"))
        except (ApiError, ApiUnreachableError) as error:
            self._failed(item, error)
        else:
            self._overload.succeeded()
            if done:
                item.failures, item.problem = 0, ""
        finally:
            self._running.pop(item.ref, None)
            self._queue.done(item.ref)

    async def _reconcile(self, item: ManagedObject) -> bool:
        """Write the object if needed. Return True if it is now as requested, False if it must wait."""
        if not item.is_read:
            self._follow(item, item.read(await self._requests.get(item.ref)))
            if item.is_synced:
                return True
        try:
            return await (self._delete(item) if item.manifest is None else self._apply(item, item.manifest))
        except ApiError:
            if item.failures >= _FAILURES_BEFORE_CLOSING:
                with suppress(ApiError):  # the first refusal is the one to report
                    await self._close(item)
            raise

    async def _close(self, item: ManagedObject) -> None:
        live = item.live
        if item.closing is not None and live is not None and live.generated:
            try:
                await self._requests.merge(item.ref, item.closing)
            except ApiError:
                await self._requests.delete(item.ref, live.uid)

    async def _apply(self, item: ManagedObject, manifest: bytes) -> bool:
        ref, live = item.ref, item.live
        if ref.subresource and live is None:
            item.problem = ""
            return False  # wait until the object is observed
        if live is not None and not ref.subresource and not live.generated:
            # Someone else created this object, so no watch reports when it is deleted.
            item.is_read, item.edits = False, ()
            self._notices.name_taken(item)
            self._enqueue(item, self._retry_wait(item))
            return False
        tree = None if live is None else live.tree
        if tree is not None and not item.drift(tree, manifest):
            self._follow(item, item.sync(manifest))
            return True
        desired = item.decode(manifest, tree)
        edits = item.edits  # copy now: a watch may report the write before its answer arrives
        self._count(item)
        if item.exact and tree is not None and (removal := removal_patch(tree, desired)):
            await self._requests.merge(ref, removal)
        if ref.subresource:
            now = datetime.fromtimestamp(self._clock.time(), UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
            desired = with_transition_times(desired, tree, now, self._timed_by_reason)
        answer = await self._requests.apply(ref, desired)
        removal = removal_patch(answer, desired) if item.exact else {}
        if removal and not item.is_server_form(removal):
            # Someone added the fields in `removal`, and no watch has reported the change yet. If the API
            # server itself added these fields, it adds them again after the patch. `written` then records
            # them as the server's own fields.
            answer = await self._requests.merge(ref, removal)
        step = item.written(manifest, desired, answer, self._clock.monotonic())
        if item.check_at is not None and not ref.subresource:
            self._queue.check_at(item, item.check_at)
        self._follow(item, step)
        for before, after in transitions(desired, tree) if ref.subresource else ():
            self._transitioned(Transition(ref, before, after))
        if edits:
            self._notices.reverted(ref, edits)
        return True

    async def _delete(self, item: ManagedObject) -> bool:
        ref, live = item.ref, item.live
        if live is not None and ref.subresource:
            # An empty apply removes the fields that peerd applied before. Fields of other managers stay.
            self._count(item)
            await self._requests.apply(ref, {"metadata": {"namespace": ref.namespace, "name": ref.name}})
        elif live is not None and live.generated and not live.terminating:
            self._count(item)
            await self._requests.delete(ref, live.uid)
        elif live is not None and live.generated and item.closing is not None:
            self._count(item)
            await self._requests.merge(ref, item.closing)  # a finalizer keeps the object
        self._follow(item, item.deleted())
        return True

    def _failed(self, item: ManagedObject, error: ApiError | ApiUnreachableError | TimeoutError) -> None:
        ref = item.ref
        status = error.status if isinstance(error, ApiError) else 0
        if ref.subresource and (status == NOT_FOUND or _SERVICE_IS_GONE in str(error)):
            # The object is gone. A watch reports a deletion, but not a brief loss of data in the API server.
            if item.manifest is None:
                self._forget(item)
            else:
                self._enqueue(item, self._retry_wait(item))
            return
        if status in {NOT_FOUND, CONFLICT} and not ref.subresource:
            item.is_read = False  # the live state was outdated
        is_busy = status == TOO_MANY_REQUESTS or isinstance(error, ApiUnreachableError)
        if not is_busy and self._items.get(ref) is item:
            self._refused[ref] = str(error)
        wait = max(self._overload.failed(ref, error), self._retry_wait(item))
        self._notices.failed(item, error, wait)
        self._enqueue(item, wait)

    def _retry_wait(self, item: ManagedObject) -> float:
        """Count a failure; return the seconds until the next attempt."""
        item.failures += 1
        return retry_wait(0 if item.is_immediate else item.failures - 1, self._random)

    # -- bookkeeping -------------------------------------------------------------------------------------

    def _follow(self, item: ManagedObject, step: WriterStep) -> None:
        if item.edits and (self._permit.remaining() <= 0 or self._clock.monotonic() < self._alone_from):
            item.edits = ()
        if step is WriterStep.WRITE:
            self._enqueue(item)
        elif step is WriterStep.DONE:
            self._queue.remove(item)
            self._refused.pop(item.ref, None)
        elif step is WriterStep.FORGET:
            self._forget(item)
        elif step is WriterStep.CHECK_LATER and item.check_at is not None:
            self._queue.check_at(item, item.check_at)

    def _enqueue(self, item: ManagedObject, wait: float = 0.0) -> None:
        """Queue a write that is due in *wait* seconds, or later if the object's rate limit requires that."""
        if self._items.get(item.ref) is not item:
            return  # it was forgotten during its write, and a newer request may have taken its place
        now = self._clock.monotonic()
        pause = self._object_limits.wait(item.ref, now) if item.is_rate_limited else 0.0
        if pause > wait:
            hit(OBJECT_WRITES)
        self._queue.add(item, now, max(wait, pause))

    def _count(self, item: ManagedObject) -> None:
        """Charge a write to its object. A removal pays only once, because its retries wait for no token."""
        if item.is_rate_limited or not item.failures:
            self._object_limits.take(item.ref, self._clock.monotonic())

    def _item(self, ref: Ref) -> ManagedObject:
        item = self._items.get(ref)
        if item is None:
            item = self._items[ref] = ManagedObject(ref, self._owns)
        return item

    def _forget(self, item: ManagedObject) -> None:
        self._queue.forget(item)
        if self._items.get(item.ref) is item:
            del self._items[item.ref]
            self._refused.pop(item.ref, None)
