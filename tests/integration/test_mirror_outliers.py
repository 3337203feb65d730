"""With outlier detection, a real istiod gives its Envoys the peer to which they can fail over."""

import pytest

from peerd.model.changes import IstiodChange
from peerd.model.mode import RunMode
from tests.support.apiserver import crds
from tests.support.builders.kube_objects import HTTP, kube_object, namespace, pod, remote_gateway, service
from tests.support.oracles.through_istiod import SAFE
from tests.support.rigs.addon import BY_RULE, IN_MESH, ORDINARY
from tests.support.rigs.bare_istiod import (
    Istiod,
    ServedMirrors,
    create,
    needs_istiod,
    system,
    waypoint,
    with_slice,
)
from tests.support.rigs.clusters import Cluster, put
from tests.support.rigs.drafted import DESTINATION_RULES
from tests.support.waiting import eventually_equal

pytestmark = [needs_istiod, pytest.mark.timeout(600)]
OURS, GATEWAY = "10.1.0.1", "127.0.0.2"


def shop(network, address, labels):
    served = with_slice(service("reviews", labels, ports=(HTTP,)), pod("reviews-0", "reviews", address))
    return [*system(network), namespace("shop", IN_MESH), *served]


def addon(name, trees):
    changes = (put(tree["kind"], tree) for tree in trees if tree["kind"] != "Deployment")
    return Cluster(name, [IstiodChange(SAFE), *changes], mode=RunMode.ADDON)


def test_waypoints_and_ingress_gateways_can_eject_our_pod_and_have_the_peer(api_server, tmp_path):
    """The Service has both sharing labels, which must add up."""
    labels = BY_RULE | {"solo.io/service-scope": "global", "istio.io/use-waypoint": "waypoint"}
    link = remote_gateway("west", "west-net", GATEWAY, control=15012)
    link["status"] = {"addresses": link["spec"]["addresses"]}
    policy = {"outlierDetection": {"consecutive5xxErrors": 3, "maxEjectionPercent": 100}}
    rule = kube_object("DestinationRule", "eject", "shop", spec={"host": ORDINARY, "trafficPolicy": policy})
    ours = [*shop("east-net", OURS, labels), *waypoint(), link, rule]
    crds.install(api_server.admin, [DESTINATION_RULES])
    create(api_server, *ours)
    east = addon("east", ours)
    east.pull("west", addon("west", shop("west-net", "10.2.0.1", BY_RULE)))

    with ServedMirrors(east.mirrored) as mirrors, Istiod(api_server, tmp_path) as istiod:
        create(api_server, mirrors.secret())
        for ask in (istiod.waypoint, istiod.ingress):
            eventually_equal(lambda ask=ask: set(ask(ORDINARY).weights), {f"{OURS}:8080", f"{GATEWAY}:15008"})
            assert ask(ORDINARY).config.outlier_detection.consecutive_5xx.value == 3
