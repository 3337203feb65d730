"""An event loop in virtual time: nothing really waits, and the same seed always runs the same steps.

If no callback is ready, the time jumps to the next timer. A call to `to_thread` runs at once; its result
arrives a little later. Each callback belongs to the *process* that scheduled it (a context variable). So the
loop can pause a process (like SIGSTOP) or kill it, without any help from the process's code.
"""

import asyncio
from contextvars import Context, ContextVar, copy_context
from functools import partial
from heapq import heappop, heappush
from itertools import count
from unittest.mock import patch

from peerd.transport.tasks import Slice

_DISK_SECONDS = 0.001  # the virtual duration of a thread's work
_STEP_SECONDS = 0.000_02  # the virtual duration of a callback, so that time always moves
_WORK_SECONDS = 2**-14  # the work between two looks at a `Slice`, which so ends after 66 looks
_MOST_STEPS_AT_ONCE = 200_000  # if more callbacks run without a wait, they count as an endless loop

EPOCH = 1_780_000_000.0  # the wall clock at virtual time 0


class DeadlockError(Exception):
    """All tasks are waiting, and no timer will wake them."""


class LivelockError(Exception):
    """Callbacks call each other for ever, and nothing waits."""


class Process:
    """A group of tasks, callbacks and timers that are paused or killed together."""

    def __init__(self, name):
        self.name = name
        self.paused = self.dead = self.stopped = False  # `stopped`: paused or dead
        self.rests = []  # start and end of each pause
        self.deferred = []
        self.tasks = {}


_PROCESS = ContextVar("process", default=None)


def current_process():
    return _PROCESS.get()


def context_of(process):
    context = Context()
    context.run(_PROCESS.set, process)
    return context


NEUTRAL = context_of(None)  # the context of messages in flight: they arrive even if the sender is paused


class _Task(asyncio.Task):
    """A task whose hash is its number, so that sets of tasks have the same order in every run."""

    def __init__(self, number, coro, **options):
        self._number = number
        super().__init__(coro, **options)

    def __hash__(self):
        return self._number


class _Listener:
    """A stand-in for the listener of the HTTP port. It never gets a connection."""

    sockets = ()

    def close(self):
        pass

    async def wait_closed(self):
        pass


class _Handle(list):
    """Context, function and arguments of a callback or timer (`asyncio.Handle`).

    The class is a list for speed: creating and using a handle runs no Python code. A cancelled handle has no
    function.
    """

    __slots__ = ()

    def cancel(self):
        self[1] = None

    def cancelled(self):
        return self[1] is None


class VirtualLoop(asyncio.BaseEventLoop):
    def __init__(self):
        super().__init__()
        self._now = 0.0
        self._tasks = 0
        self._at_once = 0
        self._spent = 0.0
        self._timers = 0
        self._timetable = []
        self.set_task_factory(self._make_task)
        self.create_future = partial(asyncio.Future, loop=self)

    def time(self):
        return self._now

    # A quarter of a seed's time is spent in these methods. They work like asyncio's, but without its checks.

    get_debug = staticmethod(bool)  # returns False; faster than a Python method

    def call_soon(self, callback, *args, context=None):
        handle = _Handle((copy_context() if context is None else context, callback, args))
        self._ready.append(handle)
        return handle

    call_soon_threadsafe = call_soon  # asyncio closes abandoned generators with it

    def call_later(self, delay, callback, *args, context=None):
        timer = _Handle((copy_context() if context is None else context, callback, args))
        self._timers += 1  # timers for the same moment run in the order of their creation
        heappush(self._timetable, (self._now + delay, self._timers, timer))
        return timer

    def call_at(self, when, callback, *args, context=None):
        timer = _Handle((copy_context() if context is None else context, callback, args))
        self._timers += 1
        heappush(self._timetable, (when, self._timers, timer))
        return timer

    def _write_to_self(self):
        """Do nothing: without threads, nothing has to be woken."""

    async def create_server(self, *_args, **_options):
        return _Listener()

    # -- processes ---------------------------------------------------------------------------------------

    def spawn(self, process, coro):
        return self.create_task(coro, context=context_of(process))

    def pause(self, process):
        if not process.paused:
            process.rests.append((self._now, float("inf")))
        process.paused = process.stopped = True

    def resume(self, process):
        """Resume *process*, beginning with the callbacks that became due during the pause."""
        if process.paused:
            process.rests[-1] = process.rests[-1][0], self._now
        process.paused = process.stopped = False
        deferred, process.deferred = process.deferred, []
        self._ready.extend(deferred)

    async def kill(self, process):
        """End *process*: none of its tasks and timers runs any more. Call this from outside the process."""
        self.resume(process)
        while tasks := [task for task in process.tasks if not task.done()]:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
        process.dead = process.stopped = True
        process.tasks.clear()

    # -- what a loop is made of --------------------------------------------------------------------------

    def _make_task(self, _loop, coro, context=None):
        self._tasks += 1
        process = _PROCESS.get() if context is None else context.get(_PROCESS)
        task = _Task(self._tasks, coro, loop=self, name=f"task-{self._tasks}", context=context)
        if process is not None:
            process.tasks[task] = None
            task.add_done_callback(lambda done: process.tasks.pop(done, None), context=NEUTRAL)
        return task

    def run_in_executor(self, _executor, work, *args):
        future = self.create_future()
        self._spent = _DISK_SECONDS
        try:
            give, result = future.set_result, work(*args)
        except Exception as error:  # noqa: BLE001 (the future gets the thread's exception)
            give, result = future.set_exception, error
        self.call_later(self._spent, lambda: future.done() or give(result))
        return future

    def spend(self, seconds):
        """Add *seconds* to the virtual duration of the work that `run_in_executor` is now running."""
        self._spent += seconds

    def _run_once(self):
        while not self._stopping:
            self._run_ready()
            self._add_due_timers()

    def _add_due_timers(self):
        """Queue the callback of each timer that is due. If nothing is ready, jump to the next timer."""
        ready, timetable = self._ready, self._timetable
        while timetable and timetable[0][2][1] is None:
            heappop(timetable)
        if not ready and not self._stopping:
            if not timetable:
                raise DeadlockError("everything waits, and no timer is armed")
            self._at_once = 0
            self._now = max(self._now, timetable[0][0])
        while timetable and timetable[0][0] <= self._now:
            ready.append(heappop(timetable)[2])

    def _run_ready(self):
        """Run the callbacks that are ready now, but not the new callbacks that they schedule."""
        ready = self._ready
        self._at_once += len(ready)
        if self._at_once > _MOST_STEPS_AT_ONCE:
            self._at_once = 0  # so that tasks can still be cancelled
            raise LivelockError(f"{_MOST_STEPS_AT_ONCE} callbacks ran without a wait; next: {ready[0]}")
        for _ in range(len(ready)):
            handle = ready.popleft()
            context, callback, args = handle
            if callback is None:
                continue
            process = context.get(_PROCESS)
            if process is not None and process.stopped:
                if not process.dead:
                    process.deferred.append(handle)
                continue
            self._now += _STEP_SECONDS
            try:
                context.run(callback, *args)
            except Exception as error:  # noqa: BLE001 (as asyncio does)
                self.call_exception_handler({"message": f"Exception in {handle}", "exception": error})


def run(main):
    counting = patch.object(Slice, "clock", count(0, _WORK_SECONDS).__next__)
    with counting, asyncio.Runner(loop_factory=VirtualLoop) as runner:
        return runner.run(main)


class SimClock:
    """`peerd.model.clock.Clock` of one cluster; its wall clock may be wrong by *skew* seconds."""

    def __init__(self, loop, skew=0.0):
        self._loop = loop
        self.skew = skew

    def time(self):
        return EPOCH + self._loop.time() + self.skew

    def monotonic(self):
        return self._loop.time()
