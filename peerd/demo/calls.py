"""Calls a Service of the demo from a Pod, and counts which cluster answers.

Like ztunnel, the caller knows only the endpoints that peerd has sent, and never retries. So only peerd can
move the calls. Unlike ztunnel, it takes the endpoints in turn, so that a few calls show the shares.
"""

import asyncio
import time
from collections import Counter
from pathlib import Path

from peerd.demo.application import NAMESPACE, POD_PORT, SERVICE_PORT
from peerd.demo.hbone import Caller, exchange, tunnel_through
from peerd.demo.pods import HBONE_PORT, certificate
from peerd.demo.show import FAILED, DemoError
from peerd.demo.ztunnel import Ztunnel
from peerd.model.address import NetworkAddress, Workload, ip_text
from peerd.model.identity import SpiffeId
from peerd.transport.pipes import HboneError, SocketPipe

PER_ROUND = 12
_CALL_SECONDS = 10.0


class Calls:
    """The calls of the storefront to *host*, in the cluster of *ztunnel*, *ca_dir* and *network*."""

    def __init__(self, ztunnel: Ztunnel, ca_dir: Path, network: str, host: str) -> None:
        self.host = host
        self._service = f"{NAMESPACE}/{host}"
        self._ztunnel = ztunnel
        self._material = certificate(ca_dir, "web", "storefront")
        self._network = network
        self._remote = ""  # the uid of the remote endpoint that was called last
        self.last_error = ""

    def moved_at(self) -> float:
        """Return the monotonic time at which peerd last sent or removed the remote endpoint."""
        return self._ztunnel.changed_at[self._remote]

    async def round(self) -> Counter[str]:
        """Make the calls of one second. Count them by the cluster that answered, or as FAILED."""
        counts: Counter[str] = Counter()
        started = time.monotonic()
        for turn in range(PER_ROUND):
            try:
                async with asyncio.timeout(_CALL_SECONDS):
                    counts[await self._call(self._choose(turn))] += 1
            except (HboneError, OSError) as error:
                counts[FAILED] += 1
                self.last_error = str(error) or "no answer in time"
            await asyncio.sleep(started + (turn + 1) / PER_ROUND - time.monotonic())
        return counts

    def _choose(self, turn: int) -> Workload:
        service, endpoints = self._ztunnel.services.get(self._service), self._ztunnel.endpoints(self._service)
        if service is None or not endpoints:
            raise HboneError(f"{self.host} has no endpoint")
        if len(endpoints) > 1 and service.load_balancing and service.load_balancing.routing_preference:
            raise DemoError(f"{self.host} prefers near endpoints, so a ztunnel would not spread its calls")
        turns = [endpoint for endpoint in endpoints for _ in range(endpoint.capacity or 1)]
        return turns[turn % len(turns)]

    async def _call(self, endpoint: Workload) -> str:
        answer = await (self._directly(endpoint) if endpoint.addresses else self._through_gateway(endpoint))
        if not answer:
            raise HboneError("the connection ended without an answer")
        return answer.decode()

    async def _directly(self, pod: Workload) -> bytes:
        address = ip_text(pod.addresses[0])
        pipe = SocketPipe(*await asyncio.open_connection(address, HBONE_PORT))
        connection = await tunnel_through(pipe, self._material, [_identity(pod)], address)
        return await exchange(connection, f"{address}:{POD_PORT}", {}, b"hello")

    async def _through_gateway(self, remote: Workload) -> bytes:
        self._remote = remote.uid
        address, identity = self._gateway(remote)
        caller = Caller(address, self._material, identity, self._network)
        identities = self._ztunnel.services[self._service].subject_alt_names
        try:
            return await caller.request(f"{self.host}:{SERVICE_PORT}", identities, b"hello")
        finally:
            await caller.close()

    def _gateway(self, remote: Workload) -> tuple[tuple[str, int], str]:
        """Return address and identity of the gateway in front of a remote workload (wire-contract §3.4)."""
        gateway = remote.network_gateway
        if gateway is None or not isinstance(gateway.destination, NetworkAddress):
            raise DemoError(f"{remote.uid} has no gateway with an address")
        destination = gateway.destination
        for workload in self._ztunnel.workloads.values():
            if workload.network == destination.network and destination.address in workload.addresses:
                return (ip_text(destination.address), gateway.hbone_mtls_port), _identity(workload)
        raise DemoError(f"there is no identity for the gateway of {remote.uid}")


def _identity(workload: Workload) -> str:
    domain = workload.trust_domain or "cluster.local"
    return str(SpiffeId(domain, workload.namespace, workload.service_account))
