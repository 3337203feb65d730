"""Fixtures: the initial logging setup of each command, and the settings that `peerd serve` requires."""

import pytest


@pytest.fixture(autouse=True)
def _log_restored(log_restored):
    pass


@pytest.fixture
def base(tmp_path):
    """The required settings."""
    return {"source": f"dir:{tmp_path}", "state_dir": "state"}
