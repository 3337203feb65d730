"""A real Envoy that gets its whole configuration from peerd's xDS server."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Iterable
from dataclasses import dataclass
from pathlib import Path

from peerd.gateway.envoy_xds import TYPES, check_gateway, gateway_rules
from peerd.identity.authentication import by_certificate, chain
from peerd.identity.authorisation import Authorisation
from peerd.identity.ca_bundle import CaBundle
from peerd.model.gateway_config import OwnGateway, envoy_command
from peerd.model.identity import CallerKind, SpiffeId
from peerd.model.resource import DELTA_METHOD, ResourceChange
from peerd.transport.http2 import Http2Server
from peerd.transport.tls import FixedTls
from peerd.xds.ads import AdsService
from peerd.xds.connections import ConnectionRegistry
from peerd.xds.core.store import ResourceStore
from peerd.xds.debug import DebugTypes
from tests.support.builders.identities import material
from tests.support.rigs.ads import SystemClock
from tests.support.rigs.envoys import CONTROL_PLANE, make_ca, prepare, settings
from tests.support.rigs.gateways import ACCOUNT, envoy

OWN = {f"istio-system/{ACCOUNT}": OwnGateway("istio-system", ACCOUNT, ACCOUNT)}


@dataclass
class ServedEnvoy:
    ca: CaBundle
    log: Path
    registry: ConnectionRegistry
    _store: ResourceStore
    _service: AdsService

    def publish(self, changes: Iterable[ResourceChange]) -> None:
        self._store.commit(list(changes))
        self._service.window.publish()


@contextlib.asynccontextmanager
async def served_envoy(folder: Path, block: str) -> AsyncIterator[ServedEnvoy]:
    """Run both until the block ends. The Envoy has the address `<block>.1`."""
    store, registry, ca = ResourceStore(TYPES, "test"), ConnectionRegistry(), make_ca(folder)
    gateway = SpiffeId("cluster.local", "istio-system", ACCOUNT)
    service = AdsService(
        store,
        gateway_rules(),
        authenticate=chain(by_certificate(CallerKind.GATEWAY, lambda: (gateway,))),
        allowed=Authorisation((), "istio-system").allowed,
        registry=registry,
        debug=DebugTypes(registry, "peerd-0"),
        clock=SystemClock(),
        check=lambda node, caller: check_gateway(node, caller, OWN),
    )
    await service.start()
    server = Http2Server(
        "127.0.0.1:0",
        {DELTA_METHOD: service.handlers[DELTA_METHOD]},
        tls=FixedTls(material(ca, str(CONTROL_PLANE))),
    )
    try:
        async with envoy_process(folder, block, ca, await server.start()) as log:
            yield ServedEnvoy(ca, log, registry, store, service)
    finally:
        await server.close(0)
        await service.close()


@contextlib.asynccontextmanager
async def envoy_process(folder: Path, block: str, ca: CaBundle, xds: str) -> AsyncIterator[Path]:
    """Run a gateway's Envoy that connects to the xDS server at *xds*. Yield the path of its log."""
    given, log = settings(folder, xds=xds, block=block), folder / "envoy.log"
    prepare(ca, given)
    with log.open("wb") as output:
        process = await asyncio.create_subprocess_exec(
            envoy(), *envoy_command(given.concurrency), cwd=folder, stdout=output, stderr=output
        )
    try:
        yield log
    finally:
        process.terminate()
        await process.wait()
