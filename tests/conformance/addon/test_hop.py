"""A real istiod leads each kind of caller to the local hop, by both names, and back to the peers."""

from collections import Counter

import pytest

from tests.support.builders.drafts import BY_RULE, EAST, NORTH, WEST, Draft
from tests.support.rigs.bare_istiod import ServedMirrors, needs_istiod
from tests.support.rigs.bare_istiod.callers import INGRESS, WAYPOINT, ZTUNNEL, AskedIstiod, Question, used
from tests.support.rigs.drafted import Drafted, Stored
from tests.support.rigs.hop import HOP_IPS, REPLICA_IPS, gateway

_PEERS_PER_CENT = {
    ("app.remote.svc.cluster.local", (ZTUNNEL, INGRESS)): 100,
    ("app.remote.mesh.internal", (ZTUNNEL, INGRESS)): 100,
    ("app.mixed.svc.cluster.local", (ZTUNNEL, INGRESS)): 70,
    ("app.guarded.svc.cluster.local", (WAYPOINT, INGRESS)): 100,
    ("app.guarded.mesh.internal", (WAYPOINT, INGRESS)): 100,
}


def _drafts():
    *_, guarded = drafts = [Draft(name, number) for number, name in enumerate(("remote", "mixed", "guarded"))]
    for draft in drafts:
        for site, count in {EAST: 3 * (draft.name == "mixed"), WEST: 3, NORTH: 4}.items():
            draft.service(site, labels=BY_RULE)
            draft.pods(site, count, account=site.name)
    guarded.waypoint(EAST)
    guarded.service(EAST, labels=BY_RULE | {"istio.io/use-waypoint": "waypoint"})
    return drafts


def _expect_gateways(answers, *addresses):
    for (host, callers), expected in _PEERS_PER_CENT.items():
        for caller in callers:
            weights = Counter()
            for path in used(answers[Question(host, 80, "", caller)].paths, caller):
                weights[path.address.partition(":")[0]] += path.weight
            assert 100 * sum(weights[to] for to in addresses) / weights.total() == expected, (host, caller)


@needs_istiod
@pytest.mark.timeout(600)
def test_a_real_istiod_leads_all_callers_to_the_hop_and_back(new_api_server, tmp_path):
    api, clusters, drafts = new_api_server(), Drafted((WEST, NORTH)), _drafts()
    clusters.show(drafts)
    clusters.run_hop()
    with ServedMirrors(clusters.east.mirrored) as mirrors:
        Stored(api).show([*clusters.of_east(), mirrors.secret()])
        with AskedIstiod(api, tmp_path) as istiod:
            answers = istiod.settled(drafts)
            _expect_gateways(answers, *HOP_IPS)
            paths = answers[Question("app.mixed.svc.cluster.local", 80, "", ZTUNNEL)].paths
            far = next(path for path in paths if path.address == f"{REPLICA_IPS[0]}:15007")
            assert far.details.endswith("/ns/istio-system/sa/own")
            assert {identity.rpartition("/")[2] for identity in far.identities} == {"east", "west", "north"}

            clusters.east.apply([gateway("false")])
            mirrors.show(clusters.east.mirrored)  # and nothing is written
            _expect_gateways(istiod.settled(drafts), WEST.gateway, NORTH.gateway)
