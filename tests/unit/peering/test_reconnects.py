"""Peers are asked to replace their connections in parts, and never for all services at once."""

from collections import Counter

import pytest
from msgspec.structs import replace

from peerd.limits import RENEWED_NAMES
from peerd.model.address import Locality
from peerd.model.federation import Capacity, FederatedService
from peerd.model.gateway_config import DRAIN_NOTICE_SECONDS, DRAIN_SECONDS
from peerd.model.work_budget import WorkBudget
from peerd.peering.core.reconnects import ReconnectCounts, Reconnects
from peerd.peering.core.resources import (
    decode_capacity,
    decode_federated_service,
    service_payload,
    split_summary,
)

HOSTS = "reviews.shop.mesh.internal", "reviews.shop.svc.cluster.local"
SERVICE = FederatedService("reviews", "shop", *HOSTS, capacity=(Capacity("west", Locality(), 6),))


def begun(*names, delay=0, counts=None, is_urgent=True):
    reconnects = Reconnects(counts or ReconnectCounts(WorkBudget()))
    reconnects.put([(name, SERVICE) for name in names])
    reconnects.begin(names, delay, is_urgent=is_urgent)
    return reconnects


def steps(reconnects, until=1000):
    """Yield the time and the number of each announcement."""
    while (now := reconnects.next_due()) is not None and now <= until:
        yield from ((now, service.renewed_parts) for _, service in reconnects.due(now))


def test_a_count_that_cannot_be_stored_returns_to_what_a_new_replica_would_announce():
    reconnects = begun("a")
    assert list(steps(reconnects)) == [(0, 1), (2, 2), (4, 3), (6, 4), (66, 3), (68, 2), (70, 1), (72, 0)]
    assert (reconnects.put([("a", SERVICE)]), reconnects.next_due()) == ([("a", SERVICE)], None)


def test_a_stored_count_stays_until_the_next_cause():
    reconnects = begun("a", counts=(counts := ReconnectCounts(WorkBudget())))
    counts.follow_store(counts.to_store(), 1, at_once=False)
    assert [parts for _, parts in steps(reconnects)] == [1, 2, 3, 4]
    reconnects.begin(["a"], 1000, is_urgent=True)
    counts.follow_store(counts.to_store(), 1001, at_once=False)
    assert [parts for _, parts in steps(reconnects, 2000)] == [3, 2, 1, 0]


@pytest.mark.parametrize(("at_once", "first", "later"), [(True, 4, []), (False, 0, [60, 62, 64, 66])])
def test_a_new_replica_takes_the_stored_count_and_an_older_one_follows_in_steps(at_once, first, later):
    reconnects = begun(counts=(counts := ReconnectCounts(WorkBudget())))
    counts.follow_store(["a"], 0, at_once=at_once)
    assert reconnects.put([("a", SERVICE)])[0][1].renewed_parts == first
    assert [now for now, _ in steps(reconnects)] == later


def test_reconnects_that_can_wait_take_turns_of_the_budget():
    announced = list(steps(begun(*map(str, range(600)), is_urgent=False), 50))
    starts = Counter(now for now, parts in announced if parts == 1)
    assert (starts.total(), max(starts.values())) == (600, 2 * RENEWED_NAMES.value)  # a turn has 2 s


@pytest.mark.parametrize("second", [1, 5, 7, 30, 67, 71, 73, 100])
def test_a_further_cause_at_any_moment_reconnects_each_part_within_17_seconds(second):
    reconnects = begun("a")
    *_, (_, before) = steps(reconnects, second)
    reconnects.begin(["a"], second, is_urgent=True)
    assert {before, *(parts for _, parts in steps(reconnects, second + 17))} == {0, 1, 2, 3, 4}


def roll(sleep, stops):
    """Return the announcements while Pods with this *sleep* begin to stop at the times *stops*."""
    reconnects, announced = begun(), []
    reconnects.put([("a", SERVICE)])
    for now in stops:
        announced += steps(reconnects, now)
        reconnects.leave_stopping_pod("a", sleep, now)
    return [*announced, *steps(reconnects, stops[-1] + 50)]


@pytest.mark.parametrize("sleep", [5, 10, 15, 30, 600])
@pytest.mark.parametrize("apart", [0.05, 0.3, 0.9, 1.1, 2, 4, 7])
def test_in_a_rollout_each_pod_loses_all_connections_within_three_fifths_of_its_sleep(sleep, apart):
    stops = [number * apart for number in range(20)]
    announced = roll(sleep, stops)
    before = [0, *(parts for _, parts in announced)]
    moves = [(now, max(parts, last)) for (now, parts), last in zip(announced, before, strict=False)]
    for stop in stops:  # an earlier connection could still reach that Pod
        quarters = {quarter for now, quarter in moves if stop + 0.999 <= now <= stop + 0.6 * sleep + 0.001}
        assert quarters == {1, 2, 3, 4}


@pytest.mark.parametrize(
    ("sleep", "times"), [(5, [1, 1.1, 1.2, 1.3]), (30, [1, 3, 5, 7]), (600, [1, 3, 5, 7])]
)
def test_only_a_short_sleep_shortens_the_steps(sleep, times):
    assert [now for now, _ in roll(sleep, [0])] == pytest.approx(times)


def test_a_stopping_pod_neither_waits_for_a_later_reconnect_nor_replaces_it():
    reconnects = begun("a", delay=DRAIN_NOTICE_SECONDS + 5)
    reconnects.leave_stopping_pod("a", 5, 0)
    times, counts = zip(*steps(reconnects, 50), strict=True)
    assert counts == (1, 2, 3, 4, 3, 2, 1, 0)
    assert times == pytest.approx([1, 1.1, 1.2, 1.3, 10, 12, 14, 16])


def test_many_services_take_turns_and_all_leave_a_gateway_before_it_stops():
    reconnects = begun(*map(str, range(600)), delay=DRAIN_NOTICE_SECONDS)
    announced = list(steps(reconnects, DRAIN_SECONDS - 5))
    assert sum(parts == 4 for _, parts in announced) == 600
    assert max(Counter(now for now, _ in announced).values()) <= len(announced) / 10


def test_another_change_keeps_the_count():
    reconnects = begun("a")
    list(steps(reconnects, 2))
    ((_, service),) = reconnects.put([("a", replace(SERVICE, suspect=True))])
    assert (service.suspect, service.renewed_parts) == (True, 2)


def test_a_withdrawn_service_is_not_announced_again():
    reconnects = begun("a")
    assert (reconnects.put([("a", None)]), list(steps(reconnects))) == ([("a", None)], [])


@pytest.mark.parametrize(("sent", "read"), [(3, 3), (2**32 - 1, 4)])
def test_an_importer_reads_the_count_with_and_without_the_summary(sent, read):
    known = replace(SERVICE, no_spreading=True)
    payload = service_payload(replace(known, renewed_parts=sent))
    expected = replace(known, renewed_parts=read)
    assert decode_capacity(known, split_summary(payload)[1]) == decode_federated_service(payload) == expected
