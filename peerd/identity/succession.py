"""Proves that a cluster's new CA succeeds the one that a peer has pinned (api/peering/v1/README.md §8.8).

A renewal destroys the old CA's key, and the names in certificates prove nothing. So a cluster keeps one
lasting key. Under each CA, peerd's certificate vouches for that key, and that key signs the list of CAs.
"""

from collections.abc import Collection, Sequence, Set

import msgspec
from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, load_der_public_key
from google.protobuf.message import DecodeError

from peerd.api.peering.v1 import peering_pb2 as pb
from peerd.identity import pem
from peerd.identity.ca_bundle import issued
from peerd.limits import SUCCESSION_TERMS, hit
from peerd.model.identity import SpiffeId, parse_spiffe_id
from peerd.model.record import Record
from peerd.transport.tls import TlsMaterial, public_key_sha256, uris_of

_OF_TERM, _OF_SUCCESSION = b"peerd.peering.v1.Term\0", b"peerd.peering.v1.Succession\0"
_ECDSA = ec.ECDSA(hashes.SHA256())
_LONGEST_CHAIN = 8
_MALFORMED = (
    ValueError,
    KeyError,  # the library raises this and the next for some extensions of certificates
    TypeError,
    DecodeError,
    UnsupportedAlgorithm,
    x509.InvalidVersion,
    x509.ExtensionNotFound,
    x509.DuplicateExtension,
    x509.UnsupportedGeneralNameType,
)


class ProofError(ValueError):
    """A proof is malformed, or proves nothing."""


class OwnSuccession(Record, frozen=True):
    """Our private succession key as PEM, and our encoded proof."""

    key: bytes = b""
    proof: bytes = b""
    is_renewed: bool = False
    lineage: str = ""  # of the cluster that made the key; a stored key may have none
    inherited: tuple[str, ...] = ()  # the CAs of the cluster from whose backup this one was restored


class Proof:
    """A proof whose own signature is right. Raises ProofError."""

    def __init__(self, message: bytes) -> None:
        try:
            signed = pb.SuccessionProof.FromString(message)
            self.body = body = pb.Succession.FromString(signed.succession)
            _verify(load_der_public_key(body.key), signed.signature, _OF_SUCCESSION + signed.succession)
            terms = body.terms[: SUCCESSION_TERMS.value]
            self.terms = {public_key_sha256(x509.load_der_x509_certificate(term.ca)): term for term in terms}
        except _MALFORMED as error:
            raise ProofError(f"it is malformed: {error}") from error
        if not 0 < len(self.terms) == len(body.terms):
            raise ProofError(f"it must list 1 to {SUCCESSION_TERMS.value} different CAs")
        self.cluster = body.cluster
        self.current = next(reversed(self.terms))

    def former_since(self, ca: str, control_planes: Collection[SpiffeId]) -> dict[str, int]:
        """Return *ca* and its successors but the last, each with the time until which it counts.

        Only the accounts of *control_planes* can vouch. Raises ProofError.
        """
        if ca not in self.terms:
            raise ProofError(f"it does not list the CA {ca}")
        order = list(self.terms)
        since = order[order.index(ca) :]
        for each in since:  # all of them, or a cluster could claim the CA of another
            self._check(each, control_planes)
        return {each: self.terms[each].until for each in since[:-1]}

    def check_not_revoked(self, cas: Collection[str], revoked: Set[int], tls: TlsMaterial) -> None:
        """Raise ProofError if the terms of *cas* rely on one of the *revoked* serial numbers.

        A thief can put a stolen key into a certificate with any number. So each must lead to a root of *tls*.
        """
        if not revoked:
            return
        roots = pem.read_certificates(tls.all_roots())
        ours = pem.read_certificates(tls.certificate_chain)[2:]
        for ca in cas:
            term = self.terms[ca]
            try:
                leaf, own = map(x509.load_der_x509_certificate, (term.certificate, term.ca))
                # Stored terms may have no chain.
                chain = (term.chain or self.terms[self.current].chain)[:_LONGEST_CHAIN]
                path = _below_root((own, *([*map(x509.load_der_x509_certificate, chain)] or ours)), roots)
                serials = {each.serial_number for each in (leaf, *path)}
            except _MALFORMED as error:
                raise ProofError(f"the CA {ca} may be revoked: {error}") from error
            if listed := serials & revoked:
                raise ProofError(f"the term of the CA {ca} has the revoked serial number {min(listed):x}")

    def _check(self, ca: str, control_planes: Collection[SpiffeId]) -> None:
        term = self.terms[ca]
        try:
            leaf = x509.load_der_x509_certificate(term.certificate)
            _verify(leaf.public_key(), term.signature, _vouched(self.body))
            (signer,) = map(parse_spiffe_id, uris_of(leaf))
            is_issued = issued(x509.load_der_x509_certificate(term.ca), leaf)
        except _MALFORMED as error:
            raise ProofError(f"its term of the CA {ca} is malformed: {error}") from error
        if not is_issued or _account(signer) not in map(_account, control_planes):
            raise ProofError(f"no control plane with a certificate from the CA {ca} vouches for it")


def _below_root(
    chain: Sequence[x509.Certificate], roots: Sequence[x509.Certificate]
) -> Sequence[x509.Certificate]:
    """Return the CAs of *chain* that lie below one of *roots*. Raises one of `_MALFORMED`."""
    for below, ca in enumerate(chain):
        rules = ca.extensions.get_extension_for_class(x509.BasicConstraints).value
        may_sign = rules.ca and (rules.path_length is None or below <= rules.path_length)
        if not may_sign or (below and not issued(ca, chain[below - 1])):
            break
        if ca in roots:
            return chain[:below]
        if any(issued(root, ca) for root in roots):
            return chain[: below + 1]
    raise ProofError("its certificate does not lead to a trusted root")


def issuer_of(tls: TlsMaterial) -> x509.Certificate | None:
    leaf, *above = pem.read_certificates(tls.certificate_chain)
    return next((found for found in (*above, *pem.read_certificates(tls.roots)) if issued(found, leaf)), None)


def owned_by(own: OwnSuccession, cluster: str, lineage: str) -> OwnSuccession:
    """Return *own* for the cluster with *lineage*. A restored cluster must not use the original's key."""
    if own.lineage in {"", lineage}:
        return msgspec.structs.replace(own, lineage=lineage)
    _, terms, _ = _opened(own, cluster)
    return OwnSuccession(lineage=lineage, inherited=(*own.inherited, *terms)[-SUCCESSION_TERMS.value :])


def extended(own: OwnSuccession, cluster: str, tls: TlsMaterial, now: float, overlap: float) -> OwnSuccession:
    """Return *own* with the CA of our certificate as the current one. The last counts for *overlap* seconds.

    Replicas get their certificates at different times, so an older certificate brings no former CA back.
    """
    leaf, *above = pem.read_certificates(tls.certificate_chain)
    ca = issuer_of(tls)
    if ca is None:
        return own
    key, terms, made = _opened(own, cluster)
    name = public_key_sha256(ca)
    if terms:
        last = next(reversed(terms.values()))
        began = x509.load_der_x509_certificate(last.certificate).not_valid_before_utc
        if name in terms and (terms[name] is last or leaf.not_valid_before_utc <= began):
            return own
        last.until = int(now + overlap)
    kept = [term for other, term in terms.items() if other != name]
    if len(kept) >= SUCCESSION_TERMS.value:
        hit(SUCCESSION_TERMS)
        del kept[1]  # the first is the most likely to be pinned
    body = pb.Succession(cluster=cluster, key=pem.spki(key), made=max(int(now), made + 1), terms=kept)
    body.terms.add(
        ca=ca.public_bytes(Encoding.DER),
        certificate=leaf.public_bytes(Encoding.DER),
        signature=_sign(pem.read_key(tls.private_key), _vouched(body)),
        chain=[each.public_bytes(Encoding.DER) for each in above if each != ca and not issued(each, each)],
        inherited=name in own.inherited,
    )
    encoded = body.SerializeToString()
    proof = pb.SuccessionProof(succession=encoded, signature=_sign(key, _OF_SUCCESSION + encoded))
    return msgspec.structs.replace(
        own, key=pem.write_key(key), proof=proof.SerializeToString(), is_renewed=bool(kept)
    )


def _opened(own: OwnSuccession, cluster: str) -> tuple[pem.CaKey, dict[str, pb.Term], int]:
    """Begin anew if *own* is empty or damaged, or was copied from another cluster."""
    try:
        key, proof = pem.read_key(own.key), Proof(own.proof)
    except ValueError:
        return pem.new_key(), {}, 0
    is_ours = (proof.cluster, proof.body.key) == (cluster, pem.spki(key))
    return (key, proof.terms, proof.body.made) if is_ours else (pem.new_key(), {}, 0)


def _account(identity: SpiffeId) -> tuple[str, str]:
    """Return an identity without its trust domain.

    A mesh may have moved to another trust domain since a term began.
    """
    return identity.namespace, identity.service_account


def _vouched(body: pb.Succession) -> bytes:
    return _OF_TERM + body.key + body.cluster.encode()


def _sign(key: pem.CaKey, data: bytes) -> bytes:
    assert isinstance(key, ec.EllipticCurvePrivateKey)  # noqa: S101 (peerd has made the key)
    return key.sign(data, _ECDSA)


def _verify(key: object, signature: bytes, data: bytes) -> None:
    if not isinstance(key, ec.EllipticCurvePublicKey):
        raise ProofError("a key is no EC key")
    try:
        key.verify(signature, data, _ECDSA)
    except InvalidSignature:
        raise ProofError("a signature is wrong") from None
