"""An unrelated edit moves no call, one Pod moves about its own share, and undoing any edit restores all.

`PEERD_TEST_MESHES=500 PEERD_TEST_SEED=1000` draws more meshes than `make test` does, and other ones.
"""

import os
from collections import Counter
from copy import deepcopy
from random import Random

import pytest

from peerd.model.routing import Health
from tests.conformance.side_effects.clusters import Clusters
from tests.conformance.side_effects.edits import MOVING, UNRELATED, foreign_destination_rule
from tests.conformance.side_effects.meshes import Mesh
from tests.support.builders.drafts import EAST

FIRST = int(os.environ.get("PEERD_TEST_SEED") or 0)
SEEDS = range(FIRST, FIRST + int(os.environ.get("PEERD_TEST_MESHES", "100")))
ONLY_AN_UNREADY_POD = 20202  # a peer without Pods gains one, which a NetworkPolicy closes to its gateway
MET_MIN_READY, EXACT_WEIGHTS = 5093, 5173  # with a new port, and with another team's ingress


def one_more_pod(mesh, site, _random):
    """A Pod may end a fail-over: as the first, by reaching `min-ready`, or while a peer recovers."""
    thresholds = 1, int(mesh.steering.get("min_ready", 1))
    mesh.shop.pods(site)
    return len(mesh.ready(site)) not in thresholds and Health.RECOVERING not in mesh.health.values()


def moved(before, after):
    """Return the part of all calls that goes to another cluster now."""
    change = Counter()
    for sign, shares in ((-1, before), (1, after)):
        for (cluster, _), share in shares.items():
            change[cluster] += sign * share
    return sum(map(abs, change.values())) / (2 if before and after else 1)


def share_of_one_pod(mesh, site, shares):
    """Return the largest share of a Pod in a cluster that gets calls, or what `min-ready` gives each.

    Steering gives each peer a weight that istiod needs in whole Pods, so each may be rounded anew.
    """
    of_clusters = (
        sum(share for (name, _), share in shares.items() if name == each.name) / len(mesh.ready(each))
        for each in mesh.sites
        if mesh.ready(each)
    )
    least = int(mesh.steering.get("min_ready", 0))
    roundings = len(mesh.peers) if mesh.steering else 1
    return max(roundings * max(of_clusters), 1 / least if len(mesh.ready(site)) < least else 0)


def side_effects(seed):
    """Make each of some edits alone, and undo it. Yield what is wrong."""
    mesh, random = Mesh(seed), Random(f"edits {seed}")
    clusters = Clusters(mesh)
    clusters.show(mesh)
    before, entrances, state = clusters.endpoints(), clusters.entrances(), clusters.state()
    for edit in (*random.sample(UNRELATED, 6), one_more_pod, random.choice(MOVING)):
        edited, site = deepcopy(mesh), random.choice([EAST, *mesh.sites])
        if edit(edited, site, random) is False:
            continue
        clusters.show(edited)
        what = f"{edit.__name__} in {site.name}"
        if edit not in MOVING:
            after = clusters.endpoints()
            for caller, old in before.items():
                new = after.get(caller, {})
                if edit is one_more_pod and moved(old, new) <= share_of_one_pod(edited, site, new) + 0.02:
                    continue
                if edit is foreign_destination_rule and mesh.has_hop and moved(old, new) < 0.001:
                    continue  # Envoys then call the same clusters without the local hop
                if new != old:
                    yield f"{what} moves the calls of {caller} from {old} to {new}"
            if changed := entrances ^ clusters.entrances():
                yield f"{what} changes the gateways: {changed}"
        clusters.show(mesh)
        if (now := clusters.state()) != state:
            yield f"{what} leaves {[key for key in now | state if now.get(key) != state.get(key)]} behind"


@pytest.mark.parametrize("seed", sorted({*SEEDS, MET_MIN_READY, EXACT_WEIGHTS, ONLY_AN_UNREADY_POD}))
def test_an_edit_has_no_side_effect(seed):
    assert list(side_effects(seed)) == []
