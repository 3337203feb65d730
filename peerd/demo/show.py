"""The output of the demo: one block for each step, with its calls and the time it took."""

from collections import Counter

from rich.console import Console
from rich.markup import escape
from rich.padding import Padding
from rich.panel import Panel
from rich.text import Text

FAILED = "failed"
_INDENT = (0, 0, 0, 4)
_MARKS = (("east", "E", "cyan"), ("west", "W", "magenta"), (FAILED, "x", "bold red"))


class Show:
    """Prints the demo's output: styled text on a terminal, and plain lines otherwise."""

    def __init__(self, console: Console) -> None:
        self._console = console
        self._number = 0

    def title(self, text: str, subtitle: str) -> None:
        self._console.print(
            Panel(Text(subtitle), title=f"[bold]{text}[/bold]", border_style="cyan", expand=False)
        )

    def step(self, title: str) -> None:
        self._number += 1
        self._console.print()
        self._console.print(f"[bold cyan]{self._number}[/bold cyan]  [bold]{title}[/bold]")

    def done(self, text: str, seconds: float | None = None) -> None:
        """Print a result that was checked."""
        took = "" if seconds is None else f"  [dim]{_duration(seconds)}[/dim]"
        self._console.print(Padding(f"[green]✓[/green] {text}{took}", _INDENT, expand=False))

    def note(self, text: str) -> None:
        self._console.print(Padding(f"[dim]{escape(text)}[/dim]", _INDENT, expand=False))

    def calls(self, seconds: float, counts: Counter[str]) -> None:
        """Print one round of calls: a mark for each, and how many each cluster answered."""
        line = Text.assemble((f"{seconds:7.0f} s   ", "dim"))
        for name, mark, style in _MARKS:
            line.append(mark * counts[name], style)
        for name, _, style in _MARKS:
            line.append(f"   {name} {counts[name]:2}", style if counts[name] else "dim")
        self._console.print(line)

    def heading(self, text: str) -> None:
        self._console.print()
        self._console.print(Text(text, "bold"))

    def command(self, text: str) -> None:
        """Print a command to copy. It is never wrapped."""
        self._console.print(Text(f"      {text}"), soft_wrap=True)

    def failed(self, reason: str) -> None:
        self._console.print()
        self._console.print("[bold red]✗ the demo failed[/bold red]")
        self._console.print(Text(f"    {reason}"), soft_wrap=True)

    def ended(self, seconds: float) -> None:
        self._console.print()
        self._console.print(
            f"[bold green]✓ every step happened[/bold green]  [dim]{_duration(seconds)}[/dim]"
        )


def _duration(seconds: float) -> str:
    return f"{seconds * 1000:.0f} ms" if seconds < 1 else f"{seconds:.1f} s"


class DemoError(Exception):
    """A step of the demo failed."""
