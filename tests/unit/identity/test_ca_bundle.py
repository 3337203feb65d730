"""peerd reads both layouts of a CA's files. If the files do not match, the error names them."""

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519

from peerd import limits
from peerd.identity import ca_create, pem, x509_builder
from peerd.identity.ca_bundle import BundleError, bundle_of, load_bundle
from tests.support.builders import cas
from tests.support.builders.cas import DAY, NOW


def _write(directory, files):
    directory.mkdir(parents=True, exist_ok=True)
    for name, content in files.items():
        (directory / name).write_bytes(content)
    return directory


@pytest.mark.parametrize("use_rsa", [False, True], ids=["ec", "rsa"])
def test_the_cacerts_layout_is_read(tmp_path, use_rsa):
    root = ca_create.make_root("test", NOW, use_rsa=use_rsa)
    files = cas.cluster_files(root, use_rsa=use_rsa)
    files["cert-chain.pem"] += pem.write_certificates(root.certificate)

    bundle = load_bundle(_write(tmp_path, files), NOW)

    assert bundle.intermediates == (bundle.certificate,)
    assert bundle.roots == (root.certificate,)
    assert bundle.roots_pem == files["root-cert.pem"]


def test_the_layout_of_a_tls_secret_is_read(tmp_path):
    files = cas.three_level_files()
    secret = {
        "tls.crt": files["cert-chain.pem"],
        "tls.key": files["ca-key.pem"],
        "ca.crt": files["root-cert.pem"],
    }

    bundle = load_bundle(_write(tmp_path, secret), NOW)

    assert [pem.name_of(each) for each in bundle.intermediates] == ["CN=cluster", "CN=policy"]


def test_issuers_may_follow_the_signing_certificate(tmp_path):
    files = cas.three_level_files()
    files["ca-cert.pem"] = files["cert-chain.pem"]
    for chain in (files["cert-chain.pem"], b""):
        bundle = load_bundle(_write(tmp_path, {**files, "cert-chain.pem": chain}), NOW)
        assert [pem.name_of(each) for each in bundle.intermediates] == ["CN=cluster", "CN=policy"]


def test_tls_crt_counts_where_both_layouts_hold_the_same_ca(tmp_path):
    """istiod does the same."""
    files = cas.three_level_files()
    copied = {"tls.crt": "cert-chain.pem", "tls.key": "ca-key.pem", "ca.crt": "root-cert.pem"}
    both = files | {name: files[source] for name, source in copied.items()}
    assert load_bundle(_write(tmp_path, both), NOW).key


def test_a_root_that_signs_itself_needs_no_chain(tmp_path):
    files = cas.self_signed_files()
    files["cert-chain.pem"] = b""

    bundle = load_bundle(_write(tmp_path, files), NOW)

    assert not bundle.intermediates
    assert bundle.intermediates == ()


def test_a_revocation_list_is_handed_on(tmp_path):
    root = ca_create.make_root("test", NOW)
    revocations = (
        x509.CertificateRevocationListBuilder()
        .issuer_name(root.certificate.subject)
        .last_update(x509_builder.utc(NOW))
        .next_update(x509_builder.utc(NOW + DAY))
        .sign(root.key, hashes.SHA256())
        .public_bytes(serialization.Encoding.PEM)
    )
    files = {**cas.cluster_files(root), "ca-crl.pem": revocations}

    assert load_bundle(_write(tmp_path, files), NOW).crl == revocations
    files["ca-crl.pem"] = b"not a list"
    with pytest.raises(BundleError, match=r"ca-crl\.pem: is not a PEM certificate revocation list"):
        load_bundle(_write(tmp_path, files), NOW)


FILES = cas.cluster_files(ca_create.make_root("test", NOW))
OTHER_ROOT = pem.write_certificates(ca_create.make_root("other", NOW).certificate)
PEM, PKCS8, SECRET = serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, b"secret"
ENCRYPTED = pem.new_key().private_bytes(PEM, PKCS8, serialization.BestAvailableEncryption(SECRET))
ED25519 = ed25519.Ed25519PrivateKey.generate().private_bytes(PEM, PKCS8, serialization.NoEncryption())


def start_of(name):
    return FILES[name][: len(FILES[name]) * 2 // 3]


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"ca-key.pem": None}, "ca-key.pem missing; a CA needs all of"),
        ({"cert-chain.pem": None}, "cert-chain.pem missing"),
        ({"root-cert.pem": None}, "root-cert.pem missing"),
        ({"tls.crt": OTHER_ROOT}, "ca-cert.pem and tls.crt hold different certificates"),
        ({"ca-key.pem": pem.write_key(pem.new_key())}, "ca-key.pem: is not the key of ca-cert.pem"),
        ({"root-cert.pem": OTHER_ROOT}, "cert-chain.pem nor in root-cert.pem"),
        ({"ca-cert.pem": start_of("ca-cert.pem")}, "ca-cert.pem: a certificate is cut short"),
        ({"ca-key.pem": start_of("ca-key.pem")}, "ca-key.pem: the private key is cut short"),
        (
            {"root-cert.pem": OTHER_ROOT + OTHER_ROOT[:200]},
            "a certificate is cut short: found 2 BEGIN and 1 END lines",
        ),
        ({"root-cert.pem": b""}, "root-cert.pem: is empty"),
        ({"root-cert.pem": b"hello"}, "root-cert.pem: holds no PEM certificate"),
        (
            {"root-cert.pem": b"-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"},
            "root-cert.pem: certificate 1 of 1 cannot be parsed",
        ),
        ({"ca-key.pem": ENCRYPTED}, "ca-key.pem: holds an encrypted key"),
        ({"ca-key.pem": ED25519}, "ca-key.pem: holds a key that is neither EC"),
        (
            {"root-cert.pem": b"x" * (limits.CA_FILE_BYTES.value + 1)},
            "root-cert.pem: cannot be read: it is larger",
        ),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_files_that_do_not_fit_together_are_refused_by_name(tmp_path, changes, message):
    files = {name: content for name, content in (FILES | changes).items() if content is not None}
    with pytest.raises(BundleError) as caught:
        load_bundle(_write(tmp_path / "east", files), NOW)
    assert message in str(caught.value)
    assert str(tmp_path / "east") in str(caught.value)


def test_a_ca_in_a_secret_is_read_like_files():
    """istiod's self-signed Secret may lack the chain and the root. `cacerts` may not (wire-contract §5.2)."""
    where, secret = "Secret/istio-system/cacerts", cas.self_signed_files()
    assert not bundle_of({**secret, "notes": b"x"}, where, NOW).intermediates
    own = {**secret, "cert-chain.pem": b"", "key.pem": b"", "root-cert.pem": b""}
    assert bundle_of(own, where, NOW, self_made=True).roots_pem == secret["ca-cert.pem"]
    with pytest.raises(BundleError, match=f"^{where}"):
        bundle_of(own, where, NOW)


def test_an_error_for_an_empty_directory_lists_the_expected_files(tmp_path):
    with pytest.raises(
        BundleError,
        match=r"holds no CA; expected either Istio's files \(ca-cert\.pem.*tls\.crt.*peerd certs cluster",
    ):
        load_bundle(tmp_path, NOW)


@pytest.mark.parametrize(
    ("moment", "message"),
    [(NOW + 366 * DAY, "expired on"), (NOW - DAY, "is valid only from")],
    ids=["expired", "not-yet-valid"],
)
def test_a_ca_outside_its_validity_period_is_refused(tmp_path, moment, message):
    directory = _write(tmp_path, cas.three_level_files())

    with pytest.raises(BundleError, match=message):
        load_bundle(directory, moment)


def test_an_expired_root_is_refused_unless_another_root_is_valid(tmp_path):
    old = cas.ca("root", NOW, days=1)
    cluster = cas.ca("cluster", NOW, issuer=old, path_length=0)
    renewed = x509_builder.sign_ca(
        old.certificate.subject, old.key, x509_builder.utc(NOW), x509_builder.utc(NOW + 300 * DAY)
    )
    files = ca_create.cacerts_files(cluster.certificate, cluster.key, (), (old.certificate,))
    directory = _write(tmp_path, files)

    with pytest.raises(BundleError, match=r"root-cert\.pem: 'CN=root' expired"):
        load_bundle(directory, NOW + 2 * DAY)
    (directory / "root-cert.pem").write_bytes(pem.write_certificates(old.certificate, renewed))
    assert len(load_bundle(directory, NOW + 2 * DAY).roots) == 2


def test_a_certificate_that_may_not_sign_is_refused(tmp_path):
    root = cas.ca("root", path_length=0)
    key = ec.generate_private_key(ec.SECP256R1())
    plain = x509_builder.sign_leaf(
        root,
        key.public_key(),
        [x509_builder.uri_san("spiffe://x")],
        x509_builder.utc(NOW),
        x509_builder.utc(NOW + DAY),
    )
    files = ca_create.cacerts_files(plain, key, (), (root.certificate,))

    with pytest.raises(BundleError, match=r"ca-cert\.pem: .* is not a CA"):
        load_bundle(_write(tmp_path / "leaf", files), NOW)

    middle = cas.ca("middle", issuer=root)
    files = ca_create.cacerts_files(middle.certificate, middle.key, (), (root.certificate,))
    with pytest.raises(BundleError, match=r"root-cert\.pem: 'CN=root' allows 0 CAs below itself, but 1"):
        load_bundle(_write(tmp_path / "path", files), NOW)
