"""`peerd uninstall`: remove everything that peerd wrote into a cluster."""

import asyncio
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import click

from peerd.cli.contexts import context_option
from peerd.cli.parameters import Seconds, Text
from peerd.cli.questions import ask_first, yes_option
from peerd.cli.terminal import fail, say
from peerd.kube.base import ApiError, ApiUnreachableError
from peerd.kube.client import KubeClient
from peerd.kube.http import Credentials, HttpTransport
from peerd.kube.kubeconfig import CredentialsError
from peerd.model import forms
from peerd.operate.clusters import open_clusters
from peerd.operate.uninstall import StillRunningError, Uninstall

_EXAMPLE = """
    \b
    Example, before you delete peerd's manifests (helm runs it for you):
      peerd uninstall --kubeconfig ~/.kube/config --context east --deployment peerd
"""


@click.command(epilog=_EXAMPLE)
@click.option(
    "--kubeconfig",
    default="",
    metavar="FILE",
    type=click.Path(),
    show_default="with --context, that of kubectl; else this Pod's service account",
    help="The kubeconfig of the cluster.",
)
@context_option
@click.option(
    "--system-namespace", default="istio-system", type=Text(forms.NAMESPACE), help="The namespace of peerd."
)
@click.option(
    "--deployment",
    default="",
    show_default=False,
    metavar="NAME",
    type=Text(forms.OBJECT),
    help="The Deployment of peerd. The command first scales it to 0 and waits until its Pods have ended.",
)
@click.option(
    "--purge", is_flag=True, help="Also delete the root ConfigMaps and the Secret of the self-signed CA."
)
@click.option("--patience", default=60.0, type=Seconds(), help="Seconds to wait for peerd's Pods to end.")
@yes_option
def uninstall(
    *,
    kubeconfig: str,
    context: str,
    system_namespace: str,
    deployment: str,
    purge: bool,
    patience: float,
    yes: bool,
) -> None:
    """Remove what peerd wrote into a cluster. After `peerd join`, use `peerd leave` instead.

    While peerd runs, the command needs --deployment. It shows its plan and asks first.
    """

    async def run() -> None:
        async with _open(kubeconfig, context) as (client, where):
            cleaner = Uninstall(client, system_namespace, say)
            steps = await cleaner.plan(deployment, purge=purge)
            if not yes:
                ask_first([f"In {where}:", *steps], "those from and to other clusters FAIL")
            await cleaner.run(deployment, purge=purge, patience=patience)

    try:
        asyncio.run(run())
    except (ApiError, ApiUnreachableError, CredentialsError, StillRunningError) as error:
        fail(str(error))
    sys.exit(0)


@asynccontextmanager
async def _open(kubeconfig: str, context: str) -> AsyncIterator[tuple[KubeClient, str]]:
    """Yield a client and the cluster's name. Only without both options is that the cluster of this Pod."""
    if kubeconfig or context:
        async with open_clusters(kubeconfig, [context] if context else []) as (cluster,):
            yield cluster.client, str(cluster)
        return
    credentials = Credentials()
    await credentials.load()
    try:
        yield KubeClient(HttpTransport(credentials)), "the cluster of this Pod"
    finally:
        await credentials.close()
