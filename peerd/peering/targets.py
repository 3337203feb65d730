"""Where a peer is dialled: at its Gateway's addresses, then at its announced addresses (decision D46)."""

import asyncio
import socket
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from functools import partial
from itertools import groupby
from typing import Any, NamedTuple

from peerd.limits import PEER_ADDRESSES, TOLD_GATEWAYS, hit
from peerd.model.address import ip_text, parse_ip
from peerd.model.federation import HostPort, RemotePeer
from peerd.transport.address import join_address
from peerd.transport.tasks import cancel_all

Resolve = Callable[[str], Awaitable[list[str]]]
"""Resolves a host name to its IP addresses. An IP address resolves to itself. Raises OSError."""


class Target(NamedTuple):
    """An IP address and a port. `announced` is None if they come from the Gateway, not from the peer."""

    host: str
    port: int
    announced: HostPort | None = None

    def __str__(self) -> str:
        return join_address(self.host, self.port)


Dial = Callable[[Target, Callable[[], None]], Coroutine[Any, Any, bool]]
"""Returns whether the target is open now. It calls its second argument if it is overdue."""


class Targets:
    """The addresses of one peer."""

    def __init__(self, remote: RemotePeer, resolve: Resolve, resolve_announced: Resolve) -> None:
        self._remote = remote
        self._resolve = resolve
        self._resolve_announced = resolve_announced
        self._passed = 0  # announced addresses that earlier rounds have tried
        self.announced = remote.announced
        """The peer's announced addresses, the most promising first. They may change while the link runs."""
        self.reported: tuple[HostPort, ...] = ()
        """Where other members say that the peer of an automatic link is now."""
        self.refused = ""
        """The address at which the wrong cluster answered. The link tries this address last."""

    async def find(self) -> list[Target]:
        """Return the addresses in the order in which to dial them; raises OSError if there are none."""
        targets: dict[tuple[str, int], Target] = {}
        failures: list[str] = []
        written = [(name, self._remote.port, None) for name in self._remote.addresses]
        for name, port, announced in (
            *written,
            *((*place, place) for place in (*self._some_announced(), *self.reported)),
        ):
            try:
                addresses = await (self._resolve if announced is None else self._resolve_announced)(name)
            except OSError as error:
                failures.append(f"{name} cannot be resolved: {error}")
                continue
            for address in addresses:
                targets.setdefault((address, port), Target(address, port, announced))
        if not targets:
            raise OSError("; ".join(failures) or "the Gateway has no address; add one to spec.addresses")
        ordered = sorted(targets.values(), key=lambda target: str(target) == self.refused)
        own = [target for target in ordered if target.announced is None]
        others = [target for target in ordered if target.announced is not None]
        if unused := {*own[PEER_ADDRESSES.value :], *others[PEER_ADDRESSES.value :]}:
            hit(PEER_ADDRESSES)
        return [target for target in ordered if target not in unused]

    def _some_announced(self) -> tuple[HostPort, ...]:
        """Return the most promising announced addresses, and in each round some more of the others."""
        first, rest = self.announced[: TOLD_GATEWAYS.value], self.announced[TOLD_GATEWAYS.value :]
        if not rest:
            return first
        start, room = self._passed % len(rest), max(1, PEER_ADDRESSES.value - len(first) - len(self.reported))
        self._passed = start + room
        return (*first, *(rest[start:] + rest[:start])[:room])


async def dial_until_open(targets: Sequence[Target], dial: Dial) -> None:
    """Dial *targets* in their order, until one is open or all have failed.

    A dead address may hang for ten seconds, so the next one is dialled beside it when it is overdue. But all
    addresses of the Gateway must fail before an announced one counts, because the link is then outdated.
    """
    for _, group in groupby(targets, key=lambda target: target.announced is None):
        waiting, tasks, goes_on = list(group), list[asyncio.Task[bool]](), asyncio.Event()
        try:
            while waiting or not all(task.done() for task in tasks):
                if waiting:
                    tasks.append(asyncio.create_task(dial(waiting.pop(0), goes_on.set)))
                    tasks[-1].add_done_callback(partial(_wake, goes_on))
                await goes_on.wait()
                goes_on.clear()
                if any(task.done() and task.result() for task in tasks):
                    return
        finally:
            await cancel_all(*tasks)
            tasks.clear()  # a task may hold an error, which would form a cycle with this frame (D61)


def _wake(event: asyncio.Event, _task: object) -> None:
    event.set()


def resolver_of_announced(resolve: Resolve, owner: Callable[[bytes], str]) -> Resolve:
    """Return a resolver for announced addresses. It refuses an address if *owner* returns a local owner."""

    async def resolve_announced(host: str) -> list[str]:
        addresses = await resolve(host)
        for address in addresses:
            packed = parse_ip(address.partition("%")[0])
            if packed is not None and (name := owner(packed)):
                raise OSError(f"{address} belongs to {name} here")
        return addresses

    return resolve_announced


async def resolve_host(host: str) -> list[str]:
    if (ip := parse_ip(host)) is not None:
        return [ip_text(ip)]  # without the resolver's thread, which slow look-ups may keep busy
    try:
        entries = await asyncio.get_running_loop().getaddrinfo(host, None, type=socket.SOCK_STREAM)
    except UnicodeError as error:
        # Python's IDNA codec rejects empty and overlong labels before a resolver gets them.
        raise OSError(f"it is not a host name ({error})") from None
    return list(dict.fromkeys(str(entry[4][0]) for entry in entries))
