"""Which proofs move a pin, and which do not."""

import time

import pytest
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding

from peerd.api.peering.v1 import peering_pb2 as pb
from peerd.identity import pem
from peerd.identity.succession import Followed, OwnSuccession, Proof, ProofError, extended
from peerd.limits import SUCCESSION_TERMS
from peerd.model.identity import parse_spiffe_id
from peerd.transport.tls import public_key_sha256
from tests.support.builders.identities import DAY, PEERD, cluster_bundle, material, new_root

NOW, ROOT, NEW = time.time(), new_root(), OwnSuccession()
# All have the same subject, as cert-manager's CAs often do.
FIRST, SECOND, THIRD, NORTH = (cluster_bundle(ROOT, "any") for _ in range(4))


def key(ca):
    return public_key_sha256(ca.certificate)


def history(*cas, own=NEW, uri=PEERD, at=NOW):
    for ca in cas:
        own = extended(own, "west", material(ca, uri, now=at), at, DAY)
    return own


def follow(proof, known=None):
    return Proof(proof).follow(known or Followed(key(FIRST)), [parse_spiffe_id(PEERD)], NOW)


def signed(own, terms, **fields):
    """Return a proof with any *terms*, signed with the succession key of *own*."""
    private = pem.read_key(own.key)
    fields = {"cluster": "west", "key": pem.spki(private), "made": int(NOW)} | fields
    body = pb.Succession(terms=terms, **fields).SerializeToString()
    signature = private.sign(b"peerd.peering.v1.Succession\0" + body, ec.ECDSA(hashes.SHA256()))
    return pb.SuccessionProof(succession=body, signature=signature).SerializeToString()


def test_a_pin_skips_renewals_that_it_missed_and_former_cas_count_for_a_while():
    followed = follow(history(FIRST, SECOND, THIRD).proof)
    assert set(followed.accepted(NOW + DAY - 2)) == {key(FIRST), key(SECOND), key(THIRD)}
    assert followed.accepted(NOW + DAY) == (key(THIRD),)


def test_a_ca_from_before_the_pin_never_counts():
    assert key(FIRST) not in follow(history(FIRST, SECOND, THIRD).proof, Followed(key(SECOND))).accepted(NOW)


def test_no_other_cluster_under_the_root_moves_the_pin():
    west, north = history(FIRST, SECOND), history(THIRD, NORTH)
    (first, second), (borrowed, norths) = (Proof(own.proof).body.terms for own in (west, north))
    borrowed.ca = FIRST.certificate.public_bytes(Encoding.DER)
    assert follow(signed(west, [first, second])).current == key(SECOND)
    for proof in (
        north.proof,
        signed(north, [first, norths]),
        signed(north, [borrowed, norths]),
        signed(north, [first, second], key=Proof(west.proof).body.key),
        signed(west, [first, norths, second]),  # west claims north's CA
        signed(west, [first, second], cluster="south"),
        history(NORTH, own=history(FIRST, uri="spiffe://cluster.local/ns/shop/sa/tenant")).proof,
        signed(west, []),
        signed(west, [first, second, first]),
        signed(west, [first, pb.Term(ca=second.ca)]),
        b"\xff",
    ):
        with pytest.raises(ProofError):
            follow(proof)


def test_a_former_ca_names_no_successor():
    followed = follow(history(FIRST, SECOND).proof)
    with pytest.raises(ProofError):
        follow(history(FIRST, NORTH, at=NOW + 60).proof, followed)


def test_a_rollback_is_followed_but_no_older_proof_or_replica_undoes_a_step():
    renewed = history(SECOND, own=history(FIRST), at=NOW + 10)
    assert history(FIRST, own=renewed) is renewed
    back = follow(history(FIRST, own=renewed, at=NOW + 20).proof, follow(renewed.proof))
    assert back.accepted(NOW) == (key(FIRST), key(SECOND))
    assert follow(renewed.proof, back) == back


def test_a_lost_succession_key_is_replaced_under_the_current_ca():
    again = history(SECOND, THIRD, own=OwnSuccession(b"damaged"), at=NOW + 60)
    assert follow(again.proof, follow(history(FIRST, SECOND).proof)).current == key(THIRD)


def test_a_long_history_keeps_its_first_ca():
    between = (cluster_bundle(ROOT, "any") for _ in range(SUCCESSION_TERMS.value))
    proof = history(FIRST, SECOND, *between, THIRD).proof
    assert follow(proof).current == key(THIRD)
    assert key(SECOND) not in Proof(proof).terms
