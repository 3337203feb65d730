"""`--help` of each command has an example that works."""

import re

import click
import pytest
from click.testing import CliRunner

from peerd.cli.main import main


def commands(group, path=()):
    """Yield *group* and all commands below it, each with the words to call it."""
    yield path, group
    if isinstance(group, click.Group):
        context = click.Context(group)
        for name in group.list_commands(context):
            yield from commands(group.get_command(context, name), (*path, name))


COMMANDS = dict(commands(main))


def examples(text):
    """Find each call of peerd in a help text, and yield the call's command and options."""
    joined = re.sub(r"\\\n\s*", "", text).replace("Example: ", "\n")
    for call in re.findall(r"^ *(peerd .*)$", joined, re.MULTILINE):
        for part in call.partition("  #")[0].split("&&"):
            words = part.split()[1:]
            path = max((words[:count] for count in range(3) if tuple(words[:count]) in COMMANDS), key=len)
            yield tuple(path), {word.partition("=")[0] for word in words if word.startswith("--")}


@pytest.mark.parametrize("path", COMMANDS, ids=" ".join)
def test_help_has_an_example_with_existing_options(path):
    result = CliRunner().invoke(main, [*path, "--help"], terminal_width=200)
    assert result.exit_code == 0
    calls = list(examples(result.output))
    assert [
        called for called, _ in calls if called[: len(path)] == path or COMMANDS[called] is COMMANDS[path]
    ]
    for called, options in calls:
        known = {name for each in COMMANDS[called].params for name in (*each.opts, *each.secondary_opts)}
        assert options <= known
