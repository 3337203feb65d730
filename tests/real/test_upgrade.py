"""A standalone mesh goes back to the last release, and is upgraded from it."""

import time

import pytest

from tests.real import sample
from tests.real.calls import calling
from tests.real.clusters import at_once, until
from tests.real.operators import LAST, LAST_IMAGE


@pytest.mark.skipif(not LAST_IMAGE, reason=f"needs LAST_IMAGE, the image of commit {LAST}")
def test_back_to_the_last_release_and_up_again(mesh, installation, tmp_path):
    """North keeps this release, so the two also meet as peers. East must still learn what changes there."""
    if installation is None:
        pytest.skip("needs clusters that the tests have installed: STANDALONE=east,west,north")
    east, west, north = mesh
    installation.operator.unpack(LAST, tmp_path)
    with calling(east, sample.SHARED, [west, north]) as caller:

        def expect(*clusters):
            def latest():
                return caller.calls(time.monotonic() - 5).answering()

            until(lambda: latest() == {each.context for each in clusters}, f"only {clusters} answer")

        def share(cluster, scope):
            cluster.kubectl(
                "label", "--overwrite", "service", sample.SHARED, f"solo.io/service-scope={scope}"
            )

        try:
            at_once(lambda cluster: installation.install(cluster, LAST_IMAGE, tmp_path), [east, west])
            expect(west, north)
            share(north, "cluster")
            expect(west)
        finally:
            at_once(installation.install, [east, west])
            share(north, "global")
        expect(west, north)

    print(f"\n{caller.calls()}")
    assert not caller.lost()
