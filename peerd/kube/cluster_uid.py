"""Uses the uid of the system Namespace to check that an API server still serves the same cluster."""

import asyncio

from peerd.kube.base import ApiError, ApiTransport
from peerd.kube.messages import read_page


class ClusterUid:
    """Reads the uid of the system Namespace. Concurrent callers share one request."""

    def __init__(self, transport: ApiTransport, namespace: str) -> None:
        self._transport = transport
        self.namespace = namespace
        self._reading: asyncio.Task[str] | None = None

    async def read(self) -> str:
        """Return the uid, or an empty string if the Namespace does not exist.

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
        response = await self._transport.request("GET", "/api/v1/namespaces", query=query)
        if response.status != 200:
            raise ApiError("list Namespaces", response)
        page = read_page(response.body)
        return page.items[0][0].uid if page.items else ""
