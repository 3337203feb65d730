"""The annotation in which replicas share which connections they have replaced."""

from random import Random

import pytest

from peerd.addon.mirror_server.stored_reconnects import decode, encode
from peerd.limits import STORED_RENEWALS_BYTES, hits
from peerd.model.routing import Reconnected


def reconnected(names):
    pools = ((f"shop/{name}.shop.svc.cluster.local", peer) for name in names for peer in ("north", "west"))
    return Reconnected(tuple(pools), tuple(f"shop/{name}" for name in names))


def random_names(count):
    random = Random(1)
    return sorted(random.randbytes(5).hex() for _ in range(count))


def test_two_thousand_services_fit_and_far_more_are_not_stored():
    assert decode(encode(reconnected(random_names(2000)))) == reconnected(random_names(2000))
    before = hits(STORED_RENEWALS_BYTES)
    assert (encode(reconnected(random_names(10_000))), hits(STORED_RENEWALS_BYTES)) == ("", before + 1)


def test_nothing_reconnected_needs_no_annotation():
    assert (encode(Reconnected()), decode("")) == ("", Reconnected())


@pytest.mark.parametrize("text", ["ä", "no base64", "AAAA", encode(reconnected(["a"]))[:20], "eJwzBAAAMgAy"])
def test_a_damaged_annotation_counts_as_empty(text):
    assert decode(text) == Reconnected()
