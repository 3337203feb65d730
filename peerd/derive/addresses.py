"""Parse IP addresses, and choose addresses for new host names (decision D28)."""

import ipaddress
from collections.abc import Set
from ipaddress import IPv4Network, IPv6Network

import xxhash

from peerd.model.address import NetworkAddress, parse_ip
from peerd.model.federation import Allocation
from peerd.model.record import Record

_OCTETS = {str(octet): octet for octet in range(256)}


def parse_address(text: str) -> bytes | None:
    """Return the bytes of an IP address, or None if *text* is invalid.

    IPv4 is parsed here: `parse_ip` takes four times as long, and startup may parse 50,000 Pod addresses.
    """
    parts = text.split(".")
    if len(parts) == 4:
        try:
            a, b, c, d = parts
            return bytes((_OCTETS[a], _OCTETS[b], _OCTETS[c], _OCTETS[d]))
        except KeyError:
            return parse_ip(text) if ":" in text else None  # as in ::ffff:10.0.0.1
    return parse_ip(text)


def parse_block(text: str, network: str) -> NetworkAddress | None:
    """Return an address or CIDR block of a ServiceEntry, or None if *text* is invalid.

    Host bits are cleared. A block of one address is returned without a prefix length (wire-contract §4.4).
    """
    if "/" not in text:
        address = parse_address(text)
        return None if address is None else NetworkAddress(network, address)
    try:
        block = ipaddress.ip_network(text, strict=False)
    except ValueError:
        return None
    bits = text.partition("/")[2]
    if not bits.isdigit() or (len(bits) > 1 and bits.startswith("0")) or "%" in text:
        return None  # unlike Python, Istio refuses IPv6 zones, /08 and netmasks (10.0.0.0/255.0.0.0)
    single = block.prefixlen == block.max_prefixlen
    return NetworkAddress(network, block.network_address.packed, None if single else block.prefixlen)


# The pool for global names. It does not overlap istiod's pools, so peerd and istiod can both allocate
# addresses in one cluster.
GLOBAL_POOL = "global"
# The pool for users' ServiceEntries. It equals istiod's pool, so that addresses stay in a familiar range.
SERVICE_ENTRY_POOL = "service-entry"


class Pool(Record, frozen=True):
    """One IPv4 block and one IPv6 block; the first and last address of a block are never used."""

    ipv4: IPv4Network
    ipv6: IPv6Network


POOLS = {
    GLOBAL_POOL: Pool(IPv4Network("240.64.0.0/10"), IPv6Network("fdf0:6d65:7368::/48")),
    SERVICE_ENTRY_POOL: Pool(IPv4Network("240.240.0.0/16"), IPv6Network("2001:2::/48")),
}


VIRTUAL_RANGES = sorted(
    {str(block) for each in POOLS.values() for block in (each.ipv4.supernet(new_prefix=8), each.ipv6)}
)
"""What a policy must list to cover all pools. One wide block covers both IPv4 pools."""


def choose_allocation(host: str, pool: str, taken: Set[bytes]) -> Allocation | None:
    """Choose a free address of each family for a new *host*. Return None if the pool is full.

    The hash of the name gives the first candidate, so every replica chooses the same address. The writer of
    allocations (peerd/publish/disk_allocations.py) keeps existing allocations, and waits before it reuses a
    freed address.

    Raises:
        KeyError: the pool does not exist.
    """
    blocks = POOLS[pool]
    ipv4 = _free_address(host, blocks.ipv4, taken)
    ipv6 = _free_address(host, blocks.ipv6, taken)
    # With only one IP family, some clients could not resolve the name. None leads to a diagnostic.
    return None if ipv4 is None or ipv6 is None else Allocation(ipv4, ipv6)


def _free_address(host: str, block: IPv4Network | IPv6Network, taken: Set[bytes]) -> bytes | None:
    size = block.num_addresses - 2
    first = int(block.network_address) + 1
    start = xxhash.xxh64_intdigest(host.encode()) % size
    width = block.max_prefixlen // 8
    # Among len(taken) + 1 candidates, at least one is free.
    for step in range(min(size, len(taken) + 1)):
        address = (first + (start + step) % size).to_bytes(width)
        if address not in taken:
            return address
    return None
