"""The engine recomputes only what depends on a change.

It works in time slices, and shows only the results of complete batches.
"""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from peerd.derive.incremental.engine import Engine, FlowError, Total
from peerd.derive.incremental.steps import Gradual
from peerd.limits import GRADUAL_CHANGES, GRADUAL_READERS


@pytest.fixture
def engine():
    return Engine()


def run(engine, *puts):
    """Run one batch and commit it. Return how many functions ran."""
    before = engine.runs
    engine.submit(puts)
    assert engine.work()
    engine.commit()
    return engine.runs - before


def test_a_change_runs_only_functions_that_used_it(engine):
    pods, nodes = engine.input("pods"), engine.input("nodes")
    placed = engine.derive("placed", pods, lambda ctx, key, node: (key, ctx.get(nodes, node)))
    assert run(engine, *((pods, f"p{i:03}", f"n{i % 100}") for i in range(1000))) == 1000
    assert run(engine, (nodes, "n7", "zone-a")) == 10
    assert placed.values["p007"] == ("p007", "zone-a")
    assert run(engine, (pods, "p007", "n8")) == 1
    assert placed.values["p007"] == ("p007", None)
    assert run(engine, (nodes, "n7", "zone-b")) == 9, "p007 no longer depends on n7"


def test_a_change_that_can_wait_reaches_all_readers_in_later_batches(engine):
    few = GRADUAL_READERS.value
    services, weights = engine.input("services"), engine.input("weights")
    gradual = Gradual(engine, "gradual", weights, lambda old, new: new > old)
    weighted = engine.derive("weighted", services, lambda ctx, key, peer: ctx.get(gradual, peer))
    run(engine, *((services, n, "large") for n in range(3 * few)), (services, -1, "small"))
    run(engine, (weights, "large", 1), (weights, "small", 1))
    assert run(engine, (weights, "large", 2), (weights, "small", 3)) == few
    run(engine, (weights, "large", 3))
    assert weighted.values[-1] == 3, "the small peer's change does not wait for the large peer's"
    assert gradual.replaced.values == {"large": (1, 2)}
    while not engine.idle:
        assert run(engine) <= few
    assert gradual.replaced.values == {}
    assert set(weighted.values.values()) == {3}
    run(engine, (weights, "large", 4))
    assert run(engine, (weights, "large", 0)) == 3 * few, "this change cannot wait"
    assert engine.idle
    assert gradual.replaced.values == {}


def test_too_many_unfinished_changes_reach_all_readers_at_once(engine):
    many = 2 * GRADUAL_READERS.value
    services, weights = engine.input("services"), engine.input("weights")
    gradual = Gradual(engine, "gradual", weights, lambda old, new: True)
    weighted = engine.derive("weighted", services, lambda ctx, key, peer: ctx.get(gradual, peer))
    run(engine, *((services, n, "large") for n in range(many)), (weights, "large", 0))
    for weight in range(1, GRADUAL_CHANGES.value + 1):
        assert run(engine, (weights, "large", weight)) == GRADUAL_READERS.value
        assert set(weighted.values.values()) <= {weight, *gradual.replaced.values["large"]}
    assert run(engine, (weights, "large", 100)) == many
    assert gradual.replaced.values == {}


def test_an_equal_result_runs_nothing_else(engine):
    numbers = engine.input("numbers")
    parity = engine.derive("parity", numbers, lambda ctx, key, number: number % 2)
    words = engine.derive("words", parity, lambda ctx, key, odd: "odd" if odd else None)
    out = engine.output(words)
    assert run(engine, (numbers, "a", 1), (numbers, "b", 2)) == 4
    assert dict(out.take()) == {"a": "odd"}
    assert run(engine, (numbers, "a", 3)) == 1
    assert run(engine, (numbers, "a", 3)) == 0
    assert dict(out.take()) == {}
    run(engine, (numbers, "a", 4))
    assert dict(out.take()) == {"a": None}


def test_an_object_created_and_deleted_in_one_batch_is_no_change(engine):
    numbers = engine.input("numbers")
    out = engine.output(engine.derive_many("by value", numbers, lambda ctx, key, n: {n: "here"}))
    run(engine, (numbers, "a", 1))
    assert dict(out.take()) == {1: "here"}
    run(engine, (numbers, "a", None), (numbers, "b", 1), (numbers, "c", 2), (numbers, "c", None))
    assert dict(out.take()) == {}, "the value 1 only moved from a to b, so the output is unchanged"


def test_if_two_sources_give_one_key_the_smaller_source_key_wins(engine):
    entries = engine.input("entries")
    hosts = engine.derive_many("hosts", entries, lambda ctx, key, names: dict.fromkeys(names, key))
    run(engine, (entries, "b", ("x", "y")))
    run(engine, (entries, "a", ("x",)))
    assert hosts.values == {"x": "a", "y": "b"}
    run(engine, (entries, "a", ()))
    assert hosts.values == {"x": "b", "y": "b"}
    run(engine, (entries, "b", None))
    assert hosts.values == {}
    run(engine, (entries, "c", ("x",)))
    assert hosts.values == {"x": "c"}


def test_the_groups_of_an_index_stay_in_key_order(engine):
    pods = engine.input("pods")
    by_app = engine.index("by app", pods, lambda key, pod: (pod[0],))
    run(engine, (pods, "c", ("web", 1)), (pods, "a", ("web", 2)), (pods, "d", ("db", 3)))
    assert by_app.values == {"web": (("web", 2), ("web", 1)), "db": (("db", 3),)}
    run(engine, (pods, "b", ("web", 4)), (pods, "a", ("web", 5)))
    assert by_app.values["web"] == (("web", 5), ("web", 4), ("web", 1))
    run(engine, (pods, "b", ("db", 6)), (pods, "a", None), (pods, "c", None))
    assert by_app.values == {"db": (("db", 6), ("db", 3))}


def test_a_memo_is_computed_once_and_forgotten_when_nobody_uses_it(engine):
    pods, services = engine.input("pods"), engine.input("services")
    by_label = engine.index("by label", services, lambda key, label: (label,))
    named = engine.index("named", services, lambda key, label: (key,))
    asked = []

    def names(ctx, label):
        asked.append(label)
        return ",".join(ctx.find(by_label, label)) + str(len(ctx.find(named, label)))

    memo = engine.memo("names", names)
    matched = engine.derive("matched", pods, lambda ctx, key, label: ctx.ask(memo, label))
    run(engine, (services, "s", "web"), *((pods, i, "web") for i in range(1000)))
    assert asked == ["web"]
    assert run(engine, (services, "t", "db")) == 0, "nobody asked for db"
    assert run(engine, (services, "u", "web")) == 1001
    assert matched.values[5] == "web,web0"
    run(engine, *((pods, i, None) for i in range(1000)))
    assert memo.values == {}
    assert run(engine, (services, "u", None)) == 0, "the memo has released its dependencies"


def test_an_outdated_memo_is_computed_again_when_it_is_used_again(engine):
    pods, config = engine.input("pods"), engine.input("config")
    gate = engine.derive("gate", pods, lambda ctx, key, label: label or None)
    memo = engine.memo("memo", lambda ctx, label: (label, ctx.get(config, "c")))
    seen = engine.derive("seen", gate, lambda ctx, key, label: ctx.ask(memo, label))
    run(engine, (pods, "a", "x"), (config, "c", 1))
    run(engine, (pods, "a", "y"))
    assert set(memo.values) == {"y"}
    run(engine, (pods, "a", None), (pods, "b", "y"), (config, "c", 2))
    assert seen.values == {"b": ("y", 2)}


def test_a_change_of_a_joined_collection_runs_the_same_key(engine):
    """`ctx.same` stores no separate dependency, but still notices new records."""
    pods, extra = engine.input("pods"), engine.input("extra")
    both = engine.derive("both", pods, lambda ctx, key, pod: (pod, ctx.same(extra)), joined=(extra,))
    run(engine, (pods, "a", 1), (pods, "b", 2))
    assert run(engine, (extra, "a", "e")) == 1
    assert both.values == {"a": (1, "e"), "b": (2, None)}
    assert run(engine, (extra, "z", "e")) == 0, "pods has no key z, so nothing runs"


def test_a_union_prefers_the_earlier_source(engine):
    first, second = engine.input("first"), engine.input("second")
    union = engine.union("union", first, second)
    run(engine, (second, "k", 2))
    assert union.values == {"k": 2}
    run(engine, (first, "k", 1))
    assert union.values == {"k": 1}
    run(engine, (first, "k", None))
    assert union.values == {"k": 2}


def test_one_change_to_an_aggregate_of_thousands_touches_one_group_and_one_contribution(engine):
    """The batch computes only the changed record's contribution to the sum (O(1), decision D3)."""
    endpoints = engine.input("endpoints")
    calls = []

    def contributions(key, endpoint):
        calls.append(key)
        return [endpoint]

    capacity = engine.aggregate("capacity", (endpoints,), contributions)
    summary = engine.derive("summary", capacity, lambda ctx, key, total: total.amount)
    run(engine, *((endpoints, i, (f"service-{i % 2}", 1)) for i in range(5000)))
    assert capacity.values == {"service-0": Total(2500, 2500), "service-1": Total(2500, 2500)}
    calls.clear()
    assert run(engine, (endpoints, 4, ("service-0", 3))) == 1
    assert len(calls) == 2, "only the changed endpoint's old and new contributions are computed"
    assert summary.values == {"service-0": 2502, "service-1": 2500}
    run(engine, *((endpoints, i, None) for i in range(0, 5000, 2)))
    assert capacity.values == {"service-1": Total(2500, 2500)}


def test_work_can_be_interrupted_and_nothing_is_visible_before_the_commit(engine):
    numbers = engine.input("numbers")
    out = engine.output(engine.derive("double", numbers, lambda ctx, key, n: 2 * n))
    engine.submit((numbers, i, i) for i in range(1, 4))
    slices = 0
    while not engine.work(lambda: True):
        slices += 1
        if slices == 1:
            engine.submit([(numbers, 1, 100)])
        with pytest.raises(RuntimeError, match="before work"):
            engine.commit()
    assert slices >= 6, "three inputs and three derivations, one step each"
    assert engine.commit() == 1
    assert dict(out.take()) == {1: 2, 2: 4, 3: 6}
    assert not engine.idle
    assert engine.work()
    assert engine.commit() == 2
    assert dict(out.take()) == {1: 200}
    assert engine.idle


def test_functions_cannot_depend_on_each_other(engine):
    numbers = engine.input("numbers")
    early = engine.derive("early", numbers, lambda ctx, key, n: ctx.get(later, key))
    later = engine.derive("later", numbers, lambda ctx, key, n: n)
    engine.submit([(numbers, 1, 1)])
    with pytest.raises(FlowError, match="early cannot look at later"):
        engine.work()
    with pytest.raises(FlowError, match="cannot follow"):
        later.follow(early)


def test_replaced_records_of_a_large_batch_are_freed_in_slices(engine):
    """The commit frees none of the 5,000 replaced records. The next batch frees them one by one."""
    numbers = engine.input("numbers")
    out = engine.output(numbers)
    run(engine, *((numbers, i, "old") for i in range(5000)))
    out.take()
    run(engine, *((numbers, i, "new") for i in range(5000)))
    assert len(out.take()) == 5000
    steps = 0
    while not engine.work(lambda: True):
        steps += 1
    engine.commit()
    assert steps >= 5000
    assert engine.work(lambda: True), "nothing is left to free"


def test_an_error_affects_only_its_own_key_until_the_next_change(engine):
    numbers, divisors = engine.input("numbers"), engine.input("divisors")
    memo = engine.memo("divisor", lambda ctx, key: 12 // (ctx.get(divisors, key) or 0))
    shares = engine.derive("shares", numbers, lambda ctx, key, n: n * ctx.ask(memo, key))
    many = engine.derive_many(
        "many", shares, lambda ctx, key, share: {f"{key}{i}": i for i in range(1 // share)}
    )
    run(engine, (numbers, "a", 1), (numbers, "b", 1), (divisors, "a", 12))
    assert shares.values == {"a": 1}
    assert many.values == {"a0": 0}
    assert list(engine.faults) == [("shares", "b")]
    run(engine, (divisors, "b", 6), (divisors, "a", 0))
    assert shares.values == {"b": 2}
    assert list(engine.faults) == [("shares", "a")]
    run(engine, (divisors, "a", 24))
    assert shares.values == {"a": 0, "b": 2}
    assert list(engine.faults) == [("many", "a")]
    assert many.values == {}
    run(engine, (numbers, "a", None), (numbers, "b", None))
    assert engine.faults == {}
    assert memo.values == {}
    assert not any(edge.watchers for table in engine._collections for edge in table._edges.values())


class Graph:
    """A small graph with every kind of collection. Tests use it to compare histories of changes."""

    def __init__(self):
        self.engine = Engine()
        e = self.engine
        self.pods, self.services = e.input("pods"), e.input("services")
        by_label = e.index("by label", self.services, lambda key, s: (s,))
        memo = e.memo("memo", lambda ctx, label: len(ctx.find(by_label, label)))
        workloads = e.derive(
            "workloads", self.pods, lambda ctx, key, p: (p, ctx.ask(memo, p)), joined=(self.services,)
        )
        many = e.derive_many(
            "many", self.services, lambda ctx, key, s: {s: key, key: ctx.get(workloads, key) or key}
        )
        self.sums = e.aggregate("sums", (workloads, many), lambda key, r: [(str(r)[:2], 1)])
        union = e.union("union", workloads, many)
        final = e.derive("final", union, lambda ctx, key, r: (r, ctx.get(self.sums, str(r)[:2])))
        self.final, self.memo, self.out = final, memo, e.output(final)


KEYS = st.sampled_from("abcd")
EVENTS = st.lists(
    st.lists(st.tuples(st.booleans(), KEYS, st.one_of(st.none(), KEYS)), max_size=4), max_size=8
)


@given(EVENTS)
def test_the_result_depends_only_on_the_present_inputs(history):
    graph = Graph()
    shown = {}
    state = ({}, {})
    for batch in history:
        for service, key, value in batch:
            if value is None:
                state[service].pop(key, None)
            else:
                state[service][key] = value
        run(graph.engine, *((graph.services if s else graph.pods, k, v) for s, k, v in batch))
        for key, record in graph.out.take():
            assert shown.get(key) != record
            if record is None:
                del shown[key]
            else:
                shown[key] = record
        assert shown == graph.final.values
    fresh = Graph()
    puts = [(fresh.pods, k, v) for k, v in state[0].items()]
    run(fresh.engine, *puts, *((fresh.services, k, v) for k, v in state[1].items()))
    assert fresh.final.values == graph.final.values
    assert fresh.sums.values == graph.sums.values
    run(graph.engine, *((table, k, None) for table in (graph.pods, graph.services) for k in "abcd"))
    assert graph.final.values == graph.sums.values == graph.memo.values == {}
    watching = [e.watchers for c in graph.engine._collections for e in c._edges.values()]
    assert not any(watching), "no watchers remain after all inputs are deleted"


def test_equal_histories_emit_changes_in_equal_order():
    graph = Graph()
    run(graph.engine, *((graph.pods, key, key) for key in "dbca"), (graph.services, "x", "b"))
    assert [key for key, _ in graph.out.take()] == ["d", "b", "c", "a", "x"]


def test_a_change_of_a_common_table_runs_all_keys_again_and_memos_too(engine):
    mode, names = engine.input("mode"), engine.input("names")
    mode.common = True
    asked = engine.memo("asked", lambda ctx, word: f"{word}{ctx.get(mode, '')}")
    single = engine.derive("single", names, lambda ctx, _key, name: f"{name}-{ctx.get(mode, '')}")
    many = engine.derive_many("many", names, lambda ctx, key, name: {f"{key}!": ctx.ask(asked, name)})
    run(engine, (mode, "", "one"), (names, "a", "x"), (names, "b", "y"))
    run(engine, (mode, "", "two"))
    assert single.values == {"a": "x-two", "b": "y-two"}
    assert many.values == {"a!": "xtwo", "b!": "ytwo"}


def test_a_filter_applies_to_all_its_sources(engine):
    odd = engine.input("a")
    more = engine.input("b")
    kept = engine.filter("odd", (odd, more), lambda number: number % 2 == 1)
    seen = engine.derive("seen", kept, lambda _ctx, _key, number: number)
    for puts, expected in (
        ([(odd, "x", 1), (odd, "y", 2), (more, "z", 3)], {"x": 1, "z": 3}),
        ([(odd, "x", 4), (odd, "y", 5)], {"y": 5, "z": 3}),
        ([(odd, "y", None), (more, "z", 7)], {"z": 7}),
    ):
        run(engine, *puts)
        assert seen.values == expected


def test_a_change_that_a_filter_drops_runs_no_function(engine):
    numbers = engine.input("numbers")
    engine.derive(
        "seen", engine.filter("odd", (numbers,), lambda number: number % 2 == 1), lambda _c, _k, n: n
    )
    assert run(engine, *((numbers, str(number), number * 2) for number in range(100))) == 0


def test_a_view_reports_only_changes_of_its_part(engine):
    people = engine.input("name and age")
    names = engine.view("name", people, lambda old, new: old[0] == new[0])
    seen = engine.derive("seen", names, lambda _c, _k, person: person[0])
    assert run(engine, (people, "a", ("Ada", 1)), (people, "b", ("Bo", 1))) == 2
    assert run(engine, (people, "a", ("Ada", 2))) == 0
    assert names.values["a"] == ("Ada", 2)
    assert run(engine, (people, "a", ("Eve", 2)), (people, "b", None)) == 1
    assert seen.values == {"a": "Eve"}


@given(
    st.lists(st.lists(st.tuples(st.booleans(), st.integers(0, 3), st.none() | st.integers(0, 3)), max_size=5))
)
def test_a_partial_index_has_the_wanted_groups_of_a_whole_index(batches):
    engine = Engine()
    pods, wanted = engine.input("pods"), engine.input("wanted")
    whole = engine.index("whole", pods, lambda _key, node: (node,))
    partial = engine.index("partial", (pods,), lambda _key, node: (node,), wanted=wanted)
    for batch in batches:
        run(engine, *((pods if is_pod else wanted, key, value) for is_pod, key, value in batch))
        assert partial.values == {key: group for key, group in whole.values.items() if key in wanted.values}
        assert engine.idle


def test_readers_that_can_be_computed_are_not_stored(engine):
    imports, ports = engine.input("imports"), engine.input("ports")
    served = engine.derive("served", imports, lambda ctx, key, _record: ctx.get(ports, key[1]))
    ports.read_by(served, lambda name: [(peer, name) for peer in ("west", "north", "gone")])
    run(engine, *((imports, (peer, name), True) for peer in ("west", "north") for name in "ab"))
    assert run(engine, (ports, "a", 80)) == 2
    assert served.values == {("west", "a"): 80, ("north", "a"): 80}
    assert not ports.watched("a")
    run(engine, (ports, "a", None))
    assert served.values == {}


def test_a_joined_collection_runs_no_key_that_the_source_lacks(engine):
    plans, services = engine.input("plans"), engine.input("services")
    weighted = engine.derive(
        "weighted", plans, lambda ctx, _k, to: (to, ctx.same(services)), joined=(services,)
    )
    services.set("a", 1)
    assert engine.idle
    assert run(engine, (services, "a", 2), (plans, "a", "plan"), (services, "b", 2)) == 1
    assert weighted.values == {"a": ("plan", 2)}
    assert run(engine, (services, "a", 3), (plans, "a", None)) == 0
    assert weighted.values == {}


@given(st.lists(st.lists(st.tuples(st.booleans(), st.integers(0, 2), st.none() | st.integers(0, 2)))))
def test_a_switched_collection_has_all_records_or_none(batches):
    engine = Engine()
    switch, names = engine.input("hops"), engine.input("names")
    switched = engine.while_any(switch, names)
    for batch in batches:
        run(engine, *((switch if is_switch else names, key, value) for is_switch, key, value in batch))
        assert switched.values == (names.values if switch.values else {})
