"""Certificates have the form that ztunnel and openssl require. Only the key comes from the request."""

import base64
import random

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa

from peerd import limits
from peerd.identity import ca_create, certificate_signer, pem, x509_builder
from peerd.identity.certificate_signer import MAX_TTL, SigningError, SigningFault, sign_request
from tests.support.builders import cas
from tests.support.builders.cas import DAY, NOW
from tests.support.oracles.ztunnel_ca_rules import check_answer

REVIEWS = "spiffe://cluster.local/ns/shop/sa/reviews"


@pytest.mark.parametrize("use_rsa", [False, True], ids=["ec", "rsa"])
@pytest.mark.parametrize("levels", [1, 2, 3])
def test_every_chain_passes_ztunnel_and_openssl(levels, use_rsa):
    match levels:
        case 1:
            files = cas.self_signed_files(use_rsa=use_rsa)
        case 2:
            files = cas.cluster_files(ca_create.make_root("test", NOW, use_rsa=use_rsa), use_rsa=use_rsa)
        case _:
            files = cas.three_level_files(use_rsa=use_rsa)
    request = cas.csr(uri=REVIEWS)

    chain = sign_request(cas.bundle_of(files), request, REVIEWS, 3600, NOW)

    check_answer(chain, request, REVIEWS, NOW)
    assert len(chain) == levels + 1
    for purpose in ("sslserver", "sslclient"):
        cas.openssl_verify(chain, NOW, purpose=purpose)


def test_nothing_of_the_request_but_its_key_is_taken():
    key = ec.generate_private_key(ec.SECP256R1())
    request = (
        x509.CertificateSigningRequestBuilder()
        .subject_name(x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "admin")]))
        .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        .add_extension(x509.SubjectAlternativeName([x509.DNSName("istiod.istio-system.svc")]), critical=False)
        .sign(key, hashes.SHA256())
        .public_bytes(serialization.Encoding.PEM)
        .decode()
    )

    chain = sign_request(cas.bundle_of(cas.self_signed_files()), request, REVIEWS, 0, NOW)

    leaf = check_answer(chain, request, REVIEWS, NOW)
    assert not leaf.subject


@pytest.mark.parametrize(
    ("asked", "given"), [(0, DAY), (-5, DAY), (240, 240), (3600, 3600), (MAX_TTL, MAX_TTL)], ids=str
)
def test_lifetime_follows_the_request(asked, given):
    """A requested lifetime of 0 s or less means 24 hours. Certificates are backdated by two minutes."""
    chain = sign_request(cas.bundle_of(cas.self_signed_files()), cas.csr(), REVIEWS, asked, NOW)

    leaf = x509.load_pem_x509_certificate(chain[0].encode())
    assert leaf.not_valid_after_utc.timestamp() == NOW + given
    assert leaf.not_valid_before_utc.timestamp() == NOW - 120


def test_more_than_ninety_days_are_refused():
    """The text is istiod's, with durations as Go prints them."""
    with pytest.raises(SigningError) as caught:
        sign_request(cas.bundle_of(cas.self_signed_files()), cas.csr(), REVIEWS, MAX_TTL + 61, NOW)

    assert caught.value.fault is SigningFault.TTL
    assert str(caught.value) == "requested TTL 2160h1m1s is greater than the max allowed TTL 2160h0m0s"


@pytest.mark.parametrize("shorter", ["signing", "policy"])
def test_a_leaf_does_not_outlive_its_chain(shorter):
    root = ca_create.make_root("test", NOW)
    policy = cas.ca("policy", issuer=root, path_length=1, days=0.25 if shorter == "policy" else 30)
    cluster = cas.ca("cluster", issuer=policy, path_length=0, days=0.25 if shorter == "signing" else 30)
    files = ca_create.cacerts_files(
        cluster.certificate, cluster.key, (policy.certificate,), (root.certificate,)
    )

    chain = sign_request(cas.bundle_of(files), cas.csr(), REVIEWS, int(DAY), NOW)

    leaf = x509.load_pem_x509_certificate(chain[0].encode())
    assert leaf.not_valid_after_utc.timestamp() == NOW + DAY / 4


@pytest.mark.parametrize(("renewal", "days"), [("none", 1), ("first", 2), ("last", 2), ("unfit", 1)])
def test_a_leaf_does_not_outlive_its_root(renewal, days):
    """A renewed root counts if verifiers accept it. Roots that did not issue the chain do not count."""
    root = cas.ca("root", days=1)
    cluster = cas.ca("cluster", issuer=root, path_length=0)
    renewed = x509_builder.sign_ca(
        root.certificate.subject,
        root.key,
        x509_builder.utc(NOW),
        x509_builder.utc(NOW + 2 * DAY),
        path_length=0 if renewal == "unfit" else None,
    )
    own = {"none": (root.certificate,), "first": (renewed, root.certificate)}
    others = (cas.ca("root", days=0.5).certificate, cas.ca("root", days=9).certificate)
    roots = (*own.get(renewal, (root.certificate, renewed)), *others)
    bundle = cas.bundle_of(ca_create.cacerts_files(cluster.certificate, cluster.key, (), roots))

    chain = sign_request(bundle, cas.csr(), REVIEWS, int(5 * DAY), NOW)

    leaf = x509.load_pem_x509_certificate(chain[0].encode())
    assert leaf.not_valid_after_utc.timestamp() == NOW + days * DAY
    with pytest.raises(SigningError, match="the root certificate has expired"):
        sign_request(bundle, cas.csr(), REVIEWS, 60, NOW + days * DAY)


def test_an_expired_ca_signs_nothing():
    bundle = cas.bundle_of(cas.cluster_files(ca_create.make_root("test", NOW), days=1))

    with pytest.raises(SigningError, match="has expired") as caught:
        sign_request(bundle, cas.csr(), REVIEWS, 60, NOW + DAY)

    assert caught.value.fault is SigningFault.NOT_READY


def _forged():
    """Return a request whose public key does not match its signature."""
    good = x509.load_pem_x509_csr(cas.csr().encode())
    other = x509.load_pem_x509_csr(cas.csr().encode())

    def point(request):
        key = request.public_key()
        assert isinstance(key, ec.EllipticCurvePublicKey)
        return key.public_bytes(serialization.Encoding.X962, serialization.PublicFormat.UncompressedPoint)

    der = good.public_bytes(serialization.Encoding.DER).replace(point(good), point(other))
    text = base64.encodebytes(der).decode()
    return f"-----BEGIN CERTIFICATE REQUEST-----\n{text}-----END CERTIFICATE REQUEST-----\n"


def _with_key(key):
    algorithm = None if isinstance(key, ed25519.Ed25519PrivateKey) else hashes.SHA256()
    request = x509.CertificateSigningRequestBuilder().subject_name(x509.Name([])).sign(key, algorithm)
    return request.public_bytes(serialization.Encoding.PEM).decode()


@pytest.mark.parametrize(
    ("request_text", "message"),
    [
        ("", "not properly encoded"),
        ("nonsense", "not properly encoded"),
        ("snowman ☃", "not properly encoded"),
        (
            "-----BEGIN CERTIFICATE REQUEST-----\nAAAA\n-----END CERTIFICATE REQUEST-----\n",
            "not properly encoded",
        ),
        ("x" * (limits.CSR_BYTES.value + 1), "larger than 65536 bytes"),
        (_forged(), "not signed with the key that it contains"),
        (_with_key(ed25519.Ed25519PrivateKey.generate()), "neither EC"),
        (_with_key(ec.generate_private_key(ec.SECP224R1())), "neither EC"),
        (_with_key(rsa.generate_private_key(65537, 1024)), "neither EC"),
    ],
    ids=["empty", "text", "not-ascii", "no-der", "huge", "forged", "ed25519", "p224", "rsa1024"],
)
def test_a_bad_request_is_refused_with_its_reason(request_text, message):
    with pytest.raises(SigningError, match=message) as caught:
        sign_request(cas.bundle_of(cas.self_signed_files()), request_text, REVIEWS, 0, NOW)

    assert caught.value.fault is SigningFault.REQUEST


def test_an_rsa_key_past_the_limit_is_refused_and_counted(monkeypatch):
    lowered = limits.CSR_RSA_BITS._replace(value=2048)
    monkeypatch.setattr(certificate_signer, "CSR_RSA_BITS", lowered)
    bundle, before = cas.bundle_of(cas.self_signed_files()), limits.hits(lowered)
    assert sign_request(bundle, _with_key(rsa.generate_private_key(65537, 2048)), REVIEWS, 0, NOW)
    with pytest.raises(SigningError, match="RSA of 2048 to 2048 bits"):
        sign_request(bundle, _with_key(rsa.generate_private_key(65537, 2064)), REVIEWS, 0, NOW)
    assert limits.hits(lowered) == before + 1


def test_roots_are_one_last_element_in_the_order_of_the_file():
    """During a rotation, the last element of the chain contains both roots (decision D42)."""
    old, new = ca_create.make_root("old", NOW), ca_create.make_root("new", NOW)
    files = cas.cluster_files(old)
    files["root-cert.pem"] += pem.write_certificates(new.certificate)

    chain = sign_request(cas.bundle_of(files), cas.csr(), REVIEWS, 0, NOW)

    assert chain[-1].encode() == files["root-cert.pem"]
    assert len(chain) == 3
    cas.openssl_verify(chain, NOW, purpose="sslserver")


def test_a_damaged_request_is_refused_or_signed():
    """Any exception other than SigningError would write a traceback into the log for each call."""
    bundle = cas.bundle_of(cas.cluster_files(ca_create.make_root("test", NOW), days=30))
    good = x509.load_pem_x509_csr(cas.csr().encode()).public_bytes(serialization.Encoding.DER)
    version = good.index(b"\x02\x01\x00") + 2
    rng = random.Random(7)
    for turn in range(2000):
        damaged = bytearray(good)
        for _ in range(rng.randint(1, 3)):
            damaged[rng.randrange(len(good)) if turn else version] = rng.randrange(1, 256)
        text = base64.encodebytes(damaged).decode()
        pem = f"-----BEGIN CERTIFICATE REQUEST-----\n{text}-----END CERTIFICATE REQUEST-----\n"
        try:
            sign_request(bundle, pem, "spiffe://td/ns/a/sa/b", 0, NOW)
        except SigningError:
            continue


@pytest.mark.parametrize("left", [3, 30, 110, 121, 600])
def test_a_ztunnel_does_not_renew_at_once_in_the_last_minutes_of_a_ca(left):
    bundle = cas.bundle_of(cas.self_signed_files())
    now = bundle.not_after - left
    (leaf,) = pem.read_certificates(sign_request(bundle, cas.csr(), REVIEWS, DAY, now)[0].encode())
    start, end = leaf.not_valid_before_utc.timestamp(), leaf.not_valid_after_utc.timestamp()
    assert start < now < (start + end) / 2
