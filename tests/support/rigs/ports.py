"""Ports and loopback addresses that must be known before a program starts.

Each pytest worker has its own ports and addresses.
"""

import itertools
import os
import random

from peerd.demo.cluster import first_ephemeral, is_free

# `make test` runs pytest twice at once. The run without workers uses share 0, and worker n uses share n + 1.
_SHARE = int(os.environ.get("PYTEST_XDIST_WORKER", "gw-1").removeprefix("gw")) + 1
_SHARES = max(8, int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "0")) + 1)


def shares(first, end):
    """Yield this worker's share of [first, end) in random order. No number repeats until all are used."""
    mine = list(range(first + _SHARE, end, _SHARES))
    random.SystemRandom().shuffle(mine)
    return itertools.cycle(mine)


# Stay below the ephemeral range, where an outgoing connection could take a port first. The demo uses the
# ports between ours and the ephemeral range. It also uses the addresses above ours.
_ports = shares(first_ephemeral() // 2, first_ephemeral() * 3 // 4)
_blocks = shares(1 << 8, 200 << 8)


def unused_ports(count):
    """Return unused ports. Neither the OS nor this function gives them to anyone else."""
    return list(itertools.islice(filter(is_free, _ports), count))


def address_block():
    """Return a prefix `127.a.b` that no other test uses. On Linux, all of 127.0.0.0/8 is loopback."""
    number = next(_blocks)
    return f"127.{number >> 8}.{number & 255}"
