"""Inputs for the problems that no test of a feature provokes."""

import pytest
from msgspec.structs import replace

from peerd.model.keys import WEIGHTS
from peerd.model.mode import RunMode
from tests.support.rigs.clusters import Cluster, pod, remote_gateway, service, sidecar, system
from tests.support.rigs.worlds import from_scratch
from tests.unit.derive import sidecars
from tests.unit.derive.builders import GLOBAL, MEMBER, manifest, segment, waypoint, west

POD, REVIEWS = pod("a", "reviews", "10.5.0.1"), service("reviews", GLOBAL)
GUARDED = GLOBAL | {"istio.io/use-waypoint": "wp"}
WAYPOINT = waypoint(), service("wp", ports=({"port": 15008},)), pod("wp", "wp", "10.5.0.9")
ENTRY = {"hosts": ["reviews.acme.example"], "ports": [{"number": 80, "name": "a"}], "resolution": "STATIC"}
ACME = segment("{service}.acme.example")
SHARES = {WEIGHTS.name: "east=1,west=1"}


def east(*objects, peer=None, **settings):
    return sidecars.east(peer or west(), *objects, **settings)


def flat(name, *objects):
    return Cluster(name, [system("east-net"), REVIEWS, POD, *objects], mode=RunMode.ADDON)


def with_second(first, second, lineage=""):
    cluster = east(remote_gateway("second", second.network, "203.0.113.8"), peer=first)
    second.info = replace(second.info, lineage=lineage or second.info.lineage)
    cluster.pull("second", second)
    return cluster


INPUTS = {
    "EntryWithoutEndpoints": lambda: east(manifest("ServiceEntry", "db", ENTRY, labels=GLOBAL)),
    "WorkloadWithoutAddress": lambda: from_scratch([manifest("WorkloadEntry", "vm")]),
    "DistributionUnknown": lambda: west(trafficDistribution="Nearby"),
    "NodeLocalOnlyPreferred": lambda: east(service("a", GLOBAL, internalTrafficPolicy="Local")),
    "SidecarsNeedBridge": lambda: east(sidecar("old", "old", "10.9.0.1")),
    "ClusterLinkedTwice": lambda: with_second(west(), west()),
    "ClusterIdUsedTwice": lambda: with_second(west(), west(), lineage="other"),
    "PeerAddressesOverlap": lambda: with_second(flat("west"), flat("north")),
    "ExportInSystemNamespace": lambda: east(
        service("a", namespace="istio-system"), manifest("ServiceExport", "a", namespace="istio-system")
    ),
    "HostIsAlias": lambda: east(
        system("east-net", MEMBER),
        ACME,
        manifest("ServiceEntry", "db", ENTRY),
        peer=west(system("west", MEMBER), ACME),
    ),
    "WaypointSkipsUnreadyPods": lambda: east(*WAYPOINT, service("a", GUARDED, publishNotReadyAddresses=True)),
    "SteeringSkipsSidecars": lambda: east(
        service("old", GLOBAL, annotations=SHARES), peer=sidecars.west(sidecars.SIDECAR, callers=None)
    ),
    "WeightsSharePods": lambda: east(
        service("reviews", GLOBAL, annotations=SHARES),
        pod("own", "reviews", "10.4.0.1"),
        peer=flat("west", service("wide", GLOBAL, selector={"app": "reviews"})),
    ),
}


@pytest.mark.parametrize("code", [pytest.param(code, marks=pytest.mark.provokes(code)) for code in INPUTS])
def test_the_problem_is_reported(code):
    assert code in [each.code for each in INPUTS[code]().diagnostics.values()]
