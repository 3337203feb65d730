"""The clusters that a command works on. The operator selects each cluster by its kubeconfig context."""

import asyncio
import os
import shlex
from collections.abc import AsyncIterator, Iterable, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from typing import Any

from msgspec.structs import replace

from peerd.kube.base import Response
from peerd.kube.client import KubeClient
from peerd.kube.http import Credentials, HttpTransport
from peerd.kube.kubeconfig import CredentialsError, read_kubeconfig
from peerd.operate.errors import errors_of


class _NamedTransport(HttpTransport):
    """Marks responses and errors with their context, so that no caller can forget which cluster failed."""

    def __init__(self, context: str, credentials: Credentials) -> None:
        super().__init__(credentials, compressed=True)
        self._context = context

    async def request(self, method: str, path: str, **options: Any) -> Response:
        with errors_of(self._context):
            return replace(await super().request(method, path, **options), context=self._context)


class Cluster:
    """One cluster: its *context* in the kubeconfig, its *credentials*, and a client of its API server.

    *system_namespaces* are the namespaces that the operator has named for peerd and Istio, if any.
    """

    def __init__(
        self, context: str, credentials: Credentials, system_namespaces: tuple[str, ...] = ()
    ) -> None:
        self.system_namespaces = system_namespaces
        self.context = context
        self.credentials = credentials
        self.client = KubeClient(_NamedTransport(context, credentials))

    def __str__(self) -> str:
        return f"context {self.context}"

    @property
    def option(self) -> str:
        return f"--context {shlex.quote(self.context)}"


def peerd_command(name: str, contexts: Iterable[str], *words: str) -> str:
    """Return a command for these *contexts*, as advice prints it."""
    return shlex.join(("peerd", *name.split(), "--contexts", ",".join(contexts), *words))


def access_options(kubeconfig: str, cluster: Cluster) -> tuple[str, ...]:
    """Return the options that a suggested command needs, too."""
    given = {"--kubeconfig": kubeconfig, "--system-namespace": ",".join(cluster.system_namespaces)}
    return tuple(word for option, value in given.items() if value for word in (option, value))


@asynccontextmanager
async def open_clusters(
    kubeconfig: str, contexts: Sequence[str], system_namespaces: tuple[str, ...] = ()
) -> AsyncIterator[tuple[Cluster, ...]]:
    """Yield a cluster for each context. If *contexts* is empty, use the current context.

    If *kubeconfig* is empty, read the files listed in $KUBECONFIG, or else `~/.kube/config`, as kubectl does.
    Raises CredentialsError. If a context is unknown, the error lists the existing contexts.
    """
    files = _files(kubeconfig)
    names = await asyncio.to_thread(_check_contexts, files, contexts)
    async with AsyncExitStack() as stack:
        clusters = []
        for name in names:
            credentials = Credentials(files, name)
            stack.push_async_callback(credentials.close)
            try:
                await credentials.load()
            except CredentialsError as error:
                raise CredentialsError(f"context {name}: {error}") from error
            clusters.append(Cluster(name, credentials, system_namespaces))
        yield tuple(clusters)


def has_context(kubeconfig: str, name: str) -> bool:
    return name in read_kubeconfig(_files(kubeconfig)).contexts


def current_context(kubeconfig: str) -> str:
    return read_kubeconfig(_files(kubeconfig)).current


def default_namespace(kubeconfig: str, context: str) -> str:
    """Return the namespace that kubectl uses in a context, unless it is told another."""
    return str(read_kubeconfig(_files(kubeconfig)).contexts[context].get("namespace", "default"))


def _files(kubeconfig: str) -> str:
    return kubeconfig or os.environ.get("KUBECONFIG", "") or "~/.kube/config"


def _check_contexts(files: str, contexts: Sequence[str]) -> tuple[str, ...]:
    merged = read_kubeconfig(files)
    known, current = sorted(merged.contexts), merged.current
    if not contexts:
        if not current:
            raise CredentialsError(f"kubeconfig {files}: has no current context; use --context")
        return (current,)
    for name in contexts:
        if name not in known:
            raise CredentialsError(f"kubeconfig {files}: has no context {name}; it has {', '.join(known)}")
    return tuple(dict.fromkeys(contexts))
