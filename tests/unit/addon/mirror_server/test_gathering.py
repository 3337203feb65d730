"""A replica sends its readers away only to one that has more, and that can serve them."""

import pytest

from peerd.addon.mirror_server.gathering import Gathering
from peerd.addon.mirror_server.readers import IstiodReaders
from peerd.addon.mirror_server.secret import REPORT, ReplicaReport


def report(*names, unheard=()):
    return ReplicaReport({name: [1, 1] for name in names}, unheard)


def replica(name, reports, own=None):
    readers = IstiodReaders(name, "istio-system")
    readers.stored({REPORT + key: stored for key, stored in reports.items()})
    readers.update(own or reports[name], 0)
    return Gathering(readers)


def sent_away(reports):
    found = {name: replica(name, reports).to_reconnect(own.readers, 0) for name, own in reports.items()}
    return {name: mirrors for name, mirrors in found.items() if mirrors}


@pytest.mark.parametrize(
    ("reports", "expected"),
    [
        ({"a": report("west", "south"), "b": report("north")}, {"b": {"north"}}),
        ({"a": report("west"), "b": report("north")}, {"a": {"west"}}),
        ({"a": report("west", "north"), "b": report()}, {}),
        ({"a": report("west", "south", unheard=("north",)), "b": report("north")}, {}),
    ],
    ids=["fewer", "as many", "none", "only we hear the peer"],
)
def test_only_one_of_two_replicas_gives_up_its_readers(reports, expected):
    assert sent_away(reports) == expected


def test_a_replica_that_serves_only_some_kinds_of_a_mirror_counts_those_watches():
    partly = ReplicaReport({"west": [1, 0], "south": [1, 0], "north": [1, 0]})
    assert sent_away({"a": partly, "b": report("east")}) == {"b": {"east"}}


def test_a_report_does_not_count_until_our_own_write_has_shown_that_its_replica_lives():
    reports = {"a": report("west", "south"), "b": report()}
    assert not replica("b", reports, own=report("north")).to_reconnect(["north"], 0)


def test_an_istiod_that_always_comes_back_is_sent_away_at_most_20_times_in_five_minutes():
    gathering = replica("b", {"a": report("west", "south"), "b": report("north")})
    tries = [second for second in range(600) if gathering.to_reconnect(["north"], second)]
    assert tries == [*range(0, 60, 3), *range(300, 360, 3)]
