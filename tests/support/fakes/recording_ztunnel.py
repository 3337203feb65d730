"""The demo's client of xDS, which also keeps the policies and a record of each response."""

import time
from typing import NamedTuple

from peerd.demo import ztunnel
from peerd.model.address import Workload
from peerd.model.authorization import Authorization
from peerd.model.resource import AUTHORIZATION
from peerd.xds.core.authorization import decode_policy
from peerd.xds.core.messages import DeltaResponse


class Message(NamedTuple):
    """One response: its time (monotonic), its type, and how many resources it sent and removed."""

    at: float
    type_url: str
    resources: int
    removed: int


class Ztunnel(ztunnel.Ztunnel):
    """A resource that cannot be decoded ends the stream, so a test cannot miss it."""

    def __init__(self, *arguments) -> None:
        super().__init__(*arguments)
        self.policies: dict[str, Authorization] = {}
        self.messages: list[Message] = []

    def _take(self, response: DeltaResponse) -> bytes:
        if response.type_url == AUTHORIZATION:
            self.policies |= {each.name: decode_policy(each.payload) for each in response.resources}
            for name in response.removed:
                self.policies.pop(name, None)
        counts = len(response.resources), len(response.removed)
        self.messages.append(Message(time.monotonic(), response.type_url, *counts))
        return super()._take(response)

    def remote(self, service: str) -> list[Workload]:
        """Return the remote endpoints of *service*: those that have a network gateway and no address."""
        return [each for each in self.endpoints(service) if not each.addresses and each.network_gateway]
