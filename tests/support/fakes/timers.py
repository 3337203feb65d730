"""Timers that a test controls: the callbacks of `call_later` run when the test lets time pass."""

import asyncio


class _Handle:
    def __init__(self, when, callback):
        self.when = when
        self.callback = callback
        self.cancelled = False

    def cancel(self):
        self.cancelled = True


class Timers:
    """A clock that also replaces the timers of the running event loop, while *patch* is active."""

    def __init__(self, patch, now=1_000.0):
        self.now = now
        self._handles: list[_Handle] = []
        patch.setattr(asyncio.get_running_loop(), "call_later", self._call_later)

    def time(self):
        return 1_700_000_000 + self.now

    def monotonic(self):
        return self.now

    @property
    def armed(self):
        """Return when the timers are due, in seconds from now."""
        return sorted(each.when - self.now for each in self._handles if not each.cancelled)

    def advance(self, seconds):
        end = self.now + seconds
        while due := [each for each in self._handles if not each.cancelled and each.when <= end]:
            first = min(due, key=lambda each: each.when)
            self._handles.remove(first)
            self.now = max(self.now, first.when)
            first.callback()
        self.now = end

    def _call_later(self, delay, callback, *args):
        handle = _Handle(self.now + delay, lambda: callback(*args))
        self._handles.append(handle)
        return handle
