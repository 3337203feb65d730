"""Envoy's types use the same protocol. A gateway gets only its own resources, and nothing twice (D37)."""

import pytest

from peerd.model.resource import ENDPOINT, LISTENER, ResourceChange
from peerd.xds.core.messages import delta_request, parse_delta_response
from peerd.xds.core.rules import TypeRules
from peerd.xds.core.store import ResourceStore
from tests.support.rigs.delta import Driver, resource

RULES = {
    ENDPOINT: TypeRules(),
    LISTENER: TypeRules(own_groups=lambda _node: ("gateway/mine",), own_only=True),
}


def driver(*changes):
    machine = Driver(ResourceStore((ENDPOINT, LISTENER), "test"), rules=RULES, types=())
    machine.publish(*changes)
    return machine


def listener(name, group, payload=b"1"):
    return ResourceChange(LISTENER, name, resource(name, payload, type_url=LISTENER, groups=(group,)))


def endpoints(name, payload=b"1"):
    return ResourceChange(ENDPOINT, name, resource(name, payload, type_url=ENDPOINT))


def answers(machine):
    """Return all responses that are due, and ACK each."""
    responses = []
    while (out := machine.outgoing()) is not None:
        response = parse_delta_response(out.frame.message)
        responses.append(response)
        machine.request(delta_request(response.type_url, nonce=response.nonce))
    return responses


def sent(machine):
    """Return the names of new and of removed resources."""
    responses = answers(machine)
    return (
        sorted(each.name for response in responses for each in response.resources),
        sorted(name for response in responses for name in response.removed),
    )


def test_a_gateway_gets_only_its_own_listeners():
    machine = driver(listener("a", "gateway/mine"), listener("b", "gateway/other"))
    machine.request(delta_request(LISTENER))
    assert sent(machine) == (["a"], [])
    machine.request(delta_request(LISTENER, subscribe=("b", "*")))
    assert sent(machine) == ([], [])


@pytest.mark.parametrize("version", ["", "1"])
def test_a_gateway_gets_no_listener_of_others_by_claiming_to_have_it(version):
    machine = driver(listener("a", "gateway/mine"), listener("b", "gateway/other"))
    machine.request(delta_request(LISTENER, versions={"b": version}))
    assert sent(machine) == (["a"], ["b"])
    machine.publish(listener("b", "gateway/other", b"2"))
    assert sent(machine) == ([], [])


def test_a_gateway_gets_new_changed_and_removed_listeners_of_its_own():
    machine = driver(listener("a", "gateway/mine"))
    machine.request(delta_request(LISTENER))
    sent(machine)
    machine.publish(listener("c", "gateway/mine"), listener("b", "gateway/other"))
    assert sent(machine) == (["c"], [])
    machine.publish(listener("a", "gateway/mine", b"2"), listener("b", "gateway/other", b"2"))
    assert sent(machine) == (["a"], [])
    machine.publish(ResourceChange(LISTENER, "c", None))
    assert sent(machine) == ([], ["c"])


def test_a_gateway_without_listeners_gets_an_empty_answer():
    """Envoy waits for the first answer of each type."""
    machine = driver(listener("b", "gateway/other"))
    machine.request(delta_request(LISTENER))
    assert [len(each.resources) for each in answers(machine)] == [0]


def test_a_resuming_client_gets_only_what_changed():
    held = resource("x", b"1", type_url=ENDPOINT)
    machine = driver(endpoints("x"), endpoints("y"), endpoints("z", b"2"))
    machine.request(
        delta_request(
            ENDPOINT,
            subscribe=("x", "y", "z"),
            versions={"x": held.version, "z": "old", "gone": "1"},
        )
    )
    assert sent(machine) == (["y", "z"], ["gone"])
    machine.publish(endpoints("x", b"2"))
    assert sent(machine) == (["x"], [])


class Place:
    """A client's location, which determines the payloads that the client gets."""

    view = None

    def move(self, payload):
        self.view = lambda original: resource(original.name, payload, type_url=ENDPOINT)

    def of(self, _node):
        return self.view


def seen(machine):
    return {each.name: each.payload for response in answers(machine) for each in response.resources}


def placed(*changes):
    place = Place()
    place.move(b"near")
    rules = {ENDPOINT: TypeRules(view=place.of)}
    machine = Driver(ResourceStore((ENDPOINT,), "test"), rules=rules, types=())
    machine.publish(*changes)
    return machine, place


def test_a_client_gets_the_payload_for_its_place():
    machine, _ = placed(endpoints("x"))
    machine.request(delta_request(ENDPOINT, subscribe=("x",)))
    assert seen(machine) == {"x": b"near"}
    machine.publish(endpoints("x", b"2"))
    assert seen(machine) == {}
    machine.publish(ResourceChange(ENDPOINT, "x", None))
    assert sent(machine) == ([], ["x"])


def test_a_client_that_moved_gets_its_new_payload_at_the_next_review():
    machine, place = placed(endpoints("x"), endpoints("y"))
    machine.request(delta_request(ENDPOINT, subscribe=("x",)))
    assert seen(machine) == {"x": b"near"}
    assert machine.server.reviewable
    assert not machine.server.review()
    place.move(b"far")
    assert machine.server.review()
    assert seen(machine) == {"x": b"far"}
    place.view = None
    machine.server.review()
    assert seen(machine) == {"x": b"1"}
    other = driver(endpoints("x"))
    other.request(delta_request(ENDPOINT, subscribe=("x",)))
    assert not other.server.reviewable


def test_a_resuming_client_is_compared_with_the_payload_for_its_place():
    machine, _ = placed(endpoints("x"), endpoints("y"))
    versions = {"x": resource("x", b"near", type_url=ENDPOINT).version, "y": resource("y", b"1").version}
    machine.request(delta_request(ENDPOINT, subscribe=("x", "y"), versions=versions))
    assert seen(machine) == {"y": b"near"}


def test_a_rejection_lasts_until_the_client_gets_another_payload():
    machine, place = placed(endpoints("x"))
    machine.request(delta_request(ENDPOINT, subscribe=("x",)))
    out = machine.outgoing()
    machine.request(delta_request(ENDPOINT, nonce=out.frame.nonce, error="x: no"))
    (status,) = machine.server.statuses()
    assert status.rejected == (("x", "no"),)
    place.move(b"far")
    machine.server.review()
    assert seen(machine) == {"x": b"far"}
    (status,) = machine.server.statuses()
    assert status.rejected == ()
