"""Fixtures for all tests of derivation.

A World is a large reference cycle. Once it is in the oldest generation, only a full collection frees it, and
with peerd's settings none runs.
"""

import gc

import pytest


@pytest.fixture(autouse=True)
def _free_young_worlds():
    """Collect only after a test, when its Worlds are garbage. That is far cheaper than a full collection."""
    gc.disable()
    yield
    gc.collect(1)
    gc.enable()


@pytest.fixture(scope="module", autouse=True)
def _free_old_worlds():
    yield
    gc.collect()
