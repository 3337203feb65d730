"""Fixtures for all tests of derivation.

Each test makes instances of `World`, which only the garbage collector can free. With peerd's settings, it
never checks old objects, so thousands would stay in memory.
"""

import gc

import pytest


@pytest.fixture(autouse=True)
def _free_young_worlds():
    """Collect garbage only after each test, so that its objects never count as old. That saves CPU time."""
    gc.disable()
    yield
    gc.collect(1)
    gc.enable()


@pytest.fixture(scope="module", autouse=True)
def _free_old_worlds():
    """Free what outlived its test, with one full collection for each file."""
    yield
    gc.collect()
