"""Looks for working addresses among the reserves of a link, while one of its other addresses fails.

A peer may have over a hundred reserves (`peerd/derive/imports/candidates.py`), too many to check each second.
So they get single checks, one after another. One that answers *wakes*: it is then probed like any other
address, and derivation can use it. It sleeps again when it fails, or when it is no longer needed.
"""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from math import inf

from peerd.limits import TOLD_GATEWAYS
from peerd.model.clock import Clock
from peerd.model.federation import NetworkGateway
from peerd.model.routing import Health
from peerd.probes.results import LinkResults

_STEP = 0.25  # seconds between the beginnings of two checks
_IDLE = 1.0  # seconds, if no check is due
# The seconds until a reserve is checked again: while no address of the link answers, and while one does.
_AGAIN_URGENT, _AGAIN = 30.0, 300.0


@dataclass(frozen=True)
class ReserveSearch:
    """The search of one *link*.

    Args:
        acquire: waits until the bound on probes allows another check.
        answers: checks an address once.
        follow: starts the regular probes of an address, or with None ends them.
    """

    link: LinkResults
    clock: Clock
    acquire: Callable[[], Awaitable[object]]
    answers: Callable[[NetworkGateway], Awaitable[bool]]
    follow: Callable[[str, NetworkGateway | None], None]

    async def run(self) -> None:
        """Return when nothing is left to replace, and all reserves sleep."""
        async with asyncio.TaskGroup() as checks:
            while self._put_to_sleep():
                if (text := self._next()) is None:
                    await asyncio.sleep(_IDLE)
                    continue
                self.link.tried_at[text] = self.clock.monotonic()
                await self.acquire()
                checks.create_task(self._check(text))
                await asyncio.sleep(_STEP)

    def _put_to_sleep(self) -> bool:
        """End the probes of the reserves that are of no use. Return whether the search must go on."""
        link = self.link
        regular = (each for each in link.addresses.values() if not each.gateway.reserve)
        is_needed = bool(link.reserves) and any(each.health is not Health.GOOD for each in regular)
        for text, address in list(link.addresses.items()):
            if address.gateway.reserve and (not is_needed or address.health is Health.FAILING):
                link.tried_at[text] = self.clock.monotonic()
                self.follow(text, None)
        if not is_needed:
            link.tried_at.clear()
        return is_needed

    def _next(self) -> str | None:
        """Return the reserve to check now: the one that has waited longest, or else the most promising."""
        link = self.link
        if not self._has_room():
            return None
        has_path = any(each.answers for each in link.addresses.values())
        before = self.clock.monotonic() - (_AGAIN if has_path else _AGAIN_URGENT)
        asleep = (
            (link.tried_at.get(text, -inf), gateway.reserve, text)
            for text, gateway in link.reserves.items()
            if text not in link.addresses
        )
        tried_at, _, text = min(asleep, default=(inf, 0, ""))
        return text if tried_at <= before else None

    def _has_room(self) -> bool:
        addresses = self.link.addresses.values()
        working = sum(each.health is not Health.FAILING for each in addresses)
        return self.link.needs_reserves and working < TOLD_GATEWAYS.value

    async def _check(self, text: str) -> None:
        link = self.link
        if text in link.reserves and await self.answers(link.reserves[text]):
            link.tried_at.pop(text, None)
            if text in link.reserves and self._has_room():
                self.follow(text, link.reserves[text])
