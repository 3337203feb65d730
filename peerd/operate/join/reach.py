"""Finds what would keep an istiod from the mirrors, or peerd from its peers, before anything restarts."""

import base64
from collections.abc import AsyncIterator, Iterator, Mapping
from urllib.parse import urlsplit

import msgspec

from peerd.derive.labels import freeze
from peerd.derive.network.rules import OTHER_CLUSTERS, Direction, End, find_drops, gateway_without_pods
from peerd.kube.base import FORBIDDEN, NOT_FOUND
from peerd.kube.resources import CONFIG_MAP, NETWORK_POLICY, SECRET, Resource
from peerd.model.key_values import split_list
from peerd.model.kube.gateway import EAST_WEST_CLASS
from peerd.model.kube.networking import NetworkPolicy
from peerd.operate.install.releases import Values
from peerd.operate.join.restarts import pods_of
from peerd.operate.join.site import Plan, Site
from peerd.operate.join.values import map_at
from peerd.operate.trees import NAMESPACE, Tree, is_ready, key_of

_PORT, _PORT_NAME = 15019, "mirrors"
_PEERING_PORT = 15012
_GUIDE = "docs/platform/network-policies.md"
_SOURCES = {"configMap": CONFIG_MAP, "secret": SECRET}


async def check(plan: Plan, site: Site, after: Values | None) -> None:
    """*after* are peerd's Helm values, or None if they are not known."""
    has_worked = not site.journal.awaits_mirrors and any(peer.linked for peer in site.journal.peers.values())
    plan.notes.extend([f"{site}: {text}" async for text in _own_ways(site, after)])
    for tree in site.istio.istiods:
        for obstacle in dict.fromkeys([text async for text in _obstacles(site, tree, after)]):
            who, what = f"Deployment {key_of(tree)}", f"read the other clusters from peerd: {obstacle}"
            if has_worked or not tree["spec"]["replicas"]:  # the cluster may not enforce NetworkPolicies
                plan.notes.append(f"{site}: {who} may fail to {what}")
            else:
                plan.refuse(site, f"{who} could not {what}")


async def _obstacles(site: Site, istiod: Tree, after: Values | None) -> AsyncIterator[str]:
    name = f"peerd-{site.revision}".rstrip("-")
    own_url = map_at(after or {}, ("peerd", "settings")).get("mirror-url")
    host = urlsplit(str(own_url)).hostname or f"{name}.{site.istio.namespace}.svc"
    template = istiod["spec"]["template"]
    # A webhook may give the Pods a proxy, as on AKS.
    for pod in (template, *filter(is_ready, await pods_of(site, istiod))):
        container = pod.get("spec", template["spec"])["containers"][0]
        for text in _of_variables(await variables_of(site, container), host):
            yield text
    if template["spec"].get("hostNetwork"):
        if not own_url and template["spec"].get("dnsPolicy") not in {"ClusterFirstWithHostNet", "None"}:
            yield f"with hostNetwork, it cannot resolve {host}; give it the dnsPolicy ClusterFirstWithHostNet"
        policy = map_at(after or {}, ("peerd", "networkPolicy"))
        if after is not None and policy.get("create", True) and not policy.get("istiodRanges"):
            yield (
                "with hostNetwork, it does not pass peerd's NetworkPolicy; list the ranges of its nodes in"
                " peerd.networkPolicy.istiodRanges of --values"
            )
    elif not own_url:
        ends = (
            await _pods(site, template["metadata"]["labels"]),
            await _pods(site, _peerd_labels(site, after)),
        )
        if closed := await _closing_policies(site, *ends, _PORT, Direction.EGRESS):
            yield (
                f"NetworkPolicy {closed[0]} limits its egress; allow TCP port {_PORT} of the Pods with"
                " app.kubernetes.io/name=peerd"
            )


def _of_variables(variables: Mapping[str, str], host: str) -> Iterator[str]:
    if variables.get("PILOT_MULTICLUSTER_KUBECONFIG_PATH"):
        yield "with PILOT_MULTICLUSTER_KUBECONFIG_PATH, it ignores peerd's Secret; remove that variable"
    if variables.get("DISABLE_HTTP2"):
        yield "peerd needs HTTP/2; remove the variable DISABLE_HTTP2"
    exceptions = variables.get("NO_PROXY") or variables.get("no_proxy", "")
    has_proxy = variables.get("HTTPS_PROXY") or variables.get("https_proxy")
    if has_proxy and not any(_exempts(entry, host) for entry in split_list(exceptions.lower())):
        yield f"it would ask its HTTPS_PROXY for {host}; add that name to its variable NO_PROXY"


def _exempts(entry: str, host: str) -> bool:
    """Read an entry of NO_PROXY as Go does. With a leading dot, it covers only the names below it."""
    domain = entry.removesuffix(f":{_PORT}")
    return entry == "*" or domain == host or host.endswith("." + domain.removeprefix("*.").removeprefix("."))


async def variables_of(site: Site, container: Tree) -> dict[str, str]:
    """Return a container's variables, also those from ConfigMaps and Secrets."""
    variables: dict[str, str] = {}
    for source in container.get("envFrom") or ():
        for kind, resource in _SOURCES.items():
            if reference := source.get(f"{kind}Ref"):
                data = await _data(site, resource, reference["name"])
                variables |= {source.get("prefix", "") + key: value for key, value in data.items()}
    for entry in container.get("env") or ():
        variables[entry["name"]] = entry.get("value", "")
        for kind, resource in _SOURCES.items():
            if reference := entry.get("valueFrom", {}).get(f"{kind}KeyRef"):
                data = await _data(site, resource, reference["name"])
                variables[entry["name"]] = data.get(reference["key"], "")
    return variables


async def _data(site: Site, resource: Resource, name: str) -> dict[str, str]:
    data = (await site.cluster.client.get(resource, site.istio.namespace, name) or {}).get("data") or {}
    if resource is SECRET:
        return {key: base64.b64decode(value).decode(errors="replace") for key, value in data.items()}
    return data


async def _closing_policies(
    site: Site, source: End, destination: End, port: int, direction: Direction
) -> list[str]:
    """Return the policies of the system namespace that surely drop a connection in one *direction*."""
    client, namespace = site.cluster.client, site.istio.namespace
    trees = await client.list(NETWORK_POLICY, namespace, empty_on={FORBIDDEN, NOT_FOUND})
    policies = msgspec.convert(trees, list[NetworkPolicy])
    drops = find_drops(lambda _namespace: policies, source, destination, port)
    sure = (drop for drop in drops if drop.is_sure and drop.direction is direction)
    return sorted(str(policy.key) for drop in sure for policy in drop.policies)


async def _pods(site: Site, labels: Mapping[str, str]) -> End:
    """Return Pods of the system namespace. Their addresses are not known, so an ipBlock may match them."""
    namespace = site.istio.namespace
    home = (await site.cluster.client.get(NAMESPACE, "", namespace) or {"metadata": {}})["metadata"]
    return End("", namespace, freeze(labels), freeze(home.get("labels") or {}), ((_PORT_NAME, _PORT),))


def _peerd_labels(site: Site, after: Values | None) -> dict[str, str]:
    name = f"peerd-{site.revision}".rstrip("-")
    parts = ("name", "peerd"), ("part-of", "peerd"), ("instance", name)
    return {f"app.kubernetes.io/{key}": value for key, value in parts} | map_at(
        after or {}, ("peerd", "podLabels")
    )


async def _own_ways(site: Site, after: Values | None) -> AsyncIterator[str]:
    """Yield the policies that would cut peerd or its gateway off from other clusters."""
    peerd = await _pods(site, _peerd_labels(site, after))
    gateway = gateway_without_pods(site.istio.namespace, EAST_WEST_CLASS, peerd.namespace_labels)
    for what, source, destination, direction in (
        ("peerd from other clusters", peerd, OTHER_CLUSTERS, Direction.EGRESS),
        ("other clusters from an east-west gateway there", OTHER_CLUSTERS, gateway, Direction.INGRESS),
    ):
        if closed := await _closing_policies(site, source, destination, _PEERING_PORT, direction):
            yield f"NetworkPolicy {closed[0]} keeps {what}; first apply the policies of {_GUIDE}"
