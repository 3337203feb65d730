"""Equal values share one object, but only recent values are kept for sharing."""

from peerd.model.address import Locality
from peerd.model.record import shared


def test_equal_values_share_one_object():
    first, second = Locality("eu", "eu-1"), Locality("eu", "eu-1")
    assert first is not second
    assert shared(first) is shared(second)
    assert shared(Locality("eu", "eu-2")) != shared(first)


def test_old_values_are_dropped():
    first = Locality("many", "first")
    shared(first)
    for number in range(1 << 14):
        shared(number)
    again = Locality("many", "first")
    assert shared(again) is again
