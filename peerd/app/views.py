"""The views of one peerd: `/ready`, `/metrics`, `/debug`, and istioctl's debug types over xDS."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from functools import partial

import msgspec

from peerd.app.listeners import address_error
from peerd.derive.routing.served_names import ServedNames
from peerd.identity.debug_access import DebugAccess
from peerd.model.printable import printable_json
from peerd.observe import debug
from peerd.observe.call import call_page
from peerd.observe.config_dump import config_dump
from peerd.observe.debug import Snapshot, StreamView
from peerd.observe.differences import differences_page
from peerd.observe.flows import traffic_page
from peerd.observe.http import Answer, HttpServer, Query
from peerd.observe.mesh import mesh_page
from peerd.observe.metrics import Metrics
from peerd.observe.names import names_page
from peerd.observe.own_traffic import OwnTraffic
from peerd.observe.page.pages import Pages
from peerd.transport.address import split_address
from peerd.transport.tasks import Slice
from peerd.xds.connections import Connection, ConnectionRegistry
from peerd.xds.core.store import ResourceStore

_VIEWS: Mapping[str, Callable[[Snapshot], object]] = {
    "": debug.overview,
    "overview": debug.overview,
    "peers": debug.peers,
    "mesh": mesh_page,
    "syncz": debug.syncz,
    "connections": debug.connections,
    "diagnostics": debug.diagnostics,
}


class Views:
    """Serves metrics and debug pages.

    *snapshot* is called for each request. *probe* answers `/debug/probe`. *not_ready* returns why peerd does
    not serve yet, or an empty text.
    """

    def __init__(
        self,
        snapshot: Callable[..., Snapshot],
        *,
        registry: ConnectionRegistry,
        store: ResourceStore,
        names: ServedNames,
        pages: Pages,
        probe: Callable[[Query], Awaitable[object]],
        not_ready: Callable[[], str],
        traffic: OwnTraffic,
    ) -> None:
        self._snapshot = snapshot
        self._registry = registry
        self._names = names
        self._pages = pages
        self._probe = probe
        self._not_ready = not_ready
        self._store = store
        self._drawing = asyncio.Lock()
        self._servers: list[HttpServer] = []
        self._metrics = Metrics(snapshot)
        self._traffic = traffic

    def debug_type(self, name: str, _argument: str) -> bytes | None:
        """Return the JSON of a debug type, or None for an unknown name."""
        view = _VIEWS.get(name)
        return None if view is None else printable_json(msgspec.json.encode(self._view(view)))

    async def serve(self, address: str, access: DebugAccess, flag: str = "--http-addr") -> str:
        """Listen on *address*. Return the bound address, or raise a ConfigError that names *flag*."""
        host, port = split_address(address)
        server = HttpServer(
            host,
            port,
            ready=self._not_ready,
            metrics=self._metrics.render,
            page=self._page,
            views={name: partial(self._debug_page, view) for name, view in _VIEWS.items() if name}
            | {"config_dump": self._config_dump, "names": self._names_page, "call": self._call_page}
            | {"differences": lambda _query: asyncio.to_thread(differences_page, self._names)}
            | {"probe": self._probe, "traffic": self._traffic_page},
            authorise=access,
        )
        try:
            bound = await server.start()
        except OSError as error:
            raise address_error(flag, address, error) from error
        self._servers.append(server)
        return bound

    async def close(self) -> None:
        for server in self._servers:
            await server.close()
        await self._traffic.close()

    def _view(self, view: Callable[[Snapshot], object]) -> object:
        return view(self._snapshot())

    async def _debug_page(self, view: Callable[[Snapshot], object], _query: Query) -> object:
        return await asyncio.to_thread(view, await self._snapshot_in_slices())

    async def _snapshot_in_slices(self) -> Snapshot:
        return self._snapshot(await stream_views_in_slices(self._registry))

    async def _page(self, query: Query) -> Answer:
        traffic = await self._traffic.traffic()
        async with self._drawing:  # build one page at a time, because each may take a second
            return await self._pages.answer(await self._snapshot_in_slices(), query, traffic)

    async def _traffic_page(self, _query: Query) -> object:
        traffic = await self._traffic.traffic()
        return await asyncio.to_thread(traffic_page, await self._snapshot_in_slices(), traffic)

    async def _names_page(self, query: Query) -> object:
        return await asyncio.to_thread(names_page, self._names, query)

    async def _call_page(self, query: Query) -> object:
        return await call_page(await self._snapshot_in_slices(), self._store, self._names, query)

    async def _config_dump(self, _query: Query) -> object:
        return await config_dump(self._store)


def stream_views(registry: ConnectionRegistry) -> tuple[StreamView, ...]:
    return tuple(_stream_view(connection) for connection in registry)


async def stream_views_in_slices(registry: ConnectionRegistry) -> tuple[StreamView, ...]:
    """Like `stream_views`, but let other tasks run in between, because 20,000 streams take 0.2 s."""
    views, work = [], Slice()
    for connection in registry:
        views.append(_stream_view(connection))
        await work.pause()
    return tuple(views)


def _stream_view(connection: Connection) -> StreamView:
    return StreamView(
        connection=connection.id,
        proxy=connection.proxy,
        kind=connection.caller.kind.value,
        identity=str(connection.caller.identity or ""),
        address=connection.remote,
        connected_at=connection.connected_at,
        cluster=connection.node.text("CLUSTER_ID"),
        version=connection.node.text("ISTIO_VERSION"),
        types=connection.views(),
        node=connection.node.text("NODE_NAME"),
    )
