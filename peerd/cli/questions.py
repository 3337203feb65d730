"""The question before a command takes down something that may be in use."""

import signal
import sys
import threading
from collections.abc import Iterable

import click

from peerd.cli.terminal import say
from peerd.operate.errors import FINDINGS

yes_option = click.option("-y", "--yes", is_flag=True, help="Do not ask for confirmation.")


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


def ask_first(steps: Iterable[str], effect: str, *, instead: str = "--yes") -> None:
    """Show a plan, and exit unless the user agrees. A script passes the option *instead*."""
    say("Plan:", bold=True)
    for step in steps:
        say(f"  {step}")
    say(f"  Calls: {effect}")
    try:
        if confirm("Carry out this plan?"):
            return
    except click.Abort:  # the input has ended, or Ctrl-C
        say("")
        say(f"peerd: error: the question got no answer; in a script, add {instead}", error=True)
    say("Nothing was changed.")
    sys.exit(FINDINGS)
