"""Workloads that call each other all the time, while the root of their mesh is replaced."""

import asyncio
import contextlib
from collections.abc import Callable, Mapping
from pathlib import Path

from peerd.identity.certificate_client import Applicant, Identity, request
from peerd.model.identity import SpiffeId
from peerd.transport.base import Stream
from peerd.transport.grpcaio import GrpcChannel
from peerd.transport.http2 import Http2Channel, Http2Server
from peerd.transport.tls import TlsMaterial
from tests.support.waiting import cancel, until

ACCOUNT = SpiffeId("cluster.local", "istio-system", "ztunnel")
_METHOD = "/shop.Reviews/Get"
_PAUSE = 1.0


class Workload:
    """A mutual TLS server and client. It keeps calling all other workloads, each time with a new handshake.

    Like a ztunnel, it asks the CA at the address *ca* for a certificate and for the roots to trust. *roots*
    returns the mounted roots, which verify the CA. *token* returns a token of `ACCOUNT`.
    """

    def __init__(
        self, cluster: str, ca: str, roots: Callable[[], bytes], token: Callable[[], str], directory: Path
    ) -> None:
        self.cluster = cluster
        self.answered = 0
        self.failures: list[str] = []
        self._roots = roots
        self._token = token
        self._files = directory
        directory.mkdir()
        self._applicant = Applicant(
            ACCOUNT,
            ca,
            str(directory / "roots.pem"),
            str(directory / "token"),
            cluster,
            ca_server_name="istiod.istio-system.svc",
        )
        self._material: TlsMaterial | None = None
        self._server = Http2Server("127.0.0.1:0", {_METHOD: self._answer}, tls=self)
        self._address = ""

    def current(self) -> TlsMaterial:
        assert self._material is not None
        return self._material

    async def renew(self) -> Identity:
        """Get a new certificate, and the roots that come with it."""
        await asyncio.to_thread(self._mount)
        issued = await request(self._applicant, _ask)
        roots = issued.roots.encode()
        self._material = TlsMaterial(
            issued.chain.encode(), issued.key.encode(), roots, {ACCOUNT.trust_domain: roots}
        )
        return issued

    def _mount(self) -> None:
        Path(self._applicant.roots_file).write_bytes(self._roots())
        Path(self._applicant.token_file).write_text(self._token())

    async def start(self) -> None:
        await self.renew()
        self._address = await self._server.start()

    async def call(self, others: Mapping[str, Workload]) -> None:
        while True:
            for name, other in others.items():
                if other is not self:
                    await self._ask_other(name, other)
            await asyncio.sleep(_PAUSE)

    async def until_answered(self, more: int) -> None:
        wanted = self.answered + more
        await until(lambda: self.answered >= wanted)

    async def stop(self) -> None:
        await self._server.close(0)

    async def _ask_other(self, name: str, other: Workload) -> None:
        host, _, port = other._address.rpartition(":")
        channel = Http2Channel(host, int(port), tls=self, connect_timeout=30.0)
        try:
            stream = await channel.open(_METHOD, {})
            await stream.send(b"hello")
            await stream.half_close()
            assert await stream.receive() == b"hello from " + name.encode()
            self.answered += 1
        except Exception as error:  # noqa: BLE001 (any exception means that the request failed)
            self.failures.append(f"{self.cluster} to {name}: {type(error).__name__} {error}")
        finally:
            await channel.close()

    async def _answer(self, stream: Stream) -> None:
        message = await stream.receive()
        await stream.send((message or b"") + b" from " + self.cluster.encode())


def _ask(applicant: Applicant) -> GrpcChannel:
    return GrpcChannel(
        applicant.ca, roots=Path(applicant.roots_file).read_bytes(), server_name=applicant.ca_server_name
    )


@contextlib.asynccontextmanager
async def traffic(workloads: Mapping[str, Workload]):
    for each in workloads.values():
        await each.start()
    calls = [asyncio.create_task(each.call(workloads)) for each in workloads.values()]
    try:
        yield
    finally:
        await cancel(*calls)
        for each in workloads.values():
            await each.stop()
