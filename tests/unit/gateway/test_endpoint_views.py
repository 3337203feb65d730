"""How peerd learns the location of a gateway replica, and which endpoints the replica gets there (D26)."""

import pytest
from envoy.config.endpoint.v3 import endpoint_pb2

from peerd.gateway.endpoint_views import GatewayPlaces, GatewayViews
from peerd.gateway.envoy_clusters import encode_endpoints
from peerd.model.address import Locality, Scope
from peerd.model.gateway_config import GatewayEndpoint, GatewayEndpoints, GatewayLocation, GatewayPlace
from peerd.model.resource import Resource
from peerd.xds.core.messages import Node
from peerd.xds.core.protobuf import decode_frame
from tests.support.rigs.clusters import gone, node, put

NAME = "shop/reviews:80"


def pod(name, on, *, gateway="ew"):
    labels = {"gateway.networking.k8s.io/gateway-name": gateway} if gateway else {}
    return put(
        "Pod",
        {
            "metadata": {"name": name, "namespace": "istio-system", "labels": labels},
            "spec": {"nodeName": on},
        },
    )


def replica(name="ew-1", place=""):
    return Node(metadata={"NAMESPACE": "istio-system", "NAME": name, "LOCALITY": place})


def endpoints(*, prefers=(Scope.REGION, Scope.ZONE)):
    places = tuple(
        GatewayPlace(Locality("r1", zone), (GatewayEndpoint(bytes((10, 0, 0, number)), 15008, 1),))
        for number, zone in enumerate("ab", 1)
    )
    return GatewayEndpoints(NAME, places, prefers)


def priorities(resource):
    assignment = endpoint_pb2.ClusterLoadAssignment.FromString(decode_frame(resource.frame).payload)
    return {each.locality.zone: each.priority for each in assignment.endpoints}


def test_the_place_of_a_replica_is_what_it_says_or_that_of_its_node():
    places = GatewayPlaces()
    places.apply([pod("ew-1", "n1"), node("n1", "r1", "a")])
    assert places.of(replica()) == GatewayLocation(Locality("r1", "a"), "n1")
    assert places.of(replica(place="r2/b/s")) == GatewayLocation(Locality("r2", "b", "s"), "n1")
    assert places.of(replica("unknown", place="r2")) == GatewayLocation(Locality("r2"))
    assert places.of(replica("unknown")) == GatewayLocation()


def test_other_pods_and_deleted_ones_have_no_place():
    places = GatewayPlaces()
    places.apply([pod("ew-1", "n1", gateway=""), node("n1", "r1", "a")])
    assert places.of(replica()) == GatewayLocation()
    places.apply([pod("ew-1", "n1")])
    places.apply([gone("Node", "", "n1")])
    assert places.of(replica()) == GatewayLocation(node="n1")
    places.apply([gone("Pod", "istio-system", "ew-1")])
    assert places.of(replica()) == GatewayLocation()


def test_endpoints_of_a_service_that_prefers_something_are_ranked():
    views = GatewayViews(GatewayPlaces())
    base = encode_endpoints(endpoints())
    views.put(NAME, endpoints())
    in_a, in_b = views.view(replica(place="r1/a")), views.view(replica(place="r1/b"))
    assert in_a is not None
    assert in_b is not None
    assert priorities(base) == {"a": 0, "b": 0}
    assert priorities(in_a(base)) == {"a": 0, "b": 1}
    assert priorities(in_b(base)) == {"b": 0, "a": 1}
    assert in_a(base).name == base.name
    other = Resource("shop/other:80", "1", b"")
    assert in_a(other) is other
    views.put(NAME, None)
    assert in_a(base) is base


def test_replicas_at_one_place_share_their_endpoints():
    views = GatewayViews(GatewayPlaces())
    base = encode_endpoints(endpoints())
    views.put(NAME, endpoints())
    one, two = views.view(replica(place="r1/a")), views.view(replica("ew-2", place="r1/a"))
    assert one is two
    assert one(base) is one(base)
    views.put(NAME, endpoints(prefers=(Scope.REGION,)))
    assert priorities(one(base)) == {"a": 0, "b": 0}


def test_a_replica_at_an_unknown_place_gets_endpoints_unchanged():
    assert GatewayViews(GatewayPlaces()).view(replica()) is None


def test_places_without_gateways_are_forgotten():
    views = GatewayViews(GatewayPlaces())
    held = [views.view(replica(place=f"r1/{number}")) for number in range(20)]
    assert len(views._views) == 20
    del held[1:]
    assert len(views._views) == 1


@pytest.mark.parametrize("prefers", [(Scope.REGION,), (Scope.REGION, Scope.ZONE), ()])
def test_a_changed_preference_changes_the_version(prefers):
    before = encode_endpoints(endpoints(prefers=(Scope.NODE,)))
    after = encode_endpoints(endpoints(prefers=prefers))
    assert decode_frame(before.frame).payload == decode_frame(after.frame).payload
    assert before.version != after.version


def test_moving_an_endpoint_to_another_node_changes_the_version():
    def on(*nodes):
        places = tuple(
            GatewayPlace(Locality(), (GatewayEndpoint(bytes((10, 0, 0, number)), 15008, 1),), node=each)
            for number, each in enumerate(nodes)
        )
        return GatewayEndpoints(NAME, places, (Scope.NODE,))

    versions = {encode_endpoints(on(*nodes)).version for nodes in (("a", "b"), ("b", "a"), ("a", "c"))}
    assert len(versions) == 3
