"""A standalone mesh of the last release with a one-way link is upgraded. Then one cluster is unlinked."""

import time

import pytest

from tests.real import sample, unlinked
from tests.real.calls import calling
from tests.real.clusters import at_once, until
from tests.real.joined.later import ca_of, renew_ca
from tests.real.operators import LAST, LAST_IMAGE
from tests.real.pods import named


@pytest.mark.timeout(1200)
@pytest.mark.skipif(not LAST_IMAGE, reason=f"needs LAST_IMAGE, the image of commit {LAST}")
def test_only_the_unlinked_cluster_loses_calls(mesh, installation, tmp_path):
    """North links to west one way. East's link is not pinned in west, as if it were written by hand."""
    if installation is None:
        pytest.skip("needs clusters that the tests have installed: STANDALONE=east,west,north")
    east, west, north = mesh
    run, old, host = installation.operator.run, tmp_path / "old", sample.host(sample.ONLY_WEST)
    old.mkdir()
    installation.operator.unpack(LAST, old)
    at_once(lambda cluster: installation.install(cluster, LAST_IMAGE, old), mesh)
    run(f"PYTHONPATH='{old}' peerd multicluster unlink --from west --to north --yes")
    link = west.link_to(east)["metadata"]
    unpin = "annotate", "gateways.gateway.networking.k8s.io", link["name"], "peering.peerd.io/issuer-sha256-"
    west.kubectl(*unpin, namespace=link["namespace"])
    before, roots = unlinked.entrances(mesh), ca_of(west, tmp_path / "west").roots_pem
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
        assert unlinked.entrances(mesh) == before

        began, renewed = time.monotonic(), renew_ca(installation, east)
        until(lambda: unlinked.status_at_gateway(west, east, renewed, roots, host) == 200, "west follows")
        print(f"\nwest admitted the new CA {time.monotonic() - began:.0f} s after the Secret had changed")
        east.apply(named("v1", "ServiceAccount", "later", {}))
        with calling(east, host, [west], serviceAccountName="later"):
            pass  # this Pod's certificate is from the new CA
        assert not norths.lost()

        norths_ca = ca_of(north, tmp_path / "north")
        assert unlinked.status_at_gateway(west, north, norths_ca, roots, host) == 200
        deadline = unlinked.unlink(run, north, east, west)
        assert unlinked.status_at_gateway(west, north, norths_ca, roots, host) == 503
        unlinked.expect_refused(norths.calls(), deadline)
    print(f"\neast: {linked.calls()}")
    assert not linked.lost()
