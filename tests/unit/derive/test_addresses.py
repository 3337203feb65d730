"""IP addresses: which texts are valid, and how addresses are allocated to host names."""

import ipaddress
from ipaddress import IPv4Network, IPv6Network

import pytest
from hypothesis import given
from hypothesis import strategies as st

from peerd.derive.addresses import (
    GLOBAL_POOL,
    POOLS,
    SERVICE_ENTRY_POOL,
    Pool,
    choose_allocation,
    parse_address,
    parse_block,
)
from peerd.model.address import NetworkAddress
from peerd.model.federation import Allocation


@given(st.one_of(st.ip_addresses(), st.ip_addresses(v=6)))
def test_an_address_is_parsed_like_the_standard_library_does(address):
    assert parse_address(str(address)) == address.packed


@given(st.text("0123456789.:/x ", max_size=16))
def test_invalid_addresses_are_refused_like_the_standard_library_does(text):
    try:
        expected = ipaddress.ip_address(text).packed
    except ValueError:
        expected = None
    assert parse_address(text) == expected


@pytest.mark.parametrize(
    "text",
    [
        "",
        "10.0.0.0/33",
        "10.0.0.0/-1",
        "10.0.0.0/0.0.0.255",
        "10.0.0.0/",
        "/8",
        "a/8",
        "10.0.0.0/08",
        "fe80::%1/64",
    ],
)
def test_an_invalid_block_is_refused(text):
    assert parse_block(text, "n") is None


def test_a_block_loses_its_host_bits_and_a_single_address_has_no_length():
    assert parse_block("10.1.2.3/8", "n") == NetworkAddress("n", b"\x0a\0\0\0", 8)
    assert parse_block("10.1.2.3/32", "n") == NetworkAddress("n", b"\x0a\x01\x02\x03")
    assert parse_block("0.0.0.0/0", "n") == NetworkAddress("n", bytes(4), 0)


@pytest.mark.parametrize("pool", [GLOBAL_POOL, SERVICE_ENTRY_POOL])
def test_a_host_gets_one_address_of_each_family_from_its_pool(pool):
    for number in range(200):
        allocation = choose_allocation(f"s{number}.shop.mesh.internal", pool, frozenset())
        assert ipaddress.ip_address(allocation.ipv4) in POOLS[pool].ipv4
        assert ipaddress.ip_address(allocation.ipv6) in POOLS[pool].ipv6


def test_the_pools_do_not_overlap():
    """An istiod in the same cluster allocates ServiceEntry addresses from a different pool (decision D28)."""
    ours, users = POOLS[GLOBAL_POOL], POOLS[SERVICE_ENTRY_POOL]
    assert not ours.ipv4.overlaps(users.ipv4)
    assert not ours.ipv6.overlaps(users.ipv6)


def test_the_choice_is_the_same_in_every_process_and_version():
    assert choose_allocation("reviews.shop.mesh.internal", GLOBAL_POOL, frozenset()) == Allocation(
        bytes.fromhex("f06d1eac"), bytes.fromhex("fdf06d6573680000314dd20fb0504db6")
    )


def test_the_next_address_is_chosen_if_the_first_is_taken():
    first = choose_allocation("a", GLOBAL_POOL, frozenset())
    second = choose_allocation("a", GLOBAL_POOL, {first.ipv4})
    assert int.from_bytes(second.ipv4) == int.from_bytes(first.ipv4) + 1
    assert second.ipv6 == first.ipv6


@pytest.fixture
def small(monkeypatch):
    """A pool of two IPv4 addresses and six IPv6 addresses."""
    pool = Pool(IPv4Network("192.0.2.0/30"), IPv6Network("2001:db8::/125"))
    monkeypatch.setitem(POOLS, "small", pool)
    return "small"


def test_every_address_of_a_pool_is_used_once_before_it_is_full(small):
    taken = set()
    for host in ("a", "b"):
        allocation = choose_allocation(host, small, taken)
        assert allocation.ipv4 not in taken
        taken |= {allocation.ipv4, allocation.ipv6}
    assert {address for address in taken if len(address) == 4} == {b"\xc0\0\x02\x01", b"\xc0\0\x02\x02"}
    assert choose_allocation("c", small, taken) is None


def test_taken_addresses_of_other_pools_do_not_fill_a_pool(small):
    taken = {number.to_bytes(4) for number in range(100)}
    assert choose_allocation("a", small, taken) is not None
