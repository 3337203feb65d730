"""`peerd machine`: connect machines outside Kubernetes to the mesh."""

import re
from pathlib import Path
from typing import Any

import click

from peerd.cli.contexts import Session, contexts_option, with_session
from peerd.cli.parameters import Address, CommaList, IpAddresses, Text, UserPath
from peerd.cli.questions import ask_first, yes_option
from peerd.cli.terminal import fail, say, say_table
from peerd.model import forms
from peerd.model.documents import write_yaml
from peerd.operate.clusters import Cluster
from peerd.operate.machines import work
from peerd.operate.machines.objects import Machine, Port

_EXAMPLES = """\b
Examples:
  peerd machine add shop/legacy --address 203.0.113.5 --ports http:80:8080
  peerd machine list
  peerd machine remove shop/legacy
"""


class Ports(CommaList, click.ParamType[tuple[tuple[str, int, int], ...]]):
    """A comma-separated list of ports. Each port is written as `[NAME:]PORT[:TARGET]`."""

    name = "[name:]port[:target],..."

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:  # noqa: ARG002
        if isinstance(value, tuple):
            return value
        ports: dict[str, tuple[str, int, int]] = {}
        for text in str(value).lower().replace("/tcp", "").replace(",", " ").split():
            match = re.fullmatch(r"(?:([a-z][-a-z0-9]{0,14}):)?(\d{1,5})(?::(\d{1,5}))?", text, re.ASCII)
            numbers = [int(each) for each in match.groups()[1:] if each] if match else [0]
            if not match or not all(0 < number < 65536 for number in numbers):
                fail(f"--ports {text}: is not a port; write [NAME:]PORT[:TARGET], such as http:80:8080")
            name = match[1] or f"tcp-{numbers[0]}"
            if name in ports:
                fail(f"--ports {text}: the name {name} is used twice; give each port a name of its own")
            if any(numbers[0] == number for _, number, _ in ports.values()):
                fail(
                    f"--ports {text}: the port {numbers[0]} is used twice; give each target a port of its own"
                )
            ports[name] = (name, numbers[0], numbers[-1])
        return tuple(ports.values())


machine_argument = click.argument("machine", metavar="NAMESPACE/NAME", type=Text(forms.MACHINE))
folder_option = click.option(
    "--dir",
    "folder",
    type=UserPath(path_type=Path, file_okay=False),
    show_default="./NAME",
    help="The folder for the machine.",
)
control_plane_option = click.option(
    "--control-plane",
    default="",
    type=Address(target=True),
    show_default="the load balancer in front of that port",
    help="The address that the machine uses to reach the port for ztunnels: istiod's in mode addon,"
    " and otherwise peerd's.",
)


@click.group(epilog=_EXAMPLES)
def machine() -> None:
    """Connect machines outside Kubernetes to the mesh."""


@machine.command(epilog="Example: peerd machine add shop/legacy --address 203.0.113.5 --ports http:80:8080")
@machine_argument
@click.option("--address", required=True, type=IpAddresses(), help="The machine's IPv4 address.")
@click.option(
    "--network",
    default="",
    type=Text(forms.NETWORK),
    show_default="the cluster's network",
    help="The machine's network. Set this if the machine cannot reach the addresses of Pods."
    " Mode addon refuses it.",
)
@click.option(
    "--service-account",
    "account",
    default="",
    type=Text(forms.OBJECT),
    show_default="NAME",
    help="The service account that gives the machine its identity. It is created if it does not exist.",
)
@click.option(
    "--ports",
    default=(),
    type=Ports(),
    help="The ports of the machine's service. TARGET is the port on which the application listens.",
)
@control_plane_option
@folder_option
@click.option("--generate", is_flag=True, help="Print manifests, and write nothing.")
@with_session
@contexts_option
async def add(
    session: Session,
    *,
    machine: str,
    address: str,
    network: str,
    account: str,
    ports: tuple[tuple[str, int, int], ...],
    control_plane: str,
    folder: Path | None,
    generate: bool,
    contexts: tuple[str, ...],
) -> None:
    """Add a machine to the mesh, and write a folder with its setup files.

    Run the command again after a change of the machine's address or ports.
    """
    if ":" in address:
        fail(f"--address {address}: is an IPv6 address; machines need an IPv4 address")
    namespace, _, name = machine.partition("/")
    wanted = Machine(namespace, name, address, account or name, network, tuple(Port(*each) for each in ports))
    cluster = await _cluster(session, contexts)
    if generate:
        trees, notes = await work.generate(cluster, wanted)
        for note in notes:
            say(f"# {note}")
        click.echo(write_yaml(trees), nl=False)
    else:
        await work.add(cluster, wanted, folder or Path(name), say, control_plane=control_plane)


@machine.command(epilog="Example: peerd machine renew shop/legacy")
@machine_argument
@control_plane_option
@folder_option
@with_session
@contexts_option
async def renew(
    session: Session, *, machine: str, control_plane: str, folder: Path | None, contexts: tuple[str, ...]
) -> None:
    """Write a machine's folder again, with a new token.

    Machines renew their tokens themselves. Use this command for a machine that was off for more than a day.
    """
    namespace, _, name = machine.partition("/")
    cluster = await _cluster(session, contexts)
    place = folder or Path(name)
    await work.renew(cluster, namespace, name, place, say, control_plane=control_plane)


@machine.command(epilog="Example: peerd machine remove shop/legacy")
@machine_argument
@with_session
@contexts_option
@yes_option
async def remove(session: Session, *, machine: str, contexts: tuple[str, ...], yes: bool) -> None:
    """Remove a machine from the mesh. Stop its ztunnel first.

    In mode addon, istiod still renews the machine's certificate. The command prints policies that refuse it.
    """
    namespace, _, name = machine.partition("/")
    cluster = await _cluster(session, contexts)
    if not yes:
        ask_first([f"Delete the objects of machine {machine} in {cluster}"], "those from and to it FAIL")
    await work.remove(cluster, namespace, name, say)


@machine.command("list", epilog="Example: peerd machine list --context east")
@with_session
@contexts_option
async def list_machines(session: Session, *, contexts: tuple[str, ...]) -> None:
    """List machines, and whether they are connected."""
    for cluster in await session.open(contexts):
        with session.attempt(cluster.context):
            say_table(await work.table(cluster))


async def _cluster(session: Session, contexts: tuple[str, ...]) -> Cluster:
    if len(contexts) > 1:
        fail("--contexts: a machine belongs to one cluster; name one")
    return (await session.open(contexts))[0]
