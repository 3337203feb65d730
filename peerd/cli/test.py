"""`peerd multicluster test`."""

import asyncio
import secrets
import signal
from functools import partial

import click

from peerd.cli.contexts import Names, Session, with_session
from peerd.cli.main import INTERRUPTED
from peerd.cli.parameters import choice, namespace_option, wait_option
from peerd.cli.terminal import fail, say, say_json, say_table
from peerd.model.keys import TEST_RUN
from peerd.operate.connectivity import report
from peerd.operate.connectivity.objects import NAMESPACE_LABELS
from peerd.operate.connectivity.run import Run, Wanted
from peerd.operate.errors import FINDINGS, NOT_ASKED

_EXAMPLES = """\b
Examples:
  peerd multicluster test --contexts east,west
  peerd multicluster test --contexts east,west --label istio-discovery=enabled -o json

\b
Exit code: 0 passed; 1 failed; 2 wrong usage; 3 a cluster could not be reached, and nothing failed;
130 interrupted.
"""
_INTERRUPTED = 130


@click.command(epilog=_EXAMPLES)
@with_session
@click.option(
    "--contexts",
    "--context",
    "contexts",
    default=(),
    type=Names(),
    help="The contexts of two or more clusters, separated by commas.",
)
@namespace_option(
    show_default="peerd-test- and six random characters",
    help="The namespace to create in each cluster. It must not exist.",
)
@click.option(
    "--label",
    "labels",
    default=(),
    metavar="KEY=VALUE,...",
    type=Names(),
    help="More labels for the namespace, such as those that discoverySelectors require.",
)
@wait_option(
    default="1m", help="How long to wait for the Pods, for the first answers, and for calls to move."
)
@click.option("-o", "--output", default="table", type=choice("table", "json"), help="The format.")
async def test(
    session: Session,
    *,
    contexts: tuple[str, ...],
    namespace: str | None,
    labels: tuple[str, ...],
    patience: float,
    output: str,
) -> None:
    """Make real calls between linked clusters.

    The command starts three small Pods in a new namespace of each cluster. In each linked direction, it
    calls by name, sends a large transfer, makes a call that a policy denies, and fails over and back. Then
    it deletes the namespaces, also after Ctrl-C. It changes nothing else, so it is safe in production.
    """
    if len(set(contexts)) < 2:
        fail("--contexts: name two clusters or more")
    if not patience:
        fail("--wait 0: leaves the Pods no time to start; write a duration such as 1m")
    name = namespace or f"peerd-test-{secrets.token_hex(3)}"
    wanted = Wanted(name, dict(map(_label, labels)), patience)
    clusters = await session.open(contexts)
    stop = asyncio.Event()
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if number != signal.SIGHUP or signal.getsignal(number) != signal.SIG_IGN:  # as under nohup
            asyncio.get_running_loop().add_signal_handler(number, stop.set)
    result = await Run(wanted, partial(say, error=True), stop).test(clusters)
    if output == "json":
        say_json(report.tree(result))
    else:
        if rows := report.table(result):
            say("", error=True)
            say_table(rows)
            say("")
        for line in report.text(result):
            say(line)
    if result.interrupted:
        say(INTERRUPTED, error=True)
        session.codes.append(_INTERRUPTED)
    elif not result.has_passed:
        session.codes.append(FINDINGS if result.has_failed else NOT_ASKED)


def _label(text: str) -> tuple[str, str]:
    key, equals, value = text.partition("=")
    if not (key and equals):
        fail(f"--label {text}: is not a label; write KEY=VALUE")
    if key in {TEST_RUN, *NAMESPACE_LABELS}:
        fail(f"--label {key}: the test sets this label itself; leave it out")
    return key, value
