"""Labels determine a workload's canonical name, and the revision to which an object belongs."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from peerd.derive import labels
from peerd.derive.incremental.engine import Engine
from peerd.derive.labels import SelectorIndex, contains, freeze


@pytest.mark.parametrize(
    ("object_labels", "name", "revision"),
    [
        ({}, "own", "latest"),
        ({"app": "a", "version": "v1"}, "a", "v1"),
        ({"app": "a", "app.kubernetes.io/name": "b", "app.kubernetes.io/version": "2"}, "b", "2"),
        (
            {
                "app.kubernetes.io/name": "b",
                "service.istio.io/canonical-name": "c",
                "service.istio.io/canonical-revision": "r",
                "version": "v1",
            },
            "c",
            "r",
        ),
        ({"app": ""}, "", "latest"),
    ],
)
def test_the_first_known_label_gives_the_canonical_name_and_revision(object_labels, name, revision):
    """The order is Istio's label, Kubernetes' recommended label, `app`, then the workload's name (§4.2)."""
    assert labels.canonical_name(object_labels, "own") == name
    assert labels.canonical_revision(object_labels) == revision


@pytest.mark.parametrize(
    ("object_labels", "revision", "ours"),
    [
        ({}, "r1", True),
        ({"istio.io/rev": "r1"}, "r1", True),
        ({"istio.io/rev": "r2"}, "r1", False),
        ({"istio.io/rev": "default"}, "", True),
        ({"istio.io/rev": "r1"}, "", True),
    ],
)
def test_objects_of_our_revision_or_without_one_count(object_labels, revision, ours):
    """If we have no revision, every object counts (wire-contract §4.1)."""
    assert labels.in_revision(object_labels, revision) is ours


_LABELS = st.none() | st.dictionaries(st.sampled_from("abc"), st.sampled_from("12")).map(freeze)
_EDIT = st.tuples(st.booleans(), st.sampled_from(["x/1", "x/2", "x/3", "y/1"]), _LABELS)


@given(st.lists(st.lists(_EDIT, max_size=4), max_size=12))
def test_readers_of_a_selector_index_follow_each_change_and_leave_nothing_behind(batches):
    engine = Engine()
    selectors, pods = engine.input("selectors"), engine.input("pods")
    index = SelectorIndex(engine, "index", (selectors,), lambda selection: selection)

    def matching(pod, *, has_more):
        labels = dict(pod[1])
        return sorted(
            each
            for each in selectors.values.values()
            if each[0] == pod[0] and contains(dict(each[1]) | labels if has_more else labels, each[1])
        )

    def with_more_labels(ctx, _key, pod):
        index.depend(ctx, pod[0], dict(pod[1]), has_more=True)
        return matching(pod, has_more=True)

    found = engine.derive("found", pods, lambda ctx, _key, pod: sorted(index.find(ctx, pod[0], dict(pod[1]))))
    perhaps = engine.derive("perhaps", pods, with_more_labels)
    removal = [(is_pod, key, None) for batch in batches for is_pod, key, _ in batch]
    for batch in (*batches, removal):
        engine.submit(
            (pods if is_pod else selectors, key, None if labels is None else (key[0], labels))
            for is_pod, key, labels in batch
        )
        engine.work()
        engine.commit()
        for table, has_more in (found, False), (perhaps, True):
            assert table.values == {key: matching(pod, has_more=has_more) for key, pod in pods.values.items()}
    assert (engine.faults, index._questions, index._key_sets) == ({}, {}, {})
