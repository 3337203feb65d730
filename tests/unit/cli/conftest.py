"""Fixtures that restore the logging setup after each test, and give the settings that `peerd serve` needs."""

import pytest


@pytest.fixture(autouse=True)
def _log_restored(log_restored):
    pass


@pytest.fixture
def base(tmp_path):
    return {"source": f"dir:{tmp_path}", "state_dir": "state"}
