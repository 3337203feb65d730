"""A crash loses only a half-written record of the journal. Other damage prevents peerd from starting."""

import errno
import os
import stat

import pytest

from peerd.state.journal import Journal, Rewrite, StateError


def records(path):
    journal = Journal(path)
    try:
        return journal.take(), journal.torn
    finally:
        journal.close()


def written(path, *items):
    journal = Journal(path)
    journal.append(items)
    journal.close()
    return path.read_bytes()


def rewritten(journal, *items):
    draft = Rewrite(journal)
    draft.add(items)
    draft.sync()
    draft.finish()


def full(*_):
    raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))


def test_records_come_back_in_order_and_whole(tmp_path):
    path = tmp_path / "j"
    written(path, b"", b"one", bytes(range(256)) * 1000)
    written(path, b"\0\0\0")
    assert records(path) == ([b"", b"one", bytes(range(256)) * 1000, b"\0\0\0"], 0)


def test_the_file_is_for_its_owner_only(tmp_path):
    path = tmp_path / "j"
    written(path, b"x")
    assert stat.S_IMODE(path.stat().st_mode) == 0o600
    journal = Journal(path)
    rewritten(journal, b"y")
    journal.close()
    assert stat.S_IMODE(path.stat().st_mode) == 0o600


def test_a_truncated_end_loses_only_the_last_record(tmp_path):
    path = tmp_path / "j"
    two = len(written(path, b"first", b"second"))
    whole = written(path, b"third")
    for cut in range(two, len(whole)):
        path.write_bytes(whole[:cut])
        assert records(path) == ([b"first", b"second"], cut - two)
        written(path, b"after")
        assert records(path) == ([b"first", b"second", b"after"], 0)


@pytest.mark.parametrize("cut", range(1, 17))
def test_a_first_line_that_was_not_written_whole_is_a_new_journal(tmp_path, cut):
    path = tmp_path / "j"
    path.write_bytes(written(path, b"x")[:cut])
    assert records(path)[0] == []
    written(path, b"again")
    assert records(path) == ([b"again"], 0)


def test_a_zeroed_end_loses_only_incomplete_records(tmp_path):
    path = tmp_path / "j"
    ends = [len(written(path, name)) for name in (b"first", b"second", b"third")]
    whole = path.read_bytes()
    for cut in range(len(whole)):
        path.write_bytes(whole[:cut].ljust(len(whole), b"\0"))
        intact, torn = records(path)
        assert intact == [b"first", b"second", b"third"][: sum(end <= cut for end in ends)]
        assert torn == len(whole) - max((end for end in ends if end <= cut), default=16 if cut >= 16 else 0)


def test_a_last_record_with_a_wrong_checksum_is_a_torn_tail(tmp_path):
    path = tmp_path / "j"
    whole = written(path, b"kept", b"damaged")
    path.write_bytes(whole[:-1] + b"\0")
    assert records(path)[0] == [b"kept"]


def test_every_flipped_byte_before_the_last_record_is_refused_or_harmless(tmp_path):
    path = tmp_path / "j"
    head = len(written(path, b"first"))
    whole = written(path, b"second", b"third")
    for position in range(16, head):
        damaged = bytearray(whole)
        damaged[position] ^= 0xFF
        path.write_bytes(damaged)
        with pytest.raises(StateError, match=r"corrupt at byte 16 .* move it away"):
            Journal(path)


def test_another_file_is_not_taken_for_a_journal(tmp_path):
    path = tmp_path / "j"
    path.write_bytes(b"#!/bin/sh\necho hello\n")
    with pytest.raises(StateError, match="not a journal"):
        Journal(path)
    assert path.read_bytes() == b"#!/bin/sh\necho hello\n"


def test_a_full_disk_loses_only_records_that_did_not_fit(tmp_path, monkeypatch):
    path = tmp_path / "j"
    journal = Journal(path)
    journal.append([b"kept"])
    real = os.pwrite

    def write_a_part(descriptor, data, offset):
        real(descriptor, bytes(data)[:10], offset)
        full()

    monkeypatch.setattr(os, "pwrite", write_a_part)
    with pytest.raises(StateError, match="No space left on device; free some space"):
        journal.append([b"lost"])
    monkeypatch.setattr(os, "pwrite", real)
    journal.append([b"later"])
    journal.close()
    assert records(path) == ([b"kept", b"later"], 0)


def test_unflushed_entries_are_lost_in_a_restart(tmp_path, monkeypatch):
    path = tmp_path / "j"
    journal = Journal(path)
    journal.append([b"kept"])

    monkeypatch.setattr(os, "fsync", full)
    monkeypatch.setattr(os, "fdatasync", full)
    with pytest.raises(StateError, match="No space left on device"):
        journal.append([b"lost"])
    journal.close()
    assert records(path) == ([b"kept"], 0)


def test_a_rewrite_that_fails_leaves_the_old_content(tmp_path, monkeypatch):
    path = tmp_path / "j"
    journal = Journal(path)
    journal.append([b"old"])

    monkeypatch.setattr(os, "fsync", full)
    with pytest.raises(StateError):
        rewritten(journal, b"new")
    monkeypatch.undo()
    journal.append([b"more"])
    journal.close()
    assert records(path) == ([b"old", b"more"], 0)
    assert [entry.name for entry in tmp_path.iterdir()] == ["j"]
