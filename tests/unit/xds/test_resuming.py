"""Clients resume by versions or by digest. Resources may have changed in the meantime."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from peerd.model.resource import ADDRESS, AUTHORIZATION
from peerd.xds.ads import ztunnel_rules
from peerd.xds.core import history, wildcard
from peerd.xds.core.messages import DeltaRequest, MalformedMessageError, delta_request
from peerd.xds.core.rules import Offer, TypeRules
from peerd.xds.core.subscription import Event
from tests.support.rigs.delta import (
    Driver,
    Missing,
    connected,
    drop,
    names,
    policy,
    put,
    resource,
    ztunnel_store,
)


class Digests:
    """A hook for clients that resume by sending `{"#": digest}` instead of their versions."""

    def __init__(self, ours):
        self.ours = ours

    def judge(self, _type_url, versions):
        if len(versions) != 1 or b"#" not in versions[0]:
            return Offer.NONE
        return Offer.EQUAL if self.ours.encode() in versions[0] else Offer.WANTED

    def notice(self, _type_url, offer):
        return resource(f"@{offer.value}").frame


def test_a_client_with_current_versions_gets_no_resources():
    store = ztunnel_store()
    first = Driver(store)
    first.publish(put("w", b"1"), policy("ns/p", b"1"))
    first.open()
    first.settle()
    held = {url: dict(first.client.versions(url)) for url in (ADDRESS, AUTHORIZATION)}
    again = Driver(store, held=held)
    again.open()
    responses = again.settle()
    assert len(responses) == 2
    assert not any(r.resources or r.removed for r in responses)


def test_versions_are_taken_from_the_first_request_only():
    driver = connected(put("w", b"1"))
    driver.request(delta_request(ADDRESS, versions={"never": "was"}))
    assert driver.settle() == []


def test_changes_during_a_comparison_of_versions_are_not_lost():
    store = ztunnel_store()
    held = {f"n{index}": resource(f"n{index}", b"1").version for index in range(5000)}
    driver = Driver(store, held={ADDRESS: held})
    driver.publish(*(put(name, b"1") for name in held))
    driver.open()
    assert driver.server.comparing
    slices = driver.server.compare()
    next(slices)
    driver.publish(put("n0", b"2"), drop("n1"), put("new"))
    for _ in slices:
        pass
    assert not driver.server.comparing
    driver.step()
    response = driver.step()
    assert sorted(names(response)) == ["n0", "new"]
    assert response.removed == ("n1",)


def test_only_a_resource_that_changes_after_the_comparison_is_sent_again():
    held = {name: resource(name, b"1").version for name in ("same", "back")}
    driver = Driver(ztunnel_store(), held={ADDRESS: held})
    driver.publish(put("same", b"1"))
    driver.open()
    list(driver.server.compare())
    driver.publish(put("back", b"1"))
    _policies, response = driver.settle()
    assert list(names(response)) == ["back"]
    assert not response.removed


_BODIES = st.dictionaries(st.sampled_from("abcdef"), st.sampled_from("12"))
_CHANGES = st.lists(st.tuples(st.sampled_from("abcdef"), st.sampled_from(["", "1", "2", None])), max_size=4)


@given(_BODIES, _BODIES, st.lists(_CHANGES, max_size=12))
@settings(max_examples=100)
def test_a_resuming_client_ends_with_the_present_resources(published, held, windows):
    versions = {name: resource(name, body.encode()).version for name, body in held.items()}
    driver = Driver(ztunnel_store(), held={ADDRESS: versions}, types=(ADDRESS,))
    driver.publish(*(put(name, body.encode()) for name, body in published.items()))
    coming = iter(windows)

    def publish_one():
        changes = next(coming, ())
        driver.publish(*(drop(n) if body is None else put(n, body.encode()) for n, body in changes))

    sizes, history._SLICE, wildcard.SLICE = (history._SLICE, wildcard.SLICE), 1, -1
    try:
        driver.open()
        for _ in driver.server.compare():
            publish_one()
    finally:
        history._SLICE, wildcard.SLICE = sizes
    for _ in windows:
        publish_one()
    driver.clock.now += 2  # nobody asks for policies
    driver.settle()
    collection = driver.store.collection(ADDRESS)
    assert driver.client.versions(ADDRESS) == {
        name: collection.get(name).version for name in collection.names()
    }


def test_clients_with_empty_versions_share_one_first_answer():
    """ztunnel up to 1.30 sends empty versions."""
    store = ztunnel_store()
    held = {ADDRESS: {**{f"n{index}": "" for index in range(1500)}, "gone": ""}}
    clients = [Driver(store, held=held), Driver(store, held=held)]
    clients[0].publish(*(put(f"n{index}", b"1") for index in range(1500)))
    frames = []
    for client in clients:
        client.open()
        for _ in client.server.compare():
            pass
        assert client.step().type_url == AUTHORIZATION
        out = client.outgoing()
        frames.append(out.frame)
        client.request(client.client.accept(client.client.receive(out.frame.message)))
        (rest,) = client.settle()
        assert (rest.resources, rest.removed) == ((), ("gone",))
        assert client.client.versions(ADDRESS).keys() == set(store.collection(ADDRESS).names())
    assert frames[0] is frames[1]


@pytest.mark.parametrize("event", [Event.PLAIN, Event.VERSIONS, Event.EQUAL, Event.WANTED])
def test_a_client_can_subscribe_again_while_its_versions_are_compared(event):
    digests = Digests("ours")
    rules = {ADDRESS: TypeRules(resume=digests)}
    driver = Driver(ztunnel_store(), rules=rules, types=(ADDRESS,))
    driver.publish(put("s", b"2"))
    many = {f"old-{number}": "1" for number in range(wildcard.SLICE + 1)}
    driver.request(delta_request(ADDRESS, subscribe=("*",), versions=many))
    assert driver.server.comparing
    again = {
        Event.PLAIN: {},
        Event.VERSIONS: {"s": "1"},
        Event.EQUAL: {"#": "ours"},
        Event.WANTED: {"#": "another"},
    }[event]
    driver.request(delta_request(ADDRESS, subscribe=("*",), versions=again))
    assert not driver.server.comparing
    sent = [each.removed for each in driver.settle()]
    assert sent, "the second subscription must get a response"
    assert not any(sent), "the versions of the first subscription must cause no removals"


def test_nothing_is_sent_of_a_type_whose_versions_are_being_compared():
    driver = Driver(ztunnel_store(), held={ADDRESS: {f"n{index}": "1" for index in range(5000)}})
    driver.open()
    assert driver.step().type_url == AUTHORIZATION
    assert driver.send() is None


def test_malformed_versions_end_the_stream():
    driver = Driver(ztunnel_store())
    with pytest.raises(MalformedMessageError):
        driver.server.receive(DeltaRequest(ADDRESS, versions=(b"\x0a\x09x",)), 0.0)


def test_on_demand_resumes_what_it_holds():
    driver = Driver(
        ztunnel_store(),
        on_demand=[ADDRESS],
        held={ADDRESS: {"same": resource("same", b"1").version, "old": "1", "gone": "1"}},
    )
    driver.publish(put("same", b"1"), put("old", b"2"), put("unknown"))
    driver.open()
    response = driver.settle()[-1]
    assert (names(response), response.removed) == (["old"], ("gone",))
    driver.publish(put("same", b"2"))
    assert names(driver.step()) == ["same"]


@pytest.mark.parametrize("others", [{}, {"w3": resource("w3").version}], ids=["alone", "beside a version"])
@pytest.mark.parametrize("key", ["n/10.0.0.1", "n/10.0.0.9", "ns/svc", "w2"])
def test_a_look_up_without_an_answer_is_repeated_after_a_reconnect(key, others):
    """After the reconnect, ztunnel lists the name without a version, but does not subscribe to it again."""
    there = (
        put("ns/svc", aliases=("n/10.0.0.1",)),
        put("w1", groups=("service/ns/svc",)),
        put("w2", aliases=("n/10.0.0.9",)),
        put("w3"),
    )
    new = connected(*there, on_demand=[ADDRESS])
    new.ask(key)
    asked = new.step()
    assert names(asked)
    resumed = Driver(ztunnel_store(), on_demand=[ADDRESS], held={ADDRESS: {key: "", **others}})
    resumed.publish(*there)
    resumed.open()
    answer = resumed.settle()[-1]
    assert (sorted(names(answer)), answer.removed) == (sorted(names(asked)), asked.removed)


def test_an_open_look_up_of_an_unknown_name_is_released_and_remembered():
    held = {ADDRESS: {"w": resource("w").version, "n/1": "", "gone": ""}}
    rules = ztunnel_rules(Missing("gone"))
    driver = Driver(ztunnel_store(), rules=rules, on_demand=[ADDRESS], held=held)
    driver.publish(put("w"))
    driver.open()
    assert sorted(driver.settle()[-1].removed) == ["gone", "n/1"]
    driver.publish(put("new", aliases=("n/1",)))
    assert names(driver.step()) == ["new"]


def test_a_resume_by_digest_asks_for_versions_only_if_digests_differ():
    store = ztunnel_store()
    rules = {ADDRESS: TypeRules(resume=Digests("d1"))}
    equal = Driver(store, rules=rules, types=(ADDRESS,), held={ADDRESS: {"#": "d1"}})
    equal.publish(put("a", b"1"))
    equal.open()
    assert [names(r) for r in equal.settle()] == [["@equal"]]

    other = Driver(store, rules=rules, types=(ADDRESS,), held={ADDRESS: {"#": "d2"}})
    other.open()
    assert [names(r) for r in other.settle()] == [["@wanted"]]
    other.request(delta_request(ADDRESS, subscribe=["*"], versions={"a": "old", "gone": "1"}))
    responses = other.settle()
    assert [names(r) for r in responses] == [["a"], ["@none"]]
    assert responses[0].removed == ("gone",)
