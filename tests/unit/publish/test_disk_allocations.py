"""An address is recorded before use and belongs to one host. It is free an hour after its release (D28)."""

import pytest

from peerd.model.federation import Allocation
from peerd.publish.disk_allocations import REST_SECONDS, DiskAllocations
from peerd.state.keyed_log import Table
from tests.support.fakes.stepping import SteppedTime


def first_free(host, pool, taken):
    for last in range(3):
        if bytes((240, 64, 0, last)) not in taken:
            return Allocation(bytes((240, 64, 0, last)), b"")
    return None


def last_bytes(changes):
    return {change.host: change.allocation and change.allocation.ipv4[3] for change in changes}


class Disk:
    def __init__(self, path):
        self.path = path
        self.clock = SteppedTime()
        self.table = None
        self.start()

    def start(self):
        if self.table is not None:
            self.table.close()
        self.table = Table(self.path)
        self.allocations = DiskAllocations(self.table, first_free, self.clock)
        return last_bytes(self.allocations.restore())

    def want(self, hosts="", unwanted=""):
        """Ask for addresses for *hosts*, release those of *unwanted*, and return what was recorded."""
        wanted = [(host, "v4") for host in hosts] + [(host, None) for host in unwanted]
        self.allocations.want(wanted)
        return last_bytes(self.allocations.record())


@pytest.fixture
def disk(tmp_path):
    disk = Disk(tmp_path / "allocations")
    yield disk
    disk.table.close()


def test_an_allocation_survives_a_restart_and_is_reported_once(disk):
    assert disk.want("ba") == {"a": 0, "b": 1}
    assert disk.want("a") == {}
    assert disk.start() == {"a": 0, "b": 1}


def test_a_freed_address_is_not_used_for_an_hour_even_after_a_restart(disk):
    disk.want("a")
    assert disk.want(unwanted="a") == {"a": None}
    assert disk.start() == {}
    assert disk.want("b") == {"b": 1}
    disk.clock._now = REST_SECONDS
    assert disk.want("c") == {"c": 0}


def test_a_host_that_returns_within_the_hour_gets_its_address_back(disk):
    disk.want("ab")
    disk.want(unwanted="a")
    assert disk.want("a") == {"a": 0}


def test_if_the_wall_clock_goes_back_the_hour_begins_again(disk):
    disk.clock._now = 10 * REST_SECONDS
    disk.want("a")
    disk.want(unwanted="a")
    disk.clock._now = 0.0
    disk.want()
    disk.clock._now = REST_SECONDS - 1
    assert disk.want("b") == {"b": 1}
    disk.clock._now = REST_SECONDS
    assert disk.want("c") == {"c": 0}
