"""Rotation of a CA's files: peerd refuses each step that would disconnect workloads."""

import pytest
from cryptography import x509

from peerd.identity import ca_create, ca_rotate, pem
from peerd.identity.ca_bundle import BundleError, load_bundle
from peerd.identity.certificate_signer import sign_request
from tests.support.builders import cas
from tests.support.builders.cas import NOW


def test_a_whole_rotation_never_breaks_a_leaf(tmp_path):
    old, new = ca_create.make_root("old", NOW), ca_create.make_root("new", NOW)
    ca_create.write_new(tmp_path / "east", cas.cluster_files(old))
    identity = "spiffe://td/ns/a/sa/b"

    def leaf_and_roots():
        bundle = load_bundle(tmp_path / "east", NOW)
        return sign_request(bundle, cas.csr(), identity, 0, NOW), bundle.roots_text

    before, _ = leaf_and_roots()
    ca_rotate.add_root(tmp_path / "east", new.certificate, NOW)
    added, roots = leaf_and_roots()
    cas.openssl_verify((*before[:-1], roots), NOW, purpose="sslserver")
    ca_rotate.new_issuer(tmp_path / "east", new, NOW, days=30, use_rsa=False)
    switched, roots = leaf_and_roots()
    cas.openssl_verify((*added[:-1], roots), NOW, purpose="sslserver")
    ca_rotate.remove_root(tmp_path / "east", old.certificate, NOW)
    _, roots = leaf_and_roots()
    cas.openssl_verify((*switched[:-1], roots), NOW, purpose="sslserver")

    assert load_bundle(tmp_path / "east", NOW).roots == (new.certificate,)
    assert (tmp_path / "east" / "ca-key.pem").stat().st_mode & 0o777 == 0o600


def test_steps_out_of_order_are_refused(tmp_path):
    old, new = ca_create.make_root("old", NOW), ca_create.make_root("new", NOW)
    east = tmp_path / "east"
    ca_create.write_new(east, cas.cluster_files(old))
    before = {path.name: path.read_bytes() for path in east.iterdir()}

    with pytest.raises(BundleError, match="add it first"):
        ca_rotate.new_issuer(east, new, NOW, days=30, use_rsa=False)
    with pytest.raises(BundleError, match="switch the issuer first"):
        ca_rotate.remove_root(east, old.certificate, NOW)
    with pytest.raises(BundleError, match="already holds"):
        ca_rotate.add_root(east, old.certificate, NOW)
    with pytest.raises(BundleError, match="does not hold"):
        ca_rotate.remove_root(east, new.certificate, NOW)

    assert {path.name: path.read_bytes() for path in east.iterdir()} == before


def test_a_new_issuer_keeps_the_name_of_the_cluster(tmp_path):
    root = ca_create.make_root("test", NOW)
    ca_create.write_new(tmp_path / "east", cas.cluster_files(root, "east"))
    before = load_bundle(tmp_path / "east", NOW).certificate

    ca_rotate.new_issuer(tmp_path / "east", root, NOW, days=30, use_rsa=True)

    after = load_bundle(tmp_path / "east", NOW).certificate
    assert after.subject == before.subject
    assert after.subject.get_attributes_for_oid(x509.NameOID.LOCALITY_NAME)[0].value == "east"
    assert pem.spki(after) != pem.spki(before)


def test_certificates_of_another_tool_are_left_to_it(tmp_path):
    root = ca_create.make_root("test", NOW)
    files = cas.cluster_files(root)
    secret = {
        "tls.crt": files["cert-chain.pem"],
        "tls.key": files["ca-key.pem"],
        "ca.crt": files["root-cert.pem"],
    }
    ca_create.write_new(tmp_path / "east", secret)

    with pytest.raises(BundleError, match=r"holds tls\.crt, which another tool owns"):
        ca_rotate.new_issuer(tmp_path / "east", root, NOW, days=30, use_rsa=False)
