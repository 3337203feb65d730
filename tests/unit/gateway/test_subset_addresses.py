"""An address never stands for two groups of one Service within its time of rest."""

import pytest

from peerd.gateway.subset_addresses import OPENING_SECONDS, REST_SECONDS, AddressReservations
from peerd.limits import SUBSET_ADDRESS_BYTES, SUBSET_ADDRESS_SHARE, SUBSET_ADDRESSES
from peerd.model.subset_addresses import RemoteGroup, Reservation, decode_reservations, encode_reservations

NOW = 1_800_000_000


def group(version, service="shop/reviews", link="west"):
    return RemoteGroup(service, link, f"version={version}")


def written(live, wanted, now=NOW):
    """Return what a new process has written after a few rounds."""
    reservations = AddressReservations()
    for step in range(3):
        reservations.update(live, wanted, now + step * OPENING_SECONDS)
        live = dict(enumerate(decode_reservations(encode_reservations(to)) for to in reservations.addresses))
    return live


def numbers(live):
    return {RemoteGroup(service, to.link, to.selector): n for n in live for service, to in live[n].items()}


def test_services_share_the_addresses_and_none_exists_without_a_group():
    wanted = {group("v1"): 0, group("v2"): 1, group("v7", "shop/cart"): 0}
    assert numbers(written({}, wanted)) == wanted
    assert written({}, ()) == {}


def test_a_new_address_gets_time_to_open_before_it_gets_a_group():
    reservations = AddressReservations()
    for live, now in (({}, NOW), ({0: {}}, NOW + 60)):
        reservations.update(live, {group("v1")}, now)
        assert reservations.addresses[0] == {}


def test_an_address_rests_across_restarts_and_is_then_used_again():
    live = written(written({}, {group("v1")}), {group("v2")})
    assert numbers(written(live, {group("v1")}, NOW + 60))[group("v1")] == 0, "a rollback needs no new one"
    assert numbers(written(live, {group("v3")}, NOW + REST_SECONDS - 60))[group("v3")] == 2
    rested = written(live, (), NOW + REST_SECONDS)
    assert numbers(written(rested, {group("v3")}, NOW + REST_SECONDS)) == {group("v3"): 0, group("v2"): 1}
    assert written(rested, (), NOW + 2 * REST_SECONDS) == {}


def test_a_reservation_holds_while_its_write_is_on_the_way():
    reservations, stale = AddressReservations(), {0: {}, 1: {}}
    for step, wanted in enumerate(((), {group("v2")}, {group("v1")})):
        reservations.update(stale, wanted, NOW + step * OPENING_SECONDS)
    assert numbers(dict(enumerate(reservations.addresses))) == {group("v2"): 0, group("v1"): 1}


def test_one_peer_cannot_take_all_addresses_of_a_service():
    wanted = {*(group(number, link="north") for number in range(100)), group("v1")}
    reserved = numbers(written({}, wanted))
    assert (len(reserved), group("v1") in reserved) == (SUBSET_ADDRESSES.value // 2 + 1, True)


def test_services_move_on_to_the_next_address_before_the_annotation_is_too_large():
    wanted = {group("1", f"s/{number}") for number in range(SUBSET_ADDRESS_BYTES.value // 25)}
    live = written({}, wanted)
    assert numbers(live).keys() == wanted
    assert len(encode_reservations(written(live, ())[0])) < 256 * 1024, "also when all rest"


@pytest.mark.parametrize("text", ["", "[1]", encode_reservations({"a/b": Reservation("west", "a=%REQ(b)%")})])
def test_an_edited_annotation_leads_nowhere(text):
    assert decode_reservations(text) == {}


LONG = ",".join(f"{'k' * 63}.{'k' * 63}.{'k' * 63}/{letter * 63}={'x' * 63}" for letter in "abcd")


def flood(namespace, services, *, is_spare=False):
    """Return 16 groups with long labels for each of some Services."""
    names = (f"{namespace}/s{number}" for number in range(services))
    return {RemoteGroup(to, "west", f"{LONG},version={n}", is_spare) for to in names for n in range(16)}


def test_one_namespace_gets_nearly_its_share_of_the_addresses_and_no_more():
    size = sum(map(len, map(encode_reservations, written({}, flood("batch", 100)).values())))
    percent = 100 * size / (SUBSET_ADDRESSES.value * SUBSET_ADDRESS_BYTES.value)
    assert 0.8 * SUBSET_ADDRESS_SHARE.value < percent <= SUBSET_ADDRESS_SHARE.value


def test_large_namespaces_leave_addresses_for_another():
    wanted = {each for team in range(10) for each in flood(f"batch-{team}", 60)}
    later = flood("shop", 2)
    assert numbers(written(written({}, wanted), wanted | later)).keys() >= later


def test_groups_that_no_route_needs_leave_addresses_for_the_others_of_their_namespace():
    spare, later = (
        flood("shop", 100, is_spare=True),
        {RemoteGroup(f"shop/z{n}", "west", LONG) for n in range(9)},
    )
    assert numbers(written(written({}, spare), spare | later)).keys() >= later


def test_a_spare_group_keeps_its_address_for_its_first_route():
    spare = {RemoteGroup("shop/reviews", "west", "version=v2", is_spare=True)}
    live = written(written({}, spare), spare, NOW + 2 * REST_SECONDS)
    assert numbers(written(live, {group("v1"), group("v2")})) == {group("v2"): 0, group("v1"): 1}


def test_addresses_that_release_0_9_has_filled_keep_their_groups_and_take_another_namespace():
    """That release stopped at 150,000 bytes."""
    live = {
        number: {f"batch/s{number}-{n}": Reservation("west", LONG) for n in range(150_000 // len(LONG))}
        for number in range(SUBSET_ADDRESSES.value)
    }
    after = numbers(written(live, {*numbers(live), *flood("batch", 100), group("v2")}))
    assert after == numbers(live) | {group("v2"): 0}
