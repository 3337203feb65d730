"""The known objects of a kind. A list replaces them, and watch events are ordered by version."""

from collections import Counter

import pytest

from peerd.kube.known import KnownObjects, News
from peerd.kube.messages import ObjectVersion
from peerd.model.kube.meta import ObjectKey


def head(name, version, uid="u1"):
    return ObjectVersion(ObjectKey("shop", name), uid, str(version))


@pytest.fixture
def known():
    objects = KnownObjects()
    objects.begin_list()
    objects.add_listed(head("a", 3))
    objects.end_list("10")
    return objects


def test_a_list_reports_only_changed_objects(known):
    known.begin_list()
    assert known.add_listed(head("a", 3)) is News.KNOWN
    known.end_list("11")
    known.begin_list()
    assert known.add_listed(head("a", 2)) is News.CHANGED
    assert known.add_listed(head("a", 2, uid="u2")) is News.CHANGED


def test_objects_that_a_list_lacks_are_missing_until_it_is_complete(known):
    known.begin_list()
    known.add_listed(head("b", 12))
    assert known.missing == [ObjectKey("shop", "a")]
    known.require_list()
    assert len(known) == 2
    assert known.missing == []
    known.begin_list()
    known.add_listed(head("b", 12))
    known.end_list("13")
    assert len(known) == 1
    assert known.version == "13"


def test_an_object_deleted_while_the_list_is_taken_is_missing(known):
    known.begin_list()
    known.add_listed(head("a", 3))
    known.remove_listed(ObjectKey("shop", "a"))
    assert known.missing == [ObjectKey("shop", "a")]


def test_a_watch_goes_on_from_the_latest_event(known):
    assert known.put(head("b", 12)) is News.CHANGED
    assert known.version == "12"
    known.advance("20")
    known.advance("15")
    assert known.version == "20"


def test_versions_that_are_not_numbers_are_compared_too():
    known = KnownObjects()
    known.begin_list()
    known.add_listed(head("a", "x"))
    known.end_list("r1")
    assert known.put(head("a", "x")) is News.KNOWN
    assert known.put(head("a", "y")) is News.CHANGED
    assert known.put(head("b", "z")) is News.CHANGED
    assert known.delete(head("a", "w")) is News.CHANGED
    assert known.version == "w"


def test_events_are_counted_once():
    events = Counter()
    known = KnownObjects(events)
    known.begin_list()
    known.add_listed(head("a", 3))
    known.add_listed(head("b", 4))
    known.end_list("10")
    known.put(head("a", 3))
    known.put(head("a", 11))
    known.put(head("c", 12))
    known.delete(head("c", 13))
    known.delete(head("c", 13))
    assert events == {"add": 3, "update": 1, "delete": 1}
    known.begin_list()
    known.add_listed(head("a", 14))
    known.end_list("15")
    assert events == {"add": 3, "update": 2, "delete": 2}
