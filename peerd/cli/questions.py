"""The question before a command takes down something that may be in use."""

import signal
import sys
import threading
from collections.abc import Iterable

import click

from peerd.cli.terminal import say
from peerd.operate.errors import FINDINGS

yes_option = click.option("-y", "--yes", is_flag=True, help="Do not ask for confirmation.")


def has_terminal() -> bool:
    return all(stream and stream.isatty() for stream in (sys.stdin, sys.stdout))


def confirm(question: str) -> bool:
    """Ask for a yes. asyncio's handler of Ctrl-C only cancels a task, so the prompt would stay."""
    handler = signal.getsignal(signal.SIGINT)
    if not callable(handler) or threading.current_thread() is not threading.main_thread():
        return click.confirm(question)
    signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        return click.confirm(question)
    finally:
        signal.signal(signal.SIGINT, handler)


def ask_on_terminal(steps: Iterable[str], effect: str) -> None:
    """Show a plan, and exit unless the user agrees. Jobs and pipelines cannot answer, so they go on."""
    if not has_terminal():
        return
    say("Plan:", bold=True)
    for step in steps:
        say(f"  {step}")
    say(f"  Calls: {effect}")
    if not confirm("Carry out this plan?"):
        say("Nothing was changed.")
        sys.exit(FINDINGS)
