"""Finds the Services that this release would close in clusters that still run an older peerd.

It reads the clusters' objects, and runs this release's derivation on them. Nothing is written.
A release that closes more adds its problem to `CLOSED_TO_PEERS`, and raises `CLOSING_RULES`.
"""

from collections.abc import Sequence
from contextlib import suppress
from itertools import permutations

from msgspec.structs import replace

from peerd.derive.world import World
from peerd.kube.base import NOT_FOUND, ApiError, ApiUnreachableError
from peerd.kube.resources import DEPLOYMENT, resource_of
from peerd.model import keys
from peerd.model.changes import Change, ImportChange, ObjectChange, PeerChange
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import FederatedService, Freshness, PeerInfo, PeerView
from peerd.model.kube import kinds
from peerd.model.kube.attached import ATTACHED_KINDS
from peerd.model.kube.gateway import REMOTE_CLASS, Gateway
from peerd.model.kube.meta import ObjectKey
from peerd.model.mesh import Settings
from peerd.model.problems.checks import CheckProblem
from peerd.model.problems.waypoints import CLOSED_TO_PEERS
from peerd.model.protection import CLOSING_RULES
from peerd.operate.clusters import Cluster
from peerd.operate.control_plane import PageError
from peerd.operate.errors import NotDoneError
from peerd.operate.install.running_istio import argument
from peerd.operate.overview import Overview, read_overview
from peerd.operate.trees import Tree, conditions
from peerd.sources.decode import DecodeError, decode_checked, decode_tree
from peerd.sources.faulty_policies import POLICIES

_CLOSING = frozenset(problem.code for problem in CLOSED_TO_PEERS)
_UNREADABLE = ApiError, ApiUnreachableError, PageError


async def upgrade_closures(clusters: Sequence[Cluster]) -> list[tuple[str, Diagnostic]]:
    """Return each context with a warning: what an upgrade closes there, or why that is not known."""
    overviews = {}
    for cluster in clusters:
        with suppress(NotDoneError, *_UNREADABLE):  # no peerd answers there, which the commands report
            overviews[cluster] = await read_overview(cluster)
    older = [cluster for cluster, page in overviews.items() if page.closing_rules < CLOSING_RULES]
    if not older:
        return []
    try:
        upgraded = {cluster: await _read(cluster, page) for cluster, page in overviews.items()}
    except _UNREADABLE as error:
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
    """The derivation of one cluster. *statuses* has the conditions that each object shows today, by type."""

    def __init__(
        self, settings: Settings, objects: list[ObjectChange], statuses: dict[str, dict[str, Tree]]
    ) -> None:
        self._world, self._statuses = World(settings), statuses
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

    def learn(self, peer: "_UpgradedCluster") -> None:
        """Import what *peer* exports to us, if we link to it."""
        link = None if peer.info is None else self.links.get(peer.info.cluster)
        if link is not None:
            imports = (
                ImportChange(link, name, replace(export, audience=None))
                for name, export in peer.exports.items()
                if export and (export.audience is None or self._name in export.audience.names)
            )
            self._apply([PeerChange(link, PeerView(link, peer.info, Freshness.FRESH)), *imports])

    def closures(self) -> list[Diagnostic]:
        """Return the problems that stop calls, and that their objects do not show yet."""
        problems = {each for each in self._problems.values() if each and each.code in _CLOSING}
        return [
            CheckProblem.UpgradeCloses(each.object, each.field, each.object, each.message, each.fix)
            for each in sorted(problems)
            if not self._is_shown(each)
        ]

    def _is_shown(self, problem: Diagnostic) -> bool:
        written = self._statuses.get(problem.object, {}).values()
        return any(f" {problem.code}]" in each.get("message", "") for each in written)

    def _apply(self, changes: Sequence[Change]) -> None:
        self._world.apply(changes)
        while not self._world.idle:
            self._world.work()
            commit = self._world.commit()
            self.info = commit.info or self.info
            self.exports.update(commit.exports)
            self._problems.update(commit.diagnostics)


async def _read(cluster: Cluster, page: Overview) -> _UpgradedCluster:
    objects, statuses = [], {}
    for kind in (*kinds.KINDS, *(ATTACHED_KINDS.values() if page.mode.has_istiod else ())):
        for tree in await _list(cluster, kind, page.system_namespace if kind is kinds.CONFIG_MAP else ""):
            with suppress(DecodeError):  # peerd leaves such an object out too
                obj = decode_checked(kind, tree)[0] if kind.name in POLICIES else decode_tree(kind, tree)
                objects.append(ObjectChange(kind.name, obj.key, obj))
                statuses[f"{kind.name}/{obj.key}"] = conditions(tree)
    return _UpgradedCluster(await _settings(cluster, page), objects, statuses)


async def _list(cluster: Cluster, kind: kinds.Kind, namespace: str) -> list[Tree]:
    for version in kind.versions:
        if trees := await cluster.client.list(resource_of(kind, version), namespace, empty_on={NOT_FOUND}):
            return trees
    return []


async def _settings(cluster: Cluster, page: Overview) -> Settings:
    found = await cluster.client.list(
        DEPLOYMENT, page.system_namespace, labels="app.kubernetes.io/name=peerd"
    )

    def option(name: str) -> str:
        return next((argument(tree, name) for tree in found), "")

    return Settings(
        cluster_id=page.cluster,
        trust_domain=page.trust_domain,
        system_namespace=page.system_namespace,
        network=page.network,
        revision=option("--revision"),
        domain=page.cluster_domain,
        mode=page.mode,
        gateway_namespaces=page.gateway_namespaces.east_west,
        trusted_gateway_namespaces=page.gateway_namespaces.remote,
        endpoint_ranges=tuple(filter(None, option("--endpoint-ranges").split(","))),
        global_names=page.global_names,
        only_asked_names=page.only_asked_names,
        sends_digests=option("--share-view") != "off",
    )
