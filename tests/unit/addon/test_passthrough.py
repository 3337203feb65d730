"""One endpoint without a sidecar makes Envoys call all Pods of a headless Service in plain text."""

import pytest

from peerd.model.mirror import NO_PORT
from tests.support.builders.drafts import AMBIENT, EAST, NEAR, SIDECAR, WEST, Draft
from tests.support.rigs.drafted import Drafted

POLICY = {"trafficPolicy": {"loadBalancer": {"simple": "PASSTHROUGH"}}}
SUBSET = {"subsets": [{"name": "v1", "labels": {"version": "v1"}} | POLICY]}
HEADLESS = {"clusterIP": "None"}


@pytest.mark.provokes("PeerLacksSidecars")
@pytest.mark.parametrize(
    ("spec", "rule", "ours", "peer", "theirs", "is_for_envoys"),
    [
        (HEADLESS, {}, [SIDECAR], NEAR, AMBIENT, False),
        ({}, POLICY, [SIDECAR], WEST, AMBIENT, False),
        ({}, SUBSET, ["machine"], NEAR, AMBIENT, False),
        (HEADLESS, {}, [SIDECAR], NEAR, SIDECAR, True),
        (HEADLESS, {}, [SIDECAR, AMBIENT], NEAR, AMBIENT, True),
        (HEADLESS, {}, [], NEAR, AMBIENT, True),
        ({}, {}, [SIDECAR], NEAR, AMBIENT, True),
    ],
)
def test_envoys_get_no_peer_that_would_end_mutual_tls(*, spec, rule, ours, peer, theirs, is_for_envoys):
    draft, clusters = Draft("data", 0), Drafted([peer])
    for site in (EAST, peer):
        draft.service(site, selector={"app": "app"}, **spec)
    draft.add(EAST, "DestinationRule", "app", {"host": "app"} | rule)
    draft.pods(peer, 1, kind=theirs)
    for kind in ours:
        if kind == "machine":
            entry = {"address": "203.0.113.1", "labels": {"app": "app"}, "serviceAccount": "app"}
            draft.add(EAST, "WorkloadEntry", "machine", entry)
        else:
            draft.pods(EAST, 1, kind=kind)
    clusters.show([draft])
    east = clusters.east
    slices = [to for key, to in east.mirrored.items() if key[1] == "endpointslices" and to.service == "app"]
    assert any(each.for_ztunnels for each in slices)
    assert any(each.ports != NO_PORT for each in slices) == is_for_envoys
    assert ("PeerLacksSidecars" in {each.code for each in east.diagnostics.values()}) != is_for_envoys


def test_a_peer_that_a_headless_service_cannot_use_is_not_blamed_for_lacking_sidecars():
    draft, clusters = Draft("data", 0), Drafted([WEST])
    for site, kind in ((EAST, SIDECAR), (WEST, AMBIENT)):
        draft.service(site, selector={"app": "app"}, **HEADLESS)
        draft.pods(site, 1, kind=kind)
    clusters.show([draft])
    assert "PeerLacksSidecars" not in {each.code for each in clusters.east.diagnostics.values()}
