"""Both ends of a request: a caller with its ztunnel, and the applications of a cluster."""

import asyncio
import re
from contextlib import suppress

from peerd.model.address import ip_text
from peerd.model.private_networks import PrivateNetwork
from peerd.transport.pipes import HboneError, SocketPipe, TlsPipe
from peerd.transport.tls import client_context
from peerd.transport.tunnels import Http2
from tests.conformance.denials.judge import NOT_SENT
from tests.conformance.denials.policies import CALLERS, PROXIES, key_set
from tests.conformance.denials.proxies import REFUSED_BY
from tests.conformance.denials.surroundings import OWN_GATEWAY
from tests.support.builders.identities import material
from tests.support.oracles.ztunnel_choice import DOUBLE_HBONE, Client, RefusedError, Ztunnel
from tests.support.waiting import PATIENCE


class Applications:
    """A cluster's Pods, its authorizer and its key server. `reached` numbers the Pods' requests."""

    def __init__(self, cluster):
        self._cluster = cluster
        self.reached = set()

    async def serve(self, reader, writer):
        with suppress(asyncio.IncompleteReadError, ConnectionError):
            while True:
                status, body = self._answer((await reader.readuntil(b"\r\n\r\n")).decode())
                head = f"HTTP/1.1 {status} -\r\ncontent-length: {len(body)}\r\n\r\n"
                writer.write((head + body).encode())
        writer.close()

    def _answer(self, request):
        path = request.split()[1]
        if path.startswith("http://keys."):
            return 200, key_set("common", self._cluster) if path.endswith("/own") else key_set("common")
        if number := re.search(r"x-number: (\d+)", request):
            self.reached.add(int(number[1]))
            return 200, ""
        refuses = self._cluster == "west" and (path == "/admin" or "x-role: guest" in request)
        return 403 if refuses else 200, ""


class Callers:
    """Opens the tunnels that a ztunnel with istiod's *records* would open. It prefers those to west."""

    def __init__(self, site, ca, records, ingress):
        self._ztunnel, self._ingress = Ztunnel(records), ingress
        self._client = Client(site.network, cluster=site.name)
        self._materials = {who: material(ca, f"spiffe://cluster.local/ns/{who}/sa/{who}") for who in CALLERS}
        self._contexts = {who: client_context(each) for who, each in self._materials.items()}
        self._connections = {}

    async def send(self, question, number):
        """Return the status, or 0 if no answer came, and the cluster whose Envoy gave it."""
        host, port, by_ingress, request, via = question
        called, is_local = (host, True) if via == OWN_GATEWAY else (via or host, False)
        if via and not self._has_way(called, is_local=is_local):
            return NOT_SENT, ""
        answer, who = b"", request.caller
        async with asyncio.timeout(PATIENCE):
            with suppress(HboneError, RefusedError, ConnectionResetError):
                pipe = await (
                    _dial(who, self._ingress)
                    if by_ingress
                    else self._tunnel(who, called, port, is_local=is_local)
                )
                try:
                    await pipe.write(request.text(host, port, number))
                    while b"\r\n\r\n" not in answer and (data := await pipe.read()):
                        answer += data
                finally:
                    pipe.abort()
        refuser = re.search(rf"{REFUSED_BY}: (\w+)", answer.decode("latin-1"))
        return int(answer.split()[1]) if answer else 0, refuser[1] if refuser else ""

    def connection_of(self, question):
        """Return the source and the destination that this cluster's waypoint sees."""
        address = "".join(map(ip_text, self._ztunnel.resolve(self._client, question.host)[:1]))
        return PROXIES if question.by_ingress else CALLERS[
            question.request.caller
        ], f"{address}:{question.port}"

    async def close(self):
        for connection in reversed(self._connections.values()):
            await connection.close()

    def _has_way(self, host, *, is_local):
        """Return whether *host* exists here. If *is_local*, it must lead through our own gateway."""
        with suppress(RefusedError):
            return any(_is_local(to) == is_local for to in self._ztunnel.request(self._client, host, 80))
        return False

    async def _tunnel(self, who, host, port, *, is_local):
        ztunnel, client = self._ztunnel, self._client
        target = max(
            ztunnel.request(client, host, port),
            key=lambda to: (
                to.path == DOUBLE_HBONE,
                _is_local(to) == is_local,
                to.workload.cluster_id,
            ),
        )
        if target.problem:
            raise RefusedError(target.problem)
        key, is_remote = (who, host, port, is_local), target.path == DOUBLE_HBONE
        if is_remote:
            address, authority = min(ztunnel.gateway_addresses(client, target.workload)), target.authority
        else:  # on its own network, a ztunnel asks for an address
            address = ip_text(target.workload.addresses[0]), 15008
            authority = f"{ip_text(ztunnel.resolve(client, host)[0])}:{port}"
        if key not in self._connections:
            self._connections[key] = await self._secure(who, await _dial(who, address))
        if is_remote:
            outer, key = self._connections[key], (*key, "inner")
            if key not in self._connections:
                baggage = {"baggage": f"k8s.namespace.name={who},k8s.pod.name={who}"}
                self._connections[key] = await self._secure(who, await outer.connect(authority, baggage))
        return await self._connections[key].connect(authority, {})

    async def _secure(self, who, pipe):
        tls = TlsPipe(pipe, self._contexts[who], self._materials[who], server=False)
        await tls.handshake()
        connection = Http2(tls, client=True)
        await connection.begin()
        return connection


def _is_local(target):
    return target.workload.network.startswith(PrivateNetwork.LOCAL)


async def _dial(who, address):
    return SocketPipe(*await asyncio.open_connection(*address, local_addr=(CALLERS[who], 0)))
