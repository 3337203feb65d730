"""`peerd serve` as a process: event loop, signals, exit code."""

import asyncio
import contextlib
import resource
import signal
import sys
from collections.abc import Coroutine
from functools import partial
from random import SystemRandom
from typing import Any

import msgspec
import structlog
import uvloop

from peerd.app import collector
from peerd.app.kube import connect
from peerd.app.listeners import check_addresses
from peerd.app.parts import Parts, SystemClock
from peerd.app.peerd import Peerd
from peerd.inventories.choose import choose_inventories
from peerd.model.config import ServeConfig
from peerd.observe.memory import MemoryWatch
from peerd.sources.choose import choose
from peerd.transport.tasks import cancel_all
from peerd.xds.admission import resident_bytes

_SWITCH_SECONDS = 0.001  # how long a thread that writes to disk may block the event loop; the default is 5 ms

log = structlog.get_logger("peerd")


def run(config: ServeConfig) -> int:
    """Serve until SIGTERM or SIGINT, then drain. Return the exit code.

    Raises:
        ConfigError, StateError, SourceError: peerd cannot serve with these settings.
    """
    _allow_all_files()
    sys.setswitchinterval(_SWITCH_SECONDS)
    collector.suspend()
    return uvloop.run(_serve(config))


def _allow_all_files() -> None:
    """Raise the soft limit of open files. Container runtimes may set it to 1,024; each client needs one."""
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    with contextlib.suppress(OSError, ValueError):  # macOS refuses "unlimited"
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))


async def _serve(config: ServeConfig) -> int:
    signalled = asyncio.Event()
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, signalled.set)
    stopping = asyncio.ensure_future(signalled.wait())
    parts = await _unless_stopped(stopping, _parts(config))
    if parts is None:
        return 0
    if parts.kube is not None:
        config = msgspec.structs.replace(config, global_names=parts.kube.global_names)
    peerd = Peerd(config, parts)
    try:
        check_addresses(config)
        await peerd.start()
        failing = asyncio.ensure_future(peerd.finished())
        tuning = asyncio.ensure_future(collector.manage(peerd.ready))
        await asyncio.wait({stopping, failing}, return_when=asyncio.FIRST_COMPLETED)
        for task in (stopping, tuning):
            task.cancel()
        if failing.done():
            failing.result()
        failing.cancel()
        log.info("draining", seconds=config.drain_seconds)
    finally:
        with contextlib.suppress(asyncio.CancelledError):
            await peerd.stop(config.drain_seconds)
    log.info("stopped")
    return 0


async def _parts(config: ServeConfig) -> Parts:
    parts = partial(
        Parts,
        inventories=choose_inventories(config),
        memory_problems=MemoryWatch().problems,
        memory_bytes=resident_bytes,
    )
    if not config.source.startswith("kube"):
        return parts(choose(config.source))
    random, clock = SystemRandom(), SystemClock()
    kube = await connect(config, clock, random)
    return parts(kube.source(config, random), clock, random, kube=kube)


async def _unless_stopped(
    stopping: asyncio.Future[Any], coroutine: Coroutine[Any, Any, Parts]
) -> Parts | None:
    """Return the result of *coroutine*, or None if *stopping* completes first."""
    task = asyncio.ensure_future(coroutine)
    await asyncio.wait({stopping, task}, return_when=asyncio.FIRST_COMPLETED)
    if task.done():
        return task.result()
    await cancel_all(task)
    return None
