"""`peerd demo`: run all steps, and exit with 0 if they succeed."""

import asyncio
import shlex
import shutil
import signal
import sys
import tempfile
import time
from pathlib import Path

import click

from peerd.cli.parameters import Seconds
from peerd.cli.terminal import fail, writing
from peerd.demo import wait
from peerd.demo.application import write_manifests
from peerd.demo.show import DemoError, Show
from peerd.demo.story import Story
from peerd.demo.traffic import NO_ENVOY, install_envoy_command
from peerd.identity.ca_bundle import BundleError

_EXAMPLE = """
    \b
    Examples:
      peerd demo
      peerd demo --keep      # leave both clusters running and print how to talk to them
      peerd demo --manifests clusters   # only write the manifests of both, to start them by hand
"""

_PORTS_BY_HAND = {"east_peer": 16013, "west_peer": 26013, "east_hbone": 15008, "west_hbone": 25008}


@click.command(epilog=_EXAMPLE)
@click.option("--keep", is_flag=True, help="Leave both clusters running and print how to talk to them.")
@click.option(
    "--manifests",
    type=click.Path(path_type=Path, file_okay=False),
    help="Write the manifests of both clusters into this new directory, then exit.",
)
@click.option(
    "--serve-command",
    metavar="CMD",
    default="",
    show_default=False,
    help="Run this command instead of `peerd serve`, with the same flags. Tests use it to inject faults.",
)
@click.option("--patience", default=20.0, type=Seconds(least=0.1), help="Seconds that one step may take.")
def demo(*, keep: bool, manifests: Path | None, serve_command: str, patience: float) -> None:
    """Run two clusters on this machine: calls reach both, one dies, and the calls move."""
    if manifests is not None:
        if manifests.exists():
            raise click.UsageError(f"--manifests {manifests}: is already there; name a new directory")
        with writing("--manifests", manifests):
            for cluster in ("east", "west"):
                write_manifests(cluster, manifests / cluster, _PORTS_BY_HAND)
        click.echo(f"{manifests}: east and west")
        return
    try:
        command = shlex.split(serve_command) or [sys.executable, "-m", "peerd.cli.main", "serve"]
    except ValueError as error:
        raise click.BadParameter(f"{error}; check its quotes", param_hint="--serve-command") from None
    show = Show()
    try:
        root = Path(tempfile.mkdtemp(prefix="peerd-demo-"))
    except OSError as error:
        fail(f"a temporary directory cannot be made: {error}; set TMPDIR to a writable directory")
    try:
        code = asyncio.run(_run(Story(root, command, show, patience), root, show, keep=keep))
    except KeyboardInterrupt:
        code = 130
    except asyncio.CancelledError:  # SIGTERM or SIGHUP
        code = 143
    if code > 1 or (code == 0 and not keep):
        shutil.rmtree(root, ignore_errors=True)
    sys.exit(code)


async def _run(story: Story, root: Path, show: Show, *, keep: bool) -> int:
    show.title(
        "peerd demo",
        "Two clusters share a Service. One dies, and its calls move to the other.\n\n"
        "peerd, the Envoy gateways and the calls are real. Folders stand in for\n"
        "Kubernetes, and a small client for ztunnel. There is no istiod here, so\n"
        "peerd does its part too; `peerd join` leaves yours in place.",
    )
    started = time.monotonic()
    task = asyncio.current_task()
    assert task is not None  # noqa: S101 (asyncio.run gave us one)
    for number in (signal.SIGTERM, signal.SIGHUP):  # a closed terminal does not end our processes
        if signal.getsignal(number) != signal.SIG_IGN:  # as under nohup
            asyncio.get_running_loop().add_signal_handler(number, task.cancel)
    kept = False
    try:
        await story.tell()
        kept = keep
    except (DemoError, BundleError, OSError) as error:
        show.failed(str(error))
        show.note(f"manifests, certificates and logs are in {root}")
        return 1
    finally:
        await story.close(keep=kept)
    if story.missing:
        show.heading(f"No calls were made: {story.missing}.")
    else:
        show.ended(time.monotonic() - started)
    if keep:
        _explain(story, root, show)
    _suggest_next(story, show)
    return 0


def _suggest_next(story: Story, show: Show) -> None:
    # `make demo` and an environment that is not activated leave peerd out of PATH.
    script = Path(sys.executable).with_name("peerd")
    peerd = shlex.quote(str(script)) if script.exists() and not shutil.which("peerd") else "peerd"
    if story.missing == NO_ENVOY:
        show.heading("Next, install Envoy and see the calls:")
        show.command(f"{install_envoy_command()} && {peerd} demo")
    else:
        show.heading("Next, see if your own clusters are ready for `peerd join`. This changes nothing:")
        show.command(f"{peerd} check --contexts east,west --precheck")


def _explain(story: Story, root: Path, show: Show) -> None:
    show.heading("Both clusters go on running")
    for cluster in story.clusters:
        ports = cluster.ports
        token, operator = root / cluster.name / "ztunnel-token", root / cluster.name / "operator-token"
        for path, content in ((token, cluster.token()), (operator, cluster.operator_token())):
            path.touch(0o600)
            path.write_text(content)
        show.note(f"{cluster.name}: its dashboard is http://127.0.0.1:{ports['http']}/")
        show.note(f"{cluster.name}: edit its manifests, watch its peers, point a real ztunnel at it")
        show.command(f"$EDITOR {cluster.manifests}/books/catalog.yaml")
        show.command(
            f'curl -s -H "Authorization: Bearer $(cat {operator})" http://127.0.0.1:{ports["http"]}/debug/peers'
        )
        show.command(
            f"XDS_ADDRESS=https://localhost:{ports['xds']} CA_ADDRESS=https://localhost:{ports['xds']} "
            f"XDS_ROOT_CA={root}/certs/root-cert.pem CA_ROOT_CA={root}/certs/root-cert.pem "
            f"AUTH_TOKEN={token} NETWORK={cluster.name}-net ISTIO_META_CLUSTER_ID={cluster.name} "
            f"NODE_NAME={cluster.name}-node-1 POD_NAME=ztunnel-1 POD_NAMESPACE=istio-system "
            "SERVICE_ACCOUNT=ztunnel INSTANCE_IP=10.244.0.11"
        )
        show.command(f"tail -f {cluster.log}")
    show.note("each page warns that two ztunnels are not connected: the demo has their Pods, but runs none")
    if story.missing:
        show.note("no gateways run here, so the pages say that calls cannot reach the other cluster")
    show.note("to end it all:")
    pids = " ".join(map(str, story.pids))
    waiting = shlex.join((sys.executable, "-m", wait.__name__, str(root)))
    show.command(f"kill {pids}; {waiting} && rm -r {shlex.quote(str(root))}")
