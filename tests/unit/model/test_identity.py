"""Only an accepted control plane may be the other end of a connection between peers (decision D14)."""

import pytest

from peerd.model.identity import PeerRefusedError, SpiffeId, check_peer

WEST = SpiffeId("west", "istio-system", "peerd")
EAST = SpiffeId("east", "istio-system", "peerd")


def test_an_accepted_control_plane_passes():
    assert check_peer([str(WEST)], "abc", [WEST, EAST]) == WEST
    assert check_peer([str(WEST)], "abc", {WEST}, {"abc", "def"}) == WEST


@pytest.mark.parametrize(
    ("uris", "reason"),
    [
        ((), "must contain exactly one URI, but it contains none"),
        ((str(WEST), str(EAST)), "exactly one URI"),
        (("https://west/peerd",), "cannot be an identity"),
        (("spiffe://west/peerd",), "cannot be an identity"),
        (("spiffe://other/ns/istio-system/sa/peerd",), "trust domain 'other'; accepted here: east, west"),
        (
            ("spiffe://west/ns/shop/sa/reviews",),
            "not a control plane of a peer; accepted here: spiffe://west/",
        ),
        (("spiffe://west/ns/istio-system/sa/istio-eastwest",), "not a control plane"),
        (("spiffe://west/ns/other/sa/peerd",), "not a control plane"),
        (("SPIFFE://west/ns/istio-system/sa/peerd",), "cannot be an identity"),
    ],
)
def test_other_values_are_refused_with_a_reason(uris, reason):
    with pytest.raises(PeerRefusedError, match=reason):
        check_peer(uris, "abc", [WEST, EAST])


def test_a_certificate_from_another_ca_than_the_pinned_one_is_refused():
    with pytest.raises(PeerRefusedError, match="with key abc, but the pinned key is def"):
        check_peer([str(WEST)], "abc", [WEST], ["def"])


def test_an_empty_list_accepts_no_control_plane():
    with pytest.raises(PeerRefusedError, match="accepted here: none"):
        check_peer([str(WEST)], "abc", [])
