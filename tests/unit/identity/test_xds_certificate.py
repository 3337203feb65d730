"""The certificate of the ztunnels' port comes from files when an external CA signs."""

import pytest

from peerd.identity.own_certificate import server_certificate
from peerd.identity.xds_certificate import XdsCertificate
from peerd.model.config import ServeConfig
from peerd.model.forms import ConfigError
from tests.support.builders import cas

BUNDLE = cas.bundle_of(cas.cluster_files(cas.ca("root")))
HOST = "istiod.istio-system.svc"


def write(directory, host=HOST):
    issued = server_certificate(BUNDLE, (host,), cas.NOW)
    (directory / "tls.crt").write_bytes(issued.certificate_chain)
    (directory / "tls.key").write_bytes(issued.private_key)
    return issued


def mounted(directory, hours=0, **settings):
    config = ServeConfig("kube", "state", ca_addr="ca:443", xds_cert_dir=str(directory), **settings)
    clock = cas.Turned()
    clock.time = lambda: cas.NOW + hours * 3600
    return XdsCertificate(config, clock)


def problems(certificate, roots=BUNDLE.roots):
    return [f"{each.severity.value}: {each.message}" for each in certificate.problems(roots)]


@pytest.mark.provokes("XdsCertificateAtRisk")
async def test_renewed_files_are_used_and_broken_ones_are_not(tmp_path):
    write(tmp_path)
    certificate = mounted(tmp_path)
    first = certificate.current()
    await certificate.look()
    assert certificate.current() is first

    renewed = write(tmp_path)
    (tmp_path / "tls.key").write_bytes(first.private_key)
    await certificate.look()
    assert certificate.current() is first
    assert "the last good one stays: tls.crt" in problems(certificate)[0]

    (tmp_path / "tls.key").write_bytes(renewed.private_key)
    await certificate.look()
    assert certificate.current().certificate_chain == renewed.certificate_chain
    assert problems(certificate) == []


@pytest.mark.parametrize("name", ["tls.crt", "tls.key"])
@pytest.mark.parametrize("content", [None, b"", b"\xff\x00", b"-----BEGIN CERTIFICATE-----\nAA"])
def test_a_file_that_cannot_be_used_stops_the_start(tmp_path, name, content):
    write(tmp_path)
    (tmp_path / name).unlink() if content is None else (tmp_path / name).write_bytes(content)
    with pytest.raises(ConfigError, match=f"--xds-cert-dir .*: {name}: .*a certificate for {HOST}"):
        mounted(tmp_path)


@pytest.mark.parametrize("host", [HOST, HOST.upper(), "*.istio-system.svc"])
def test_a_fitting_certificate_has_no_problem(tmp_path, host):
    write(tmp_path, host)
    assert problems(mounted(tmp_path)) == []


@pytest.mark.parametrize(
    ("given", "severity", "words"),
    [
        ({"revision": "b"}, "error", "is not for istiod-b.istio-system.svc"),
        ({"hours": 22}, "warning", "ends at"),
        ({"hours": 25}, "error", "is valid only from"),
    ],
)
def test_what_ztunnels_would_refuse_is_reported(tmp_path, given, severity, words):
    write(tmp_path)
    (problem,) = problems(mounted(tmp_path, **given))
    assert problem.startswith(severity)
    assert words in problem


@pytest.mark.provokes("XdsCertificateRefused")
def test_it_is_reported_when_its_root_has_left_the_mesh(tmp_path):
    write(tmp_path)
    (problem,) = problems(mounted(tmp_path), (cas.ca("new root").certificate,))
    assert "is not under a root of the mesh" in problem
