"""A feed that fails, ends or becomes empty removes no objects. Of two sources, the first one wins."""

import copy

import pytest

from peerd.sources import feed
from peerd.sources.feed import FeedSource
from peerd.sources.joined import JoinedSource
from tests.support.fakes.fake_apiserver.kinds import service_entry
from tests.support.reported import Reported
from tests.unit.sources.feeds import ONE, TWO, reading, run


def host(sink):
    entry = sink.get("ServiceEntry", "shop", "ext")
    return entry.spec.hosts[0] if entry else ""


@pytest.mark.provokes("FeedFails")
@pytest.mark.parametrize(
    ("fault", "message"),
    [
        (ValueError("no connection"), "cannot be read: no connection; the last good objects stay"),
        ([], "has no objects any more"),
        ([{"apiVersion": "v1", "kind": "List", "items": []}], "has no objects any more"),
    ],
    ids=["an error", "nothing", "an empty list"],
)
async def test_a_failing_or_empty_feed_removes_no_object_and_is_reported(fault, message):
    sink = await run(FeedSource("x", reading([[ONE], fault])), lambda sink: bool(sink.problems))
    assert host(sink) == "one.example"
    assert sink.problems["x"][0] == Reported("FeedFails", message)


async def test_the_only_object_with_an_invalid_field_is_reported_and_stays():
    broken = copy.deepcopy(ONE)
    broken["spec"]["ports"] = "http"
    sink = await run(FeedSource("x", reading([[ONE], [broken]])), lambda sink: bool(sink.problems))
    assert host(sink) == "one.example"
    assert [each.field for each in sink.problems["x"]] == ["spec.ports"]


async def test_an_error_message_instead_of_objects_is_reported():
    """Otherwise, clients would lose all services after a restart."""
    sink = await run(FeedSource("x", reading([[{"error": "no database"}]])), lambda sink: bool(sink.problems))
    assert sink.at_sync is None
    assert sink.problems["x"][0] == Reported("FeedFails", "no objects")


async def test_after_a_fault_the_feed_starts_again(monkeypatch):
    monkeypatch.setattr(feed, "RETRY_SECONDS", 0.0)
    script = [ValueError("away"), [ONE], ValueError("away"), [TWO]]
    sink = await run(FeedSource("x", reading(script)), lambda sink: host(sink) == "two.example")
    assert sink.deletions == []


async def test_of_two_sources_the_earlier_one_counts():
    first = [[ONE, service_entry("more", "x.example")], [service_entry("more", "x.example")]]
    sources = [FeedSource(name, reading(script)) for name, script in (("a", first), ("b", [[TWO]]))]
    sink = await run(JoinedSource(sources), lambda sink: host(sink) == "two.example")
    assert sink.deletions == []
    assert not sink.problems


async def test_a_source_does_not_hide_the_problem_of_another_with_its_name():
    """For example, `plugin:consul:…` is given twice, for two data centres."""
    sources = [FeedSource("x", reading(script)) for script in ([ValueError("no connection")], [[ONE], [TWO]])]
    sink = await run(JoinedSource(sources), lambda sink: host(sink) == "two.example")
    assert list(sink.problems.values()) == [(Reported("FeedFails", "no connection"),)]
