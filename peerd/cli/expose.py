"""`peerd multicluster expose`."""

from pathlib import Path

import click

from peerd.cli.contexts import Session, contexts_option, with_session
from peerd.cli.manifests import directory_option, show_file
from peerd.cli.parameters import choice, namespace_option, wait_option
from peerd.cli.questions import ask_first, yes_option
from peerd.cli.terminal import fail, say
from peerd.kube.resources import SERVICE
from peerd.model.balancers import is_internet_facing
from peerd.operate import expose as work
from peerd.operate import manifests
from peerd.operate.apply import gateway_writes
from peerd.operate.clusters import Cluster
from peerd.operate.plan.files import for_kubectl


@click.command(epilog="Example: peerd multicluster expose --context east")
@with_session
@contexts_option
@namespace_option(
    default="",
    show_default="the namespace of the existing gateway; else istio-eastwest, if peerd runs gateways there;"
    " else peerd's namespace",
    help="The namespace of the gateway. A missing namespace is created, and so is peerd's Role in it. A"
    " second gateway gets the parameters of the first.",
)
@click.option(
    "--service-type",
    type=choice("loadbalancer", "nodeport", "clusterip"),
    show_default="as it is, or loadbalancer",
    help="How other clusters reach the gateway.",
)
@click.option(
    "--no-internal-load-balancer",
    "public",
    is_flag=True,
    help="Give the gateway a public address in a cloud. A new one gets a private address otherwise.",
)
@click.option("--generate", is_flag=True, help="Print manifests, and write nothing into the cluster.")
@directory_option
@wait_option(default="2m", help="How long to wait for the gateway's address; 0: not at all.")
@yes_option
async def expose(
    session: Session,
    *,
    contexts: tuple[str, ...],
    namespace: str,
    service_type: str | None,
    public: bool,
    generate: bool,
    directory: Path | None,
    patience: float,
    yes: bool,
) -> None:
    """Create the gateway through which other clusters reach this cluster.

    `peerd join` and `peerd install` create one already. Run the command again to correct a gateway that
    somebody has changed.
    """
    if directory and not generate:
        fail("--dir: can be used only with --generate")
    for cluster in await session.open(contexts):
        with session.attempt(cluster.context):
            if generate:
                overview, trees = await work.plan(cluster, namespace, service_type or "", public=public)
                show_file(for_kubectl(overview.cluster, gateway_writes(cluster, trees)), directory)
            else:
                if (service_type or public) and not yes:
                    await _ask_before_change(cluster, namespace, service_type, public=public)
                await work.expose(
                    cluster, namespace, service_type or "", say, patience=patience, public=public
                )


async def _ask_before_change(
    cluster: Cluster, namespace: str, service_type: str | None, *, public: bool
) -> None:
    _, (*_, gateway) = await work.plan(cluster, namespace, "")
    metadata, former = gateway["metadata"], manifests.service_type(gateway)
    if not (service := await cluster.client.get(SERVICE, metadata["namespace"], metadata["name"])):
        return
    steps = []
    if service_type not in {None, former}:
        steps.append(f"Change the gateway of {cluster} from {former} to {service_type}")
    if public and not is_internet_facing(service["metadata"].get("annotations") or {}):
        steps.append(f"Give the gateway of {cluster} a public address")
    if steps:
        ask_first(steps, "those to this cluster FAIL until its peers have the new address")
