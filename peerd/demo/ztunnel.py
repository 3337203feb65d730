"""A client that subscribes as ztunnel does. It stores the addresses, and when each one changed."""

import asyncio
import contextlib
import time
from collections.abc import Callable

from peerd.demo.show import DemoError
from peerd.model.address import Service, Workload
from peerd.model.resource import ADDRESS, AUTHORIZATION, DELTA_METHOD
from peerd.transport.base import ClientStream, StreamClosed
from peerd.transport.grpcaio import GrpcChannel
from peerd.transport.tasks import cancel_all
from peerd.xds.core.address import decode_address
from peerd.xds.core.messages import DeltaResponse, Node, delta_ack, delta_request, parse_delta_response


class Ztunnel:
    """A client that behaves like ztunnel (wire-contract §1.3).

    It connects with TLS and a token, and has wildcard subscriptions to Address and Authorization.

    Args:
        cluster: the cluster id, which the client sends to the server as ztunnel does.
        target: `host:port` of the xDS port.
        roots: PEM of the roots that verify the server.
        token: returns the bearer token; called for each stream.
    """

    def __init__(self, cluster: str, target: str, roots: bytes, token: Callable[[], str]) -> None:
        self._cluster = cluster
        self._token = token
        self._channel = GrpcChannel(target, roots=roots, server_name="istiod.istio-system.svc")
        self._node = Node(
            id="ztunnel~10.244.0.11~ztunnel-1.istio-system~istio-system.svc.cluster.local",
            metadata={
                "NAME": "ztunnel-1",
                "NAMESPACE": "istio-system",
                "INSTANCE_IPS": "10.244.0.11",
                "NODE_NAME": f"{cluster}-node-1",
                "CLUSTER_ID": cluster,
                "ISTIO_VERSION": "demo",
            },
        )
        self._versions: dict[str, dict[str, str]] = {ADDRESS: {}, AUTHORIZATION: {}}  # by type and name
        self._unanswered: set[str] = set()
        self._stream: ClientStream | None = None
        self._reader: asyncio.Task[None] | None = None
        self._changed = asyncio.Condition()
        self.ended = ""  # why the stream ended
        self.services: dict[str, Service] = {}
        self.workloads: dict[str, Workload] = {}
        self.changed_at: dict[str, float] = {}  # when each resource was last sent or removed (monotonic)

    async def connect(self, seconds: float) -> None:
        """Open the stream, and wait until the client has accepted a response of each type.

        A real ztunnel becomes ready at the same point. After a reconnect, the first requests list all
        resources that the client already has.
        """
        metadata = {"authorization": f"Bearer {self._token()}", "clusterid": self._cluster}
        try:
            async with asyncio.timeout(seconds):
                self._stream = await self._channel.open(DELTA_METHOD, metadata)
                for type_url, versions in self._versions.items():
                    await self._stream.send(delta_request(type_url, versions=versions, node=self._node))
        except (StreamClosed, TimeoutError) as error:
            reason = str(error) or "no answer in time"
            raise DemoError(f"{self._cluster}: its ztunnel could not connect: {reason}") from error
        self.ended, self._unanswered = "", set(self._versions)
        self._reader = asyncio.create_task(self._read(self._stream))
        await self.until(
            lambda: not self._unanswered,
            seconds,
            "the first Address response and the first Authorization response",
        )

    async def until(self, happened: Callable[[], bool], seconds: float, what: str) -> None:
        """Wait until *happened* is true.

        Raises DemoError if *happened* does not become true in time, or if the stream ends first.
        """
        try:
            async with asyncio.timeout(seconds), self._changed:
                await self._changed.wait_for(lambda: happened() or bool(self.ended))
        except TimeoutError:
            raise DemoError(
                f"{self._cluster}: its ztunnel did not receive within {seconds:.0f} s: {what}"
            ) from None
        if not happened():
            raise DemoError(f"{self._cluster}: its ztunnel's stream ended ({self.ended}) before: {what}")

    async def close(self) -> None:
        await cancel_all(self._reader)
        if self._stream is not None:
            await self._stream.cancel()
        await self._channel.close()

    async def _read(self, stream: ClientStream) -> None:
        try:
            while (raw := await stream.receive()) is not None:
                await stream.send(self._take(parse_delta_response(raw)))
                async with self._changed:
                    self._changed.notify_all()
            self.ended = "closed by peerd"
        except StreamClosed as closed:
            self.ended = str(closed)
        finally:
            self.ended = self.ended or "client error"
            with contextlib.suppress(RuntimeError):
                async with self._changed:
                    self._changed.notify_all()

    def _take(self, response: DeltaResponse) -> bytes:
        """Store the addresses of a response, and return its ACK."""
        if response.type_url == ADDRESS:
            for resource in response.resources:
                record = decode_address(resource.payload)
                if isinstance(record, Workload):
                    self.workloads[record.uid] = record
                else:
                    self.services[record.resource_name] = record
                self.changed_at[resource.name] = time.monotonic()
            for name in response.removed:
                if self.workloads.pop(name, None) is None:
                    self.services.pop(name, None)
                self.changed_at[name] = time.monotonic()
        versions = self._versions[response.type_url]
        versions |= {resource.name: resource.version for resource in response.resources}
        for name in response.removed:
            versions.pop(name, None)
        self._unanswered.discard(response.type_url)
        return delta_ack(response.type_url, response.nonce)

    def endpoints(self, service: str) -> list[Workload]:
        """Return a service's workloads, sorted by uid. *service* is its resource name."""
        return [
            workload
            for _, workload in sorted(self.workloads.items())
            if any(ports.service == service for ports in workload.services)
        ]
