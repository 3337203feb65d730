"""Tries in a dry run what follows from peerd's releases: their Pods, and the objects that peerd writes."""

import asyncio
import re
from collections.abc import Sequence
from uuid import uuid4

import msgspec

from peerd.addon.mirror_server.secret import LABELS
from peerd.explain.facts import dig
from peerd.gateway import parameters
from peerd.gateway.manifests import Installation, ParameterError, merge, workloads
from peerd.kube.base import ApiError
from peerd.kube.permissions import refused_right
from peerd.kube.resources import (
    CONFIG_MAP,
    DEPLOYMENT,
    GATEWAY,
    IMPORTS_CONFIG_MAP,
    POD,
    SECRET,
    SERVICE_ACCOUNT,
    Resource,
)
from peerd.model.config import ENVOY_IMAGE
from peerd.model.generated import FIELD_MANAGER, GENERATED_VALUE
from peerd.model.keys import GENERATED_LABEL
from peerd.model.kube.gateway import EAST_WEST_CLASS, Gateway
from peerd.model.mirror_secret import mirror_secret
from peerd.operate.install.releases import Values
from peerd.operate.join.site import Site
from peerd.operate.join.values import GATEWAY as GATEWAY_VALUES
from peerd.operate.join.values import map_at
from peerd.operate.plan.executor import REFUSAL
from peerd.operate.trees import Tree, key_of

BALANCER_QUOTA = "requested: services.loadbalancers"
_TOO_EARLY = re.compile("error looking up service account|status unknown for quota|match these scopes")
"""These refusals end by themselves, or with the chart's ResourceQuota for its priority class."""
_OF_ISTIO = re.compile(r"(^|\.)istio(\.io)?/")
"""The labels that the chart's admission policy refuses even from a webhook."""
_EXEMPT = "exempt that object from the rule"
_OF_PEERD = "change peerd in --values, or that rule"
_OF_GATEWAY = "change peering.eastwest in --values (its Envoy is peerd.settings.envoy-image), or that rule"


async def refusals(site: Site, values: Values, rendered: Sequence[Tree]) -> list[str]:
    """Return what the API server would refuse once the objects *rendered* of one release exist.

    *values* are those of both releases.
    """
    trial = _Trial(site)
    for tree in rendered:
        if tree["kind"] == DEPLOYMENT.kind:
            await asyncio.gather(trial.own_deployment(tree), trial.own_objects())
        elif tree["kind"] == GATEWAY.kind and tree["spec"]["gatewayClassName"] == EAST_WEST_CLASS:
            await trial.gateway(tree, rendered, values)
    return sorted(trial.refusals)


class _Trial:
    def __init__(self, site: Site) -> None:
        self.refusals: list[str] = []
        self._site = site
        self._client = site.cluster.client.dry_run()

    async def own_deployment(self, tree: Tree) -> None:
        try:
            admitted = await self._client.apply(DEPLOYMENT, tree, manager=FIELD_MANAGER)
        except ApiError:  # the dry run of the release has said so
            admitted = tree
        await self._pod(admitted, _OF_PEERD)

    async def own_objects(self) -> None:
        namespace = self._site.istio.namespace
        for resource, name, labels in (
            (SECRET, mirror_secret(self._site.revision), LABELS),
            (CONFIG_MAP, IMPORTS_CONFIG_MAP, {GENERATED_LABEL: GENERATED_VALUE}),
        ):
            tree = {"metadata": {"name": name, "namespace": namespace, "labels": labels}}
            admitted = await self._apply(resource, tree, _EXEMPT)
            added = set(
                filter(_OF_ISTIO.search, admitted["metadata"].get("labels", {}).keys() - labels.keys())
            )
            if added and not await self._client.get(resource, namespace, name):
                self.refusals.append(
                    f"a webhook adds the label {min(added)} to {resource.kind} {key_of(tree)}, but peerd may"
                    " write none of Istio's labels there; exempt that object from the webhook"
                )

    async def gateway(self, tree: Tree, rendered: Sequence[Tree], values: Values) -> None:
        settings = map_at(values, ("peerd", "settings"))
        site, gateway = self._site, msgspec.convert(tree, Gateway)
        named = gateway.spec.infrastructure.parameters_ref
        maps = {each["metadata"]["name"]: each for each in rendered if each["kind"] == CONFIG_MAP.kind}
        data = maps.get(named.name, {}).get("data", {}) if named else {}
        installation = Installation(
            image=site.journal.image,
            envoy_image=str(settings.get("envoy-image", ENVOY_IMAGE)),
            host=f"peerd.{site.istio.namespace}.svc",
            ca="",
            cluster_id=site.istio.cluster,
            trust_domain=site.istio.trust_domain,
            system_namespace=site.istio.namespace,
            size=str(dig(values, "peerd", "size") or "small"),
        )
        try:
            given = parameters.read(data, any_field=settings.get("gateway-parameters") == "any")
            objects = workloads(gateway, given, installation)
        except ParameterError as error:
            text = str(error)
            if not dig(values, *GATEWAY_VALUES, "deployment", "spec", "template"):
                # The chart takes the fields of the Pod, and the number of replicas, right below `deployment`.
                text = re.sub(r"deployment\.spec\.(template\.spec\.|(?=replicas))", "deployment.", text)
            self.refusals.append(f"--values: peering.eastwest: peerd cannot run this gateway: {text}")
            return
        await asyncio.gather(*(self._of_gateway(ref.resource, each) for ref, each in objects.items()))

    async def _of_gateway(self, resource: Resource, tree: Tree) -> None:
        if resource is DEPLOYMENT:  # peerd starts it with two replicas
            admitted = await self._apply(resource, merge({"spec": {"replicas": 2}}, tree), _OF_GATEWAY)
            await self._pod(admitted, _OF_GATEWAY)
        else:
            await self._apply(resource, tree, _OF_GATEWAY)

    async def _apply(self, resource: Resource, tree: Tree, fix: str) -> Tree:
        """Return the object as webhooks have changed it, or *tree* after an error."""
        try:
            return await self._client.apply(resource, tree, manager=FIELD_MANAGER)
        except ApiError as error:
            self._note(error, f"{resource.kind} {key_of(tree)}, which peerd writes", fix)
        return tree

    async def _pod(self, deployment: Tree, fix: str) -> None:
        name, namespace = deployment["metadata"]["name"], deployment["metadata"]["namespace"]
        # Policies refuse Pods that have no owner.
        owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": name, "uid": str(uuid4())}
        metadata = {"generateName": f"{name}-", "namespace": namespace, "ownerReferences": [owner]}
        pod = merge(deployment["spec"]["template"], {"metadata": metadata})
        # Our account may not exist yet. istiod's stands in before `default`, which policies often forbid.
        specs: list[Tree] = [pod["spec"], self._site.istio.istiods[0]["spec"]["template"]["spec"], {}]
        try:
            for account in (spec.get("serviceAccountName", "default") for spec in specs):
                if await self._client.get(SERVICE_ACCOUNT, namespace, account):
                    break
            pod = merge(pod, {"spec": {"serviceAccountName": account, "serviceAccount": account}})
            await self._client.create(POD, pod)
        except ApiError as error:
            self._note(error, f"the Pods of Deployment {key_of(deployment)}", fix)

    def _note(self, error: ApiError, what: str, fix: str) -> None:
        """Keep a refusal of admission. The user's own lack of a right says nothing about peerd."""
        text = str(error)
        if BALANCER_QUOTA in text:
            fix = f"raise that quota, or run the command again with `--node-ports {self._site}`"
        if REFUSAL.search(text) and not refused_right(text) and not _TOO_EARLY.search(text):
            self.refusals.append(f"the API server would refuse {what}; {fix}:\n{text}")
