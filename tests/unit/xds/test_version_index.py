"""An index of versions finds the resources that a resuming client lacks. It is built on demand, in slices."""

import pytest

from peerd.model.resource import ADDRESS
from peerd.model.steps import run_to_end
from peerd.xds.core.history import Difference
from peerd.xds.core.protobuf import map_entry, numbered_field
from tests.support.rigs.delta import drop, put, resource, ztunnel_store

SIZE = 3_500
NOTHING = Difference((), (), (), whole=False)


def publish(store, *changes):
    store.commit(changes)
    store.close_window()


def compare(collection, held):
    return run_to_end(collection.compare(held))


def entries(collection):
    return [map_entry(name, collection.get(name).version) for name in collection.names()]


def exact(collection):
    assert compare(collection, entries(collection)) == NOTHING
    assert sorted(compare(collection, ()).lacking) == sorted(collection.names())


@pytest.fixture
def store():
    store = ztunnel_store()
    publish(store, *(put(f"n{number}", b"1") for number in range(SIZE)))
    return store


def test_a_comparison_finds_missing_different_and_removed_resources():
    store = ztunnel_store()
    publish(store, put("same", b"1"), put("other", b"2"), put("missing", b"3"), put("empty", b"4"))
    held = (
        map_entry("same", resource("same", b"1").version),
        map_entry("other", "feed"),
        map_entry("gone", "feed"),
        map_entry("empty", ""),  # ztunnel up to 1.30 sends an empty version for every name
    )
    difference = compare(store.collection(ADDRESS), held)
    assert difference == Difference(("missing",), ("other", "empty"), ("gone",), whole=False)


def test_a_map_entry_encoded_another_way_is_understood():
    store = ztunnel_store()
    publish(store, put("a", b"1"), put("b", b"2"))
    version = resource("a", b"1").version
    held = (numbered_field(2, version.encode()) + numbered_field(1, b"a"), numbered_field(1, b"b"))
    assert compare(store.collection(ADDRESS), held) == Difference((), ("b",), (), whole=False)


@pytest.mark.parametrize(
    "entry", [b"\x0a\x05ab", b"\x0a", b"\x08\x01", b"\x0a\x01\xff", b"\x0a" + b"\xff" * 11]
)
def test_versions_that_are_no_map_entries_are_refused(entry):
    with pytest.raises(ValueError, match="initial_resource_versions"):
        compare(ztunnel_store().collection(ADDRESS), (entry,))


def test_a_client_without_any_current_version_gets_everything(store):
    """Older ztunnels send empty versions, and share one first answer."""
    collection = store.collection(ADDRESS)
    empty = [map_entry(name, "") for name in collection.names()]
    difference = compare(collection, [*empty, map_entry("gone", "")])
    assert (difference.whole, difference.removals) == (True, ("gone",))
    assert set(difference.differing) == set(collection.names())
    assert not compare(collection, [*empty[1:], entries(collection)[0]]).whole


def test_changes_while_the_index_is_made_are_in_it(store):
    collection = store.collection(ADDRESS)
    steps = collection.compare(())
    next(steps)
    publish(store, put("n0", b"2"), drop("n1"), put("new", b"1"), put("n3400", b"2"), drop("n3401"))
    next(steps)
    publish(store, put("n1", b"3"), drop("new"))
    run_to_end(steps)
    assert collection.indexed
    exact(collection)


def test_a_large_change_restarts_the_index(store):
    collection = store.collection(ADDRESS)
    held = entries(collection)
    steps = collection.compare(held)
    next(steps)
    publish(store, *(put(f"n{number}", b"2") for number in range(2_000)))
    assert not collection.indexed
    assert set(run_to_end(steps).differing) <= {f"n{number}" for number in range(2_000)}
    assert not collection.indexed
    exact(collection)


def test_two_streams_make_one_index_together(store):
    collection = store.collection(ADDRESS)
    first, second = collection.compare(()), collection.compare(())
    assert [next(first), next(second), next(first)] == [None] * 3
    assert (
        sorted(run_to_end(second).lacking) == sorted(run_to_end(first).lacking) == sorted(collection.names())
    )


def test_an_unused_index_is_freed(store):
    collection = store.collection(ADDRESS)
    exact(collection)
    store.forget_frames()
    assert collection.indexed, "the index stays because it was used since the last cleanup"
    store.forget_frames()
    assert not collection.indexed
    exact(collection)


def test_the_index_reuses_the_places_of_removed_resources(store):
    collection = store.collection(ADDRESS)
    exact(collection)
    for turn in range(50):
        publish(store, *(put(f"n{number}", b"%d" % turn) for number in range(0, 200, 2)))
        publish(store, *(drop(f"x{turn - 1}"), put(f"x{turn}")))
    exact(collection)
    assert len(collection._index._names) <= SIZE + 200
