"""Create a cluster's east-west gateway, through which other clusters reach the cluster."""

from collections.abc import Callable, Iterable, Mapping
from typing import Any

from peerd.derive.local.waypoints import HBONE_PORT
from peerd.gateway.manifests import merge
from peerd.kube.base import FORBIDDEN
from peerd.kube.resources import GATEWAY, GATEWAY_CLASS, SERVICE, resource_of
from peerd.model import balancers, keys
from peerd.model.keys import TRUST_DOMAIN
from peerd.model.kube import kinds
from peerd.model.kube.gateway import EAST_WEST_CLASS
from peerd.operate import gateway_needs, manifests
from peerd.operate.apply import Applied, owner_of, plan_gateway
from peerd.operate.clusters import Cluster
from peerd.operate.errors import NotDoneError
from peerd.operate.namespaces import GATEWAY_NAMESPACE
from peerd.operate.overview import Overview, read_overview
from peerd.operate.plan.executor import carry_out_and_tell
from peerd.operate.plan.steps import Step, Wait
from peerd.operate.trees import NAMESPACE, Tree, conditions, key_of

NODE = resource_of(kinds.NODE)


async def plan(
    cluster: Cluster, namespace: str, service_type: str, *, public: bool = False
) -> tuple[Overview, list[Tree]]:
    """Return the cluster's overview and the manifests to apply.

    The manifests end with the Gateway. Before it come the Namespace if that is missing, peerd's Role there,
    and the parameters of the cluster's gateway in another namespace. Empty arguments get defaults.
    With *public*, the Gateway asks for a public load balancer.

    Raises:
        NotDoneError: something is missing in the cluster.
        ApiError, ApiUnreachableError, PageError: the cluster could not be reached.
    """
    overview = await read_overview(cluster)
    system = overview.system_namespace
    if not overview.network:
        fix = f"run kubectl {cluster.option} label namespace {system} {keys.NETWORK}=NAME"
        if overview.mode.has_istiod:  # a new label would let istiod's ztunnels skip waypoints (D87)
            fix = "set network=NAME in the values of the chart peerd"
        raise NotDoneError(f"{cluster}: Namespace {system} does not name the cluster's network; {fix}")
    if await cluster.client.get(GATEWAY_CLASS, "", EAST_WEST_CLASS) is None:
        raise NotDoneError(
            f"context {cluster.context}: there is no GatewayClass {EAST_WEST_CLASS}; upgrade the chart peerd"
            " with gatewayClasses.create=true"
        )
    gateways = await cluster.client.list(GATEWAY)
    present = find_present(gateways, overview, namespace)
    model = present or find_present(gateways, overview, "")
    place = present["metadata"] if present else {"name": EAST_WEST_CLASS, "namespace": namespace}
    name, namespace = place["name"], choose_namespace(overview, place["namespace"], cluster.context)
    region, zone = common_place(await cluster.client.list(NODE, empty_on={FORBIDDEN}))  # they are optional
    gateway = manifests.east_west_gateway(
        name,
        namespace,
        cluster=overview.cluster,
        network=overview.network,
        region=region,
        zone=zone,
        service_type=service_type or (manifests.service_type(model) if model else "") or "loadbalancer",
    )
    if present is not None:
        manifests.correct(gateway, present, {TRUST_DOMAIN.name: overview.trust_domain})
    exists = present is not None or await cluster.client.get(NAMESPACE, "", namespace) is not None
    needed: list[Tree] = [] if exists else [manifests.namespace(namespace)]
    if namespace in overview.gateway_namespaces.with_role:
        needed += *gateway_needs.rights(overview, namespace), gateway_needs.quota(namespace)
        if present is None or owner_of(present) is None:
            gateway["metadata"]["annotations"][keys.HAS_QUOTA] = "true"
    if model is not None:
        # Also from the gateway itself: an apply removes what an earlier one wrote and this one lacks.
        gateway_needs.take_settings(gateway, model)
        if present is None:
            needed += await gateway_needs.copied_parameters(cluster, model, namespace)
    if public:
        asked = {"infrastructure": {"annotations": balancers.PUBLIC}}
        gateway["spec"] = merge(gateway["spec"], asked)
    return overview, [*needed, gateway]


def find_present(gateways: Iterable[Tree], overview: Overview, namespace: str) -> Tree | None:
    """Return the cluster's own gateway. Prefer one that peerd runs."""
    candidates = [
        tree
        for tree in gateways
        if tree["spec"]["gatewayClassName"] == EAST_WEST_CLASS
        and tree["metadata"]["namespace"]
        in ({namespace} if namespace else overview.gateway_namespaces.east_west)
    ]
    return min(
        candidates,
        key=lambda tree: tree["metadata"]["namespace"] not in overview.gateway_namespaces.run,
        default=None,
    )


def choose_namespace(overview: Overview, wanted: str, context: str) -> str:
    known = overview.gateway_namespaces.run or overview.gateway_namespaces.east_west
    if not wanted:
        return GATEWAY_NAMESPACE if GATEWAY_NAMESPACE in known else overview.system_namespace
    known += overview.gateway_namespaces.with_role
    if wanted in known:
        return wanted
    raise NotDoneError(
        f"context {context}: peerd runs gateways only in {', '.join(known)}; use one of these, or create"
        f" namespace {wanted} and upgrade the chart peerd with gateways.namespaces={{{wanted}}}"
    )


def common_place(nodes: Iterable[Mapping[str, Any]]) -> tuple[str, str]:
    """Return the region and the zone that all *nodes* share. A value that they do not share is empty."""
    marks = [node["metadata"].get("labels") or {} for node in nodes]
    regions, zones = ({each.get(name, "") for each in marks} for name in (keys.REGION, keys.ZONE))
    region = regions.pop() if len(regions) == 1 else ""
    return region, zones.pop() if region and len(zones) == 1 else ""


async def expose(
    cluster: Cluster,
    namespace: str,
    service_type: str,
    say: Callable[[str], None],
    *,
    patience: float,
    public: bool = False,
) -> None:
    """Write the gateway, and wait until it has an address. Raises the same errors as `plan`."""
    overview, trees = await plan(cluster, namespace, service_type, public=public)
    metadata, key = trees[-1]["metadata"], key_of(trees[-1])
    first = overview.gateway.namespace
    is_second = bool(overview.gateway.addresses) and first != metadata["namespace"]

    def title(outcome: Applied) -> str:
        head = f'Gateway {key} {outcome.verb} in cluster "{overview.cluster}" (network "{overview.network}")'
        return "\n  ".join((head, *outcome.changes))

    async def obstacle() -> str:
        gateway = await cluster.client.get(GATEWAY, metadata["namespace"], metadata["name"]) or {
            "metadata": {}
        }
        if addresses := await _addresses(cluster, gateway, is_announced=not is_second):
            if is_second:
                say(
                    f"The cluster also has a gateway in {first}. Peers learn only the addresses of"
                    " that one, until you delete it"
                )
            say(f"Its address is {' and '.join(addresses)}")
            return ""
        return f"Gateway {key} has no address yet: {_why(gateway)}"

    steps = await plan_gateway(cluster, overview.cluster, trees, title)
    await carry_out_and_tell([*steps, Step("", [Wait(obstacle)])] if patience else steps, say, patience)


async def _addresses(cluster: Cluster, gateway: Tree, *, is_announced: bool) -> list[str]:
    if manifests.service_type(gateway) != "nodeport":
        return [each["value"] for each in (gateway.get("status") or {}).get("addresses") or ()]
    if is_announced:
        gateway_addresses = (await read_overview(cluster)).gateway.addresses
        return [f"{each.value}:{each.port}" for each in gateway_addresses]
    service = await cluster.client.get(SERVICE, gateway["metadata"]["namespace"], gateway["metadata"]["name"])
    ports = (each for each in (service["spec"]["ports"] if service else ()) if each["port"] == HBONE_PORT)
    return [f"NODE:{each['nodePort']}, on each node" for each in ports if "nodePort" in each]


def _why(gateway: Tree) -> str:
    condition = next((each for each in conditions(gateway).values() if each["status"] != "True"), None)
    return (
        f"{condition['type']}: {condition['message']}"
        if condition
        else "peerd has not written its status yet"
    )
