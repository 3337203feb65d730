"""Connects servers and channels inside one process: the simulated network, without delays.

Only one message can be in flight in each direction. So `send` waits until the other side reads. No transport
may buffer less than this one.
"""

from random import Random

from tests.simulation.network import Fabric, Host, SimChannel, SimServer
from tests.simulation.streams import MAX_MESSAGE


class MemoryNetwork(Fabric):
    def __init__(self):
        super().__init__(Random(0))

    def link(self, source, target):
        link = super().link(source, target)
        link.window = 0
        return link

    def channel(self, address, *, source="memory", certificate=None, max_message=MAX_MESSAGE):
        """The host *source* presents *certificate*. *max_message* limits the size of received messages."""
        return SimChannel(Host(self, source, certificate=certificate), address, max_message)


class MemoryServer(SimServer):
    """*handlers* are keyed by the method's path. Clients see *certificate*."""

    def __init__(self, network, address, handlers, *, certificate=None, max_message=MAX_MESSAGE):
        host = Host(network, address.partition(":")[0], certificate=certificate)
        super().__init__(host, address, handlers, mutual=True, max_message=max_message)
