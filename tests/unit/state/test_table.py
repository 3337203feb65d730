"""A saved map: flushed values survive a restart, and failed writes are repeated."""

import errno
import os
import tempfile
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from peerd.state import keyed_log
from peerd.state.journal import DISK, Journal, StateError
from peerd.state.keyed_log import Table


def reopened(path):
    table = Table(path)
    try:
        return table.load()
    finally:
        table.close()


def full(*_arguments):
    raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))


def test_the_file_format_is_unchanged(tmp_path):
    journal = Journal(tmp_path / "t")
    journal.append([b"\x92\xa1a\xc4\x011", b"\x92\xa1b\xc4\x012", b"\x92\xa1a\xc0"])
    journal.close()
    assert reopened(tmp_path / "t") == {"b": b"2"}
    table = Table(tmp_path / "t")
    table.put("c", b"3", replaces=False)
    table.flush()
    table.close()
    assert (tmp_path / "t").read_bytes().endswith(b"\x92\xa1c\xc4\x013")


def test_a_failed_flush_loses_nothing(tmp_path, monkeypatch):
    table = Table(tmp_path / "t")
    table.put("a", b"1", replaces=False)
    with monkeypatch.context() as patch:
        patch.setattr(os, "pwrite", full)
        with pytest.raises(StateError, match="No space left"):
            table.flush()
    assert table.dirty
    table.flush()
    table.close()
    assert reopened(tmp_path / "t") == {"a": b"1"}


def test_the_journal_is_compacted_as_it_grows(tmp_path, monkeypatch):
    monkeypatch.setattr(keyed_log, "_COMPACT_AT", 4096)
    table = Table(tmp_path / "t")
    table.put("kept", b"k" * 100, replaces=False)
    for number in range(1000):
        table.put("busy", b"%04d" % number * 10, replaces=number > 0)
        table.flush(sync=False)
        assert (tmp_path / "t").stat().st_size < 5000
    table.close()
    assert reopened(tmp_path / "t") == {"kept": b"k" * 100, "busy": b"0999" * 10}


@pytest.mark.parametrize("fails", ["open", "fsync"])
def test_a_compaction_that_fails_is_tried_again_later(tmp_path, monkeypatch, fails):
    monkeypatch.setattr(keyed_log, "_COMPACT_AT", 1024)
    attempts = []
    real = getattr(os, fails)

    def refuse(*arguments):
        if fails == "fsync" or str(arguments[0]).endswith(".new"):
            attempts.append(arguments)
            full()
        return real(*arguments)

    table = Table(tmp_path / "t")
    table.put("first", b"", replaces=False)
    table.flush()
    table.delete("first")
    with monkeypatch.context() as patch:
        patch.setattr(os, fails, refuse)
        for number in range(200):
            table.put("busy", b"%04d" % number * 10, replaces=number > 0)
            table.flush(sync=False)
    assert 1 < len(attempts) < 10
    table.close()
    assert reopened(tmp_path / "t") == {"busy": b"0199" * 10}
    assert [each.name for each in tmp_path.iterdir()] == ["t"], "the temporary file is removed"


def test_after_a_compaction_the_directory_is_on_disk_before_anybody_relies_on_it(tmp_path, monkeypatch):
    monkeypatch.setattr(keyed_log, "_COMPACT_AT", 256)
    table = Table(tmp_path / "t")
    for number in range(5):
        table.put("busy", b"x" * 20, replaces=number > 0)
        table.flush()
    table.put("busy", b"y" * 20, replaces=True)
    asked = []
    with monkeypatch.context() as patch:
        patch.setattr(DISK, "sync_names", full)
        for _ in range(2):
            with pytest.raises(StateError, match="No space left"):
                table.flush()
        assert not table.dirty
        patch.setattr(DISK, "sync_names", asked.append)
        table.flush()
        table.flush()
    assert asked == [tmp_path]
    table.close()
    assert reopened(tmp_path / "t") == {"busy": b"y" * 20}


def test_a_new_file_is_found_again_after_a_crash_of_the_machine(tmp_path, monkeypatch):
    asked = []
    monkeypatch.setattr(DISK, "sync_names", asked.append)
    table = Table(tmp_path / "t")
    table.flush()
    assert asked == []
    for number in range(2):
        table.put("a", b"1", replaces=number > 0)
        table.flush()
    assert asked == [tmp_path]
    table.close()


NAMES = st.sampled_from(["a", "b", "c", "ü"])
CHANGES = st.lists(st.tuples(NAMES, st.one_of(st.none(), st.binary(max_size=40))), max_size=12)


@given(CHANGES, st.integers(min_value=0))
@settings(max_examples=150)
def test_a_crash_at_any_byte_leaves_a_state_that_was_once_whole(changes, cut):
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder) / "t"
        table = Table(path)
        present = {}
        states = [(0, {})]
        for name, value in changes:
            if value is not None:
                table.put(name, value, replaces=name in present)
                present[name] = value
            elif present.pop(name, None) is not None:
                table.delete(name)
            table.flush(sync=False)
            states.append((path.stat().st_size, dict(present)))
        table.close()
        whole = path.read_bytes()
        kept = cut % (len(whole) + 1)
        path.write_bytes(whole[:kept])
        survivor = Table(path)
        assert survivor.load() == [state for size, state in states if size <= kept][-1]
        survivor.put("after", b"crash", replaces=False)
        survivor.flush()
        survivor.close()
        again = Table(path)
        assert again.load()["after"] == b"crash"
        again.close()
