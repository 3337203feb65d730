"""The options for Envoy's sockets, with the numbers of Linux, where the gateway runs.

Python's module `socket` has the numbers of the system that this Python was built for, and may lack some.
"""

from enum import Enum

from peerd.api.envoy import gateway_pb2 as pb

_SOL_SOCKET, _IPPROTO_TCP = 1, 6


class SocketOption(Enum):
    """Each value has the option's level and its number."""

    SO_SNDBUF = _SOL_SOCKET, 7
    SO_RCVBUF = _SOL_SOCKET, 8
    TCP_USER_TIMEOUT = _IPPROTO_TCP, 18
    TCP_NOTSENT_LOWAT = _IPPROTO_TCP, 25

    def set_to(self, value: int) -> pb.SocketOption:
        level, number = self.value
        return pb.SocketOption(level=level, name=number, int_value=value)
