"""A mesh with a one-way link is upgraded. Then a CA changes, and a cluster is unlinked."""

import pytest

from peerd.transport.tls import public_key_sha256
from tests.real import unlinked
from tests.real.clusters import SYSTEM, at_once, until
from tests.real.joined.later import ca_of, renew_ca
from tests.real.joined.streams import Stream, contexts, streaming
from tests.real.joined.team import REMOTE, SERVERS
from tests.real.operators import LAST, LAST_IMAGE, NEW_IMAGE, ROLES
from tests.real.with_istiod import shop

ALL, OF_EAST = f"--contexts {','.join(ROLES)}", "of-east"


@pytest.mark.timeout(1200)
@pytest.mark.skipif(not LAST_IMAGE, reason=f"needs LAST_IMAGE, the image of commit {LAST}")
def test_only_the_unlinked_cluster_loses_calls(apart, tmp_path):
    """North links to west one way. East and west link to each other, and so do east and north."""
    team, old = apart, tmp_path / "old"
    east, west, north = team.clusters
    old.mkdir()
    team.operator.unpack(LAST, old)
    team.run(f"peerd join {ALL} --image {LAST_IMAGE} --set-istiod-flags --values small.yaml <<< y", old)
    team.run("peerd multicluster unlink --from west --to north --yes", old)
    before = unlinked.gateway_addresses(team.clusters)

    def to(cluster, service, called):
        return {f"{cluster} to {called}": Stream(cluster, [shop.ordinary(service)], contexts(called))}

    def status():
        cas = ca_of(north, tmp_path / "north"), ca_of(west, tmp_path / "west").roots_pem
        return lambda: unlinked.status_at_gateway(west, north, *cas, shop.ordinary(REMOTE))

    with (
        unlinked.linked_again(team.run, team.clusters),
        east.applied(shop.service(OF_EAST, shop.EVERYWHERE, SERVERS)),
        west.applied(shop.service(OF_EAST, shop.EVERYWHERE)),
        north.applied(shop.service(OF_EAST, shop.EVERYWHERE)),
        streaming(to(east, REMOTE, west) | to(west, OF_EAST, east)) as linked,
        streaming(to(north, REMOTE, west) | to(north, OF_EAST, east)) as norths,
    ):
        assert "UpgradeRefusesCluster" in team.run(f"peerd check {ALL} -o json || true")
        with linked.step("the upgrade"), norths.step("the upgrade, in north"):
            assert "Keep the one-way link from north" in team.run(
                f"peerd join {ALL} --image {NEW_IMAGE} --yes"
            )
            at_once(lambda cluster: cluster.settle_on(NEW_IMAGE), team.clusters)
        after = unlinked.gateway_addresses(team.clusters)
        print(f"\nthe gateways' Services are the same: {after == before}")
        with linked.step("west gets a new CA, and its workloads get new certificates"):
            key = public_key_sha256(renew_ca(team, west).certificate)
            until(lambda: key in str(east.get("configmap", "peerd-issuers", SYSTEM)), "east follows")
            west.roll_out(west.ztunnel())
        at_gateway = status()
        assert at_gateway() == 200
        with linked.step("north is unlinked"):
            deadline = unlinked.unlink(team.run, north, east, west)
            assert at_gateway() == 503
        for calls in norths.calls().values():
            unlinked.expect_refused(calls, deadline)
    assert after == before
