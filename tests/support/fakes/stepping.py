"""Time that a test controls, for code that takes a clock and a sleep function."""

import asyncio


class SteppedTime:
    """A clock and a sleep function. Time passes only in `advance`, which wakes everything that is due."""

    def __init__(self, wall=1_700_000_000.0):
        self._wall = wall
        self._now = 0.0
        self._sleepers: list[tuple[float, int, asyncio.Future[None]]] = []
        self._count = 0

    def time(self):
        return self._wall + self._now

    def monotonic(self):
        return self._now

    async def sleep(self, seconds):
        future = asyncio.get_running_loop().create_future()
        self._count += 1
        self._sleepers.append((self._now + seconds, self._count, future))
        await future

    async def drive(self, work, seconds):
        """Let *seconds* pass. Call *work* whenever it is due: it returns how long to wait, or None."""
        end = self.monotonic() + seconds
        while (wait := await work()) is not None and self.monotonic() + wait <= end:
            await self.advance(max(wait, 0.001))
        await self.advance(max(0.0, end - self.monotonic()))

    async def settle(self):
        """Let all ready tasks run, without advancing the clock."""
        for _ in range(20):
            await asyncio.sleep(0)

    async def advance(self, seconds):
        end = self._now + seconds
        await self.settle()
        while due := sorted(entry for entry in self._sleepers if entry[0] <= end + 1e-9):
            self._now = max(self._now, due[0][0])
            self._sleepers.remove(due[0])
            if not due[0][2].done():
                due[0][2].set_result(None)
            await self.settle()
        self._now = end
