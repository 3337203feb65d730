"""The fields of the mesh configuration that move calls count as istiod applies them, or are reported."""

import json

import pytest

from peerd.model.mode import RunMode
from tests.support.builders.attached import attached
from tests.support.rigs.addon import BY_RULE, ORDINARY, mesh_of, ours
from tests.support.rigs.clusters import AMBIENT_PROFILE, Cluster, config_map, node, pod, put, service
from tests.support.rigs.routing import SERVICE, notes, pods
from tests.unit.derive.builders import waypoint

OUTLIERS = {"outlierDetection": {"consecutive5xxErrors": 5}}
PLACE = "ConfigMap/istio-system/istio"


def configured(**fields):
    return config_map(json.dumps(AMBIENT_PROFILE | fields))


def behind_ingress(*more, default=OUTLIERS):
    rules = [{"backendRefs": [{"name": "reviews", "port": 80}]}]
    route = put("HTTPRoute", attached("HTTPRoute", parentRefs=[{"name": "public"}], rules=rules))
    own = ours(annotations=notes(failover="west,north"))
    return mesh_of(own, route, node("n", "east", "a"), configured(defaultTrafficPolicy=default), *more)


@pytest.mark.parametrize(
    ("default", "peers"), [(OUTLIERS, {"west", "north"}), ({"connectionPool": {}}, {"west"})]
)
def test_default_outlier_detection_gives_the_standby_a_weight(default, peers):
    weights = behind_ingress(default=default).of_envoys()
    assert weights.keys() == peers
    assert weights["north"] * 500 < weights["west"]


def test_beside_our_pods_the_default_gives_no_standby_and_that_is_reported():
    mesh = behind_ingress(*pods("east", node="n"))
    assert (mesh.of_envoys(), mesh.east.codes(SERVICE)) == ({}, ["NoFailoverOnErrors"])
    mesh.east.apply(
        [put("DestinationRule", attached("DestinationRule", host=ORDINARY, trafficPolicy=OUTLIERS))]
    )
    assert mesh.of_envoys() == {"west": 1}
    assert "NoFailoverOnErrors" not in mesh.east.codes(SERVICE)


def test_waypoints_ignore_the_default():
    own = ours(BY_RULE | {"istio.io/use-waypoint": "wp"}, annotations=notes(failover="west,north"))
    running = waypoint(), service("wp", ports=(15008,)), pod("wp", "wp", "10.9.0.1")
    mesh = mesh_of(own, *running, configured(defaultTrafficPolicy=OUTLIERS))
    assert mesh.of_envoys().keys() == {"west"}


@pytest.mark.provokes("MeshFieldUnread")
@pytest.mark.parametrize(
    ("field", "moving", "harmless"),
    [
        ("zoneAwareLbSetting", {"enabled": True}, {"enabled": False}),
        ("localityLbSetting", {"failover": [{"from": "us", "to": "eu"}]}, {"enabled": True}),
        ("defaultVirtualServiceExportTo", ["."], ["*"]),
        ("configSources", [{"address": "xds://registry:15010"}], [{"address": "k8s://"}]),
        ("enableAutoMtls", False, True),
    ],
)
def test_a_field_that_moves_calls_of_istiods_proxies_is_reported(field, moving, harmless):
    def codes(value, mode=RunMode.ADDON):
        return Cluster("east", [configured(**{field: value})], mode=mode).codes(PLACE)

    assert codes(moving) == ["MeshFieldUnread"]
    assert codes(harmless) == codes(moving, RunMode.STANDALONE) == []
