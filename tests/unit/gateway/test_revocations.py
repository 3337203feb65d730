"""The serial numbers that gateways refuse. They come from the ConfigMap that ztunnels also read."""

import base64
import time

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding

from peerd import limits
from peerd.gateway.revocations import Revocations
from peerd.identity import ca_create
from peerd.identity.ca_bundle import bundle_of
from peerd.state.keyed_log import Table
from tests.support.builders import cas
from tests.support.reported import Reported
from tests.support.rigs.clusters import gone, put

ROOT = ca_create.make_root("test", time.time())


def config_map(text, namespace="istio-system"):
    return put(
        "ConfigMap",
        {"metadata": {"name": "istio-ca-crl", "namespace": namespace}, "data": {"ca-crl.pem": text}},
    )


def test_all_lists_count_until_the_config_map_is_gone():
    """Numbers have Envoy's form: lower case, with an even number of digits."""
    revocations = Revocations("istio-system")
    lists = cas.revocations(ROOT, 2000, 0xABC) + cas.revocations(ROOT) + cas.revocations(ROOT, 2000, 7)
    revocations.apply([config_map(lists.decode())])
    assert revocations.serials == ("07", "07d0", "0abc")
    revocations.apply([config_map("", "shop"), gone("ConfigMap", "shop", "istio-ca-crl")])
    assert revocations.serials == ("07", "07d0", "0abc")
    revocations.apply([gone("ConfigMap", "istio-system", "istio-ca-crl")])
    assert revocations.serials == ()


GOOD = cas.revocations(ROOT, 8).decode()


def of_version_6():
    der = x509.load_pem_x509_crl(GOOD.encode()).public_bytes(Encoding.DER)
    text = base64.b64encode(der.replace(b"\2\1\1", b"\2\1\5", 1)).decode()
    return f"-----BEGIN X509 CRL-----\n{text}\n-----END X509 CRL-----"


@pytest.mark.provokes("RevocationsDamaged")
@pytest.mark.parametrize(
    ("text", "reason", "readable"),
    [
        ("rubbish", "no block BEGIN X509 CRL", ()),
        (
            "-----BEGIN X509 CRL-----\nMII\n-----END X509 CRL-----",
            "revocation list 1 of 1 cannot be parsed",
            (),
        ),
        (GOOD + GOOD[:100], "a revocation list is cut short: found 2 BEGIN and 1 END lines", ("08",)),
        (GOOD[:100] + GOOD, "a revocation list is cut short: found 2 BEGIN and 1 END lines", ("08",)),
        (of_version_6(), "revocation list 1 of 1 cannot be parsed: 5 is not a valid CRL version", ()),
    ],
)
def test_of_a_damaged_text_the_readable_lists_and_the_last_good_text_count(tmp_path, text, reason, readable):
    """A typing error must never admit a revoked caller, even after a restart."""
    first, problems = Revocations("istio-system", table := Table(tmp_path / "revocations")), []
    first.apply([config_map(cas.revocations(ROOT, 7).decode())])
    table.close()
    table = Table(tmp_path / "revocations")
    after_restart = Revocations("istio-system", table, problems.append)
    assert after_restart.serials == (), "saved serials are not used yet: the ConfigMap may be deleted"
    for revocations in (first, after_restart, Revocations("istio-system", None, problems.append)):
        revocations.apply([config_map(text)])
    assert first.serials == after_restart.serials == ("07", *readable)
    assert revocations.serials == readable
    (problem,), (other,) = problems
    assert (problem.object, problem.field) == ("ConfigMap/istio-system/istio-ca-crl", "data[ca-crl.pem]")
    assert problem == Reported("RevocationsDamaged", reason)
    assert ("refuse no revoked certificate:" in other.message) is not bool(readable)
    after_restart.apply([config_map(GOOD)])
    assert (after_restart.serials, problems[-1]) == (("08",), ())
    table.close()


def test_above_the_limit_the_newest_revocations_count(monkeypatch):
    monkeypatch.setattr(limits, "GATEWAY_REVOKED", limits.GATEWAY_REVOKED._replace(value=2))
    revocations = Revocations("istio-system")
    revocations.apply([config_map(cas.revocations(ROOT, 3, 2, 1).decode())])
    assert revocations.serials == ("02", "03")


def ca(text=None):
    files = cas.cluster_files(ROOT, "east", time.time()) | ({} if text is None else {"ca-crl.pem": text})
    return bundle_of(files, "certs/east", time.time(), at_start=True)


def test_the_list_of_the_ca_counts_together_with_the_config_map():
    revocations = Revocations("istio-system")
    revocations.apply([config_map(GOOD)])
    revocations.set_ca(ca(text=cas.revocations(ROOT, 7).decode().encode("utf-16")))
    assert (revocations.serials, revocations.numbers) == (("07", "08"), {7, 8})
    revocations.set_ca(ca())
    assert revocations.serials == ("08",)


@pytest.mark.parametrize("damaged", [b"", GOOD[:100].encode()], ids=["empty", "cut short"])
def test_a_list_of_the_ca_that_is_damaged_at_the_start_revokes_what_it_did_before(tmp_path, damaged):
    Revocations("istio-system", table := Table(tmp_path / "revocations")).set_ca(ca(text=GOOD.encode()))
    table.close()
    table, problems = Table(tmp_path / "revocations"), []
    after_restart = Revocations("istio-system", table, problems.extend)
    after_restart.set_ca(ca(text=damaged))
    table.close()
    assert after_restart.serials == ("08",)
    assert [(each.object, each.field) for each in problems] == [("certs/east", "ca-crl.pem")]
