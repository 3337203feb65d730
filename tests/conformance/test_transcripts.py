"""Tests peerd with recordings of the connections that ztunnel and istioctl made to istiod.

The client's bytes are sent as recorded, with peerd's nonces and versions. peerd's answers must mean the same
as istiod's.
"""

import asyncio
import base64
import json
from pathlib import Path

from google.protobuf import json_format

from peerd.api.envoy import discovery_pb2 as discovery
from peerd.model.mesh import Settings
from peerd.model.resource import (
    ADDRESS,
    AUTHORIZATION,
    DEBUG_SYNCZ,
    DELTA_METHOD,
    STATE_OF_THE_WORLD_METHOD,
    ResourceChange,
)
from peerd.modes import new_world
from peerd.xds.core.address import encode_address
from peerd.xds.core.authorization import encode_policy
from peerd.xds.core.protobuf import map_entry
from peerd.xds.debug import parse_debug_request
from tests.support.oracles.golden import input_of
from tests.support.rigs.ads import SOON, receive, running_ads, stream_to
from tests.support.rigs.delta import drop, put, resource
from tests.support.waiting import until

RECORDED = Path(__file__).parent / "transcripts"
# Two resources differ between the recording and peerd's answers. Only the recording has the API server's own
# Service. Only peerd serves the Gateway that has an address in its spec but not in its status (decision D7).
# istiod waits for the status.
KUBERNETES = "default/kubernetes.default.svc.cluster.local"
SPEC_ADDRESS = "NetworkGateway/net5/198.51.100.5/15008"


def recording(name):
    return json.loads((RECORDED / f"{name}.json").read_text())


def client_messages(name, stream):
    return [
        discovery.DeltaDiscoveryRequest.FromString(base64.b64decode(entry["bytes"]))
        for entry in recording(name)
        if entry["stream"] == stream and entry["from"] == "client"
    ]


def server_messages(name, stream):
    return [
        discovery.DeltaDiscoveryResponse.FromString(base64.b64decode(entry["bytes"]))
        for entry in recording(name)
        if entry["stream"] == stream and entry["from"] == "server"
    ]


def world():
    """Return the cases `networks` and `authorization-basic` together, derived and encoded by peerd."""
    derived = new_world(Settings())
    derived.apply([*input_of("networks"), *input_of("authorization-basic")])
    assert derived.work()
    commit = derived.commit()
    return [
        *(ResourceChange(AUTHORIZATION, n, encode_policy(r) if r else None) for n, r in commit.policies),
        *(ResourceChange(ADDRESS, n, encode_address(r) if r else None) for n, r in commit.addresses),
    ]


async def replay(stream, request, nonce="", versions=None):
    sent = discovery.DeltaDiscoveryRequest()
    sent.CopyFrom(request)
    if sent.response_nonce:
        sent.response_nonce = nonce
    if versions is not None:
        del sent.initial_resource_versions[:]
        sent.initial_resource_versions.extend(map_entry(n, v) for n, v in versions.items())
    await stream.send(sent.SerializeToString())


async def next_of(stream, type_url):
    response = await asyncio.wait_for(receive(stream), SOON)
    assert response.type_url == type_url
    return response


async def connected(stream, address, authorization, held=None):
    """Send a client's first requests. Return both answers: policies come first (decision D8)."""
    for request in (address, authorization):
        await replay(stream, request, versions=held and held[request.type_url])
    return await next_of(stream, AUTHORIZATION), await next_of(stream, ADDRESS)


def names(response):
    return {each.name for each in response.resources}


def recorded_names(response):
    return {each.name for each in response.resources} - {KUBERNETES}


async def nothing_more(ads):
    """Check that nothing more is sent. The wait is long enough for a merge window and a response."""
    await asyncio.sleep(0.3)  # a response is counted when it is written, and may be received before that
    before = sum(ads.registry.pushes.values())
    await asyncio.sleep(0.1)
    assert sum(ads.registry.pushes.values()) == before


async def status(ads):
    (connection,) = ads.registry
    return {view.type_url: view for view in connection.views()}


async def test_wildcard_a_ztunnel_connects_is_updated_refuses_and_reconnects():
    """`ztunnel-wildcard.json` has four streams, which are replayed message by message."""
    name = "ztunnel-wildcard"
    recorded = server_messages(name, 1)
    async with running_ads(world()) as ads:
        held = {ADDRESS: {}, AUTHORIZATION: {}}

        def take(response, refused=frozenset()):
            for each in response.resources:
                if each.name not in refused:
                    held[response.type_url][each.name] = each.version
            for gone in response.removed:
                held[response.type_url].pop(gone, None)

        async with stream_to(ads.address, DELTA_METHOD) as stream:
            address, authorization, ack_address, ack_authorization, *acks, nack, _unknown = client_messages(
                name, 1
            )
            policies, addresses = await connected(stream, address, authorization)
            assert names(policies) == recorded_names(recorded[1])
            assert names(addresses) == recorded_names(recorded[0]) | {SPEC_ADDRESS}
            assert not policies.removed
            assert not addresses.removed
            payloads = {each.name: each.resource.value for each in recorded[1].resources}
            for each in policies.resources:
                assert each.payload == payloads[each.name]
                assert each.version, "unlike istiod, peerd versions policies, so a reconnect skips them"
            payloads = {each.name: each.resource.value for each in recorded[0].resources}
            versions = {each.name: each.version for each in recorded[0].resources}
            same = [each.name for each in addresses.resources if each.payload == payloads.get(each.name)]
            assert len(same) >= 7
            assert all(
                each.version == versions[each.name] for each in addresses.resources if each.name in same
            )
            await replay(stream, ack_address, addresses.nonce)
            await replay(stream, ack_authorization, policies.nonce)
            take(addresses)
            take(policies)

            # Two Pods are created and one is deleted. Each change is sent in a separate response.
            for entry, ack in zip(recorded[2:5], acks, strict=True):
                injected = [put(each.name, each.resource.value) for each in entry.resources]
                ads.commit([*injected, *(drop(gone) for gone in entry.removed_resources)])
                response = await next_of(stream, ADDRESS)
                assert names(response) == recorded_names(entry)
                assert list(response.removed) == list(entry.removed_resources)
                await replay(stream, ack, response.nonce)
                take(response)

            # One correct resource, and two that ztunnel refuses. They bypass peerd's validator.
            bad = recorded[5]
            injected = [put(each.name, each.resource.value) for each in bad.resources]
            ads.commit([*injected, *(drop(gone) for gone in bad.removed_resources)])
            response = await next_of(stream, ADDRESS)
            assert names(response) == recorded_names(bad)
            await replay(stream, nack, response.nonce)
            refused = {"Kubernetes//Pod/nets/inj-badd", "Kubernetes//Pod/nets/inj-tunn"}
            take(response, refused)
            await until(lambda: next(iter(ads.registry)).views()[1].rejected)
            view = (await status(ads))[ADDRESS]
            assert dict(view.rejected) == {
                "Kubernetes//Pod/nets/inj-badd": "failed to parse address, had 3 bytes",
                "Kubernetes//Pod/nets/inj-tunn": "unknown enum:"
                " unsupported tunnel protocol: legacy istio mtls",
            }
            assert view.error == nack.error_detail.message
            await nothing_more(ads)  # peerd does not send the refused resources again

            # Later updates are still sent, including the removal of the refused resources.
            ads.commit([drop(gone) for gone in refused])
            response = await next_of(stream, ADDRESS)
            assert set(response.removed) == refused
            await replay(stream, acks[0], response.nonce)
            take(response)
            await until(lambda: not next(iter(ads.registry)).views()[1].rejected)

        # Stream 2: peerd sends only the new resources, and removals of resources that no longer exist.
        ads.publish([drop("Kubernetes//Pod/nets/inj-good"), put("Kubernetes//Pod/nets/new-2", b"again")])
        async with stream_to(ads.address, DELTA_METHOD) as stream:
            address, authorization, ack_address, ack_authorization = client_messages(name, 2)
            policies, addresses = await connected(stream, address, authorization, held)
            assert names(addresses) == recorded_names(server_messages(name, 2)[0])
            assert list(addresses.removed) == list(server_messages(name, 2)[0].removed_resources)
            assert not policies.resources, "unlike istiod, peerd does not send the policies again"
            await replay(stream, ack_address, addresses.nonce)
            await replay(stream, ack_authorization, policies.nonce)
            take(addresses)

        # Stream 3: the client has everything, so both first answers are empty. Then one removal follows.
        async with stream_to(ads.address, DELTA_METHOD) as stream:
            address, authorization, ack_address, ack_authorization, ack = client_messages(name, 3)
            for response in await connected(stream, address, authorization, held):
                assert (response.resources, response.removed) == ((), ())
                ack_first = ack_address if response.type_url == ADDRESS else ack_authorization
                await replay(stream, ack_first, response.nonce)
            ads.commit([drop("Kubernetes//Pod/nets/new-2")])
            response = await next_of(stream, ADDRESS)
            assert list(response.removed) == list(server_messages(name, 3)[2].removed_resources)
            await replay(stream, ack, response.nonce)
            take(response)

        # Stream 4: the client has everything again.
        async with stream_to(ads.address, DELTA_METHOD) as stream:
            address, authorization, *_ = client_messages(name, 4)
            for response in await connected(stream, address, authorization, held):
                assert (response.resources, response.removed) == ((), ())


async def test_wildcard_an_older_ztunnel_with_empty_versions_gets_all_resources_and_removals():
    """In Istio 1.30 and earlier, ztunnel lists its resources without versions (wire-contract §1.4)."""
    async with running_ads(world()) as ads, stream_to(ads.address, DELTA_METHOD) as stream:
        address, authorization, *_ = client_messages("ztunnel-wildcard", 2)
        everything = set(ads.store.collection(ADDRESS).names())
        await replay(stream, address, versions=dict.fromkeys([*everything, "gone//Pod/a/b"], ""))
        await replay(stream, authorization)  # recorded with empty versions
        policies = await next_of(stream, AUTHORIZATION)
        assert names(policies) == recorded_names(server_messages("ztunnel-wildcard", 2)[1])
        addresses = await next_of(stream, ADDRESS)
        assert names(addresses) == everything
        assert addresses.removed == ("gone//Pod/a/b",)


async def test_on_demand_a_ztunnel_asks_for_what_it_needs():
    """In `ztunnel-on-demand.json`, ztunnel asks for its node's Pods, a VIP, and (twice) an unknown name."""
    name = "ztunnel-on-demand"
    recorded = server_messages(name, 1)
    async with running_ads(world()) as ads, stream_to(ads.address, DELTA_METHOD) as stream:
        address, authorization, ack_own, ack_authorization, by_vip, ack, absent, ack_absent, again = (
            client_messages(name, 1)
        )
        policies, own = await connected(stream, address, authorization)
        assert names(policies) == recorded_names(recorded[1])
        assert names(own) == recorded_names(recorded[0])
        aliases = {each.name: tuple(each.aliases) for each in recorded[0].resources}
        assert {each.name: each.aliases for each in own.resources} == aliases
        assert not own.removed
        await replay(stream, ack_own, own.nonce)
        await replay(stream, ack_authorization, policies.nonce)

        await replay(stream, by_vip)
        response = await next_of(stream, ADDRESS)
        # Istiod repeats the node's own Pod. peerd does not, because the client has it.
        assert recorded_names(recorded[2]) - names(own) == names(response)
        service = next(each for each in response.resources if each.name == "nets/s.nets.svc.cluster.local")
        assert service.aliases == ("net1/10.96.15.1",)
        # With istiod this request hangs. peerd answers it by listing the name as removed (decision D12).
        assert response.removed == ("net1/10.96.15.1",)
        await replay(stream, ack, response.nonce)

        for request in (absent, again):
            await replay(stream, request)
            missing = await next_of(stream, ADDRESS)
            assert not missing.resources
            assert missing.removed == ("net1/10.77.77.77",)
            await replay(stream, ack_absent, missing.nonce)

        # peerd remembers the name: once the resource appears, peerd sends it and every later change to it.
        ads.commit([put("late", b"1", aliases=("net1/10.77.77.77",))])
        assert names(await next_of(stream, ADDRESS)) == {"late"}
        ads.commit([put("elsewhere", b"1", aliases=("net1/10.1.2.3",))])
        await nothing_more(ads)
        ads.commit([put("late", b"2", aliases=("net1/10.77.77.77",))])
        assert names(await next_of(stream, ADDRESS)) == {"late"}


async def test_istioctl_reads_syncz_as_from_istiod():
    """The flags `-v 1` and `-o json` do not change the request of `proxy-status` (see `istioctl.json`)."""
    entries = recording("istioctl")
    requests = [base64.b64decode(e["bytes"]) for e in entries if e["from"] == "client"]
    answers = [e["decoded"] for e in entries if e["from"] == "server"]
    async with running_ads(world()) as ads, stream_to(ads.address, DELTA_METHOD) as ztunnel:
        address, authorization, ack_address, ack_authorization, *_ = client_messages("ztunnel-wildcard", 1)
        policies, addresses = await connected(ztunnel, address, authorization)
        await replay(ztunnel, ack_authorization, policies.nonce)
        await replay(ztunnel, ack_address, addresses.nonce)
        await until(lambda: all(v.acked for v in next(iter(ads.registry)).views()))
        for request, expected in zip(requests[:3], answers, strict=True):
            assert parse_debug_request(request).type_url == DEBUG_SYNCZ
            async with stream_to(ads.address, STATE_OF_THE_WORLD_METHOD) as stream:
                await stream.send(request)
                answer = discovery.DiscoveryResponse.FromString(await stream.receive() or b"")
                await stream.half_close()
                assert await stream.receive() is None
            assert answer.type_url == expected["type_url"]
            theirs, ours = json.loads(expected["control_plane"]), json.loads(answer.control_plane.identifier)
            assert ours.keys() == theirs.keys()
            assert ours["Info"].keys() == theirs["Info"].keys()
            assert ours["ID"] == "peerd-0"
            rows = []
            for each in answer.resources:
                assert each.type_url == "type.googleapis.com/envoy.service.status.v3.ClientConfig"
                config = discovery.ClientConfig.FromString(each.value)
                rows.append(json_format.MessageToDict(config, preserving_proto_field_name=True))
            assert all(config.pop("last_updated") for row in rows for config in row["generic_xds_configs"])
            for row in expected["resources"]:
                for config in row["generic_xds_configs"]:
                    config.pop("last_updated", None)
            assert rows == expected["resources"]


async def test_istioctl_internal_debug_is_answered_where_it_is_allowed():
    """The answer of `x internal-debug syncz` is one Any with the body of the HTTP page."""
    request = [base64.b64decode(e["bytes"]) for e in recording("istioctl") if e["from"] == "client"][3]
    async with running_ads(world()) as ads, stream_to(ads.address, STATE_OF_THE_WORLD_METHOD) as stream:
        await stream.send(request)
        answer = discovery.DiscoveryResponse.FromString(await stream.receive() or b"")
        assert [each.type_url for each in answer.resources] == ["istio.io/debug"]
        assert json.loads(answer.resources[0].value) == []


def test_versions_of_opaque_test_resources_are_content_hashes():
    """Test resources bypass the validator, but get their versions in the same way as real resources."""
    assert resource("a", b"1").version == resource("b", b"1").version != resource("a", b"2").version
