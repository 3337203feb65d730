"""While a merge window closes in slices, its changes are invisible. Then they all appear at once."""

from hypothesis import given, settings
from hypothesis import strategies as st

from peerd.model.resource import ADDRESS, Resource, ResourceChange
from peerd.model.steps import run_to_end
from peerd.xds.core import collection as collections
from peerd.xds.core.history import Difference
from peerd.xds.core.protobuf import map_entry
from peerd.xds.core.store import ResourceStore
from tests.support.rigs.delta import drop


def put(name, value, alias=""):
    frame = f"{name}={value}".encode()
    return ResourceChange(ADDRESS, name, Resource(name, value, frame, (alias,) if alias else ()))


def many(count, value):
    return [put(f"n{index}", value) for index in range(count)]


def test_nothing_is_visible_before_the_last_slice():
    """Clients never see half a batch, however long the window takes to close (D3)."""
    store = ResourceStore([ADDRESS], "i")
    store.commit(many(3_000, "1"))
    during = [(len(store.collection(ADDRESS)), store.revision) for _ in store.closing()]
    assert len(during) >= 3
    assert set(during) == {(0, 0)}
    assert (len(store.collection(ADDRESS)), store.revision) == (3_000, 1)


def test_commits_during_a_publication_belong_to_the_next_window():
    store = ResourceStore([ADDRESS], "i")
    opened = []
    store.when_opened(lambda: opened.append(store.head))
    store.commit([put("a", "1")])
    store.close_window()
    store.commit([put("a", "2"), *many(2_500, "1")])
    steps = store.closing()
    next(steps)
    store.commit([put("a", "1"), drop("n7")])

    run_to_end(steps)

    assert store.collection(ADDRESS).get("a").version == "2"
    assert store.collection(ADDRESS).get("n7") is not None
    assert store.open
    assert opened == [1, 2, 3]
    changes = store.close_window()[ADDRESS]
    assert {each.name for each in changes} == {"a", "n7"}
    assert store.collection(ADDRESS).get("a").version == "1"
    assert store.collection(ADDRESS).get("n7") is None


def test_an_unchanged_commit_during_a_publication_opens_no_window():
    store = ResourceStore([ADDRESS], "i")
    store.commit(many(2_500, "1"))
    steps = store.closing()
    next(steps)
    head = store.head

    store.commit([put("n3", "1")])
    run_to_end(steps)

    assert store.head == head
    assert not store.open


_NAMES = st.sampled_from(["a", "b", "c", "d"])
_STEPS = st.lists(
    st.one_of(
        st.tuples(st.just("put"), _NAMES, st.sampled_from(["1", "2"]), st.sampled_from(["", "x", "y"])),
        st.tuples(st.just("drop"), _NAMES),
        st.tuples(st.just("close")),
        st.tuples(st.just("step")),
    ),
    max_size=40,
)


@given(_STEPS)
@settings(max_examples=150)
def test_changes_and_slices_in_any_order_give_the_right_state(steps):
    size, collections._SLICE = collections._SLICE, 1  # one slice for each name, and one more slice to finish
    try:
        store, model = ResourceStore([ADDRESS], "i"), {}
        closing = None
        for step in steps:
            match step:
                case ("put", name, value, alias):
                    store.commit([put(name, value + alias, alias)])
                    model[name] = (value + alias, alias)
                case ("drop", name):
                    store.commit([drop(name)])
                    model.pop(name, None)
                case ("close",) if closing is None:
                    closing = store.closing()
                case ("step",) if closing is not None:
                    closing = None if next(closing, "end") == "end" else closing
        if closing is not None:
            run_to_end(closing)
        store.close_window()
    finally:
        collections._SLICE = size

    held = store.collection(ADDRESS)
    assert {name: held.get(name).version for name in held.names()} == {n: v for n, (v, _) in model.items()}
    for alias in ("x", "y"):
        assert held.resolve(alias) == tuple(sorted(name for name, (_, a) in model.items() if a == alias))
    entries = {map_entry(name, version) for name, (version, _) in model.items()}
    assert run_to_end(held.compare(entries)) == Difference((), (), (), whole=False)
