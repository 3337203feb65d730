"""A standalone mesh of the last release with a one-way link is upgraded. Then one cluster is unlinked."""

import os
import time

import pytest

from tests.real import sample, unlinked
from tests.real.calls import calling
from tests.real.clusters import at_once, offered, until
from tests.real.joined.later import ca_of, renew_ca
from tests.real.operators import LAST, LAST_IMAGE
from tests.real.pods import named
from tests.real.standalone import Installation


@pytest.fixture
def installation(tmp_path):
    """A mesh of the last release. Its links have no pins, and north's to west is one way."""
    if not (contexts := os.environ.get("PEERD_TEST_STANDALONE")) or not LAST_IMAGE:
        pytest.skip(f"needs STANDALONE=east,west,north and LAST_IMAGE, the image of commit {LAST}")
    clusters, old = list(map(offered, contexts.split(","))), tmp_path / "old"
    installed = Installation(clusters, tmp_path / "folder")
    old.mkdir()
    installed.operator.unpack(LAST, old)
    installed.begin_anew(LAST_IMAGE, old)
    installed.operator.run(f"PYTHONPATH='{old}' peerd multicluster unlink --from west --to north --yes")
    try:
        plans = zip(clusters, (0, 2, 0), ([], [sample.ONLY_WEST], []), strict=True)
        at_once(lambda plan: sample.install(*plan), list(plans))
        yield installed
    finally:
        at_once(sample.remove, clusters)


@pytest.mark.timeout(1200)
def test_only_the_unlinked_cluster_loses_calls(installation, tmp_path):
    east, west, north = mesh = installation.clusters
    run, host = installation.operator.run, sample.host(sample.ONLY_WEST)
    before, roots = unlinked.gateway_addresses(mesh), ca_of(west, tmp_path / "west").roots_pem
    with (
        unlinked.linked_again(run, mesh),
        calling(east, host, [west]) as linked,
        calling(north, host, [west]) as norths,
    ):
        with pytest.raises(AssertionError, match="refuse the calls of north"):
            installation.install(west)
        run("peerd multicluster link --from north --to west")
        at_once(installation.install, mesh)
        print(f"\nthe upgrade: east {linked.calls()}; north {norths.calls()}")
        after = unlinked.gateway_addresses(mesh)

        began, renewed = time.monotonic(), renew_ca(installation, east)
        until(lambda: unlinked.status_at_gateway(west, east, renewed, roots, host) == 200, "west follows")
        print(f"\nwest admitted the new CA {time.monotonic() - began:.0f} s after the Secret had changed")
        east.apply(named("v1", "ServiceAccount", "later", {}))
        with calling(east, host, [west], serviceAccountName="later"):
            pass  # this Pod's certificate is from the new CA
        lost_in_north = norths.lost()

        norths_ca = ca_of(north, tmp_path / "north")
        assert unlinked.status_at_gateway(west, north, norths_ca, roots, host) == 200
        deadline = unlinked.unlink(run, north, east, west)
        assert unlinked.status_at_gateway(west, north, norths_ca, roots, host) == 503
        unlinked.expect_refused(norths.calls(), deadline)
    print(f"\neast: {linked.calls()}")
    assert (linked.lost(), lost_in_north, after) == ([], [], before)
