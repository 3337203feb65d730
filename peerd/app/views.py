"""The views of one peerd: `/ready`, `/metrics`, `/debug`, and istioctl's debug types over xDS."""

import asyncio
from collections.abc import Callable, Generator, Mapping
from functools import partial

import msgspec

from peerd.app.components import Components
from peerd.app.listeners import address_error
from peerd.app.snapshot import take_snapshot
from peerd.identity.debug_access import DebugAccess
from peerd.model.printable import printable_json
from peerd.model.steps import run_to_end
from peerd.observe import debug
from peerd.observe.call import call_page
from peerd.observe.config_dump import config_dump
from peerd.observe.debug import Snapshot
from peerd.observe.differences import differences_page
from peerd.observe.flows import traffic_page
from peerd.observe.http import Answer, HttpServer, Query
from peerd.observe.mesh import mesh_page
from peerd.observe.metrics import render_metrics
from peerd.observe.names import names_page
from peerd.observe.page.pages import Pages
from peerd.observe.services import services_page
from peerd.publish.status_publisher import StatusPublisher
from peerd.transport.address import split_address
from peerd.transport.tasks import run_in_turns

_VIEWS: Mapping[str, Callable[[Snapshot], object]] = {
    "": debug.overview,
    "overview": debug.overview,
    "peers": debug.peers,
    "mesh": mesh_page,
    "mirrors": lambda snapshot: msgspec.to_builtins(snapshot.mirrors),
    "syncz": debug.syncz,
    "connections": debug.connections,
    "diagnostics": debug.diagnostics,
}


def debug_type(peerd: Components, name: str, _argument: str) -> bytes | None:
    """Return the JSON of a debug type, or None for an unknown name."""
    view = _VIEWS.get(name)
    return view and printable_json(msgspec.json.encode(view(run_to_end(take_snapshot(peerd)))))


class Views:
    """Serves metrics and debug pages."""

    def __init__(self, peerd: Components) -> None:
        self._peerd = peerd
        self._names = peerd.world.served_names
        pods = peerd.world.inputs.pods.values
        self._pages = Pages(
            store=peerd.store, names=self._names, history=peerd.history, pods=pods, path=peerd.paths.facts
        )
        self._drawing = asyncio.Lock()
        self._servers: list[HttpServer] = []

    async def serve(self, address: str, access: DebugAccess, flag: str = "--http-addr") -> str:
        """Listen on *address*. Return the bound address, or raise a ConfigError that names *flag*."""
        host, port = split_address(address)
        own = self._peerd.own_cluster  # None without an API server
        server = HttpServer(
            host,
            port,
            ready=self._peerd.why_not_ready,
            metrics=self._metrics,
            page=self._page,
            views={name: partial(self._debug_page, view) for name, view in _VIEWS.items() if name}
            | {"config_dump": self._config_dump, "names": self._names_page, "call": self._call_page}
            | {"differences": lambda _query: asyncio.to_thread(differences_page, self._names)}
            | {"probe": self._peerd.dials.page, "traffic": self._traffic_page}
            | ({"services": partial(self._services_page, own.publishing.statuses)} if own else {}),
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
        await self._peerd.traffic.close()

    def _metrics(self) -> Generator[None, None, bytes]:
        snapshot = yield from take_snapshot(self._peerd)
        return (yield from render_metrics(snapshot))

    async def _snapshot(self) -> Snapshot:
        return await run_in_turns(take_snapshot(self._peerd))

    async def _debug_page(self, view: Callable[[Snapshot], object], _query: Query) -> object:
        return await asyncio.to_thread(view, await self._snapshot())

    async def _page(self, query: Query) -> Answer:
        traffic = await self._peerd.traffic.traffic()
        async with self._drawing:  # build one page at a time, because each may take a second
            return await self._pages.answer(await self._snapshot(), query, traffic)

    async def _traffic_page(self, _query: Query) -> object:
        traffic = await self._peerd.traffic.traffic()
        return await asyncio.to_thread(traffic_page, await self._snapshot(), traffic)

    async def _names_page(self, query: Query) -> object:
        return await asyncio.to_thread(names_page, self._names, query)

    async def _services_page(self, statuses: StatusPublisher, query: Query) -> object:
        problems = self._peerd.problems.present()
        page = await run_in_turns(services_page(statuses, self._names, problems, query))
        return {"cluster": self._peerd.config.cluster_id, **page}

    async def _call_page(self, query: Query) -> object:
        return await call_page(await self._snapshot(), self._peerd.store, self._names, query)

    async def _config_dump(self, _query: Query) -> object:
        return await config_dump(self._peerd.store)
