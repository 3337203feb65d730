"""Finds the clusters that may call an older peerd, and that this release will refuse for lack of a link."""

from collections.abc import Sequence
from contextlib import suppress

from peerd.kube.resources import DEPLOYMENT
from peerd.model.diagnostic import Diagnostic
from peerd.model.keys import IMPORTERS, LINKED_FROM
from peerd.model.problems.checks import CheckProblem
from peerd.model.record import Record
from peerd.operate import linked_from
from peerd.operate.clusters import Cluster
from peerd.operate.control_plane import PEERDS
from peerd.operate.errors import CLUSTER_ERRORS
from peerd.operate.links import Side, read_side
from peerd.operate.one_way import connected_clusters
from peerd.operate.trees import annotation, argument, arguments
from peerd.peering.core.linking import allow_list


class LostAccess(Record, frozen=True):
    """The cluster with the id `caller` links to `called` one way. `side` is that cluster, if it was named."""

    called: Side
    caller: str
    side: Side | None
    is_chosen: bool  # the operator has listed the callers that stay, so this one was left out on purpose

    @property
    def warning(self) -> Diagnostic:
        where = f"Namespace/{self.called.overview.system_namespace}"
        source = "ITS_CONTEXT" if self.side is None else self.side.cluster.context
        facts = self.called.name, self.caller, source, self.called.cluster.context
        return CheckProblem.UpgradeRefusesCluster(where, LINKED_FROM.field, *facts)


async def lost_access(clusters: Sequence[Cluster]) -> list[LostAccess]:
    """Look at the links in *clusters*, and at the control planes that are connected to them."""
    sides, found = [], []
    for cluster in clusters:
        with suppress(*CLUSTER_ERRORS):  # the commands report these
            sides.append(await read_side(cluster))
    for side in sides:
        if side.overview.linked_from is None:
            with suppress(*CLUSTER_ERRORS):
                found += await _callers_of(side, sides)
    return found


async def _callers_of(side: Side, sides: Sequence[Side]) -> list[LostAccess]:
    namespace = await linked_from.system_namespace(side)
    is_chosen = linked_from.is_written(namespace)
    linked = {link.cluster for link in side.links} - {side.name}
    if annotation(namespace, IMPORTERS.name) or not (linked or is_chosen):
        return []  # the list decides as before, and a cluster without links remembers its callers
    named = {other.name: other for other in sides if other.links_to(side.name)}
    listed = {each.cluster for each in linked_from.callers(side, namespace)}
    callers = {*named, *await connected_clusters(side)} - {side.name, *linked, *listed}
    allowed = await _linked_automatically(side) if callers else set()
    return [
        LostAccess(side, caller, named.get(caller), is_chosen)
        for caller in sorted(callers)
        if allowed.isdisjoint({"*", caller})
    ]


async def _linked_automatically(side: Side) -> set[str]:
    """Return the cluster ids in `linking-allow`, if the cluster links automatically."""
    return {
        entry.cluster
        for peerd in await side.cluster.client.list(DEPLOYMENT, side.overview.system_namespace, labels=PEERDS)
        if argument(peerd, "--linking") == "automatic"
        for entry in allow_list(arguments(peerd, "--linking-allow") or ["*"], "")
    }
