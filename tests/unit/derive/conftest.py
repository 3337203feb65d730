"""Fixtures for all tests of derivation."""

import gc

import pytest


@pytest.fixture(scope="module", autouse=True)
def _free_worlds():
    """Only a full collection frees a World. With peerd's settings none runs, so thousands would pile up."""
    yield
    gc.collect()
