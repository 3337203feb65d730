"""A new user, who knows the README's commands and then does only what peerd prints."""

import re
from textwrap import dedent
from unittest.mock import patch

from click.testing import CliRunner

from peerd.cli.main import main
from peerd.operate.check.facts import Mesh
from tests.support.rigs.documented import commands


def readme(start):
    """Return the README's commands that begin with *start*."""
    lines = "".join(commands("README.md", "Install")).splitlines()
    return [line for line in lines if line.startswith(start)]


def again(command, output):
    """Return *command* with what its error asks for."""
    options = re.findall(r"^peerd: error: .*[Rr]un the command again with `(.+?)`", output, re.MULTILINE)
    assert options, output
    return " ".join((command, *dict.fromkeys(options)))


def next_command(output):
    """Return the command that the last line names."""
    return re.search(r"`(peerd .+?)`", output.splitlines()[-1])[1]


def printed_values(output):
    """Return each piece of YAML that *output* says to add to istiod's values, as its reader would copy it."""
    return [dedent(found[0]) for found in re.findall(r"dd this to .*:\n(( +).*\n(?:\2.*\n)*)", output)]


def fixes(output, about):
    """Return the kubectl commands with which `status` or `check` mends the problems that name *about*."""
    return re.findall(rf"{re.escape(about)}.*\n(?: {{8}}.*\n)*? +fix: (kubectl .*)", output)


def status_of(*clusters):
    """Run `peerd status` on these facts."""
    with (
        patch("peerd.cli.contexts.Session.open"),
        patch("peerd.cli.status.gather_all", return_value=Mesh(clusters)),
    ):
        return CliRunner().invoke(main, ["status"], catch_exceptions=False)
