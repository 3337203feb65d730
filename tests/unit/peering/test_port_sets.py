"""Peers learn which ports the ready Pods have, and at once when a port loses its Pods."""

import pytest
from msgspec.structs import replace

from peerd.api.peering.v1 import peering_pb2 as pb
from peerd.limits import PORT_SETS
from peerd.model.address import Locality
from peerd.model.federation import Capacity, FederatedPort, FederatedService, PortSet
from peerd.model.resource import DecodeError
from peerd.peering.core.resources import (
    decode_capacity,
    decode_federated_service,
    service_payload,
    split_summary,
)
from peerd.peering.core.steady import SteadyExports


def pods(count):
    return (Capacity("net", Locality(), count),) if count else ()


def chart(web, workers=40):
    sets = PortSet(frozenset({80, 9090}), pods(web)), PortSet(frozenset({9090}), pods(workers))
    return FederatedService(
        "reviews", "shop", "reviews.shop.mesh.internal", "reviews.shop.svc.cluster.local",
        ports=(FederatedPort(80), FederatedPort(9090)), capacity=pods(web + workers),
        port_sets=tuple(each for each in sets if each.capacity),
    )  # fmt: skip


def test_the_sets_arrive_with_a_new_service_and_with_a_change_of_its_pods():
    assert decode_federated_service(service_payload(chart(2))) == chart(2)
    assert decode_capacity(chart(2), split_summary(service_payload(chart(0)))[1]) == chart(0)


def test_the_ports_that_a_rollout_adds_arrive_at_once_and_go_again():
    rolling = replace(chart(2), new_ports=(80,))
    assert decode_federated_service(service_payload(rolling)) == rolling
    assert decode_capacity(chart(2), split_summary(service_payload(rolling))[1]) == rolling
    assert decode_capacity(rolling, split_summary(service_payload(chart(2)))[1]) == chart(2)
    steady = SteadyExports()
    steady.put([("shop/reviews", chart(2))], 0)
    assert steady.put([("shop/reviews", rolling)], 1)


def test_a_peer_that_knows_no_sets_gets_what_it_always_got():
    message = pb.FederatedService.FromString(service_payload(chart(2)))
    message.ClearField("port_sets")
    assert message.SerializeToString(deterministic=True) == service_payload(replace(chart(2), port_sets=()))


@pytest.mark.parametrize(("web", "is_urgent"), [(0, True), (6, True), (7, False), (9, False)])
def test_the_loss_of_a_ports_pods_is_not_hidden_by_many_workers(web, is_urgent):
    steady = SteadyExports()
    steady.put([("shop/reviews", chart(8))], 0)
    assert bool(steady.put([("shop/reviews", chart(web))], 1)) == is_urgent


@pytest.mark.parametrize(("ports", "count"), [({22}, 1), ({80}, 0), ({9090, 22}, 1)])
def test_a_set_that_contradicts_the_service_is_refused(ports, count):
    sets = *chart(2).port_sets, PortSet(frozenset(ports), pods(count))
    with pytest.raises(DecodeError, match="port_sets"):
        decode_federated_service(service_payload(replace(chart(2), port_sets=sets)))


@pytest.mark.parametrize("more", [0, 1])
def test_too_many_sets_are_ignored(more):
    numbers = range(1, PORT_SETS.value + more + 1)
    sets = tuple(PortSet(frozenset({number}), pods(1)) for number in numbers)
    service = replace(chart(1), ports=tuple(map(FederatedPort, numbers)), port_sets=sets)
    assert decode_federated_service(service_payload(service)).port_sets == (() if more else sets)
