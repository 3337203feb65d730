"""Connects the automatic links of one cluster (peerd/linking) to its peers and its API server."""

import asyncio
from collections.abc import Callable, Sequence

from peerd.app.federation import Federation
from peerd.app.identity import Identity
from peerd.app.pipeline import derivation_settings, gateway_namespaces
from peerd.app.publishing import Publishing
from peerd.linking.linker import Linking
from peerd.linking.stores import ClusterLinks, DirectoryLinks
from peerd.model.changes import ObjectChange
from peerd.model.clock import Clock
from peerd.model.config import ServeConfig
from peerd.observe.problems import Problems
from peerd.state.keyed_log import Table


class AutomaticLinks:
    """Links this cluster to others. With manual linking, it only removes leftover automatic links.

    `publishing` writes links into the API server. If it is None, links are recorded in `table`, and `apply`
    gives them to all parts of peerd.
    """

    def __init__(
        self,
        config: ServeConfig,
        clock: Clock,
        *,
        federation: Federation,
        identity: Identity,
        problems: Problems,
        apply: Callable[[Sequence[ObjectChange]], None],
        publishing: Publishing | None,
        table: Callable[[], Table],
    ) -> None:
        namespaces = gateway_namespaces(config).remote
        if publishing is not None:
            # peerd may write Gateways only in the namespaces where it may run gateways.
            writable = {config.system_namespace, *config.gateway_namespaces}
            namespaces = tuple(name for name in namespaces if name in writable)
        self._store: DirectoryLinks | ClusterLinks = (
            DirectoryLinks(table(), apply, clock) if publishing is None else ClusterLinks(publishing)
        )
        self._linking = Linking(
            derivation_settings(config),
            allow=config.linking_allow if config.links_itself else None,
            expire_after=config.linking_expire_after,
            federation=federation,
            store=self._store,
            namespaces=namespaces,
            clock=clock,
            own=identity.own,
            issuer=identity.issuer,
            report=lambda diagnostics: problems.replace("linking", diagnostics),
        )
        federation.members_changed = self._linking.wake
        self.follow, self.restore = self._store.follow, self._store.restore
        self.introduce, self.wake = self._linking.introduce, self._linking.wake

    async def run(self) -> None:
        """Link until cancelled. Start it after `Federation.begin`."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._store.run())
            tasks.create_task(self._linking.run())
