"""Ctrl-C ends a command at once, which then says that it is safe to run again."""

import asyncio
import signal

import pytest
from click.testing import CliRunner

from peerd.cli.main import INTERRUPTED, main
from peerd.cli.questions import confirm


def ctrl_c(*_):
    signal.raise_signal(signal.SIGINT)
    return "y"


async def while_waiting(*_):
    ctrl_c()
    await asyncio.Event().wait()


async def at_the_question(*_):
    confirm("Carry out this plan?")
    pytest.fail("the question outlasts Ctrl-C")


@pytest.fixture(autouse=True)
def _as_on_a_terminal():
    """A background process ignores SIGINT."""
    former = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield
    signal.signal(signal.SIGINT, former)


@pytest.mark.parametrize("work", [while_waiting, at_the_question])
@pytest.mark.parametrize("line", ["join", "multicluster link --contexts east,west"])
def test_an_interrupted_command_says_that_it_can_run_again(monkeypatch, line, work):
    monkeypatch.setattr("peerd.cli.contexts.Session.open", work)
    with monkeypatch.context() as patches:
        patches.setattr("click.termui._readline_prompt", ctrl_c)
        result = CliRunner().invoke(main, line.split(), catch_exceptions=False)
    assert (result.exit_code, result.stderr.splitlines()[-1]) == (1, INTERRUPTED)


def test_a_question_without_an_answer_is_no_interruption(monkeypatch):
    monkeypatch.setattr("peerd.cli.contexts.Session.open", at_the_question)
    result = CliRunner().invoke(main, ["join"], catch_exceptions=False)
    assert (result.exit_code, INTERRUPTED in result.stderr) == (1, False)
