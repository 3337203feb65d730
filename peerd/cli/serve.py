"""`peerd serve`: read the settings, then run peerd."""

import os
import sys
from pathlib import Path

import click

from peerd.app.run import run
from peerd.cli import logging
from peerd.cli.config import options, resolve
from peerd.cli.terminal import fail
from peerd.model.forms import ConfigError
from peerd.sources.base import SourceError
from peerd.state.journal import StateError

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
    logging.configure(config.log_format, config.log_level)
    try:
        sys.exit(run(config))
    except (ConfigError, StateError, SourceError) as error:
        fail(str(error))
