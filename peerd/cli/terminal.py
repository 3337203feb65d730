"""Print lines to the terminal. Control characters in names and errors are escaped."""

import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import NoReturn

import click

from peerd.model.printable import columns, json_lines, printable


def say(line: str, *, error: bool = False, bold: bool = False) -> None:
    click.secho(printable(line), err=error, bold=bold or None)


def say_table(rows: Sequence[Sequence[str]]) -> None:
    """Print columns with five blanks between them, as istioctl does."""
    for line in columns(rows, 5):
        click.echo(line)


def say_json(value: object) -> None:
    click.echo(json_lines(value).decode(), nl=False)


def fail(message: str) -> NoReturn:
    """Print one error line and exit with code 2, which means wrong usage."""
    say(f"peerd: error: {message}", error=True)
    sys.exit(2)


@contextmanager
def writing(option: str, directory: Path) -> Iterator[None]:
    """Exit with one line if the block cannot write into the *directory* that *option* has named."""
    try:
        yield
    except OSError as error:
        fail(f"{option} {directory}: cannot be written: {error.strerror}; name another directory")
