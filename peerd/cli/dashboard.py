"""`peerd dashboard`."""

import asyncio
import os
import signal
import sys
import threading
import webbrowser
from contextlib import suppress

import click

from peerd.cli.contexts import Session, context_option, with_session
from peerd.cli.terminal import fail, say
from peerd.operate.dashboard import forward_page

_PORT = 15014


@click.command(epilog="Example: peerd dashboard --context east")
@with_session
@context_option
@click.option(
    "--port",
    type=click.IntRange(1, 65535),
    metavar="N",
    show_default=f"{_PORT}, or a free one if that is in use",
    help="The port on this machine.",
)
@click.option("--no-browser", is_flag=True, help="Only print the address.")
async def dashboard(session: Session, *, context: str, port: int | None, no_browser: bool) -> None:
    """Open the page that shows the state of a cluster and its peers.

    You need the right to forward ports of Pods. The page is available until you end the command (Ctrl-C).
    """
    loop, task = asyncio.get_running_loop(), asyncio.current_task()
    assert task is not None  # noqa: S101 (asyncio.run starts a task)
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, task.cancel)
    opened = _open if not no_browser and _has_screen() else lambda _address: None
    with suppress(asyncio.CancelledError):
        (cluster,) = await session.open((context,) if context else ())
        try:
            await forward_page(cluster, port or _PORT, opened, say)
        except OSError as error:
            if port is not None:
                fail(f"--port {port}: {error.strerror or error}; choose another port")
            await forward_page(cluster, 0, opened, say)


def _has_screen() -> bool:
    """Without a screen, Python would start a text browser, which would take over the terminal."""
    return sys.platform == "darwin" or any(
        os.environ.get(name) for name in ("BROWSER", "DISPLAY", "WAYLAND_DISPLAY")
    )


def _open(address: str) -> None:
    # Use a thread, because some browsers run until their window is closed.
    threading.Thread(target=webbrowser.open, args=(address,), daemon=True).start()
