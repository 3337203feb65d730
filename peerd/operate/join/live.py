"""What is installed of peerd in a cluster: its Helm values, and the objects that may differ from them."""

import asyncio

from peerd.explain.facts import dig
from peerd.kube.base import NOT_FOUND
from peerd.kube.resources import CONFIG_MAP, DEFAULTS_CONFIG_MAP, GATEWAY, SERVICE
from peerd.model.keys import LOCAL_HOP
from peerd.model.kube.gateway import EAST_WEST_CLASS
from peerd.model.record import Record
from peerd.operate.install.releases import Values
from peerd.operate.join import choices, values
from peerd.operate.join.site import Site
from peerd.operate.trees import Tree, annotation, argument


class Live(Record, frozen=True):
    """`running` are the `values`, corrected by what the objects say about each choice."""

    values: Values
    running: Values
    gateway: Tree | None
    service: Tree | None


async def read_live(site: Site) -> Live:
    return await read_objects(
        site, {} if site.has_foreign_peerd else await asyncio.to_thread(values.read_live, site)
    )


async def read_objects(site: Site, given: Values) -> Live:
    """Read the objects that an installation has now.

    This needs no helm. Where an object is missing, the values *given* count.
    """
    client, namespace = site.cluster.client, site.istio.namespace
    name = dig(given, *values.GATEWAY, "name") or EAST_WEST_CLASS
    gateways = await client.list(GATEWAY, namespace, empty_on={NOT_FOUND})
    ours = (tree for tree in gateways if tree["spec"]["gatewayClassName"] == EAST_WEST_CLASS)
    gateway = min(ours, key=lambda tree: tree["metadata"]["name"] != name, default=None)
    service = await client.get(SERVICE, namespace, gateway["metadata"]["name"]) if gateway else None
    seen: dict[tuple[str, ...], object] = {}
    if site.peerd:
        seen[choices.NAMES_PATH] = argument(site.peerd, "--global-names") or await _names_at_first_start(site)
    if gateway:
        seen[choices.HOP_PATH] = annotation(gateway, LOCAL_HOP.name)
    if service:
        seen[choices.TYPE_PATH] = service["spec"]["type"]
        seen[values.SERVICE_ANNOTATIONS] = service["metadata"].get("annotations")
    running = given
    for path, value in seen.items():
        running = values.with_value(running, path, value)
    return Live(given, running, gateway, service)


async def _names_at_first_start(site: Site) -> str:
    """Return `asked` if peerd has taken that default, and otherwise ""."""
    record = await site.cluster.client.get(CONFIG_MAP, site.istio.namespace, DEFAULTS_CONFIG_MAP) or {}
    is_asked = dig(record, "data", choices.GLOBAL_NAMES.name) == choices.ASKED
    return choices.ASKED if is_asked else ""
