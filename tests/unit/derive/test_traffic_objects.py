"""What peerd reads from a route or a DestinationRule, to decide whether requests may pass a waypoint."""

import pytest

from peerd.derive.attachments.routes import read_traffic_object
from tests.support.builders.attached import ORDINARY, TO_SERVICE, attached, route
from tests.support.rigs.clusters import put

HASH = {"loadBalancer": {"consistentHash": {"useSourceIp": True}}}
FAILOVER = {"loadBalancer": {"localityLbSetting": {"failover": [{"from": "eu", "to": "us"}]}}}


def read(tree):
    return read_traffic_object(tree["kind"], put(tree["kind"], tree).object, "cluster.local")


def destination_rule(**spec):
    return read(attached("DestinationRule", host=ORDINARY, **spec))


@pytest.mark.parametrize(
    ("policy", "leaves"),
    [
        (FAILOVER, True),
        ({"outlierDetection": {}}, True),
        ({"portLevelSettings": [{"port": {"number": 80}, **FAILOVER}]}, True),
        ({"loadBalancer": {"simple": "RANDOM"}}, False),
    ],
)
def test_locality_settings_and_outlier_detection_each_move_requests_from_ready_pods(policy, leaves):
    assert destination_rule(trafficPolicy=policy).leaves_ready_pods is leaves


@pytest.mark.parametrize(
    ("labels", "is_sticky"), [({"topology.kubernetes.io/region": "eu"}, True), ({"version": "v2"}, False)]
)
def test_a_hash_in_a_subset_counts_only_if_the_subset_can_have_endpoints_of_peers(labels, is_sticky):
    subsets = [{"name": "some", "labels": labels, "trafficPolicy": HASH}]
    assert destination_rule(subsets=subsets).is_sticky is is_sticky


def test_a_parent_in_another_namespace_changes_nothing_of_a_route():
    foreign = TO_SERVICE | {"namespace": "elsewhere", "port": 9090}
    assert read(route(parents=(TO_SERVICE, foreign))) == read(route())
    assert read(route(parents=(foreign,))).targets == ()
