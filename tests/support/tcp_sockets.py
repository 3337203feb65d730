"""Reads the TCP sockets of this machine from Linux's /proc, without connecting to them."""

import socket
import sys
from pathlib import Path

ESTABLISHED, LISTEN = "01", "0A"


def sockets_at(host: str, port: int, state: str) -> list[list[str]]:
    """Return the rows of /proc/net/tcp with this local IPv4 address and port, and this *state*."""
    local = f"{int.from_bytes(socket.inet_aton(host), sys.byteorder):08X}:{port:04X}"
    rows = (line.split() for line in Path("/proc/net/tcp").read_text().splitlines())
    return [row for row in rows if (row[1], row[3]) == (local, state)]
