"""peerd's own root is created once, and its files are private. Two processes get the same root."""

import stat
import threading

import pytest

from peerd.identity.ca_bundle import BundleError, load_bundle
from peerd.identity.ca_create import ensure_self_signed
from tests.support.builders.cas import NOW


def test_the_root_is_created_once_and_kept(tmp_path):
    first = load_bundle(ensure_self_signed(tmp_path / "ca", "test", NOW), NOW)
    again = load_bundle(ensure_self_signed(tmp_path / "ca", "test", NOW + 86_400 * 365), NOW)

    assert first.certificate == again.certificate
    assert not first.intermediates


def test_only_the_owner_can_read_it(tmp_path):
    directory = ensure_self_signed(tmp_path / "ca", "test", NOW)

    assert stat.S_IMODE(directory.stat().st_mode) == 0o700
    assert {stat.S_IMODE(path.stat().st_mode) for path in directory.iterdir()} == {0o600}
    assert [path.name for path in tmp_path.iterdir()] == ["ca"]


def test_many_creators_at_once_get_one_root(tmp_path):
    start = threading.Barrier(8)
    roots = []
    faults = []

    def create():
        start.wait()
        try:
            roots.append(load_bundle(ensure_self_signed(tmp_path / "ca", "test", NOW), NOW).roots_pem)
        except BaseException as error:  # noqa: BLE001 (the test below shows it)
            faults.append(error)

    threads = [threading.Thread(target=create) for _ in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()

    assert faults == []
    assert len(roots) == 8
    assert len(set(roots)) == 1
    assert [path.name for path in tmp_path.iterdir()] == ["ca"]


def test_a_given_ca_is_left_alone(tmp_path):
    (tmp_path / "ca").mkdir()
    (tmp_path / "ca" / "tls.crt").write_bytes(b"x")

    ensure_self_signed(tmp_path / "ca", "test", NOW)

    assert [path.name for path in (tmp_path / "ca").iterdir()] == ["tls.crt"]
    with pytest.raises(BundleError, match=r"tls\.key, ca\.crt missing"):
        load_bundle(tmp_path / "ca", NOW)


def test_an_unusable_directory_is_reported(tmp_path):
    (tmp_path / "full").mkdir()
    (tmp_path / "full" / "notes.txt").write_text("mine")
    (tmp_path / "file").write_text("mine")

    with pytest.raises(BundleError, match=r"full: a self-signed CA cannot be put there"):
        ensure_self_signed(tmp_path / "full", "test", NOW)
    with pytest.raises(BundleError, match=r"ca: a self-signed CA cannot be kept there"):
        ensure_self_signed(tmp_path / "file" / "ca", "test", NOW)
    assert sorted(path.name for path in tmp_path.iterdir()) == ["file", "full"]
