"""Finds the Services that this release would close, or whose calls it would keep at home.

It runs this release's derivation on the clusters' objects, and compares the result with what their older
peerds say. Nothing is written. A release with a further verdict raises `CLOSING_RULES`. If that verdict is no
`Danger`, it also adds its problem to `_VERDICTS`.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import permutations

from msgspec.structs import replace

from peerd.kube.base import NOT_FOUND
from peerd.kube.resources import DEPLOYMENT, resource_of
from peerd.model import keys
from peerd.model.address import Workload
from peerd.model.changes import Change, ImportChange, ImportedWorkloadChange, ObjectChange, PeerChange
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import FederatedService, Freshness, PeerInfo, PeerView
from peerd.model.kube import kinds
from peerd.model.kube.attached import ATTACHED_KINDS
from peerd.model.kube.gateway import REMOTE_CLASS, Gateway
from peerd.model.kube.meta import ObjectKey
from peerd.model.mesh import Settings
from peerd.model.problems.checks import CheckProblem
from peerd.model.problems.exports import ReachProblem
from peerd.model.problems.policies import DifferenceProblem, PolicyProblem
from peerd.model.problems.waypoints import CLOSED_TO_PEERS, ClosedProblem, WaypointProblem
from peerd.model.protection import CLOSING_RULES
from peerd.model.routing import ClusterShare, Reason
from peerd.operate.clusters import Cluster
from peerd.operate.control_plane import PEERDS
from peerd.operate.errors import CLUSTER_ERRORS
from peerd.operate.overview import Overview, read_overview
from peerd.operate.pages import DIAGNOSTICS, NameRow, read_names
from peerd.operate.trees import Tree, argument, arguments
from peerd.sources.decode import DecodeError, decode_checked, decode_tree
from peerd.sources.faulty_policies import POLICIES
lazy from peerd.modes import new_world  # only an upgrade needs all of derivation

_VERDICTS = frozenset(
    problem.code
    for problem in (
        *CLOSED_TO_PEERS,
        ClosedProblem.AddedNameClosed,
        ClosedProblem.RuleMissesName,
        DifferenceProblem.PeerLacksPolicy,
        PolicyProblem.PolicyMadeStricter,
        ReachProblem.NetworkPolicyDropsPeers,
        WaypointProblem.RouteSkipsPeerPolicy,
        WaypointProblem.WaypointNotPassed,
    )
)
_AT_HOME = frozenset({Reason.STANDBY, Reason.FARTHER, Reason.NO_WEIGHT})


async def upgrade_closures(clusters: Sequence[Cluster]) -> list[tuple[str, Diagnostic]]:
    """Return each context with a warning: what an upgrade closes there, or why that is not known."""
    overviews = {}
    for cluster in clusters:
        with suppress(*CLUSTER_ERRORS):  # no peerd answers there, which the commands report
            overviews[cluster] = await read_overview(cluster)
    older = [cluster for cluster, page in overviews.items() if page.closing_rules < CLOSING_RULES]
    if not older:
        return []
    try:
        upgraded = {cluster: await _read(cluster, page) for cluster, page in overviews.items()}
    except CLUSTER_ERRORS as error:
        return [(older[0].context, CheckProblem.UpgradeNotPreviewed.of(str(error)))]
    for here, peer in [*permutations(upgraded.values(), 2)] * 2:  # a grant follows the first summary
        here.learn(peer)
    warnings = [(cluster.context, each) for cluster, here in upgraded.items() for each in here.closures()]
    named = {page.cluster for page in overviews.values()}
    warnings += (
        (cluster.context, CheckProblem.UpgradeNotPreviewed.of(f"{others} was not read"))
        for cluster in older
        if (others := ", ".join(sorted(upgraded[cluster].links.keys() - named)))
    )
    return warnings


class _UpgradedCluster:
    """The derivation of one cluster. *problems* and *names* are what its running peerd says today."""

    def __init__(
        self,
        settings: Settings,
        objects: list[ObjectChange],
        problems: list[Diagnostic],
        names: list[NameRow],
    ) -> None:
        self._world = new_world(settings)
        self._shown = {(each.object, each.code) for each in problems}
        self._called = {
            (f"{name.namespace}/{name.host}", to.gateway): f"Service/{name.namespace}/{name.name}"
            for name in names
            for to in name.clusters
            if _AT_HOME.isdisjoint((to.reason, *to.rules))
        }
        self._call_shares: dict[tuple[str, str], ClusterShare | None] = {}
        self.endpoints: dict[str, Workload | None] = {}
        self._problems: dict[str, Diagnostic | None] = {}
        self.exports: dict[str, FederatedService | None] = {}
        self.info: PeerInfo | None = None
        self.links: dict[str, ObjectKey] = {
            link.metadata.labels.get(keys.CLUSTER, link.metadata.name): link.key
            for link in (change.object for change in objects)
            if isinstance(link, Gateway) and link.spec.gateway_class_name == REMOTE_CLASS
        }
        self._name = settings.cluster_id
        self._apply(objects)

    def learn(self, peer: _UpgradedCluster) -> None:
        """Import what *peer* exports to us, if we link to it."""
        if self.info and peer.info and (link := self.links.get(peer.info.cluster)):
            imports = (
                ImportChange(link, name, replace(export, audience=None))
                for name, export in peer.exports.items()
                if export and (export.audience is None or self._name in export.audience.names)
            )
            direct = peer.endpoints.items() if peer.info.network == self.info.network else ()
            endpoints = (ImportedWorkloadChange(link, uid, workload) for uid, workload in direct)
            self._apply([PeerChange(link, PeerView(link, peer.info, Freshness.FRESH)), *imports, *endpoints])

    def closures(self) -> list[Diagnostic]:
        """Return a warning for each verdict that the running peerd does not give yet."""
        return [
            CheckProblem.UpgradeCloses(where, field, where, what, fix)
            for where, field, what, fix in sorted(set(self._new_verdicts()))
        ]

    def _new_verdicts(self) -> Iterator[tuple[str, str, str, str]]:
        for each in filter(None, self._problems.values()):
            if each.code in _VERDICTS and (each.object, each.code) not in self._shown:
                yield each.object, each.field, each.message, each.fix
        for key, to in self._call_shares.items():
            if to is not None and key in self._called:
                for danger in (each for each in to.call_share.keeping_out if each.is_fault):
                    what = f"{to.cluster} stands by, because {danger.cause}"
                    yield self._called[key], "", what, f"these calls stay at home until {danger.end}"

    def _apply(self, changes: Sequence[Change]) -> None:
        self._world.apply(changes)
        while not self._world.idle:
            self._world.work()
            commit = self._world.commit()
            self.info = commit.info or self.info
            self.exports.update(commit.exports)
            self.endpoints.update(commit.flat_exports)
            self._call_shares.update(commit.call_shares)
            self._problems.update(commit.diagnostics)


async def _read(cluster: Cluster, page: Overview) -> _UpgradedCluster:
    objects = []
    for kind in (*kinds.KINDS, *(ATTACHED_KINDS.values() if page.mode.has_istiod else ())):
        for tree in await _list(cluster, kind, page.system_namespace if kind is kinds.CONFIG_MAP else ""):
            with suppress(DecodeError):  # peerd leaves such an object out too
                obj = decode_checked(kind, tree)[0] if kind.name in POLICIES else decode_tree(kind, tree)
                objects.append(ObjectChange(kind.name, obj.key, obj))
    return _UpgradedCluster(await _settings(cluster, page), objects, *await _today(cluster))


async def _today(cluster: Cluster) -> tuple[list[Diagnostic], list[NameRow]]:
    return await DIAGNOSTICS.read(cluster), await read_names(cluster)


async def _list(cluster: Cluster, kind: kinds.Kind, namespace: str) -> list[Tree]:
    for version in kind.versions:
        if trees := await cluster.client.list(resource_of(kind, version), namespace, empty_on={NOT_FOUND}):
            return trees
    return []


async def _settings(cluster: Cluster, page: Overview) -> Settings:
    peerd = next(iter(await cluster.client.list(DEPLOYMENT, page.system_namespace, labels=PEERDS)), None)
    return Settings(
        cluster_id=page.cluster,
        trust_domain=page.trust_domain,
        system_namespace=page.system_namespace,
        network=page.network,
        revision=argument(peerd, "--revision"),
        probe_failover=False,  # a peer that is down now must not hide its verdict
        domain=page.cluster_domain,
        mode=page.mode,
        gateway_namespaces=page.gateway_namespaces.east_west,
        trusted_gateway_namespaces=page.gateway_namespaces.remote,
        endpoint_ranges=tuple(arguments(peerd, "--endpoint-ranges")),
        global_names=page.global_names,
        only_asked_names=page.only_asked_names,
        sends_digests=argument(peerd, "--share-view") != "off",
    )
