"""Opens bare TCP connections, and reads from Linux which of them lost a packet (decision D112).

Both kernels finish a TCP handshake without their programs. So full cores delay none, and a SYN is repeated
only after a second, which is longer than any round trip on Earth.
"""

import asyncio
import errno
import socket
import struct
from contextlib import ExitStack

from peerd.probes.base import SynCount

_RETRANSMIT_SECONDS = 1.0  # RFC 6298 §2.1
_TCP_INFO = struct.Struct("=B67xI28xI")  # linux/tcp.h: state, rtt in microseconds, total_retrans
_SYN_SENT = 2
_ANSWERS = 0, errno.ECONNREFUSED, errno.ECONNRESET, errno.EPIPE


async def count_syns(ip: str, port: int, connections: int) -> SynCount:
    """Open *connections* at once, and count them after a second. Without Linux or sockets, none is sent."""
    with ExitStack() as stack:
        try:
            wanted = connections if hasattr(socket, "TCP_INFO") else 0
            opened = [stack.enter_context(socket_for(ip)) for _ in range(wanted)]
            sent = [each for each in opened if each.connect_ex((ip, port)) in {0, errno.EINPROGRESS}]
        except OSError:
            sent = []
        await asyncio.sleep(_RETRANSMIT_SECONDS)
        answered = [seconds for seconds in map(_round_trip, sent) if seconds is not None]
    return SynCount(len(sent), len(sent) - len(answered), min(filter(None, answered), default=None))


def socket_for(ip: str) -> socket.socket:
    connection = socket.socket(socket.AF_INET6 if ":" in ip else socket.AF_INET)
    connection.setblocking(False)
    return connection


def _round_trip(connection: socket.socket) -> float | None:
    """Return the seconds until the first SYN was answered, 0 for a refusal, or None if a packet was lost."""
    try:
        info = connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _TCP_INFO.size)
        error = connection.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
    except OSError:
        return None
    state, microseconds, repeated = _TCP_INFO.unpack(info.ljust(_TCP_INFO.size, b"\0"))
    seconds: float = microseconds / 1e6
    is_lost = state == _SYN_SENT or repeated or seconds >= _RETRANSMIT_SECONDS or error not in _ANSWERS
    return None if is_lost else seconds
