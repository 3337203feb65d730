"""Keeps `peerd install` from changing the identity of a mesh that somebody else installed."""

import asyncio
import time
from collections.abc import Iterator
from pathlib import Path

from peerd.identity.ca_bundle import BundleError, anchored, load_bundle
from peerd.kube.base import ApiError, ApiUnreachableError
from peerd.kube.kubeconfig import CredentialsError
from peerd.kube.resources import OPERATOR_CA, SECRET
from peerd.operate.clusters import Cluster, open_clusters
from peerd.operate.errors import NotDoneError
from peerd.operate.install.guards import ISTIODS, MANAGER
from peerd.operate.install.install_file import InstallFile
from peerd.operate.install.running_istio import Istio, NoIstiodError, read_istio
from peerd.operate.plan.tools import Tools, ask
from peerd.operate.trees import NAMESPACE


def foreign_mesh(wanted: InstallFile, tools: Tools) -> list[str]:
    """Return why the installation must not start. Raises NotDoneError if that cannot be judged."""

    async def look() -> list[str]:
        async with open_clusters(tools.kubeconfig, [tools.context] if tools.context else []) as (cluster,):
            return await refusals(wanted, cluster)

    try:
        return asyncio.run(look()) if ask(f"{tools.kubectl} get deployment {ISTIODS} --output name") else []
    except (ApiError, ApiUnreachableError, BundleError, CredentialsError) as error:
        raise NotDoneError(str(error)) from error


async def refusals(wanted: InstallFile, cluster: Cluster) -> list[str]:
    namespace = await cluster.client.get(NAMESPACE, "", wanted.namespace) or {"metadata": {}}
    if any(each["manager"] == MANAGER for each in namespace["metadata"].get("managedFields", ())):
        return []
    try:
        istio = await read_istio(cluster)
    except NoIstiodError:
        return []
    has_cacerts = await cluster.client.get(SECRET, istio.namespace, OPERATOR_CA) is not None
    changes = "".join(f"\n{each}" for each in _changes(wanted, istio, has_cacerts=has_cacerts))
    problem = (
        f"the Istio in {istio.namespace} was not installed by this command, and these changes would break its"
        f" calls:{changes}\nTo add peerd to it, run `peerd join {cluster.option}`."
    )
    return [problem] if changes else []


def _changes(wanted: InstallFile, istio: Istio, *, has_cacerts: bool) -> Iterator[str]:
    for field, found, asked in (
        ("cluster", istio.cluster, wanted.cluster),
        ("network", istio.network, wanted.network),
        ("trustDomain", istio.trust_domain, wanted.trust_domain),
        ("installNamespace", istio.namespace, wanted.namespace),
        ("caAddress", istio.ca_address, "" if wanted.keeps_key else wanted.ca_address),
    ):
        if found != asked:
            yield f"{field}: from {found or '(none)'} to {asked or '(none)'}"
    if wanted.certificates and not has_cacerts:
        ca = load_bundle(Path(wanted.certificates), time.time())
        if not anchored(ca.top, istio.roots):
            yield f"peerd.certificates: from the mesh's own root to that of {wanted.certificates}"
