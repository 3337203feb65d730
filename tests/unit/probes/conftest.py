import pytest


@pytest.fixture
def rig():
    """`with_rig` puts the real one in its place."""
