"""Envoy's files are complete and private. Each trust domain is verified only with that domain's roots."""

import json
import stat

import pytest

from peerd.gateway.envoy_secrets import merged, read_secret, trust_secret, write, write_secrets
from peerd.gateway.envoy_tls import IDENTITY_FILE, ROOTS_FILE
from peerd.identity.certificate_client import CertificateError
from peerd.model.gateway_config import TRUST_FILE
from tests.support.rigs.envoys import identity_of, make_ca, settings


def content(path):
    return json.loads(path.read_text())["resources"][0]


def trusted_roots(directory):
    validator = content(directory / TRUST_FILE)["validation_context"]["custom_validator_config"]
    domains = validator["typed_config"]["trust_domains"]
    return {each["name"]: each["trust_bundle"]["inline_string"] for each in domains}


def test_a_file_is_replaced_by_rename_and_readable_by_its_owner_alone(tmp_path):
    assert write(tmp_path, "sds/a.yaml", "one")
    path = tmp_path / "sds" / "a.yaml"
    first = path.stat()
    assert stat.S_IMODE(first.st_mode) == 0o600
    assert not write(tmp_path, "sds/a.yaml", "one")
    assert path.stat().st_ino == first.st_ino
    assert write(tmp_path, "sds/a.yaml", "two")
    assert path.stat().st_ino != first.st_ino
    assert [each.name for each in path.parent.iterdir()] == ["a.yaml"]


def test_a_temporary_file_left_by_a_crash_does_no_harm(tmp_path):
    (tmp_path / ".a.yaml.new").write_text("half")
    assert write(tmp_path, "a.yaml", "whole")
    assert (tmp_path / "a.yaml").read_text() == "whole"


def test_certificate_and_key_are_one_file(tmp_path):
    given = settings(tmp_path)
    identity = identity_of(make_ca(tmp_path), given)
    assert write_secrets(given, identity)
    assert not write_secrets(given, identity)
    assert read_secret(given) == (identity.chain, identity.key, merged(identity.roots))
    secret = content(tmp_path / IDENTITY_FILE)
    assert secret["tls_certificate"]["private_key"]["inline_string"] == identity.key
    assert not [
        path
        for path in tmp_path.rglob("*")
        if path.is_file() and path.name != "identity.yaml" and identity.key in path.read_text()
    ]


def test_each_trust_domain_is_admitted_under_its_own_roots_alone(tmp_path):
    other = tmp_path / "other"
    other.mkdir()
    theirs = make_ca(other).roots_pem.decode()
    given = settings(tmp_path, other_roots=(("other.example", str(other / "root-cert.pem")),))
    identity = identity_of(make_ca(tmp_path), given)
    write_secrets(given, identity)
    bundles = trusted_roots(tmp_path)
    assert set(bundles) == {"cluster.local", "other.example"}
    assert bundles["other.example"] == theirs
    assert theirs not in bundles["cluster.local"]
    assert theirs not in (tmp_path / ROOTS_FILE).read_text()


def test_roots_may_come_as_text_and_a_file_counts_first(tmp_path):
    """peerd passes roots as text to the gateways that it runs."""
    one, two = tmp_path / "one", tmp_path / "two"
    roots = {}
    for name in (one, two):
        name.mkdir()
        roots[name] = make_ca(name).roots_pem.decode()
    given = settings(
        tmp_path,
        other_roots=tuple((name, str(two / "root-cert.pem")) for name in ("b.example", "cluster.local")),
        other_pem=(("a.example", roots[one]), ("b.example", roots[one]), ("cluster.local", roots[one])),
    )
    identity = identity_of(make_ca(tmp_path), given)
    write_secrets(given, identity)
    bundles = trusted_roots(tmp_path)
    assert (bundles["a.example"], bundles["b.example"]) == (roots[one], roots[two])
    assert not [each for each in roots.values() if each in bundles["cluster.local"]], "own roots only"
    with pytest.raises(
        CertificateError, match=r"roots of trust domain a\.example cannot be read: .*give PEM roots"
    ):
        write_secrets(settings(tmp_path, other_pem=(("a.example", "-----BEGIN x"),)), identity)


def test_roots_of_ca_and_file_are_joined(tmp_path):
    given = settings(tmp_path)
    identity = identity_of(make_ca(tmp_path), given)
    new = make_ca(tmp_path).roots_pem.decode()
    write_secrets(given, identity)
    own = content(tmp_path / ROOTS_FILE)["validation_context"]["trusted_ca"]["inline_string"]
    assert own == merged(identity.roots, new)
    assert own.count("BEGIN") == 2


def test_roots_that_cannot_be_read_are_named(tmp_path):
    given = settings(tmp_path)
    identity = identity_of(make_ca(tmp_path), given)
    (tmp_path / "root-cert.pem").write_text("rubbish")
    with pytest.raises(CertificateError, match=r"root-cert\.pem cannot be read"):
        write_secrets(given, identity)
    assert not (tmp_path / IDENTITY_FILE).exists()


@pytest.mark.parametrize("text", ["", "{}", "[]", '{"resources": []}', "\x00"])
def test_broken_files_of_an_earlier_run_are_ignored(tmp_path, text):
    given = settings(tmp_path)
    write(tmp_path, IDENTITY_FILE, text)
    assert read_secret(given) is None


def test_different_roots_stay_apart_also_without_a_key_usage():
    roots = {"a": "x", "b": "y"}
    assert trust_secret(roots, has_key_usage=False) == trust_secret(roots)


def test_trust_domains_are_written_in_a_fixed_order():
    assert trust_secret({"a": "x", "b": "y"}) == trust_secret({"b": "y", "a": "x"})
