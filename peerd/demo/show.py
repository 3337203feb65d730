"""The output of the demo: one block for each step, with its calls and the time it took."""

from collections import Counter
from shutil import get_terminal_size

from click import echo, secho, style, wrap_text

FAILED = "failed"
_MARKS = (("east", "E", "cyan"), ("west", "W", "magenta"), (FAILED, "x", "red"))


class Show:
    """Prints the demo's output: styled text on a terminal, and plain lines otherwise."""

    def __init__(self) -> None:
        self._number = 0

    def title(self, text: str, subtitle: str) -> None:
        secho(text, fg="cyan", bold=True)
        echo(subtitle)

    def step(self, title: str) -> None:
        self._number += 1
        echo(f"\n{style(self._number, 'cyan', bold=True)}  {style(title, bold=True)}")

    def done(self, text: str, seconds: float | None = None) -> None:
        """Print a result that was checked."""
        took = "" if seconds is None else f"  {style(_duration(seconds), dim=True)}"
        echo(_indented(f"{style('✓', 'green')} {text}") + took)

    def note(self, text: str) -> None:
        secho(_indented(text), dim=True)

    def calls(self, seconds: float, counts: Counter[str]) -> None:
        """Print one round of calls: a mark for each, and how many each cluster answered."""
        marks = (style(mark * counts[name], colour) for name, mark, colour in _MARKS)
        sums = (
            style(f"   {name} {counts[name]:2}", colour if counts[name] else None, dim=not counts[name])
            for name, _, colour in _MARKS
        )
        echo("".join((style(f"{seconds:7.0f} s   ", dim=True), *marks, *sums)))

    def heading(self, text: str) -> None:
        secho(f"\n{text}", bold=True)

    def command(self, text: str) -> None:
        """Print a command to copy. It is never wrapped."""
        echo(f"      {text}")

    def failed(self, reason: str) -> None:
        secho("\n✗ the demo failed", fg="red", bold=True)
        echo(f"    {reason}")

    def ended(self, seconds: float) -> None:
        echo(f"\n{style('✓ every step happened', 'green', bold=True)}  {style(_duration(seconds), dim=True)}")


def _indented(text: str) -> str:
    return wrap_text(text, get_terminal_size().columns, "    ", "    ")


def _duration(seconds: float) -> str:
    return f"{seconds * 1000:.0f} ms" if seconds < 1 else f"{seconds:.1f} s"


class DemoError(Exception):
    """A step of the demo failed."""
