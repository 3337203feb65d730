"""A real istiod gives a subset the matching Pods of all clusters by both names, and no other name."""

from collections import Counter

import pytest

from tests.support.builders.drafts import BY_RULE, EAST, NEAR, WEST, Draft
from tests.support.builders.kube_objects import GLOBAL
from tests.support.rigs.bare_istiod import ServedMirrors, needs_istiod
from tests.support.rigs.bare_istiod.callers import INGRESS, SIDECAR, ZTUNNEL, AskedIstiod, Question, used
from tests.support.rigs.drafted import Drafted, StoredWithoutRoutes
from tests.support.rigs.subsets import SubsetGateway, naming

HOSTS = "app.shop.svc.cluster.local", "app.shop.mesh.internal"


def _draft(*, has_routes):
    """The subsets repeat the Service's selector, and a ServiceEntry has that selector too."""
    draft = Draft("shop", 1)
    subsets = [{"name": name, "labels": {"app": "app", "version": name}} for name in ("v1", "v2", "v3")]
    for site, versions in {EAST: (), WEST: ("v1", "v1", "v2"), NEAR: ("v2", "v3")}.items():
        draft.service(
            site, labels=BY_RULE | GLOBAL, annotations={"networking.istio.io/traffic-distribution": "Any"}
        )
        for version in versions:
            draft.pods(site, labels={"version": version})
        for host in HOSTS:
            draft.add(site, "DestinationRule", host, {"host": host, "subsets": subsets})
    for host in HOSTS if has_routes else ():
        draft.add(EAST, "VirtualService", host, naming(host, subsets))
    draft.pods(EAST, app="client")
    spec = {
        "hosts": ["other.shop.example"],
        "resolution": "STATIC",
        "workloadSelector": {"labels": {"app": "app"}},
    }
    draft.add(
        EAST, "ServiceEntry", "other", spec | {"ports": [{"name": "http", "number": 80, "protocol": "HTTP"}]}
    )
    return draft


@needs_istiod
@pytest.mark.timeout(600)
def test_subsets_get_their_pods_while_istiod_runs(new_api_server, tmp_path):
    clusters, api = Drafted((WEST, NEAR)), new_api_server()
    clusters.show(drafts := [_draft(has_routes=False)])
    stored, gateway = StoredWithoutRoutes(api), SubsetGateway(clusters.east)
    with ServedMirrors(clusters.east.mirrored) as mirrors:
        stored.show([*clusters.of_east(), mirrors.secret()])
        with AskedIstiod(api, tmp_path) as istiod:
            before = istiod.settled(drafts)
            clusters.show(drafts := [_draft(has_routes=True)])
            mirrors.show(clusters.east.mirrored)
            stored.show([*clusters.of_east(), mirrors.secret()])
            after = istiod.settled(drafts)

    def reached(host, subset, caller=INGRESS):
        weights = Counter()
        for path in used(after[Question(host, 80, subset, caller)].paths, caller):
            route = gateway.route(f"{host}:80", path.address)
            assert path.way == ("double-hbone" if route else "hbone")
            weights[route.selector[-2:] if route else path.address.partition(":")[0]] += path.weight
        return {to: round(100 * weight / weights.total()) for to, weight in weights.items()}

    for host in HOSTS:
        unnamed = before[Question(host, 80, "", INGRESS)].paths
        assert {gateway.route(f"{host}:80", path.address) for path in unnamed} == {None}
        assert reached(host, "v1") == {"v1": 100}
        assert reached(host, "v2") == {"v2": 50, "10.4.1.1": 50}
        assert reached(host, "") == {"v1": 40, "v2": 20, "10.4.1.1": 20, "10.4.1.2": 20}
        assert (reached(host, "v1", SIDECAR), reached(host, "v3", SIDECAR)) == ({}, {"10.4.1.2": 100})
        assert {*after[asked := Question(host, 80, "", ZTUNNEL)].paths} == {*before[asked].paths}
    assert reached("other.shop.example", "") == {}
