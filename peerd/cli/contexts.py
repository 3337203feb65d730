"""Options and errors of the commands that reach clusters through the contexts of a kubeconfig."""

import asyncio
import sys
from collections.abc import Callable, Coroutine, Iterable, Iterator, Sequence
from contextlib import AbstractAsyncContextManager, contextmanager
from itertools import permutations
from typing import Any

import click

from peerd.cli.parameters import CommaList, Text
from peerd.cli.terminal import fail, say
from peerd.kube.base import ApiError, ApiUnreachableError
from peerd.kube.kubeconfig import CredentialsError
from peerd.model import forms
from peerd.operate.clusters import Cluster, open_clusters
from peerd.operate.control_plane import PageError
from peerd.operate.errors import NotDoneError, explain

FINDINGS = 1
"""Exit code: the command found problems, or did not succeed."""

NOT_ASKED = 3
"""Exit code: a cluster could not be reached, and nothing worse was found."""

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


_SYSTEM_NAMESPACES = "peerd.system_namespaces"


def _remember_namespaces(ctx: click.Context, param: click.Parameter, names: tuple[str, ...]) -> None:
    ctx.meta[_SYSTEM_NAMESPACES] = tuple(Text(forms.NAMESPACE).convert(name, param, ctx) for name in names)


system_namespace_option = click.option(
    "--system-namespace",
    default=(),
    type=Names(),
    envvar="PEERD_SYSTEM_NAMESPACE",
    expose_value=False,
    callback=_remember_namespaces,
    show_default="the one in peerd's ClusterRoleBinding, or istio-system",
    help="The namespaces of peerd and Istio. Name no namespace in which tenants can write.",
)


def open_contexts(
    kubeconfig: str, contexts: Sequence[str]
) -> AbstractAsyncContextManager[tuple[Cluster, ...]]:
    """Open the clusters of the running command, with the value of `system_namespace_option`."""
    return open_clusters(kubeconfig, contexts, click.get_current_context().meta.get(_SYSTEM_NAMESPACES, ()))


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


def run(command: Callable[[], Coroutine[Any, Any, int]]) -> None:
    sys.exit(exit_code(command))


def exit_code(command: Callable[[], Coroutine[Any, Any, int]]) -> int:
    """Run *command* and return its exit code, or 3 if a cluster refuses or does not answer.

    If there are no usable credentials, exit with code 2.
    """

    async def guarded() -> int:
        codes: list[int] = []
        with reported(codes):
            codes.append(await command())
        return worst(codes)

    try:
        return asyncio.run(guarded())
    except CredentialsError as error:
        fail(str(error))


def run_all(
    kubeconfig: str,
    contexts: tuple[str, ...],
    work: "Callable[[tuple[Cluster, ...], list[int]], Coroutine[Any, Any, None]]",
) -> None:
    """Call *work* with all clusters and a list for exit codes, then exit with the worst code in the list."""

    async def command() -> int:
        codes: list[int] = []
        async with open_contexts(kubeconfig, contexts) as clusters:
            await work(clusters, codes)
        return worst(codes)

    run(command)


def run_each(
    kubeconfig: str, contexts: tuple[str, ...], work: "Callable[[Cluster], Coroutine[Any, Any, object]]"
) -> None:
    """Run *work* for each cluster, even if an earlier cluster failed, and exit with the worst code."""

    async def all_of_them(clusters: "tuple[Cluster, ...]", codes: list[int]) -> None:
        for cluster in clusters:
            with reported(codes):
                await work(cluster)

    run_all(kubeconfig, contexts, all_of_them)


@contextmanager
def reported(codes: list[int]) -> Iterator[None]:
    """Catch an error from a cluster, print it, and add the matching exit code to *codes*."""
    try:
        yield
    except NotDoneError as error:
        say(f"peerd: error: {error}", error=True)
        codes.append(FINDINGS)
    except (ApiError, ApiUnreachableError, PageError) as error:
        say(f"peerd: error: {explain(error)}", error=True)
        codes.append(NOT_ASKED)


def worst(codes: Iterable[int]) -> int:
    """Return the exit code for several clusters: `FINDINGS` takes priority over `NOT_ASKED`."""
    return min(filter(None, codes), default=0)
