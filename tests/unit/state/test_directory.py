"""The state directory is private. If it cannot be used, one sentence says why."""

import stat
from pathlib import Path

import pytest

from peerd.state.directory import prepare
from peerd.state.journal import StateError


def test_the_directory_is_private_and_created_with_its_parents(tmp_path):
    path = tmp_path / "a" / "b"
    prepare(path)
    assert stat.S_IMODE(path.stat().st_mode) == 0o700
    assert list(path.iterdir()) == []


def test_a_file_in_its_place_is_refused(tmp_path):
    path = tmp_path / "state"
    path.write_text("")
    with pytest.raises(StateError, match=r"state: cannot be used as state directory: .*; name a writable"):
        prepare(path)


def test_a_directory_that_cannot_be_created_is_refused():
    with pytest.raises(StateError, match=r"/proc/peerd: cannot be used as state directory"):
        prepare(Path("/proc/peerd"))
