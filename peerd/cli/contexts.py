"""Options and errors of the commands that reach clusters through the contexts of a kubeconfig."""

import asyncio
import functools
import gc
import sys
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import AsyncExitStack, contextmanager
from itertools import permutations
from typing import Any

import click

from peerd.cli.parameters import CommaList, Text
from peerd.cli.terminal import fail, say
from peerd.kube.kubeconfig import CredentialsError
from peerd.model import forms
from peerd.operate.clusters import Cluster, open_clusters
from peerd.operate.errors import CLUSTER_ERRORS, NOT_ASKED, NotDoneError, errors_of, with_context

_YOUNG_OBJECTS = 200_000  # a command keeps most of what it reads, so collections would free little

kubeconfig_option = click.option(
    "--kubeconfig",
    default="",
    metavar="FILE",
    type=click.Path(),
    show_default="$KUBECONFIG, or ~/.kube/config",
    help="The kubeconfig with the contexts.",
)


class Names(CommaList, click.ParamType[tuple[str, ...]]):
    """A comma-separated list of names."""

    name = "a,b,..."

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:  # noqa: ARG002
        if isinstance(value, tuple):
            return value
        return tuple(filter(None, (name.strip() for name in str(value).split(","))))


def _namespaces(ctx: click.Context, param: click.Parameter, names: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(Text(forms.NAMESPACE).convert(name, param, ctx) for name in names)


_system_namespace_option = click.option(
    "--system-namespace",
    default=(),
    type=Names(),
    envvar="PEERD_SYSTEM_NAMESPACE",
    callback=_namespaces,
    show_default="the one in peerd's ClusterRoleBinding, or istio-system",
    help="The namespaces of peerd and Istio. Name no namespace in which tenants can write.",
)


contexts_option = click.option(
    "--contexts",
    "--context",
    "contexts",
    default=(),
    type=Names(),
    show_default="the current context",
    help="The contexts of the clusters, separated by commas.",
)


context_option = click.option(
    "--context", default="", show_default="the current context", help="The context of the cluster."
)


def choose_pairs(
    contexts: tuple[str, ...], source: str | None, target: str | None, *, other: object, option: str
) -> tuple[tuple[str, ...], list[tuple[str, str]]]:
    """Return the contexts to open and the (source, target) pairs.

    The user gives either --contexts, or --from together with --to. *option* is an option such as --peer,
    which names remote clusters without using contexts. *other* is the value of that option. If *other* is
    set, the list of pairs is empty.
    """
    if bool(source) != bool(target):
        fail("--from and --to belong together; give both")
    if source and target:
        if contexts or other:
            fail(f"--from and --to already name both clusters; leave out --contexts and {option}")
        return (source, target), [(source, target)]
    if not other and len(set(contexts)) < 2:
        fail(f"--contexts: name two clusters or more, or use --from and --to, or {option}")
    return contexts, [] if other else list(permutations(dict.fromkeys(contexts), 2))


class Session(AsyncExitStack):
    """One run of a command: the clusters that it has opened, and the exit codes of its parts."""

    def __init__(self, kubeconfig: str, system_namespaces: tuple[str, ...]) -> None:
        super().__init__()
        self.kubeconfig = kubeconfig
        self._system_namespaces = system_namespaces
        self.codes: list[int] = []

    async def open(self, contexts: Sequence[str]) -> tuple[Cluster, ...]:
        """Return a cluster for each context, or for the current one if *contexts* is empty."""
        opening = open_clusters(self.kubeconfig, contexts, self._system_namespaces)
        return await self.enter_async_context(opening)

    @contextmanager
    def attempt(self, context: str = "") -> Iterator[None]:
        """Catch an error in *context*, print it, and note its exit code. The command goes on."""
        try:
            with errors_of(context):
                yield
        except CLUSTER_ERRORS as error:
            say(f"peerd: error: {with_context(error)}", error=True)
            self.codes.append(error.exit_code if isinstance(error, NotDoneError) else NOT_ASKED)


def with_session(command: Callable[..., Awaitable[None]]) -> Callable[..., None]:
    """Add --kubeconfig and --system-namespace, and run the *command* with a Session as its first argument."""

    async def run(session: Session, options: dict[str, Any]) -> None:
        async with session:
            with session.attempt():
                await command(session, **options)

    @kubeconfig_option
    @_system_namespace_option
    @functools.wraps(command)
    def main(*, kubeconfig: str, system_namespace: tuple[str, ...], **options: Any) -> None:
        session = Session(kubeconfig, system_namespace)
        thresholds = gc.get_threshold()
        gc.set_threshold(_YOUNG_OBJECTS)
        try:
            asyncio.run(run(session, options))
        except CredentialsError as error:
            fail(str(error))
        finally:
            gc.set_threshold(*thresholds)
        sys.exit(min(filter(None, session.codes), default=0))  # FINDINGS comes before NOT_ASKED

    return main
