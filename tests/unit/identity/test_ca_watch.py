"""New CA files are used once they are complete and have stopped changing. Until then, they have no effect."""

import asyncio
import os

import pytest

from peerd.identity import ca_create, ca_rotate, pem
from peerd.identity.ca_bundle import BundleError
from peerd.identity.ca_watch import CaDirectory, expiry_warnings, root_expiry
from tests.support.builders import cas
from tests.support.builders.cas import DAY, NOW, Turned


@pytest.fixture
def root():
    return ca_create.make_root("test", NOW)


@pytest.fixture
def east(tmp_path, root):
    ca_create.write_new(tmp_path / "east", cas.cluster_files(root))
    return tmp_path / "east"


def test_unchanged_files_have_no_effect(east):
    directory = CaDirectory(east, Turned())
    before = directory.bundle

    assert [directory.look() for _ in range(3)] == [False] * 3
    os.utime(east / "ca-key.pem", (NOW, NOW))
    assert [directory.look() for _ in range(3)] == [False] * 3
    assert directory.bundle == before


def test_a_new_issuer_is_used_once_its_files_stop_changing(east, root):
    directory = CaDirectory(east, Turned())
    before = directory.bundle.certificate

    ca_rotate.new_issuer(east, root, NOW, days=30, use_rsa=False)

    assert [directory.look(), directory.look()] == [False, True]
    assert directory.bundle.certificate != before
    assert directory.problem == ""


@pytest.mark.parametrize("name", ["ca-cert.pem", "ca-key.pem", "root-cert.pem", "cert-chain.pem"])
@pytest.mark.parametrize("share", [0.1, 0.5, 0.9])
def test_a_half_written_file_changes_nothing(east, name, share):
    directory = CaDirectory(east, Turned())
    before = directory.bundle
    whole = (east / name).read_bytes()

    (east / name).write_bytes(whole[: int(len(whole) * share)])
    assert [directory.look() for _ in range(4)] == [False] * 4
    assert directory.bundle is before
    assert name in directory.problem

    (east / name).write_bytes(whole)
    assert [directory.look() for _ in range(2)] == [False] * 2
    assert directory.bundle == before
    assert directory.problem == ""


def test_a_directory_that_keeps_changing_is_not_read(east, root):
    directory = CaDirectory(east, Turned())
    before = directory.bundle

    for _ in range(3):
        ca_rotate.new_issuer(east, root, NOW, days=30, use_rsa=False)
        assert not directory.look()

    assert directory.bundle is before
    assert directory.look()


def test_a_secret_volume_is_followed_through_its_links(tmp_path, root):
    """Kubernetes switches a symlink to a new directory. Names and times may be equal, but inodes differ."""
    for generation in ("one", "two"):
        ca_create.write_new(tmp_path / generation, cas.cluster_files(root))
        for path in (tmp_path / generation).iterdir():
            os.utime(path, (NOW, NOW))
    (tmp_path / "..data").symlink_to("one")
    (tmp_path / "mount").mkdir()
    for name in ("ca-cert.pem", "ca-key.pem", "root-cert.pem", "cert-chain.pem"):
        (tmp_path / "mount" / name).symlink_to(f"../..data/{name}")
    directory = CaDirectory(tmp_path / "mount", Turned())

    (tmp_path / "..new").symlink_to("two")
    (tmp_path / "..new").rename(tmp_path / "..data")

    assert [directory.look(), directory.look()] == [False, True]
    assert directory.bundle.intermediates_pem == (tmp_path / "two" / "cert-chain.pem").read_bytes()


def test_the_start_requires_a_valid_ca(tmp_path):
    with pytest.raises(BundleError, match="holds no CA"):
        CaDirectory(tmp_path, Turned())


def test_a_damaged_revocation_list_does_not_prevent_the_start(east, root):
    (east / "ca-crl.pem").write_bytes(b"not a list")
    directory = CaDirectory(east, Turned())
    assert directory.bundle.crl == b""
    for _ in range(2):
        assert not directory.look()
        assert "ca-crl.pem: is not a PEM certificate revocation list" in directory.problem
    (east / "ca-crl.pem").write_bytes(revocations := cas.revocations(root, 7))
    assert [directory.look() for _ in range(2)] == [False, True]
    assert directory.bundle.crl == revocations
    assert directory.problem == ""


async def test_watching_reports_changes_and_each_problem_once(east, root):
    directory = CaDirectory(east, Turned())
    messages = []
    changed, faulty = asyncio.Event(), asyncio.Event()

    def note(problem):
        messages.append(problem)
        faulty.set()

    whole = (east / "root-cert.pem").read_bytes()
    (east / "root-cert.pem").write_bytes(whole[:99])
    task = asyncio.create_task(directory.watch(lambda _: changed.set(), note, interval=0.001))
    await faulty.wait()
    new = ca_create.make_root("new", NOW)
    (east / "root-cert.pem").write_bytes(whole + pem.write_certificates(new.certificate))
    await changed.wait()
    task.cancel()

    assert len(messages) == 1
    assert "the last good CA continues to sign" in messages[0]
    assert directory.bundle.roots[1] == new.certificate


def test_expiry_is_warned_in_time():
    """The warning starts 30 days before expiry, or in the last fifth of the lifetime if that is later."""
    root = ca_create.make_root("test", NOW, days=400)
    long, short = (
        cas.bundle_of(cas.cluster_files(root, days=200)),
        cas.bundle_of(cas.cluster_files(root, days=8)),
    )

    assert expiry_warnings(long, NOW + 169 * DAY) == ()
    (warning,) = expiry_warnings(long, NOW + 171 * DAY)
    assert "signing certificate" in warning
    assert "expires in 29.0 days" in warning
    assert "peerd certs rotate" in warning
    assert expiry_warnings(short, NOW + 5 * DAY) == ()
    assert "expires in 1.5 days" in expiry_warnings(short, NOW + 6.5 * DAY)[0]
    assert "the root" in expiry_warnings(long, NOW + 380 * DAY)[1]
    assert "has expired" in expiry_warnings(long, NOW + 201 * DAY)[0]
    assert root_expiry(long) == NOW + 400 * DAY
