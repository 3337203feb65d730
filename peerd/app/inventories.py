"""Connects the inventories of `--inventories` to the API server, or else to the state directory."""

from collections.abc import Callable

from peerd.app.own_cluster import OwnCluster
from peerd.app.parts import Parts
from peerd.inventories.guard import Guard
from peerd.inventories.keeper import Inventories
from peerd.inventories.stores import InCluster, OnDisk, Store
from peerd.model.config import ServeConfig
from peerd.observe.problems import Problems
from peerd.sources.base import Source
from peerd.sources.joined import JoinedSource
from peerd.state.keyed_log import Table


def build_inventories(
    config: ServeConfig,
    parts: Parts,
    own_cluster: OwnCluster | None,
    *,
    problems: Problems,
    owner: Callable[[bytes], str],
    table: Callable[[], Table],
) -> tuple[Inventories, Source]:
    """Also return the source that has both the cluster's objects and the entries of the inventories."""
    source = parts.source
    store: Store | None = None
    if own_cluster is not None:
        store = InCluster(own_cluster.publishing.objects, own_cluster.publishing.lease)
    elif parts.inventories:
        store = OnDisk(table(), parts.clock, {each.name: each.namespaces for each in parts.inventories})
        source = JoinedSource([source, store])
    inventories = Inventories(
        parts.inventories,
        store=store,
        guard=Guard(config.cluster_domain, owner),
        clock=parts.clock,
        system_namespace=config.system_namespace,
        report=problems.replace,
    )
    return inventories, source
