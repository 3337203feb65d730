"""`peerd check`, which is also a command of `peerd multicluster`."""

import asyncio
import os
import sys
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path
from typing import IO

import click
from msgspec.structs import replace

from peerd.cli.contexts import Names, Session, contexts_option, with_session
from peerd.cli.parameters import InputFile, Text, UserPath, choice, wait_option
from peerd.cli.terminal import fail, say, say_json, writing
from peerd.model import forms
from peerd.model.diagnostic import Level
from peerd.operate.check import bug_report, report
from peerd.operate.check.catalogue import DIALS, IDS
from peerd.operate.check.facts import Mesh
from peerd.operate.check.gather import gather_all
from peerd.operate.lost_access import lost_access
from peerd.operate.upgrade_closures import upgrade_closures
lazy from peerd.cli.join import read_values  # only --precheck needs the many modules of `join`
lazy from peerd.operate.join import precheck, site

_EXAMPLES = """\b
Examples:
  peerd check --contexts east,west --precheck   # before `peerd join`
  peerd check --contexts east,west              # afterwards
  peerd check --contexts east,west --wait 2m    # in a pipeline, after a change

\b
Exit code: 0 no errors; 1 errors; 2 wrong usage; 3 a cluster could not be reached, and no errors elsewhere.
docs/reference/checks.md explains each check.
"""
_SECONDS = 5.0  # the pause between checks with --wait; peerd dials each peer at most once in that time


@click.command(epilog=_EXAMPLES)
@with_session
@contexts_option
@click.option("-p", "--precheck", is_flag=True, help="Check whether the clusters can be joined or linked.")
@click.option("--image", default="", type=Text(forms.IMAGE), help="Try `peerd join` with this image.")
@click.option("--values", type=InputFile("rb"), help="Try `peerd join` with this file of Helm values.")
@click.option(
    "-v", "--verbose", is_flag=True, help="Show each cluster in full, also the results that are OK."
)
@wait_option(
    default="0", help="Repeat the checks until there are no errors. Give up after this duration, such as 2m."
)
@click.option(
    "--failure-threshold",
    "threshold",
    default="error",
    type=choice("error", "warning"),
    help="warning: warnings count like errors, for the exit code and for --wait.",
)
@click.option("--only", default=(), metavar="ID,...", type=Names(), help="Run only these checks.")
@click.option("--skip", default=(), metavar="ID,...", type=Names(), help="Leave out these checks.")
@click.option(
    "-o",
    "--output",
    default="table",
    type=choice("table", "short", "json"),
    help="short: only problems.",
)
@click.option(
    "--directory",
    type=UserPath(path_type=Path, file_okay=False),
    help="Also write a report about the clusters into this new directory. It has no secrets.",
)
async def check(
    session: Session,
    *,
    contexts: tuple[str, ...],
    precheck: bool,
    image: str,
    values: IO[bytes] | None,
    verbose: bool,
    patience: float,
    threshold: str,
    only: tuple[str, ...],
    skip: tuple[str, ...],
    output: str,
    directory: Path | None,
) -> None:
    """Check that clusters are linked, and that their links work now.

    For a cluster with Istio but without peerd, say what would stop `peerd join`.
    """
    wanted = _chosen(only, skip)
    if directory is not None and _has_files(directory):
        fail(f"--directory {directory}: is not empty; name a new directory")

    with_join = _prepare_join(session, image, values) if values else None  # refuses a wrong file at once
    probes = not precheck and not DIALS.isdisjoint(wanted)
    clusters = await session.open(contexts)
    loop, is_told = asyncio.get_running_loop(), False
    end = loop.time() + patience
    while True:
        mesh = await gather_all(clusters, precheck=precheck, probes=probes)
        if "join" in wanted and any(here.awaits_join for here in mesh.clusters):
            mesh = await (with_join or _prepare_join(session, image, None))(mesh, clusters)
        if "policy" in wanted and not precheck:
            running = [
                cluster for cluster, here in zip(clusters, mesh.clusters, strict=True) if here.replicas
            ]
            refused = ((each.called.cluster.context, each.warning) for each in await lost_access(running))
            mesh = replace(mesh, closures=(*await upgrade_closures(running), *refused))
        result = report.run(mesh, wanted, Level[threshold.upper()])
        if not result.exit_code or loop.time() + _SECONDS > end:
            break
        if not is_told:
            say(f"there are {threshold}s; checking again for {patience:.0f} s at most", error=True)
            is_told = True
        await asyncio.sleep(_SECONDS)
    if directory is not None:
        with writing("--directory", directory):
            await bug_report.write(directory, clusters, mesh, result)
        say(f"The report is in {directory}; its README.md says what is inside", error=True)
    if output == "json":
        say_json(report.tree(result))
    else:
        for line in report.text(result, symbols=_shows_symbols(), verbose=verbose, short=output == "short"):
            say(line)
    session.codes.append(result.exit_code)


def _prepare_join(session: Session, image: str, values: IO[bytes] | None) -> Callable[..., Awaitable[Mesh]]:
    """Return the function that tries the plan of `peerd join`."""
    given, name = (read_values(values), values.name) if values else (None, "")
    options = site.Options(lambda _: None, session.kubeconfig, image=image, values=given)
    return partial(precheck.with_join, options=options, values_file=name)


def _chosen(only: tuple[str, ...], skip: tuple[str, ...]) -> list[str]:
    for option, names in (("--only", only), ("--skip", skip)):
        for name in names:
            if name not in IDS:
                fail(f"{option} {name}: is not a check; the checks are {', '.join(IDS)}")
    return [name for name in only or IDS if name not in skip] or fail("--skip: leaves no check; name fewer")


def _has_files(directory: Path) -> bool:
    return directory.exists() and any(directory.iterdir())


def _shows_symbols() -> bool:
    encoding = (sys.stdout.encoding or "").lower().replace("-", "")
    dumb = os.environ.get("TERM", "") in {"", "dumb"}
    return sys.stdout.isatty() and encoding == "utf8" and not dumb and not os.environ.get("NO_COLOR")
