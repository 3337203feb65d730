"""Delays all packets between two network namespaces. Not every kernel has netem, so this uses TUN devices.

The kernel hands over many segments at once, so Python needs little processor time for them.
"""

import fcntl
import os
import select
import struct
import sys
import time
from collections import deque

DEVICE = "far"
# From linux/if_tun.h.
_TUNSETIFF, _TUN_WITH_VNET_HEADER = 0x400454CA, 0x5001
_TUNSETOFFLOAD, _CHECKSUMS_AND_SEGMENTS = 0x400454D0, 0x03


async def open_device() -> int:
    """Make the device in this thread's network namespace."""
    descriptor = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(descriptor, _TUNSETIFF, struct.pack("16sH22x", DEVICE.encode(), _TUN_WITH_VNET_HEADER))
    fcntl.ioctl(descriptor, _TUNSETOFFLOAD, _CHECKSUMS_AND_SEGMENTS)
    return descriptor


def forward(one: int, other: int, seconds: float) -> None:
    waiting: deque[tuple[float, int, bytes]] = deque()
    while True:
        pause = max(0, waiting[0][0] - time.monotonic()) if waiting else None
        for source in select.select([one, other], [], [], pause)[0]:
            target = other if source == one else one
            waiting.append((time.monotonic() + seconds, target, os.read(source, 70_000)))
        while waiting and waiting[0][0] <= time.monotonic():
            os.write(*waiting.popleft()[1:])


if __name__ == "__main__":
    forward(int(sys.argv[1]), int(sys.argv[2]), float(sys.argv[3]))
