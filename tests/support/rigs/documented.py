"""Maps each shell block of the documentation to the one test that runs it.

Each new block needs a test that runs its commands exactly as they are written.
"""

import re
import shlex
import subprocess
from pathlib import Path

ROOT = Path(__file__).parents[3]
PAGES = (
    "README.md",
    "docs/tutorial.md",
    "docs/install.md",
    "docs/operations.md",
    "docs/by-hand.md",
    "docs/commands.md",
    "docs/explain.md",
    "docs/test.md",
    "docs/machines.md",
    "docs/migration.md",
    "docs/beside-istiod.md",
)
BLOCK = re.compile(r"^```(\w*)\n(.*?)^```", re.MULTILINE | re.DOTALL)
_TUTORIAL = (
    "Install the command", "Install the clusters", "Link them", "Test the links", "Run the application",
    "Call it", "Cut west off", "Bring it back", "Clean up",
)  # fmt: skip

RUN_BY = {
    ("README.md", "Try it"): "tests/unit/test_documented_commands_are_run.py",
    ("README.md", "Install"): "tests/unit/test_documented_commands_are_run.py",
    **{("docs/tutorial.md", heading): "tests/real/test_from_nothing.py" for heading in _TUTORIAL},
    ("docs/install.md", "Get peerd"): "tests/integration/test_documented_commands.py",
    ("docs/install.md", "Install with helm alone"): "tests/e2e/test_installed.py",
    ("docs/install.md", "Install"): "tests/e2e/test_installed.py",
    ("docs/install.md", "Upgrade and roll back"): "tests/e2e/test_installed.py",
    ("docs/install.md", "Add an istiod later"): "tests/integration/test_add_istiod.py",
    ("docs/install.md", "Rotate certificates"): "tests/integration/test_root_rotation.py",
    ("docs/install.md", "Uninstall"): "tests/e2e/test_installed.py",
    ("docs/migration.md", "Uninstall istiod"): "tests/e2e/test_installed.py",
    ("docs/commands.md", "Link two clusters"): "tests/e2e/test_commands_page.py",
    ("docs/commands.md", "Link a cluster that you have no access to"): "tests/e2e/test_commands_page.py",
    ("docs/commands.md", "Links in Helm, Argo CD or Flux"): "tests/e2e/test_commands_page.py",
    ("docs/commands.md", "See who is up to date"): "tests/e2e/test_commands_page.py",
    ("docs/commands.md", "Take a cluster out for maintenance"): "tests/e2e/test_commands_page.py",
    ("docs/commands.md", "Unlink clusters"): "tests/e2e/test_commands_page.py",
    ("docs/explain.md", "Follow a call"): "tests/integration/test_explain.py",
    ("docs/test.md", "Run it"): "tests/real/test_multicluster_test.py",
    ("docs/machines.md", "Connect a machine"): "tests/e2e/test_machines_page.py",
    ("docs/machines.md", "Tokens"): "tests/e2e/test_machines_page.py",
    ("docs/machines.md", "List and remove machines"): "tests/e2e/test_machines_page.py",
    ("docs/by-hand.md", "Two clusters by hand"): "tests/e2e/test_by_hand.py",
}


def with_commands():
    """Return page, heading and text of every block with shell commands."""
    for page in PAGES:
        for part in re.split(r"^(?=## )", (ROOT / page).read_text("utf-8"), flags=re.MULTILINE):
            heading = part.partition("\n")[0].lstrip("# ")
            for language, text in BLOCK.findall(part):
                if language in {"", "bash", "sh"} and re.search(
                    r"^(?![A-Z_]+=)\w[\w.-]* ", text, re.MULTILINE
                ):
                    yield page, heading, text


def commands(page, heading):
    return [text for where, title, text in with_commands() if (where, title) == (page, heading)]


def run_in_bash(text, directory, environment):
    """Run the lines in order, until one fails. The result's `stdout` has both outputs."""
    return subprocess.run(
        ["bash", "-euo", "pipefail", "-c", text],
        cwd=directory,
        env=environment,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )


def comparable(output):
    """Return the sorted lines. Hashes, ztunnel's version and the random parts of names are masked."""
    for pattern, text in (
        (r"\b(peerd|istio-eastwest|ztunnel)-[a-z0-9-]+", r"\1-…"),
        (r"\b[0-9a-f]{64}\b", "…"),
        (r" (demo|1\.32\.0) ", " … "),
    ):
        output = re.sub(pattern, text, output)
    return sorted(" ".join(line.split()) for line in output.splitlines())


def blocks(page):
    return BLOCK.findall((ROOT / page).read_text("utf-8"))


def command_lines(page):
    """Return the commands in the shell blocks of a page, in order. Each command is a list of words."""
    for language, text in blocks(page):
        if language not in {"", "bash", "sh"}:
            continue
        for line in text.replace("\\\n", " ").splitlines():
            if re.match(r"\s*(helm|kubectl|peerd|docker)(\s|$)", line):
                yield shlex.split(line.replace("$(peerd charts)", "manifests/charts"), comments=True)
