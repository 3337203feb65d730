"""`peerd serve`: read the settings, then run peerd."""

import contextlib
import gc
import os
import sys
from collections.abc import Iterator
from pathlib import Path

import click

from peerd.cli.config import options, resolve
from peerd.cli.terminal import fail
from peerd.model.forms import ConfigError

_EXAMPLE = """
    \b
    Example, one cluster from a directory of manifests:
      peerd certs root --dir ./certs
      peerd certs cluster east --root ./certs --dir ./certs
      peerd serve --source dir:./manifests --cluster-id east --ca-dir ./certs/east --state-dir ./state
    With keys for the tokens of ztunnels, and a network for manifests without the label:
      peerd serve --source dir:./manifests --cluster-id east --ca-dir ./certs/east \\
        --state-dir ./state --jwks-file ./jwks.json --network east-net
"""


@click.command(epilog=_EXAMPLE)
@options
def serve(config_file: Path | None, **flags: str | None) -> None:
    """Run the control plane of one cluster."""
    try:
        config = resolve(flags, os.environ, config_file)
    except ConfigError as error:
        fail(str(error))
    # Imported late, so that `--help` and errors in flags appear at once.
    with _quick_imports():
        from peerd.cli import logging
    from peerd.app.run import run
    from peerd.sources.base import SourceError
    from peerd.state.journal import StateError

    logging.configure(config.log_format, config.log_level)
    try:
        sys.exit(run(config))
    except (ConfigError, StateError, SourceError) as error:
        fail(str(error))


@contextlib.contextmanager
def _quick_imports() -> Iterator[None]:
    """Hide `rich` from structlog, which would spend 40 ms importing it for tracebacks.

    Also stop the garbage collector: there is no garbage until the first sync ends (peerd/app/run.py).
    """
    gc.disable()
    hidden = "rich" not in sys.modules
    if hidden:
        sys.modules["rich"] = None  # type: ignore[assignment]  # makes `import rich` fail
    try:
        import structlog  # noqa: F401 (it looks for rich once, at import)

        yield
    finally:
        if hidden:
            del sys.modules["rich"]
