"""A real istiod gives each kind of caller our Pods and the peers of a mixed name."""

from collections import Counter

import pytest

from tests.support.builders.drafts import ANY, EAST, GATEWAY_POD_IP, NEAR, NORTH, WEST, Draft
from tests.support.builders.kube_objects import GLOBAL
from tests.support.rigs.bare_istiod import ServedMirrors, needs_istiod
from tests.support.rigs.bare_istiod.callers import INGRESS, WAYPOINT, ZTUNNEL, AskedIstiod, Question, used
from tests.support.rigs.drafted import Drafted, Stored
from tests.support.rigs.routing import notes

FAR, FLAT = (WEST, NORTH), (NEAR, NORTH)
HERE, BY_SIZE = {EAST: 100}, {EAST: 20, WEST: 40, NORTH: 40}
# The peers and east's annotations; then the shares for ztunnels, and for each priority of Envoys.
CASES = {
    "plain": (FAR, {}, HERE, [HERE]),
    "any": (FAR, ANY, BY_SIZE, [BY_SIZE]),
    "weights": (FAR, notes(weights="east=10,west=90"), {EAST: 10, WEST: 90}, [{EAST: 10, WEST: 90}]),
    "few": (FAR, notes(failover="north", min_ready="2"), {EAST: 50, NORTH: 50}, [{EAST: 50, NORTH: 50}]),
    "failover": (FAR, notes(failover="north"), HERE, [HERE, {NORTH: 100}]),
    "outliers": (FAR, {}, HERE, [HERE, {WEST: 50, NORTH: 50}]),
    "flat-any": (FLAT, ANY, {EAST: 33, NORTH: 67}, [{EAST: 20, NEAR: 40, NORTH: 40}]),
    "flat-weights": (FLAT, notes(weights="east=10,near=90"), {EAST: 10, NEAR: 90}, [{EAST: 10, NEAR: 90}]),
    "small": (FAR, notes(weights="east=95,west=5"), {EAST: 95, WEST: 5}, [{EAST: 95, WEST: 5}]),
    "flat-small": (FLAT, notes(weights="east=95,near=5"), {EAST: 95, NEAR: 5}, [{EAST: 95, NEAR: 5}]),
}


def _draft(name, number):
    """The Services `app` and `guarded` have one Pod here and two in each peer. The second has waypoints."""
    draft, (peers, annotations, *_) = Draft(name, number), CASES[name]
    for site in (EAST, *peers):
        wishes = annotations if site == EAST else None
        draft.service(site, labels=GLOBAL, annotations=wishes)
        draft.service(site, "guarded", GLOBAL | {"istio.io/use-waypoint": "waypoint"}, annotations=wishes)
        draft.pods(site, 1 if site == EAST else 2)
        draft.waypoint(site)
    if name == "outliers":
        policy = {"outlierDetection": {"consecutive5xxErrors": 1}}
        for service in ("app", "guarded"):
            spec = {"host": f"{service}.{name}.mesh.internal", "trafficPolicy": policy}
            draft.add(EAST, "DestinationRule", service, spec)
    return draft


def _shares(answers, service, caller):
    """Return each cluster's share in per cent, for each priority."""
    sites, groups = {str(site.number): site for site in (EAST, WEST, NORTH, NEAR)}, {}
    for path in used(answers[Question(f"{service}.mesh.internal", 80, "", caller)].paths, caller):
        numbers = path.address.partition(":")[0].split(".")
        groups.setdefault(path.priority, Counter())[sites[numbers[1 if numbers[0] == "10" else 3]]] += (
            path.weight
        )
    return [
        {to: round(100 * n / each.total()) for to, n in each.items()} for _, each in sorted(groups.items())
    ]


@needs_istiod
@pytest.mark.timeout(900)
def test_each_caller_gets_the_shares_that_the_service_asks_for(new_api_server, tmp_path):
    drafts = [_draft(name, number) for number, name in enumerate(CASES)]
    mesh, api = Drafted([WEST, NORTH, NEAR]), new_api_server()
    mesh.run_gateway()
    mesh.show(drafts)
    with ServedMirrors(mesh.east.mirrored) as mirrors:
        Stored(api).show([*mesh.of_east(), mirrors.secret()])
        with AskedIstiod(api, tmp_path) as istiod:
            answers = istiod.settled(drafts)
    seen, wanted = {}, {}
    for name, (_, _, of_ztunnels, of_envoys) in CASES.items():
        for service, caller in (("app", ZTUNNEL), ("app", INGRESS), ("guarded", WAYPOINT)):
            seen[name, caller] = _shares(answers, f"{service}.{name}", caller)
            wanted[name, caller] = [of_ztunnels] if caller == ZTUNNEL else of_envoys
    assert seen == wanted
    paths = answers[Question("app.any.mesh.internal", 80, "", ZTUNNEL)].paths
    assert f"{GATEWAY_POD_IP}:15008" in {path.address for path in paths}
