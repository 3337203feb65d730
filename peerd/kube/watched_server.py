"""What all watches of one API server share."""

import asyncio
from random import Random

from peerd.kube.base import ApiError, ApiTransport
from peerd.kube.messages import read_page


class WatchedServer:
    """*namespace* is the system namespace. *random* spreads timeouts and the waits between retries."""

    def __init__(self, transport: ApiTransport, namespace: str, random: Random) -> None:
        self.transport = transport
        self.namespace = namespace
        self.random = random
        self._reading: asyncio.Task[str] | None = None

    async def cluster_uid(self) -> str:
        """Return the uid of the system Namespace, or an empty string if that does not exist.

        It shows whether the server still serves the same cluster. Concurrent callers share one request.
        Raises ApiError, ApiUnreachableError and MalformedResponseError.
        """
        if self._reading is None:
            self._reading = asyncio.ensure_future(self._read())
            self._reading.add_done_callback(self._done)
        return await asyncio.shield(self._reading)

    def _done(self, task: asyncio.Task[str]) -> None:
        self._reading = None
        if not task.cancelled():
            task.exception()  # marks the exception as retrieved, in case all callers were cancelled

    async def _read(self) -> str:
        query = {"fieldSelector": f"metadata.name={self.namespace}"}
        response = await self.transport.request("GET", "/api/v1/namespaces", query=query)
        if response.status != 200:
            raise ApiError("list Namespaces", response)
        page = read_page(response.body)
        return page.items[0].head.uid if page.items else ""
