"""Stands in for the Pods of `peerd multicluster test`, and for the mesh between them."""

import asyncio

from peerd.operate.connectivity.pods import Answer

REFUSED = Answer(error="the connection was closed without an answer", refused=True)
SILENT = Answer(error="no answer for 5 s")


class CalledMesh:
    """A healthy mesh, in which readiness takes *lag* seconds to show.

    `fault(cluster, role, service, port, size)` may return another answer for a call.
    """

    def __init__(self, lag=0.0):
        self.fault = lambda *_: None
        self._lag = lag
        self._changes = {}

    def pod(self, cluster, role):
        return _Pod(self, cluster, role)

    def set_ready(self, cluster, ready):
        self._changes[cluster] = ready, asyncio.get_running_loop().time() + self._lag

    def is_ready(self, cluster):
        ready, since = self._changes.get(cluster, (True, 0))
        return ready if asyncio.get_running_loop().time() >= since else not ready

    def answer(self, cluster, role, host, port, size):
        service = host.partition(".")[0]
        if answer := self.fault(cluster, role, service, port, size):
            return answer
        if port == 8081 and role != "client":
            return REFUSED
        if service.startswith("server-"):
            return Answer(f"the server in {service.removeprefix('server-')}", 0.004 + size / 2e7)
        if self.is_ready(cluster):
            return Answer(f"the neighbour in {cluster}", 0.001)
        return Answer(f"the server in {service.partition('--')[2]}", 0.004)


class _Pod:
    def __init__(self, mesh, cluster, role):
        self._mesh, self._cluster, self._role = mesh, cluster, role

    async def call(self, host, port, size=1):
        await asyncio.sleep(0.001)
        return self._mesh.answer(self._cluster, self._role, host, port, size)

    async def set_ready(self, *, ready):
        assert self._role == "neighbour"
        self._mesh.set_ready(self._cluster, ready)
