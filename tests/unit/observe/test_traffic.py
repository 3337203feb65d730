"""Traffic between clusters, from the answer of a real Prometheus 2.34 to our query.

Its input was metrics in ztunnel's format. Some connections succeed, some stay in the cluster, and some
leave the mesh. Others fail at the gateway of a known or an unknown cluster.
"""

import json
from pathlib import Path

import pytest

from peerd.model.traffic import Pair
from peerd.observe.flows import traffic_page
from peerd.observe.prometheus_query import AnswerError, query, read_answer
from peerd.observe.traffic import Traffic
from tests.support.builders.page_facts import HEALTHY

RECORDED = Path(__file__).with_name("prometheus-traffic.json").read_bytes()


def test_pairs_have_connections_bytes_and_failures_with_reasons():
    pairs, counted = read_answer(RECORDED, "east")
    by_ends = {(each.source, each.destination): each for each in pairs}
    assert counted
    assert sorted(by_ends) == [("east", "north"), ("east", "unknown"), ("east", "west"), ("west", "east")]
    north, west, back = (by_ends[pair] for pair in (("east", "north"), ("east", "west"), ("west", "east")))
    assert north.reasons == {"TLS_FAILURE": north.failed}
    assert north.opened == north.failed
    assert 0 < west.failed < west.opened < west.requested < west.answered
    assert (back.counted_by, back.failed) == ("destination", 0)


def answer(*series, status="success"):
    result = [{"metric": labels, "value": [1.0, value]} for labels, value in series]
    return json.dumps({"status": status, "data": {"resultType": "vector", "result": result}}).encode()


def labels(count, reporter="source", source="east", destination="west", flags="-"):
    names = ("count", "reporter", "source_cluster", "destination_cluster", "response_flags")
    return dict(zip(names, (count, reporter, source, destination, flags), strict=True))


def test_the_callers_count_comes_first():
    """Only the caller's ztunnel counts connections that never reached their destination."""
    body = answer((labels("opened", "destination"), "3"), (labels("opened"), "5"))
    assert read_answer(body, "east")[0] == (Pair("east", "west", "source", 5, 0),)


def test_a_missing_count_is_not_zero():
    (pair,), _ = read_answer(answer((labels("requested"), "7.6"), (labels("opened"), "NaN")), "east")
    assert pair == Pair("east", "west", "source", None, None, 8)
    (pair,), _ = read_answer(answer((labels("opened"), "9"), (labels("failed"), "NaN")), "east")
    assert pair == Pair("east", "west", "source", 9, None)


def test_a_fractional_increase_counts_as_one_connection():
    """Prometheus only estimates how much a counter grew, so it may report 0.2 for a real connection."""
    assert read_answer(answer((labels("opened"), "0.2")), "east")[0][0].opened == 1


def test_traffic_inside_the_cluster_only_shows_that_ztunnels_count():
    assert read_answer(answer((labels("opened", destination="east"), "5")), "east") == ((), True)
    assert read_answer(answer(), "east") == ((), False)


@pytest.mark.parametrize(
    ("body", "message"),
    [
        (b"<html>", "not a Prometheus response"),
        (b'{"status": "error", "error": "query timed out"}', "query timed out"),
        (b'{"status": "success", "data": {"resultType": "scalar", "result": [1, "2"]}}', "not a Prometheus"),
        (b"[]", "not a Prometheus response"),
    ],
)
def test_another_answer_is_an_error(body, message):
    with pytest.raises(AnswerError, match=message):
        read_answer(body, "east")


def test_the_name_of_the_cluster_cannot_change_the_query():
    assert '{source_cluster="a\\"b",' in query('a"b')


def test_the_json_page_has_null_for_unknown_values():
    assert traffic_page(HEALTHY, None)["pairs"] is None
    assert traffic_page(HEALTHY, Traffic("p:9090", fault="refused"))["pairs"] is None
    known = traffic_page(HEALTHY, Traffic("p:9090", pairs=(Pair("east", "west", "source", 1),), counted=True))
    assert known["pairs"][0]["failed"] is None
