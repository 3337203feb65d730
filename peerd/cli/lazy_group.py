"""A click group that imports a command only when the command is called. This keeps `--help` fast."""

import atexit
import gc
import importlib
from collections.abc import Mapping
from typing import Any

import click


class LazyGroup(click.Group):
    """A group that imports its commands on demand. *helps* maps each command to its short help text.

    For example, the command `proxy-status` runs the function `proxy_status` in `peerd.cli.proxy_status`,
    unless *modules* names another module. *sections* has the headings of the help, each under the name of the
    first command below it.
    """

    def __init__(
        self,
        *args: Any,
        helps: Mapping[str, str],
        modules: Mapping[str, str] | None = None,
        sections: Mapping[str, str] | None = None,
        **options: Any,
    ) -> None:
        super().__init__(*args, **options)
        self._helps = helps
        self._modules = modules or {}
        self._sections = sections or {}

    def __call__(self, *args: Any, **options: Any) -> Any:
        """Run as the process's program. Collecting garbage among modules would take a fifth of its time."""
        gc.disable()  # until the command is imported
        atexit.register(gc.freeze)  # spares the last collection
        return super().__call__(*args, **options)

    def list_commands(self, ctx: click.Context) -> list[str]:  # noqa: ARG002 (click's signature)
        return list(self._helps)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:  # noqa: ARG002
        if cmd_name not in self._helps:
            return None
        name = cmd_name.replace("-", "_")
        module = importlib.import_module(self._modules.get(name, f"peerd.cli.{name}"))
        if not gc.isenabled():
            gc.freeze()
            gc.unfreeze()  # all objects are in the oldest generation now, without a collection
            gc.enable()
        command = getattr(module, name)
        assert isinstance(command, click.Command)  # noqa: S101 (our own table)
        return command

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:  # noqa: ARG002
        rows: dict[str, list[tuple[str, str]]] = {}
        heading = "Commands"
        for name, text in self._helps.items():
            heading = self._sections.get(name, heading)
            rows.setdefault(heading, []).append((name, text))
        for heading, commands in rows.items():
            with formatter.section(heading):
                formatter.write_dl(commands)
