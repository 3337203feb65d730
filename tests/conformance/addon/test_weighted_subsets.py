"""With a real istiod, a peer's Pod on our network has its weight in a subset too, and in no other name."""

from collections import Counter

import pytest

from tests.support.builders.attached import attached
from tests.support.builders.drafts import EAST, NEAR, Draft
from tests.support.rigs.bare_istiod import ServedMirrors, needs_istiod
from tests.support.rigs.bare_istiod.callers import INGRESS, ZTUNNEL, AskedIstiod, Question, used
from tests.support.rigs.clusters import put_all
from tests.support.rigs.drafted import Drafted, Stored


@needs_istiod
@pytest.mark.timeout(600)
def test_weights_hold_within_a_subset_on_one_network(new_api_server, tmp_path):
    draft, clusters, api = Draft("shop", 1), Drafted((NEAR,)), new_api_server()
    host, subsets = draft.host("app"), [{"name": to, "labels": {"version": to}} for to in ("v1", "v2")]
    for site in (EAST, NEAR):
        draft.service(site, annotations={"peering.peerd.io/weights": "east=25,near=75"})
        for subset in subsets:
            draft.pods(site, labels=subset["labels"])
    draft.service(EAST, "local", {}, selector={"version": "v2"})
    draft.add(EAST, "DestinationRule", "app", {"host": host, "subsets": subsets})
    draft.pods(EAST, app="client")
    http = [{"route": [{"destination": {"host": host, "subset": "v2"}}]}]
    clusters.east.apply(put_all(attached("VirtualService", hosts=[host], gateways=["public"], http=http)))
    clusters.show([draft])
    with ServedMirrors(clusters.east.mirrored) as mirrors:
        Stored(api).show([*clusters.of_east(), mirrors.secret()])
        with AskedIstiod(api, tmp_path) as istiod:
            answers = istiod.settled([draft])

    def share_of_peer(service, subset, caller):
        weights = Counter()
        for path in used(answers[Question(draft.host(service), 80, subset, caller)].paths, caller):
            assert path.way == "hbone"
            weights[path.address.startswith(f"10.{NEAR.number}.")] += path.weight
        return round(100 * weights[True] / weights.total())

    assert share_of_peer("app", "v2", INGRESS) == 75
    for caller in (INGRESS, ZTUNNEL):
        assert (share_of_peer("app", "", caller), share_of_peer("local", "", caller)) == (75, 0)
