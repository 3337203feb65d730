"""Print what a command has generated, or write it into files."""

from pathlib import Path

import click

from peerd.cli.parameters import UserPath
from peerd.cli.terminal import say, writing
from peerd.operate.plan.files import File

_PRINTED = "peerd.printed_clusters"

directory_option = click.option(
    "--dir",
    "directory",
    type=UserPath(path_type=Path, file_okay=False),
    help="Write one file for each cluster into this directory instead of printing.",
)


def show_file(file: File, directory: Path | None = None) -> None:
    """Print the command that uses *file*. Print the content too, or write it into *directory*."""
    if directory is None:
        printed = click.get_current_context().meta.setdefault(_PRINTED, [])
        printed.append(file.cluster)
        if len(printed) == 2:
            advice = "do not apply all of it to one; --dir writes a file for each"
            say(f"peerd: warning: this output is for several clusters; {advice}", error=True)
        for command in file.before:
            say(f"# First run: {command}")
        if file.command:
            say(f"# Cluster {file.cluster}: {file.command} FILE")
        click.echo(file.text, nl=False)
        return
    path = directory / file.name
    with writing("--dir", directory):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(file.text)
    for line in (*file.before, f"{file.command or 'Wrote'} {path}"):
        say(line)
