"""A real Envoy leads each address for subsets only to the Pods of its group. It is the peer's gateway too."""

import asyncio
import time
from contextlib import AsyncExitStack, asynccontextmanager, closing, suppress

import pytest
from cryptography import x509
from msgspec.structs import replace

from peerd.derive.commit import Commit
from peerd.gateway import envoy_hop
from peerd.gateway.envoy_groups import GROUP_HEADER
from peerd.gateway.envoy_hop_routes import CLOSED_HEADER, PORT_HEADER
from peerd.gateway.envoy_hop_xds import HopResources
from peerd.model.audience import Audience
from peerd.model.gateway_config import (
    CHOSEN_CLUSTERS,
    PAST_WAYPOINT,
    GatewayCluster,
    GatewayListener,
    ListenerKind,
    SubsetWay,
)
from peerd.model.hop import HopCallers, HopTarget
from peerd.model.subset_addresses import FIRST_SUBSET_PORT, SubsetRoute
from peerd.transport.tls import public_key_sha256
from tests.support.builders.identities import material
from tests.support.fakes import hand_made
from tests.support.rigs.envoys import StaticEnvoy, all_rules
from tests.support.rigs.gateways import GATEWAY_IDENTITY
from tests.support.rigs.ports import address_block

OPEN, GUARDED, OURS, THEIRS = NAMES = [f"{name}.shop.svc.cluster.local:80" for name in "abcd"]
WAYPOINT, INGRESS = (f"spiffe://cluster.local/ns/shop/sa/{name}" for name in ("waypoint", "ingress"))
PODS = {"v1": "!track,version=v1", "beta": "track=beta,version=v1", "v10": "!track,version=v10", "wp": ""}
V1, STABLE, GONE, FOR_WAYPOINT, UNUSED = PORTS = range(FIRST_SUBSET_PORT, FIRST_SUBSET_PORT + 5)
ROUTES = (
    SubsetRoute(V1, "west", "version=v1"),
    SubsetRoute(STABLE, "west", PODS["v1"]),
    SubsetRoute(GONE, "west", "version=v2"),
    SubsetRoute(FOR_WAYPOINT, "west", "version=v10", (WAYPOINT,)),
)


def _resources(gateway, issuer, refusals):
    listeners = [
        GatewayListener("istio-system/own", ListenerKind.SUBSETS, gateway.hbone[0], to) for to in PORTS
    ]
    commit = Commit(
        0,
        hop_listeners=tuple((listener.name, listener) for listener in listeners),
        hop_targets=(("west", HopTarget((gateway.hbone,), (GATEWAY_IDENTITY,))),),
        subset_callers=(("", HopCallers("cluster.local", (issuer,), are_named=True)),),
        subset_refusals=(("shop", refusals),),
        subset_routes=tuple((name, ROUTES) for name in NAMES),
    )
    return list(HopResources(time, "istio-system", "peerd").changes(commit, ()))


@asynccontextmanager
async def running(folder, admitted="", refusals=None):
    """Yield a function that opens some tunnels, and returns the Pods that answer, or a refusal's status.

    Its `change` replaces fields of the waypoint's grant, and its `opened` returns one tunnel to GUARDED.
    """
    block = address_block()
    addresses = {name: f"{block}.{10 + number}" for number, name in enumerate(PODS)}
    *pods, waypoint = addresses.values()
    to_pods = OPEN, PAST_WAYPOINT + GUARDED, CHOSEN_CLUSTERS + OURS, CHOSEN_CLUSTERS + THEIRS
    gateway = StaticEnvoy(folder, dict.fromkeys(to_pods, pods) | {GUARDED: [waypoint]})
    gateway.waypoints = {GUARDED}
    shown = {caller: material(gateway.ca, caller) for caller in (WAYPOINT, INGRESS)}
    issuer = public_key_sha256(x509.load_pem_x509_certificates(shown[INGRESS].certificate_chain)[1])
    gateway.groups = {addresses[name]: selector for name, selector in PODS.items()}
    gateway.audiences = {OURS: Audience(own_issuer=issuer), THEIRS: Audience(own_issuer="b" * 64)}
    gateway.hop = _resources(gateway, admitted or issuer, refusals)

    async def reached(port, name=OPEN, caller=WAYPOINT, headers=None):
        if headers is None:
            headers = {"x-istio-source": "waypoint" if caller == WAYPOINT else "gateway"}
        call = (gateway.hbone[0], port), shown[caller], name
        if (status := await hand_made.connect(*call, headers=headers)) != 200:
            return status
        async with AsyncExitStack() as stack:
            tunnels = [
                await stack.enter_async_context(hand_made.open_tunnel(*call, headers)) for _ in range(6)
            ]
            return {(await tunnel.read()).decode() for tunnel in tunnels}

    async with AsyncExitStack() as stack:
        for name, address in addresses.items():

            async def answer(reader, writer, name=name):
                with closing(writer), suppress(ConnectionError):
                    writer.write(name.encode())
                    while data := await reader.read(4):
                        writer.write(data)

            await stack.enter_async_context(await asyncio.start_server(answer, address, 15008))
        await stack.enter_async_context(gateway.running())
        grant = GatewayCluster(
            PAST_WAYPOINT + GUARDED,
            "",
            Audience(own_issuer=issuer),
            waypoints=(WAYPOINT,),
            hops=((GATEWAY_IDENTITY, issuer),),
        )

        async def change(importers=None, **fields):
            await gateway.load_rules(
                all_rules((), importers, {}, (), (), past_waypoints=[replace(grant, **fields)])
            )

        async def opened(caller):
            headers = {"x-istio-source": "waypoint" if caller == WAYPOINT else "gateway"}
            call = (gateway.hbone[0], STABLE), shown[caller], GUARDED, headers
            tunnel = await stack.enter_async_context(hand_made.open_tunnel(*call))
            await tunnel.read()
            return tunnel

        await change()
        reached.change, reached.opened, reached.issuer = change, opened, issuer
        yield reached
    assert "script log" not in gateway.log.read_text()


async def test_a_tunnel_reaches_the_pods_of_its_group_or_none(tmp_path):
    async with running(tmp_path) as reached:
        assert await reached(V1) == {"v1", "beta"}
        assert await reached(STABLE) == {"v1"}
        assert (await reached(GONE), await reached(UNUSED)) == (503, 503)
        forged = {"x-istio-source": "gateway", GROUP_HEADER: "version=v10", PORT_HEADER: str(FOR_WAYPOINT)}
        assert await reached(STABLE, headers=forged) == {"v1"}
        # Without Envoy's header, the gateway confirms nothing, like one of release 0.8.
        assert await reached(15008, headers={GROUP_HEADER: "version=v1"}) == {"v1", "beta"}
        assert await reached(V1, headers={}) == 503


async def test_a_group_opens_no_way_past_a_waypoint_or_export_to(tmp_path):
    async with running(tmp_path) as reached:
        assert await reached(STABLE, GUARDED) == {"v1"}
        assert await reached(STABLE, GUARDED, INGRESS) == 503
        assert await reached(FOR_WAYPOINT, GUARDED) == {"v10"}
        assert await reached(FOR_WAYPOINT, GUARDED, INGRESS) == {"wp"}
        assert (await reached(STABLE, OURS), await reached(STABLE, THEIRS)) == ({"v1"}, 503)


async def survives(tunnel):
    """The gateway judges a tunnel when it sends in a new second, and ends it by spoiling its data."""
    await asyncio.sleep(1.1)
    await tunnel.write(b"ping")
    return await tunnel.read() == b"ping"


async def test_without_its_grant_a_tunnel_enters_a_waypoint_only_while_that_chooses_a_version(tmp_path):
    async with running(tmp_path) as reached:
        granted, other_routes = (
            await reached.opened(WAYPOINT),
            {"audience": None, "same_policies": (reached.issuer,)},
        )
        await reached.change(subset_way=SubsetWay.WAYPOINT)
        assert (await reached(STABLE, GUARDED), await reached(STABLE, GUARDED, INGRESS)) == ({"v1"}, {"wp"})
        await reached.change(subset_way=SubsetWay.WAYPOINT, hops=())
        assert await reached(STABLE, GUARDED) == {"wp"}, "an unknown gateway cannot use a grant"
        await reached.change(subset_way=SubsetWay.WAYPOINT, **other_routes)
        assert await reached(STABLE, GUARDED) == await reached(GONE, GUARDED) == {"wp"}
        entered = await reached.opened(WAYPOINT)
        assert await survives(granted)
        await reached.change(subset_way=SubsetWay.WAYPOINT, same_policies=(reached.issuer,))
        assert await survives(entered)
        await reached.change(**other_routes)
        assert (await reached(STABLE, GUARDED), await survives(entered)) == (503, False)


async def test_a_group_passes_a_waypoint_without_rules_until_its_first_policy(tmp_path):
    async with running(tmp_path) as reached:
        await reached.change(Audience(own_issuer="b" * 64), subset_way=SubsetWay.PODS)
        assert await reached(STABLE, GUARDED, INGRESS) == 503
        await reached.change(subset_way=SubsetWay.PODS, has_no_policy=True)
        assert [await reached(to, GUARDED, INGRESS) for to in (STABLE, GONE, 15008)] == [{"v1"}, 503, {"wp"}]
        tunnel = await reached.opened(INGRESS)
        await reached.change(subset_way=SubsetWay.WAYPOINT, has_no_policy=True)
        assert await survives(tunnel), "a first route leaves the caller time to reconnect"
        await reached.change()
        assert (await reached(STABLE, GUARDED, INGRESS), await survives(tunnel)) == (503, False)


async def test_only_callers_of_our_own_ca_may_use_an_address(tmp_path):
    async with running(tmp_path, admitted="b" * 64) as reached:
        assert await reached(V1) == 403


@pytest.mark.parametrize(
    "refusals",
    [
        {"shop/ingress": ("north", "west"), "shop/waypoint": ("west-2",)},
        {"shop": ("west",), "shop/waypoint": ()},
    ],
    ids=["by account", "by namespace"],
)
async def test_a_caller_cannot_reach_a_peer_that_its_egress_policy_forbids(tmp_path, refusals):
    async with running(tmp_path, refusals=refusals) as reached:
        assert await reached(STABLE) == {"v1"}
        assert await reached(STABLE, caller=INGRESS) == 403
        assert await reached(FOR_WAYPOINT, GUARDED, INGRESS) == 403
        assert (
            await reached(STABLE, caller=INGRESS, headers={"x-istio-source": "gateway", CLOSED_HEADER: ","})
            == 403
        )


@pytest.mark.parametrize(("forbidden", "expected"), [("north", {"v1"}), ("west", 503)])
async def test_in_a_rollback_the_older_listener_closes_only_peers_that_a_policy_forbids(
    tmp_path, monkeypatch, forbidden, expected
):
    """The listener of release 0.9.0 does not set the header that our routes read."""
    monkeypatch.setattr(envoy_hop, "CLOSED_HEADER", "x-unread")
    async with running(tmp_path, refusals={"shop": (forbidden,)}) as reached:
        assert await reached(STABLE) == expected


def test_a_policy_that_comes_later_gives_the_same_routes_as_one_from_the_start():
    callers = HopCallers("cluster.local", ("a" * 64,))
    start = Commit(0, subset_callers=(("", callers),), subset_routes=((OPEN, ROUTES),))
    policy = (("shop", {"shop": ("west",)}),)
    early, late = (HopResources(time, "istio-system", "peerd") for _ in range(2))

    expected = list(early.changes(replace(start, subset_refusals=policy), ()))

    assert list(late.changes(start, ())) != expected
    assert list(late.changes(Commit(1, subset_refusals=policy), ())) == expected
