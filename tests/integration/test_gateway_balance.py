"""How a real Envoy distributes calls over endpoints: by weight, and the tunnels of Envoys by their number."""

import asyncio
from collections import Counter
from contextlib import AsyncExitStack

import pytest
from cryptography import x509

from peerd.api.envoy import gateway_pb2 as pb
from peerd.demo.hbone import Caller, Receiver
from peerd.gateway import envoy_clusters
from peerd.gateway.envoy_groups import GROUP_HEADER
from peerd.model.address import Locality, parse_ip
from peerd.model.audience import Audience
from peerd.model.gateway_config import (
    CHOSEN_CLUSTERS,
    FOR_ENVOYS,
    PAST_WAYPOINT,
    GatewayCluster,
    GatewayEndpoint,
    GatewayPlace,
)
from peerd.transport.tls import public_key_sha256
from peerd.transport.tunnels import RefusedError
from tests.support.builders.identities import material
from tests.support.fakes.hand_made import open_tunnel
from tests.support.rigs import envoys
from tests.support.rigs.envoys import StaticEnvoy, all_rules
from tests.support.rigs.gateways import GATEWAY_IDENTITY
from tests.support.rigs.ports import address_block
from tests.support.waiting import until

NAME = "reviews.shop.mesh.internal:80"
REVIEWS = "spiffe://cluster.local/ns/shop/sa/reviews"
FRONT = "spiffe://cluster.local/ns/web/sa/front"
OF_ENVOY = {"x-istio-source": "gateway"}
OF_WAYPOINT = {"x-istio-source": "waypoint"}
FOR_V1 = OF_ENVOY | {GROUP_HEADER: "version=v1"}
HERE, NEAR, FAR = Locality("r1", "a"), Locality("r1", "b"), Locality("r2", "c")


async def test_calls_are_spread_by_weight_over_all_places(tmp_path):
    block = address_block()
    weights = {f"{block}.10": 1, f"{block}.11": 1, f"{block}.12": 1, f"{block}.13": 3}
    where = dict(zip(weights, (HERE, NEAR, FAR, FAR), strict=True))

    def endpoint(address):
        return GatewayEndpoint(parse_ip(address) or b"", 15008, weights[address])

    places = tuple(
        GatewayPlace(place, tuple(endpoint(each) for each in weights if where[each] == place))
        for place in (HERE, NEAR, FAR)
    )
    gateway = StaticEnvoy(tmp_path, {NAME: []}, places=places, locality=HERE)
    receivers = [
        Receiver((each, 15008), material(gateway.ca, REVIEWS), (NAME,), lambda _, own=each: own.encode())
        for each in weights
    ]
    for receiver in receivers:
        await receiver.start()
    await gateway.start()
    caller = Caller(gateway.hbone, material(gateway.ca, FRONT), GATEWAY_IDENTITY, "east-net")
    try:
        answers = Counter([(await caller.request(NAME, (REVIEWS,), b"")).decode() for _ in range(120)])
    finally:
        await caller.close()
        await gateway.stop()
        for receiver in receivers:
            await receiver.stop()
    # One worker thread handles the whole connection, and it distributes the calls exactly by weight.
    assert {each: round(answers[each] / 20) for each in weights} == weights


async def say_address(reader, writer):
    writer.write(writer.get_extra_info("sockname")[0].encode())
    try:
        await reader.read()
    finally:
        writer.close()


@pytest.fixture
async def uneven(tmp_path):
    """Seven Pods behind a gateway. Six have three idle tunnels of Envoys each, and the last has none."""
    block = address_block()
    pods = [f"{block}.{10 + number}" for number in range(7)]
    gateway = StaticEnvoy(tmp_path, {NAME: pods})
    caller = material(gateway.ca, FRONT)

    async def connect(headers, stays):
        """Open a tunnel, and return the number of its Pod."""
        async with AsyncExitStack() as own:
            tunnel = await own.enter_async_context(open_tunnel(gateway.hbone, caller, NAME, headers))
            number = pods.index((await tunnel.read()).decode())
            if stays:
                await kept[number].enter_async_context(own.pop_all())
        return number

    async def last_has_none():
        return await gateway.counter("envoy_cluster_upstream_cx_active") == 18

    async with AsyncExitStack() as stack:
        for pod in pods:
            await stack.enter_async_context(await asyncio.start_server(say_address, pod, 15008))
        await stack.enter_async_context(gateway.running(concurrency=2))
        kept = [await stack.enter_async_context(AsyncExitStack()) for _ in pods]
        assert Counter([await connect(OF_ENVOY, True) for _ in range(21)]) == dict.fromkeys(range(7), 3)
        await kept[6].aclose()
        await until(last_has_none)
        yield connect


async def test_the_lasting_tunnels_of_envoys_go_to_the_pod_that_has_the_fewest(uneven):
    await asyncio.sleep(10)  # the gateway forgets that tunnels have ended
    assert [await uneven(OF_ENVOY, True) for _ in range(3)] == [6] * 3


@pytest.mark.parametrize("headers", [{}, OF_ENVOY], ids=["ztunnel", "envoy"])
async def test_short_tunnels_do_not_all_go_to_that_pod(uneven, headers):
    pods = Counter([await uneven(headers, False) for _ in range(140)])
    assert max(pods.values()) < 2 * 20


@pytest.mark.parametrize("dead", [1, 2])
@pytest.mark.parametrize(
    ("prefix", "headers"),
    [("", {}), ("", OF_ENVOY), ("", FOR_V1), (CHOSEN_CLUSTERS, OF_ENVOY), (PAST_WAYPOINT, OF_WAYPOINT)],
    ids=["ztunnel", "envoy", "subset", "export-to", "past-waypoint"],
)
async def test_no_tunnel_fails_for_a_dead_pod_although_it_has_the_fewest(tmp_path, prefix, headers, dead):
    """The last Pod has another version, so no retry for the subset may reach it."""
    block = address_block()
    *of_v1, of_v2 = pods = [f"{block}.{10 + number}" for number in range(4)]
    gateway = StaticEnvoy(tmp_path, {prefix + NAME: pods})
    caller, answers = material(gateway.ca, FRONT), set()
    issuer = x509.load_pem_x509_certificates(caller.certificate_chain)[1]
    ours = Audience(own_issuer=public_key_sha256(issuer))
    gateway.audiences = {NAME: ours} if prefix == CHOSEN_CLUSTERS else {}
    gateway.groups = dict.fromkeys(of_v1, "version=v1") | {of_v2: "version=v2"}
    async with AsyncExitStack() as stack:
        for pod in pods[dead:]:
            await stack.enter_async_context(await asyncio.start_server(say_address, pod, 15008))
        await stack.enter_async_context(gateway.running(concurrency=2))
        if prefix == PAST_WAYPOINT:
            grant = GatewayCluster(prefix + NAME, "", ours, waypoints=(FRONT,))
            await gateway.load_rules(all_rules((), None, {}, (), (), past_waypoints=[grant]))
        for _ in range(20):
            tunnel = await stack.enter_async_context(open_tunnel(gateway.hbone, caller, NAME, headers))
            answers.add((await tunnel.read()).decode())
    assert answers == set((of_v1 if headers is FOR_V1 else pods)[dead:])


async def test_short_tunnels_stay_in_their_group_during_a_rollback(tmp_path, monkeypatch):
    """Envoy gets clusters before routes. Of 0.12.0's clusters, only the copy for Envoys has groups."""

    def of_last_release(cluster, *, for_envoys):
        with monkeypatch.context() as patch:
            if not for_envoys:
                patch.setattr(envoy_clusters, "BY_GROUP", pb.Cluster.LbSubsetConfig())
            return envoy_clusters.encode_cluster(cluster, for_envoys=for_envoys)

    monkeypatch.setattr(envoys, "encode_cluster", of_last_release)
    block = address_block()
    of_v1, of_v2 = pods = [f"{block}.10", f"{block}.11"]
    gateway = StaticEnvoy(tmp_path, {NAME: pods})
    gateway.groups = {of_v1: "version=v1", of_v2: "version=v2"}
    caller, answers = material(gateway.ca, FRONT), set()
    async with await asyncio.start_server(say_address, pods, 15008), gateway.running():
        for _ in range(40):
            async with open_tunnel(gateway.hbone, caller, NAME, FOR_V1) as tunnel:
                answers.add((await tunnel.read()).decode())
    assert answers == {of_v1}


@pytest.mark.parametrize("name", [NAME, "unknown.shop.mesh.internal:80"])
@pytest.mark.parametrize("headers", [{}, OF_ENVOY], ids=["ztunnel", "envoy"])
async def test_a_caller_cannot_name_the_cluster_of_its_tunnel(tmp_path, headers, name):
    block, hidden = address_block(), PAST_WAYPOINT + NAME
    gateway = StaticEnvoy(tmp_path, {NAME: [f"{block}.10"], hidden: [f"{block}.11"]})
    forged = headers | {"x-peerd-chosen": FOR_ENVOYS + hidden}
    async with (
        await asyncio.start_server(say_address, [f"{block}.10", f"{block}.11"], 15008),
        gateway.running(),
    ):
        try:
            async with open_tunnel(gateway.hbone, material(gateway.ca, FRONT), name, forged) as tunnel:
                answer = (await tunnel.read()).decode()
        except RefusedError as refusal:
            answer = refusal.status
    assert answer == (f"{block}.10" if name == NAME else 503)
