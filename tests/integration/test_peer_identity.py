"""Which control planes accept each other, over real sockets, in both directions (decision D14)."""

from collections.abc import Callable

import pytest

from peerd.identity.ca_bundle import CaBundle
from peerd.model.federation import PeerState
from peerd.transport.tls import TlsMaterial, public_key_sha256
from tests.support.builders import identities
from tests.support.builders.identities import cluster_bundle, material, new_root
from tests.support.builders.mesh_certs import PEERD, Authority
from tests.support.rigs.peering import renamed, service

WORKLOAD = "spiffe://cluster.local/ns/shop/sa/reviews"

Fault = Callable[[CaBundle], TlsMaterial]

# Each entry has a faulty certificate, the expected message, and whether TLS itself refuses the certificate.
FAULTS: dict[str, tuple[Fault, str, bool]] = {
    "a workload's": (lambda ca: material(ca, WORKLOAD), WORKLOAD, False),
    "no SPIFFE identity": (lambda ca: material(ca, "https://west/peerd"), "https://west/peerd", False),
    "expired": (identities.expired, "certificate has expired", True),
    "not yet valid": (identities.not_yet_valid, "certificate is not yet valid", True),
    "two identities": (identities.two_names, "names several identities", True),
    "a CA": (identities.a_ca_as_leaf, "itself a CA|invalid CA|unsuitable|unsupported", True),
}


@pytest.fixture(scope="module")
def root():
    return new_root()


@pytest.fixture
async def pair(root, new_peer):
    """East dials west. Both clusters have valid certificates until a test replaces one of them."""
    east = new_peer("east", Authority("unused"))
    west = new_peer("west", Authority("unused"))
    east.tls.material = material(cluster_bundle(root, "east"))
    west.tls.material = material(cluster_bundle(root, "west"))
    await east.start()
    await west.start(service("reviews"))
    return east, west


async def _refused(east, west, **gateway):
    """Link east to west, wait until either side refuses, and return the reason from east's peer status."""
    key = east.link(west, **gateway)
    await east.until(lambda: bool(east.row(key).status.last_error), "a reason on the peer's state")
    assert east.row(key).status.state is not PeerState.LIVE
    assert not east.imports.get(key)
    return east.row(key).status.last_error


async def test_good_certificates_of_two_clusters_are_let_in(pair):
    """Each of the other tests changes one thing in these valid certificates."""
    east, west = pair

    await east.sync_with(west)


@pytest.mark.parametrize("fault", FAULTS)
async def test_the_dialler_refuses_a_server_with_an_unexpected_identity(pair, root, fault):
    east, west = pair
    make, reasons, _ = FAULTS[fault]
    west.tls.material = make(cluster_bundle(root, "west"))

    reason = await _refused(east, west)

    assert any(words in reason for words in reasons.split("|")), reason


@pytest.mark.parametrize("fault", FAULTS)
async def test_a_client_that_is_no_peer_is_refused_by_the_server(pair, root, fault, logs):
    """The server logs the reason. The client's status shows it too, unless the TLS handshake failed."""
    east, west = pair
    make, reasons, seen_by_tls = FAULTS[fault]
    east.tls.material = make(cluster_bundle(root, "east"))

    reason = await _refused(east, west)

    in_log = str([each for each in logs if each["event"] in {"peer_refused", "client_refused"}])
    assert any(words in in_log for words in reasons.split("|")), (reason, in_log)
    assert seen_by_tls or any(words in reason for words in reasons.split("|")), reason


async def test_a_root_is_trusted_only_for_its_own_trust_domain(pair, root):
    """Both roots are trusted, but the certificate has an identity of the other root's trust domain."""
    east, west = pair
    other = new_root()
    theirs = cluster_bundle(other, "west")
    domains = {
        "cluster.local": cluster_bundle(root, "east").roots_pem,
        "other": theirs.roots_pem,
    }
    ours = cluster_bundle(root, "east")
    east.tls.material = material(ours, by_trust_domain=domains)
    west.tls.material = material(theirs, PEERD, by_trust_domain=domains)

    reason = await _refused(east, west)

    assert "which is not a root of trust domain 'cluster.local'" in reason


async def test_two_trust_domains_peer_where_each_knows_the_others_root(pair, root):
    """The dialler reads the peer's trust domain from the Gateway.

    The server takes the dialler's trust domain from a list of accepted domains (D14).
    """
    east, west = pair
    other = new_root()
    theirs = cluster_bundle(other, "west")
    ours = cluster_bundle(root, "east")
    domains = {"cluster.local": ours.roots_pem, "other": theirs.roots_pem}
    east.tls.material = material(ours, by_trust_domain=domains)
    west.tls.material = material(theirs, "spiffe://other/ns/istio-system/sa/peerd", by_trust_domain=domains)
    west.info = renamed(west.info, trust_domain="other")
    west.service.commit_info(west.info)

    await east.sync_with(west, trust_domain="other")


async def test_in_a_shared_trust_domain_the_pinned_issuer_tells_clusters_apart(pair, root):
    """The certificate has the right name, but another cluster's CA issued it."""
    east, west = pair
    real = cluster_bundle(root, "west")
    west.tls.material = material(cluster_bundle(root, "mallory"))

    reason = await _refused(east, west, issuer=public_key_sha256(real.certificate))

    assert public_key_sha256(real.certificate) in reason
