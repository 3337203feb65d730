"""Which peers the peer port accepts (decisions D14, D16): their identity, and their Hello."""

import msgspec
import pytest

from peerd.limits import PEER_METADATA_CHARACTERS, hits
from peerd.model.federation import RemotePeer
from peerd.model.identity import SpiffeId
from peerd.model.kube.meta import ObjectKey
from peerd.peering.access import PeerAuthorizer
from peerd.peering.core.messages import Hello
from peerd.transport.base import PeerCertificate, StatusCode, StreamClosed
from tests.support.fakes.fake_stream import FakeStream

OWN = SpiffeId("cluster.local", "istio-system", "peerd")
WEST = RemotePeer(
    ObjectKey("istio-system", "west"), "west", "net", ("192.0.2.1",), 15012, "west.local", "mesh", "control"
)
WORKLOAD = "spiffe://cluster.local/ns/shop/sa/reviews"


def call(metadata, certificate=None):
    return FakeStream(metadata=metadata, certificate=certificate)


def asked(authorizer, *uris, issuer="ab", hello=None):
    """Return the text of the refusal, or "" if the stream is accepted."""
    metadata = (hello or Hello("west", "peerd-0")).metadata()
    try:
        authorizer.authorize(call(metadata, PeerCertificate(uris, issuer, 2e9)))
    except StreamClosed as closed:
        return closed.message if closed.code is StatusCode.PERMISSION_DENIED else f"not refused: {closed}"
    return ""


@pytest.fixture
def authorizer():
    return PeerAuthorizer(lambda: OWN, "east", ["other.local"])


def test_control_planes_of_accepted_trust_domains_are_admitted(authorizer):
    assert asked(authorizer, str(OWN)) == ""
    assert asked(authorizer, "spiffe://other.local/ns/istio-system/sa/peerd") == ""


def test_our_own_trust_domain_may_change():
    own = OWN
    authorizer = PeerAuthorizer(lambda: own, "east")
    moved = SpiffeId("acme.example", "istio-system", "peerd")
    assert "trust domain 'acme.example'" in asked(authorizer, str(moved))
    own = moved
    assert asked(authorizer, str(moved)) == ""
    assert "trust domain 'cluster.local'" in asked(authorizer, str(OWN))


@pytest.mark.parametrize(
    ("uris", "words"),
    [
        ((), "exactly one URI, but it contains none"),
        ((str(OWN), WORKLOAD), "exactly one URI"),
        ((WORKLOAD, str(OWN)), "exactly one URI"),
        ((WORKLOAD,), "is not a control plane of a peer"),
        (("spiffe://third.local/ns/istio-system/sa/peerd",), "of trust domain 'third.local'"),
        (("https://cluster.local/peerd",), "cannot be an identity"),
    ],
)
def test_everybody_else_is_refused_with_the_reason(authorizer, uris, words):
    """A certificate with several names is also refused, even if one of them is correct (D37)."""
    reason = asked(authorizer, *uris)
    assert reason.startswith("cluster east refuses cluster west: ")
    assert words in reason
    shown = " ".join(uris)
    assert not [str(each) for each in authorizer.identities if str(each) in reason and str(each) not in shown]
    assert "other.local" not in reason


def test_a_gateway_adds_the_control_plane_it_names_until_it_is_deleted(authorizer):
    theirs = "spiffe://west.local/ns/mesh/sa/control"
    assert asked(authorizer, theirs)
    authorizer.configure("istio-system/west", WEST)
    assert asked(authorizer, theirs) == ""
    authorizer.configure("istio-system/west", None)
    assert asked(authorizer, theirs)


def test_an_automatic_link_adds_a_control_plane_only_once_that_one_has_answered_there():
    """Until that control plane answers, its identity is known only from another member's report.

    That member could name any workload.
    """
    answered = set()
    authorizer = PeerAuthorizer(lambda: OWN, "east", answered=answered.__contains__)
    authorizer.configure("istio-system/west", msgspec.structs.replace(WEST, automatic=True))
    theirs = "spiffe://west.local/ns/mesh/sa/control"
    assert asked(authorizer, theirs)
    answered.add(WEST.key)
    assert asked(authorizer, theirs) == ""


def test_every_pin_of_a_gateway_for_the_cluster_counts(authorizer):
    authorizer.configure("istio-system/west", msgspec.structs.replace(WEST, issuer="ab"))
    assert asked(authorizer, str(OWN), issuer="ab") == ""
    assert "with key cd;" in (reason := asked(authorizer, str(OWN), issuer="cd"))
    assert "pinned" not in reason, "a refused caller must not learn which keys are accepted"
    assert asked(authorizer, str(OWN), issuer="cd", hello=Hello("north", "peerd-0")) == ""
    authorizer.configure("istio-system/again", msgspec.structs.replace(WEST, issuer="cd"))
    assert "with key cd;" in asked(authorizer, str(OWN), issuer="cd")


def test_long_metadata_is_refused_and_counted(authorizer):
    certificate = PeerCertificate((str(OWN),), "ab", 2e9)
    before = hits(PEER_METADATA_CHARACTERS)
    longest = Hello("w" * PEER_METADATA_CHARACTERS.value, "peerd-0")
    assert authorizer.authorize(call(longest.metadata(), certificate))[0] == longest
    with pytest.raises(StreamClosed, match="peering-instance is longer than 253"):
        authorizer.authorize(call(Hello("west", "p" * 254).metadata(), certificate))
    assert hits(PEER_METADATA_CHARACTERS) == before + 1


@pytest.mark.parametrize(
    ("stream", "code"),
    [
        (call(Hello("west", "peerd-0").metadata()), StatusCode.UNAUTHENTICATED),
        (call({}, PeerCertificate((str(OWN),), "ab", 2e9)), StatusCode.INVALID_ARGUMENT),
        (
            call(
                Hello("west", "peerd-0", versions=("9",)).metadata(), PeerCertificate((str(OWN),), "ab", 2e9)
            ),
            StatusCode.FAILED_PRECONDITION,
        ),
    ],
)
def test_each_other_refusal_has_its_status(authorizer, stream, code):
    with pytest.raises(StreamClosed) as caught:
        authorizer.authorize(stream)
    assert caught.value.code is code
