"""The discovery service on the in-memory transport: a stream's life from admission to its end."""

import asyncio
from itertools import pairwise

import pytest
from structlog.testing import capture_logs

from peerd.api.envoy import discovery_pb2 as discovery
from peerd.identity.authorisation import Authorisation
from peerd.limits import CLIENT_TEXT, NODE_METADATA_BYTES, UNENTITLED_STREAMS, hits
from peerd.model.identity import Caller, CallerKind, SpiffeId
from peerd.model.resource import (
    ADDRESS,
    AUTHORIZATION,
    DEBUG,
    DEBUG_CONFIG_DUMP,
    DEBUG_SYNCZ,
    FEDERATED_SERVICE,
    STATE_OF_THE_WORLD_METHOD,
)
from peerd.transport.base import StatusCode, StreamClosed
from peerd.xds.admission import AdmissionLimits
from peerd.xds.ads import AdsStream, ztunnel_rules
from peerd.xds.core.messages import Node, delta_request
from peerd.xds.core.server import DeltaServer
from tests.support.fakes.delta_client import DeltaClient
from tests.support.rigs.delta import NODE, Missing, drop, names, policy, put
from tests.support.rigs.streams import ending
from tests.support.waiting import until
from tests.unit.xds.serving import LOOPBACK, response, running

ZTUNNEL = Caller(CallerKind.WORKLOAD, SpiffeId("cluster.local", "istio-system", "ztunnel"))


@pytest.fixture
async def service():
    async with running() as started:
        yield started


async def test_a_window_closes_by_itself_and_merges_what_came_while_it_was_open(service):
    stream, client = await service.ztunnel()
    service.store.commit([put("a")])
    service.store.commit([put("b")])
    pushed = await response(stream)
    assert names(pushed) == ["a", "b"]
    await stream.send(client.accept(pushed))


async def test_a_caller_that_loses_its_right_loses_its_stream():
    """The caller is a machine whose WorkloadEntry is deleted."""
    machines = {"legacy"}

    def is_machine(caller):
        return caller.identity is not None and caller.identity.service_account in machines

    legacy = Caller(CallerKind.WORKLOAD, SpiffeId("cluster.local", "shop", "legacy"))
    allowed = Authorisation((), "istio-system", is_machine).allowed
    async with running(legacy, allowed=allowed, check=lambda _node, _caller: None) as service:
        stream, _ = await service.ztunnel()
        service.caller = LOOPBACK
        other, _ = await service.ztunnel()
        machines.clear()
        assert (await ending(stream)).code is StatusCode.PERMISSION_DENIED
        service.publish(put("a"))
        assert names(await response(other)) == ["a"]


async def test_an_unauthenticated_caller_gets_that_status_and_leaves_no_trace():
    async with running(StreamClosed(StatusCode.UNAUTHENTICATED, "authentication failure")) as service:
        stream = await service.open(*DeltaClient((ADDRESS,), NODE).start())
        closed = await ending(stream)
        assert (closed.code, closed.message) == (StatusCode.UNAUTHENTICATED, "authentication failure")
        assert len(service.registry) == 0


@pytest.mark.parametrize("namespace", ["", "shop"], ids=["no credential", "a workload"])
async def test_an_unauthorized_caller_takes_no_place_from_others(namespace):
    nobody = StreamClosed(StatusCode.UNAUTHENTICATED, "authentication failure")
    workload = Caller(CallerKind.WORKLOAD, SpiffeId("cluster.local", namespace or "x", "web"))
    bounds = AdmissionLimits(streams_per_second=1, streams=2)
    async with running(workload if namespace else nobody, limits=bounds) as service:
        strangers = [await service.open() for _ in range(5)]
        assert (await ending(strangers[-1])).code in (
            StatusCode.UNAUTHENTICATED,
            StatusCode.RESOURCE_EXHAUSTED,
        )
        service.caller = LOOPBACK
        await service.ztunnel()


async def test_streams_of_callers_without_rights_are_limited():
    before = hits(UNENTITLED_STREAMS)
    workload = Caller(CallerKind.WORKLOAD, SpiffeId("cluster.local", "shop", "web"))
    async with running(workload, limits=AdmissionLimits(streams_per_second=1e9)) as service:
        for _ in range(UNENTITLED_STREAMS.value):
            await service.open()
        closed = await ending(await service.open())
        assert closed.code is StatusCode.RESOURCE_EXHAUSTED
        assert hits(UNENTITLED_STREAMS) == before + 1


async def test_while_not_ready_streams_are_refused_with_the_reason():
    async with running(ready=lambda: "sources are being read") as service:
        closed = await ending(await service.open())
        assert (closed.code, closed.message) == (StatusCode.UNAVAILABLE, "not ready: sources are being read")
        assert service.registry.refused["UNAVAILABLE"] == 1


@pytest.mark.parametrize(
    "node",
    [
        None,
        Node(),
        Node("ztunnel"),
        Node("toaster~10.0.0.1~a.b~b.svc"),
        Node("ztunnel~nowhere~a.b~b.svc", "", {"INSTANCE_IPS": "x,y"}),
    ],
)
async def test_the_first_request_must_name_the_node(service, node):
    stream = await service.open(delta_request(ADDRESS, node=node))
    assert (await ending(stream)).code is StatusCode.INVALID_ARGUMENT


async def test_one_valid_address_in_instance_ips_is_enough():
    node = Node("ztunnel~nowhere~a.b~b.svc", "", {"INSTANCE_IPS": "x,fd00::1"})
    async with running() as service:
        stream = await service.open(delta_request(AUTHORIZATION, node=node))
        assert (await response(stream)).type_url == AUTHORIZATION


async def test_a_node_of_another_namespace_than_its_caller_is_refused():
    async with running(ZTUNNEL) as service:
        stream = await service.open(delta_request(ADDRESS, node=Node("ztunnel~10.0.0.1~a.b~b.svc.x")))
        closed = await ending(stream)
        assert closed.code is StatusCode.PERMISSION_DENIED
        assert "istio-system/sa/ztunnel" in closed.message


@pytest.mark.parametrize(
    ("account", "type_url"),
    [
        ("app", ADDRESS),
        ("app", AUTHORIZATION),
        ("ztunnel", FEDERATED_SERVICE),
        ("app", "type.googleapis.com/new.Type"),
    ],
)
async def test_a_type_that_a_caller_may_not_have_ends_the_stream(account, type_url):
    caller = Caller(CallerKind.WORKLOAD, SpiffeId("cluster.local", "istio-system", account))
    async with running(caller) as service:
        stream = await service.open(delta_request(type_url, node=NODE))
        assert (await ending(stream)).code is StatusCode.PERMISSION_DENIED
        assert service.registry.refused["PERMISSION_DENIED"] == 1


async def test_an_unknown_type_of_a_newer_ztunnel_gets_an_empty_answer():
    async with running(ZTUNNEL) as service:
        stream = await service.open(delta_request("type.googleapis.com/new.Type", node=NODE))
        answer = await response(stream)
        assert (answer.type_url, answer.resources) == ("type.googleapis.com/new.Type", ())
        assert service.registry.pushes == {}  # else clients could fill the memory with type names


async def test_a_stream_ended_by_an_internal_error_is_counted(monkeypatch):
    def fail(*_arguments):
        raise RuntimeError

    monkeypatch.setattr(AdsStream, "check_request", fail)
    async with running() as service:
        stream = await service.open(delta_request(ADDRESS, node=NODE))
        assert (await ending(stream)).code is StatusCode.INTERNAL
        assert service.registry.ended["INTERNAL"] == 1


async def test_bytes_that_are_no_request_end_that_stream_and_no_other(service):
    good, _client = await service.ztunnel()
    bad = await service.open(b"\xff\xff\xff")
    assert (await ending(bad)).code is StatusCode.INVALID_ARGUMENT
    service.publish(put("a"))
    assert names(await response(good)) == ["a"]


async def test_the_registry_shows_how_far_each_stream_has_got(service):
    stream, client = await service.ztunnel()
    (connection,) = service.registry
    assert connection.proxy == "ztunnel-1.istio-system"
    assert connection.connected_at == service.clock.time()
    service.publish(put("a"), policy("ns/p"))
    await stream.send(client.accept(await response(stream)))
    refused = await response(stream)
    await stream.send(client.reject(refused, {"a": "no"}))
    await until(lambda: service.registry.rejects[ADDRESS] == 1, pause=0)
    policies, addresses = connection.views()
    assert policies.sent == policies.acked != ""
    assert policies.sent_at == service.clock.time()
    assert (addresses.sent, addresses.error, addresses.rejected) == (
        refused.nonce,
        "a: no",
        (("a", "no"),),
    )
    assert service.registry.pushes == {ADDRESS: 2, AUTHORIZATION: 2}
    for views in (service.registry.push_sizes, service.registry.push_times):
        assert {url: view.count for url, view in views.items()} == {ADDRESS: 2, AUTHORIZATION: 2}
    assert service.registry.push_sizes[ADDRESS].sum > 0
    await stream.half_close()
    assert await stream.receive() is None
    await until(lambda: len(service.registry) == 0, pause=0)


async def test_a_refusal_is_counted_once_for_each_response(service):
    """A NACK is not counted if it is a repeat or refers to an unsent response. So it cannot fill the log."""
    stream, client = await service.ztunnel()
    service.publish(put("a"))
    refusal = client.reject(await response(stream), {"a": "no"})
    for message in (refusal, refusal, delta_request(ADDRESS, nonce="never", error="no"), refusal):
        await stream.send(message)
    await stream.half_close()
    await until(lambda: len(service.registry) == 0, pause=0)
    assert service.registry.rejects == {ADDRESS: 1}


async def test_an_overdue_ack_ends_the_stream(service):
    stream = await service.open(*DeltaClient((AUTHORIZATION,), NODE).start())
    await response(stream)
    await until(lambda: service.registry.pushes[AUTHORIZATION] == 1, pause=0)
    service.clock.now += 31
    closed = await ending(stream)
    assert closed.code is StatusCode.ABORTED, "ABORTED makes ztunnel back off"
    assert "no ACK" in closed.message


async def test_a_client_that_stops_reading_gets_merged_updates_later(service):
    slow, client = await service.ztunnel()
    other, other_client = await service.ztunnel()
    for index in range(5):
        service.publish(put("a", b"%d" % index))
        pushed = await response(other)
        assert names(pushed) == ["a"]
        await other.send(other_client.accept(pushed))
    # The in-memory transport holds one response. The server waits for the ACK and queues nothing.
    stream = next(iter(service.ads._streams))
    assert all(not each.queue for each in stream.machine._ordered)
    pushed = await response(slow)
    await slow.send(client.accept(pushed))
    merged = await response(slow)
    assert merged.resources[0].payload == b"4"


async def test_a_response_that_is_never_read_ends_the_stream(service):
    stream = await service.open(*DeltaClient((ADDRESS, AUTHORIZATION), NODE).start())
    # One response waits in the transport, the next one is being written.
    await until(lambda: service.registry.pushes[AUTHORIZATION] == 1, pause=0)
    for _ in range(10):
        await asyncio.sleep(0)
    service.clock.now += 61
    await until(lambda: len(service.registry) == 0, pause=0)
    await stream.cancel()


async def test_a_large_resume_does_not_delay_other_streams():
    held = {
        f"Kubernetes//Pod/a-namespace/a-deployment-{index}": "0123456789abcdef" for index in range(20_000)
    }
    async with running() as service:
        service.publish(put("new"))
        large = DeltaClient((AUTHORIZATION, ADDRESS), NODE, {ADDRESS: held})
        stream = await service.open(*large.start())
        small, _client = await service.ztunnel()
        policies = await response(stream)
        await stream.send(large.accept(policies))
        answer = await response(stream)
        assert names(answer) == ["new"]
        assert len(answer.removed) == 20_000
        await small.cancel()


async def test_draining_refuses_new_streams_and_ends_the_open_ones_unavailable(service):
    """If the stream ended with status OK, ztunnel would reconnect without a pause (wire-contract §1.4)."""
    streams = [(await service.ztunnel())[0] for _ in range(3)]
    draining = asyncio.ensure_future(service.ads.drain(0.03))
    codes = [(await ending(stream)).code for stream in streams]
    assert codes == [StatusCode.UNAVAILABLE] * 3
    assert (await ending(await service.open())).message.startswith("draining")
    await draining


async def test_control_characters_of_clients_are_escaped_for_istioctl():
    """istioctl prints its table without escaping."""
    metadata = {"CLUSTER_ID": "x\x1b[2J", "ISTIO_VERSION": "\x9b31m"}
    node = Node("ztunnel~10.0.0.1~evil\x1b[2J.ns~ns.svc.x", "", metadata)
    async with running() as service:
        stream = await service.open(delta_request(AUTHORIZATION, node=node))
        refused = await response(stream)
        await stream.send(delta_request(AUTHORIZATION, nonce=refused.nonce, error="no\x07"))
        for request in (
            discovery.DiscoveryRequest(type_url=DEBUG_SYNCZ),
            discovery.DiscoveryRequest(type_url=DEBUG, resource_names=["syncz"]),
        ):
            asked = await service.open(request.SerializeToString(), method=STATE_OF_THE_WORLD_METHOD)
            answer = await asked.receive() or b""
            assert b"evil" in answer
            assert not [each for each in (b"\x1b[2J", "\x9b31m".encode(), b"no\x07") if each in answer]


async def test_streams_past_the_limit_are_refused():
    async with running(limits=AdmissionLimits(streams=1)) as service:
        first, _client = await service.ztunnel()
        assert (await ending(await service.open())).code is StatusCode.RESOURCE_EXHAUSTED
        await first.cancel()
        await until(lambda: len(service.registry) == 0, pause=0)
        await service.ztunnel()


async def test_withheld_removals_are_sent_later():
    missing = Missing("remote")
    async with running(rules=ztunnel_rules(missing)) as service:
        client = DeltaClient((AUTHORIZATION, ADDRESS), NODE, {ADDRESS: {"remote": "1"}})
        stream = await service.open(*client.start())
        for _ in range(2):
            first = await response(stream)
            await stream.send(client.accept(first))
            assert not first.removed
        missing.names.clear()
        assert (await response(stream)).removed == ("remote",)


async def test_other_work_runs_between_the_checks_of_streams(monkeypatch):
    """Otherwise a thousand streams with a thousand names each would block the event loop for seconds."""
    monkeypatch.setattr("peerd.transport.tasks.Slice.is_over", lambda _slice: True)
    steps = []

    class Recording(Missing):
        def __call__(self, type_url, name):
            steps.append("check")
            asyncio.get_running_loop().call_soon(steps.append, "other work")
            return super().__call__(type_url, name)

    async with running(rules=ztunnel_rules(Recording("remote"))) as service:
        for _ in range(3):
            await service.open(*DeltaClient((ADDRESS,), NODE, {ADDRESS: {"remote": "1"}}).start())
        await until(lambda: service.ads.withheld() == 3, pause=0)
        steps.clear()
        await until(lambda: steps.count("check") >= 6, pause=0)
    assert ("check", "check") not in pairwise(steps)


async def test_a_client_that_is_too_far_behind_is_disconnected_alone(service):
    """The change log no longer has the client's revision."""
    service.store.collection(ADDRESS).log._limit = 2
    behind, client = await service.ztunnel()
    service.publish(put("a"))
    outstanding = await response(behind)
    for index in range(4):
        service.publish(put(f"b{index}"))
    await behind.send(client.accept(outstanding))
    closed = await ending(behind)
    assert closed.code is StatusCode.UNAVAILABLE
    assert "horizon" in closed.message
    fresh, _client = await service.ztunnel()
    service.publish(drop("a"))
    assert (await response(fresh)).removed == ("a",)


@pytest.mark.parametrize("where", ["answering", "pushing"])
async def test_a_bug_while_writing_ends_the_stream_and_no_other(service, where, monkeypatch):
    """The stream ends with INTERNAL and the error is logged. It must not stay open and silent."""
    stream, _ = await service.ztunnel()
    (machine,) = [each.machine for each in service.ads._streams]

    step = "written" if where == "answering" else "next"
    sound = getattr(DeltaServer, step)

    def broken(each, now):
        if each is machine:
            raise KeyError("a bug")
        return sound(each, now)

    with capture_logs() as logs:
        monkeypatch.setattr(DeltaServer, step, broken)
        other, _ = await service.ztunnel()
        service.publish(put("a"))
        closed = await ending(stream)
    assert (closed.code, closed.message) == (StatusCode.INTERNAL, "internal error")
    assert [entry["event"] for entry in logs if entry["log_level"] == "error"] == ["stream_failed"]
    assert names(await response(other)) == ["a"]


async def test_debug_types_are_served_to_operators_only():
    async def ask(service, type_url, *argument):
        request = discovery.DiscoveryRequest(type_url=type_url, resource_names=argument)
        stream = await service.open(request.SerializeToString(), method=STATE_OF_THE_WORLD_METHOD)
        message = await stream.receive()
        await stream.half_close()
        return discovery.DiscoveryResponse.FromString(message or b"")

    async with running() as service:
        assert (await ask(service, DEBUG, "page")).resources[0].value == b"page:"
        dump = await ask(service, DEBUG_CONFIG_DUMP, "pod.ns")
        assert dump.resources[0].value == b"config_dump:pod.ns"
        dump = await ask(service, DEBUG, "config_dump?proxyID=pod.ns")
        assert dump.resources[0].value == b"config_dump:pod.ns"
        with pytest.raises(StreamClosed, match="there is no debug page 'nothing'"):
            await ask(service, DEBUG, "nothing")
        with pytest.raises(StreamClosed, match="there is no debug page"):
            await ask(service, DEBUG, "nothing?%zz\0://[")
        with pytest.raises(StreamClosed, match="not served state-of-the-world"):
            await ask(service, ADDRESS)
        stream = await service.open(b"\xff", method=STATE_OF_THE_WORLD_METHOD)
        assert (await ending(stream)).code is StatusCode.INVALID_ARGUMENT
    async with running(ZTUNNEL) as service:
        with pytest.raises(StreamClosed, match="PERMISSION_DENIED"):
            await ask(service, DEBUG_SYNCZ)
        silent = await service.open(method=STATE_OF_THE_WORLD_METHOD)
        assert (await ending(silent)).code is StatusCode.PERMISSION_DENIED


async def test_what_a_client_says_of_itself_has_a_limit(service):
    talker = Node(NODE.id, "", {"ISTIO_VERSION": "1.31." + "9" * 50_000})
    await response(await service.open(delta_request(AUTHORIZATION, node=talker)))
    assert [len(each.node.text("ISTIO_VERSION")) for each in service.registry] == [CLIENT_TEXT.value]
    long_id = Node(NODE.id + "x" * NODE_METADATA_BYTES.value)
    closed = await ending(await service.open(delta_request(AUTHORIZATION, node=long_id)))
    assert closed.code is StatusCode.RESOURCE_EXHAUSTED


async def test_a_nack_of_a_type_without_a_subscription_leaves_no_trace(service):
    stream = await service.open()
    for type_url in (*(f"invented/{number}" for number in range(50)), AUTHORIZATION):
        await stream.send(delta_request(type_url, node=NODE, nonce="1", error="no"))
    assert (await response(stream)).type_url == AUTHORIZATION
    assert [each.asked for each in service.registry] == [(AUTHORIZATION,)]
    assert not service.registry.rejects
