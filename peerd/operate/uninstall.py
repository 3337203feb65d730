"""Remove everything that peerd wrote into its cluster (decision D36).

The control plane is first scaled to 0, because a running peerd would write everything again. Generated
objects are found by their label. In other objects, peerd removes only its own part of the status.
"""

import asyncio
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from peerd.gateway import manifests
from peerd.inventories.entries import inventory_in
from peerd.kube.base import CONFLICT, FORBIDDEN, NOT_FOUND, ApiError
from peerd.kube.client import KubeClient
from peerd.kube.resources import (
    CONFIG_MAP,
    CRL_CONFIG_MAP,
    DEFAULTS_CONFIG_MAP,
    DEPLOYMENT,
    GATEWAY,
    GATEWAY_CLASS,
    IMPORTS_CONFIG_MAP,
    ISSUERS_CONFIG_MAP,
    LEASE,
    LEASE_NAME,
    POD,
    ROOTS_CONFIG_MAP,
    SECRET,
    SELF_SIGNED_CA,
    SERVICE,
    SERVICE_ENTRY,
    SERVICE_EXPORT,
    SERVICE_IMPORT,
    WORKLOAD_ENTRY,
    Resource,
)
from peerd.model.generated import FIELD_MANAGER, GENERATED_VALUE, is_generated
from peerd.model.keys import GENERATED_LABEL, INVENTORY_LABEL
from peerd.model.mirror_secret import MIRRORS_LABEL, mirror_secret
from peerd.model.mode import RunMode
from peerd.operate.control_plane import PEERDS
from peerd.operate.namespaces import OPTION, installed_in
from peerd.operate.trees import Tree, argument, key_of

GENERATED = (GATEWAY, SERVICE_ENTRY, WORKLOAD_ENTRY, SERVICE_IMPORT, *reversed(manifests.RESOURCES))
"""The resource types of generated objects, in deletion order."""

WITH_STATUS = (GATEWAY, GATEWAY_CLASS, SERVICE, SERVICE_ENTRY, SERVICE_EXPORT)
"""peerd writes conditions or addresses into the status of these resource types."""

PURGED = ((SECRET, SELF_SIGNED_CA), (CONFIG_MAP, ROOTS_CONFIG_MAP), (CONFIG_MAP, CRL_CONFIG_MAP))
"""The CA's Secret in the system namespace, and the ConfigMaps with the roots.

They are deleted only with `purge`, because existing certificates depend on them.
"""

_POLL_SECONDS = 0.5


class StillRunningError(Exception):
    """A control plane still runs, and would write everything again."""


class Uninstall:
    """Cleans one cluster. *namespace* is the system namespace. *report* receives one line for each step."""

    def __init__(self, client: KubeClient, namespace: str, report: Callable[[str], None]) -> None:
        self._client = client
        self._list = partial(client.list, empty_on={NOT_FOUND})
        self._namespace = namespace
        self._report = report

    async def plan(self, deployment: str, *, purge: bool) -> list[str]:
        """Describe what `run` would do. Raises StillRunningError if it would harm a peerd that runs on."""
        if not deployment or not await self._peerds(self._namespace):
            await self._check_stopped()
        services = await self._list(SERVICE, labels=f"{GENERATED_LABEL}={GENERATED_VALUE}")
        steps = [f"Stop Deployment {self._namespace}/{deployment}"] if deployment else []
        steps += (
            f"Delete the gateway {key_of(tree)} and its load balancer, whose address may be lost"
            for tree in services
            if tree["spec"].get("type") == "LoadBalancer" and is_generated(tree["metadata"])
        )
        steps.append("Delete all objects that peerd generated, and clear its part of each status")
        if purge:
            steps.append("Delete the self-signed CA and the roots, on which all certificates depend")
        return steps

    async def _check_stopped(self) -> None:
        """Objects go in all namespaces, so a wrong system namespace must not hide a peerd."""
        for namespace in (self._namespace, *await installed_in(self._client)):
            for tree in filter(_replicas, await self._peerds(namespace)):
                may_have_joined = argument(tree, "--mode") in {RunMode.ADDON, ""}
                first = "If `peerd join` installed it, run `peerd leave`. Otherwise run"
                raise StillRunningError(
                    f"peerd still runs as Deployment {key_of(tree)}, so nothing was deleted."
                    f" {first if may_have_joined else 'Run'} `helm uninstall`, or add"
                    f" `{OPTION} {namespace} --deployment {tree['metadata']['name']}`"
                )

    async def _peerds(self, namespace: str) -> list[Tree]:
        return await self._list(DEPLOYMENT, namespace, labels=PEERDS)

    async def run(self, deployment: str, *, purge: bool, patience: float) -> None:
        """Stop *deployment*, then remove everything that peerd wrote.

        An empty *deployment* means that peerd is not running. After a failure, call this method again to
        continue.

        Raises:
            StillRunningError: another peerd serves this cluster, or Pods do not end within *patience*
                seconds.
            ApiError, ApiUnreachableError: the API server refused, or did not answer.
        """
        if deployment:
            await self._stop(deployment, patience)
        await self.delete_mirrors(deployment)
        for resource in GENERATED:
            for tree in await self._list(resource, labels=f"{GENERATED_LABEL}={GENERATED_VALUE}"):
                if is_generated(tree["metadata"]):
                    await self._delete(resource, tree)
        await self._delete_inventories()
        for resource in WITH_STATUS:
            for tree in await self._list(resource):
                if _has_peerd_status(tree):
                    await self._clear_status(resource, tree)
        for tree in await self._list(LEASE, self._namespace):
            if tree["metadata"]["name"].partition("-")[0] == LEASE_NAME and is_generated(tree["metadata"]):
                await self._delete(LEASE, tree)
        for name in (IMPORTS_CONFIG_MAP, ISSUERS_CONFIG_MAP, DEFAULTS_CONFIG_MAP):
            await self._delete_named(CONFIG_MAP, self._namespace, name)
        for resource, name in PURGED if purge else ():
            await self._delete_named(resource, self._namespace if resource is SECRET else "", name)

    async def delete_mirrors(self, deployment: str) -> None:
        """While their Secret exists, istiod keeps its last view of the peers.

        The chart's Job may list only the Secret of its own revision. Without *deployment*, all go.
        """
        fields = deployment and f"metadata.name={mirror_secret(deployment.partition('-')[2])}"
        find = partial(self._list, empty_on={FORBIDDEN})  # the roles of mode standalone lack this right
        for tree in await find(SECRET, self._namespace, labels=f"{MIRRORS_LABEL}=true", fields=fields):
            await self._delete(SECRET, tree)

    async def _delete_inventories(self) -> None:
        for resource in (SERVICE_ENTRY, WORKLOAD_ENTRY):
            for tree in await self._list(resource, labels=INVENTORY_LABEL):
                if inventory_in(tree["metadata"]):
                    await self._delete(resource, tree)

    async def _stop(self, name: str, patience: float) -> None:
        deployments = await self._peerds(self._namespace)
        others = [tree for tree in deployments if tree["metadata"]["name"] != name and _replicas(tree)]
        if others:
            raise StillRunningError(
                f"Deployment/{self._namespace}/{others[0]['metadata']['name']} is another peerd of this"
                " cluster and uses the same generated objects; to remove only this peerd, run"
                " `helm uninstall --no-hooks` or delete its Deployment"
            )
        deployment = next((tree for tree in deployments if tree["metadata"]["name"] == name), None)
        if deployment is None:
            return
        if _replicas(deployment):
            patch = {"spec": {"replicas": 0}}
            await self._client.merge(
                DEPLOYMENT, self._namespace, name, patch, manager=FIELD_MANAGER, subresource="scale"
            )
            self._report(f"scaled Deployment/{self._namespace}/{name} to 0")
        selector = deployment["spec"]["selector"]["matchLabels"]
        labels = ",".join(f"{key}={value}" for key, value in sorted(selector.items()))
        try:
            async with asyncio.timeout(patience):
                while await self._list(POD, self._namespace, labels=labels):  # noqa: ASYNC110 (a poll)
                    await asyncio.sleep(_POLL_SECONDS)
        except TimeoutError:
            raise StillRunningError(
                f"Pods of Deployment/{self._namespace}/{name} still run after {patience:g} s: end them"
            ) from None

    async def _delete(self, resource: Resource, tree: Mapping[str, Any]) -> None:
        meta = tree["metadata"]
        namespace, name = meta.get("namespace", ""), meta["name"]
        if await self._client.delete(resource, namespace, name, uid=meta["uid"]):
            self._report(f"deleted {resource.kind}/{namespace}/{name}")

    async def _clear_status(self, resource: Resource, tree: Mapping[str, Any]) -> None:
        """Remove the status fields that only peerd owns: apply an empty manifest as its field manager."""
        meta = tree["metadata"]
        # Send the uid. Otherwise, if the object has just been deleted, the request would create it again.
        manifest = {"metadata": {key: meta[key] for key in ("name", "namespace", "uid") if key in meta}}
        try:
            await self._client.apply(resource, manifest, manager=FIELD_MANAGER, subresource="status")
        except ApiError as error:
            if error.status not in {NOT_FOUND, CONFLICT}:
                raise
        else:
            name = "/".join(filter(None, (resource.kind, meta.get("namespace"), meta["name"])))
            self._report(f"cleared {name} (status)")

    async def _delete_named(self, resource: Resource, namespace: str, name: str) -> None:
        # Select by name, so that peerd needs read access to these objects only.
        for tree in await self._list(resource, namespace, fields=f"metadata.name={name}"):
            if is_generated(tree["metadata"]):
                await self._delete(resource, tree)


def _has_peerd_status(tree: Mapping[str, Any]) -> bool:
    entries = tree["metadata"].get("managedFields") or ()
    return any(
        (entry.get("manager"), entry.get("subresource")) == (FIELD_MANAGER, "status") for entry in entries
    )


def _replicas(deployment: Mapping[str, Any]) -> int:
    return int((deployment.get("spec") or {}).get("replicas", 1))
