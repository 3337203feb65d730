"""A lineage is created only once, even if two processes try. It is never replaced silently."""

import stat
import uuid

import pytest

from peerd.state import directory as lineage_module
from peerd.state.directory import lineage, replica
from peerd.state.journal import StateError


def test_the_lineage_is_created_once(tmp_path):
    first = lineage(tmp_path)
    assert lineage(tmp_path) == first == str(uuid.UUID(first))
    assert stat.S_IMODE((tmp_path / "lineage").stat().st_mode) == 0o600
    assert [entry.name for entry in tmp_path.iterdir()] == ["lineage"]


def test_two_creators_agree(tmp_path, monkeypatch):
    one, two = uuid.UUID(int=1), uuid.UUID(int=2)
    real = lineage_module._create

    def late(path, value):
        real(path, two)
        real(path, value)

    monkeypatch.setattr(lineage_module, "_create", late)
    assert lineage(tmp_path, lambda: one) == str(two)
    assert [entry.name for entry in tmp_path.iterdir()] == ["lineage"]


def test_a_damaged_lineage_stops_the_start(tmp_path):
    (tmp_path / "lineage").write_text("garbage\n")
    with pytest.raises(StateError, match=r"lineage: holds 'garbage', which is not a UUID; restore"):
        lineage(tmp_path)
    assert (tmp_path / "lineage").read_text() == "garbage\n"


def test_each_replica_has_its_own_uuid(tmp_path):
    """Replicas share the lineage. Without their own uuids, they would displace each other (decision D16)."""
    first = replica(tmp_path)
    assert replica(tmp_path) == first == str(uuid.UUID(first))
    assert first != lineage(tmp_path)
