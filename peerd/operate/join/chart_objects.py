"""Turns the links and the ProxyConfig of a plan into values of the chart `peering`.

A file for Flux or Argo CD then holds only releases. A central Argo CD needs that, because it would create
any other object in its own cluster.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from peerd.kube.resources import GATEWAY
from peerd.model import keys
from peerd.operate import files
from peerd.operate.install.releases import Values
from peerd.operate.join.site import Site
from peerd.operate.plan.steps import Action, Step, Upgrade, Write
from peerd.operate.trees import Tree, annotation, label

_CHART = "peering"


async def move_into_chart(site: Site, steps: Sequence[Step], *, takes_over: bool) -> list[Step]:
    """Return *steps* with their writes as values of the chart.

    An object that exists outside the chart stays a write, unless the tool *takes_over*. Otherwise the tool
    would delete it because it has left the file, or Helm would refuse to own it.
    """
    kept: list[Step] = []
    moved: list[Write] = []
    for step in steps:
        writes = [action for action in step.actions if isinstance(action, Write)]
        if writes and (takes_over or not any([await _exists_outside_chart(site, each) for each in writes])):
            moved += writes
        else:
            kept.append(step)
    return [replace(step, actions=[_with_objects(each, moved) for each in step.actions]) for step in kept]


async def _exists_outside_chart(site: Site, write: Write) -> bool:
    metadata = write.tree["metadata"]
    live = await site.cluster.client.get(write.resource, metadata["namespace"], metadata["name"])
    if live is None:
        return False
    release = tuple(annotation(live, f"meta.helm.sh/release-{part}") for part in ("name", "namespace"))
    is_other_release = any(release) and release != (_CHART, site.istio.namespace)  # Argo CD names none
    return is_other_release or label(live, "app.kubernetes.io/name") != _CHART


def _with_objects(action: Action, writes: Sequence[Write]) -> Action:
    if not isinstance(action, Upgrade) or action.release.chart != _CHART:
        return action
    values = dict(action.release.values)
    for write in writes:
        if write.resource == GATEWAY:
            values["remote"] = _with_link(values.get("remote") or {}, write.tree)
        else:
            values["proxyConfig"] = {"create": True, **write.tree["metadata"], **write.tree["spec"]}
    return replace(action, release=replace(action.release, values=values))


def _with_link(remote: Values, gateway: Tree) -> Values:
    """Add a link to the value `remote`, unless `--values` has its own link to that cluster."""
    items = list(remote.get("items") or ()) if remote.get("create") else []
    if all(each["cluster"] != label(gateway, keys.CLUSTER) for each in items):
        items.append(files.item(gateway) | {"namespace": gateway["metadata"]["namespace"]})
    return {"create": True, "items": items}
