"""Gives orders to the test's Pods (program.py), through port-forwards."""

import msgspec

from peerd.model.record import Record
from peerd.operate.clusters import Cluster
from peerd.operate.connectivity.objects import ORDERS
from peerd.operate.port_forward import PortForward, RequestError

SILENT_SECONDS = 5.0
"""A call fails if nothing moves for this long."""

_ORDER_SECONDS = 120.0  # enough for the large transfer at about 1 Mbit/s


class NoContactError(Exception):
    """A Pod did not take an order. That says nothing about the mesh."""


class Answer(Record, frozen=True):
    """The result of a call: who answered and how fast, or else an `error`.

    `refused` says that the other side closed the connection, as ztunnel does for a denied call.
    """

    by: str = ""
    seconds: float = 0.0
    error: str = ""
    refused: bool = False


class Pod(PortForward):
    """Takes orders while its `async with` block runs. An order raises NoContactError."""

    def __init__(self, cluster: Cluster, namespace: str, name: str) -> None:
        super().__init__(cluster.credentials, namespace, name, ORDERS)
        self._name = f"Pod {namespace}/{name} in context {cluster.context}"

    async def call(self, host: str, port: int, size: int = 1) -> Answer:
        """Let the Pod send *size* bytes over a new connection, and read them back."""
        return await self._order("call", host=host, port=port, size=size, patience=SILENT_SECONDS)

    async def set_ready(self, *, ready: bool) -> None:
        """Let the Pod pass or fail its readiness probe. It goes on answering calls."""
        await self._order("ready", ready=ready)

    async def _order(self, what: str, **order: object) -> Answer:
        try:
            body = await self.request("POST", f"/{what}", _ORDER_SECONDS, json=order)
            return msgspec.json.decode(body, type=Answer)
        except (RequestError, msgspec.DecodeError) as error:
            raise NoContactError(f"{self._name} takes no orders: {error}") from error
