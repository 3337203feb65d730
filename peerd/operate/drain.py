"""Drain a cluster with the annotation `solo.io/draining-weight`, so that new connections go elsewhere."""

from collections.abc import Sequence

from peerd.derive.imports.network_gateways import EAST_WEST_CLASSES
from peerd.kube.resources import GATEWAY
from peerd.model.keys import DRAINING_WEIGHT
from peerd.operate.apply import MANAGER, owner_of
from peerd.operate.errors import NotDoneError, refusals_of
from peerd.operate.links import Side
from peerd.operate.trees import Tree, annotation, key_of


async def gateways_of(sides: Sequence[Side], cluster: str, source: str | None) -> tuple[Side, list[Tree]]:
    """Return the Gateways that lead into *cluster*, and the cluster that holds these Gateways.

    If *source* is given, the Gateways are the links from *source* to *cluster*. Otherwise they are the
    east-west gateways of *cluster*. Raises NotDoneError if there are no such Gateways.
    """
    where = source or cluster
    side = next((each for each in sides if where in {each.name, each.cluster.context}), None)
    if side is None:
        names = ", ".join(f'"{each.name}"' for each in sides) or "no cluster"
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
        if tree["spec"]["gatewayClassName"] in EAST_WEST_CLASSES and tree["metadata"]["namespace"] in trusted
    ]
    if not own:
        raise NotDoneError(f'cluster "{side.name}" has no east-west gateway')
    return side, own


async def set_weight(side: Side, tree: Tree, weight: int) -> str:
    """Set the draining weight of a Gateway, and return a message for the operator.

    This uses a merge patch. A server-side apply would remove all other fields that earlier peerd commands
    wrote.

    Raises NotDoneError if a deployment tool owns the Gateway, or if the API server refuses the change.
    """
    metadata, key = tree["metadata"], key_of(tree)
    before = annotation(tree, DRAINING_WEIGHT.name) or "0"
    if before == str(weight):
        return f'Gateway {key} of cluster "{side.name}" has draining weight {weight} already'
    owner = owner_of(tree)
    if owner is not None:
        raise NotDoneError(
            f'Gateway {key} of cluster "{side.name}" belongs to {owner}; set its annotation there'
            f" (`annotations` in the values of the chart peering): {DRAINING_WEIGHT}: '{weight}'"
        )
    patch = {"metadata": {"annotations": {DRAINING_WEIGHT.name: str(weight) if weight else None}}}
    with refusals_of(f'cluster "{side.name}"'):
        await side.cluster.client.merge(
            GATEWAY, metadata["namespace"], metadata["name"], patch, manager=MANAGER
        )
    return f'Gateway {key} of cluster "{side.name}": draining weight {before} -> {weight}'
