"""Drain a cluster with annotations of its Gateway, and count the connections that are left."""

import asyncio
import re
from collections.abc import Callable, Collection, Iterable, Sequence
from itertools import chain

from peerd.kube.resources import GATEWAY, POD
from peerd.model.gateway_config import BRIDGED_CLUSTERS, SIDECAR_CLUSTERS, STATS_PATH, STATS_PORT
from peerd.model.keys import DRAIN_GRACE, DRAINING_WEIGHT, GATEWAY_NAME
from peerd.model.kube.gateway import east_west_classes
from peerd.operate.apply import owner_of_annotation
from peerd.operate.control_plane import PageError, read_from_pod
from peerd.operate.errors import CommandError, NotDoneError, refusals_of
from peerd.operate.links import Side
from peerd.operate.pages import NameRow
from peerd.operate.plan.steps import Step, patch
from peerd.operate.trees import Tree, annotation, key_of

_TUNNELS = re.compile(r'^envoy_http_downstream_rq_active\{.*"hbone".*\} (\d+)$', re.MULTILINE)
_OF_SIDECARS = re.compile(
    rf'^envoy_cluster_upstream_cx_active\{{.*"(?:{SIDECAR_CLUSTERS}|{BRIDGED_CLUSTERS}).*\}} (\d+)$',
    re.MULTILINE,
)
_ENDING_SECONDS = 15  # a quiet tunnel ends at its next ping, and ztunnel sends one every 10 s


def find_side(sides: Sequence[Side], cluster: str) -> Side | None:
    """Find a cluster by its id, or by its context's name unless it knows a peer of this name."""
    by_context = (each for each in sides if each.cluster.context == cluster and not each.links_to(cluster))
    return next(chain((each for each in sides if each.name == cluster), by_context), None)


async def gateways_of(sides: Sequence[Side], cluster: str, source: str | None) -> tuple[Side, list[Tree]]:
    """Return the Gateways that lead into *cluster*, and the cluster that holds these Gateways.

    If *source* is given, the Gateways are the links from *source* to *cluster*. Otherwise they are the
    east-west gateways of *cluster*. Raises NotDoneError if there are no such Gateways.
    """
    where = source or cluster
    side = find_side(sides, where)
    if side is None:
        names = ", ".join(f'"{each.name}"' for each in sides)
        raise NotDoneError(f'the contexts lead to {names}, not to "{where}"; add --context for "{where}"')
    if source:
        links = [link.tree for link in side.links_to(cluster)]
        if not links:
            known = ", ".join(f'"{link.cluster}"' for link in side.links) or "no cluster"
            raise NotDoneError(f'cluster "{side.name}" has no link to "{cluster}"; it has links to {known}')
        return side, links
    trusted = side.overview.gateway_namespaces.east_west
    own = [
        tree
        for tree in await side.cluster.client.list(GATEWAY)
        if tree["spec"]["gatewayClassName"] in east_west_classes(side.overview.mode)
        and tree["metadata"]["namespace"] in trusted
    ]
    if not own:
        raise NotDoneError(f'cluster "{side.name}" has no east-west gateway')
    return side, own


def served_only_by(names: Iterable[NameRow], clusters: Collection[str]) -> list[str]:
    """Return the hosts of `/debug/names` that *clusters* serve, while no other has a healthy endpoint."""
    return sorted(
        name.host
        for name in names
        if any(row.cluster in clusters for row in name.clusters)
        and all(row.cluster in clusters or row.healthy == 0 for row in name.clusters)
    )


def plan_weight(side: Side, tree: Tree, weight: int, grace: int = 0) -> Step:
    """Return the step that sets the draining weight and the *grace* period of a Gateway.

    This uses a merge patch. A server-side apply would remove all other fields that earlier peerd commands
    wrote.

    Raises NotDoneError if a deployment tool would undo the change.
    """
    name = f'Gateway {key_of(tree)} of cluster "{side.name}"'
    wanted = {DRAINING_WEIGHT.name: str(weight)}
    if grace:
        wanted[DRAIN_GRACE.name] = f"{grace}s"
    elif weight < 100 and owner_of_annotation(tree, DRAIN_GRACE.name) is None:
        wanted[DRAIN_GRACE.name] = "0"  # the next drain must not end connections by surprise
    changed = {key: value for key, value in wanted.items() if value != (annotation(tree, key) or "0")}
    if not changed:
        return Step(f"{name} has draining weight {weight} already")
    for key in changed:
        if owner := owner_of_annotation(tree, key):
            raise NotDoneError(
                f"{name} gets its annotation {key} from {owner}, which would undo this; change or remove it"
                " there (`annotations` in the values of the chart peering)"
            )
    annotations = {key: None if value == "0" else value for key, value in changed.items()}
    write = patch(side.cluster, GATEWAY, tree, {"metadata": {"annotations": annotations}})
    ending = f"; open connections end after {grace} s" if grace else ""
    title = f"{name}: draining weight {annotation(tree, DRAINING_WEIGHT.name) or 0} -> {weight}{ending}"
    return Step(title, [write], side.cluster.context)


async def report_connections(
    side: Side, gateways: Sequence[Tree], grace: int, say: Callable[[str], None]
) -> None:
    """Say how many connections enter a cluster by *gateways*. With a *grace* period, wait for their end."""
    now, before = asyncio.get_running_loop().time, None
    deadline = now() + (grace + _ENDING_SECONDS if grace else 0)
    while True:
        try:
            with refusals_of(f'cluster "{side.name}"'):
                left = sum([await _connections(side, each) for each in gateways])
        except CommandError as error:
            say(f"Open connections cannot be counted: {error}")
            return
        if left != before:
            say(f'Open connections through the gateway of "{side.name}": {left}')
        if not left or now() >= deadline:
            break
        before = left
        await asyncio.sleep(1)
    if left and grace:
        say("These may be calls to names that no other cluster serves, or quiet connections of sidecars.")


async def _connections(side: Side, gateway: Tree) -> int:
    """Count a gateway's open connections. Raises PageError, and the errors of the API server."""
    namespace, name = gateway["metadata"]["namespace"], gateway["metadata"]["name"]
    pods = await side.cluster.client.list(POD, namespace=namespace, labels=f"{GATEWAY_NAME}={name}")
    running = [pod for pod in pods if pod.get("status", {}).get("phase") == "Running"]
    if not running:
        raise PageError(f"Gateway {key_of(gateway)} has no running Pod")
    total = 0
    for pod in running:
        page = await read_from_pod(side.cluster, pod, STATS_PORT, STATS_PATH, {"filter": "_active"})
        total += count_connections(page.decode(errors="replace"))
    return total


def count_connections(metrics: str) -> int:
    """Return how many connections of workloads enter by a replica. Raises PageError if it is not ours."""
    if not (tunnels := _TUNNELS.findall(metrics)):
        raise PageError("a Pod of the gateway does not have peerd's configuration")
    return sum(map(int, (*tunnels, *_OF_SIDECARS.findall(metrics))))
