"""A real Envoy with Services behind waypoints: what each one costs it, and what one more costs the others."""

import json
from types import SimpleNamespace

import pytest
from cryptography import x509
from msgspec.structs import replace

from peerd.derive.commit import Commit
from peerd.gateway.envoy_admin import ask
from peerd.gateway.envoy_groups import GROUP_HEADER
from peerd.gateway.envoy_xds import Gateways
from peerd.gateway.open_tunnels import RULES
from peerd.gateway.revocations import Revocations
from peerd.model.address import Locality, parse_ip
from peerd.model.audience import Audience
from peerd.model.gateway_config import (
    PAST_WAYPOINT,
    GatewayCluster,
    GatewayEndpoint,
    GatewayEndpoints,
    GatewayListener,
    GatewayPlace,
    ListenerKind,
)
from peerd.model.resource import ROUTE
from peerd.transport.pipes import HboneError
from peerd.transport.tls import public_key_sha256
from tests.support.builders.identities import material
from tests.support.fakes.hand_made import connect, open_tunnel
from tests.support.rigs.plain_tunnels import Pod, echo, echoes
from tests.support.rigs.ports import address_block
from tests.support.rigs.served_envoy import OWN, served_envoy
from tests.support.waiting import until

WAYPOINT = "spiffe://cluster.local/ns/shop/sa/waypoint"
AS_WAYPOINT, AS_INGRESS = ({"x-istio-source": each} for each in ("waypoint", "gateway"))


def name_of(number):
    return f"app-{number}.shop.svc.cluster.local:80"


@pytest.fixture
async def site(tmp_path):
    """A gateway in front of a waypoint and a Pod, which both echo."""
    block = address_block()
    hbone, waypoint, pod = (f"{block}.1", 15008), Pod(f"{block}.10", echo), Pod(f"{block}.11", echo)
    gateways = Gateways(
        lambda: "cluster.local", Revocations("istio-system"), active=True, balances_envoys=True
    )

    def services(*numbers, granted=True, has_waypoint=True):
        """Return the changes for these Services."""
        clusters, endpoints = {}, {}
        audience = Audience(own_issuer=issuer) if granted else Audience()
        for name in map(name_of, numbers):
            past = PAST_WAYPOINT + name
            clusters[name] = GatewayCluster(name, name, enters_waypoint=has_waypoint)
            clusters[past] = GatewayCluster(past, past, audience, waypoints=(WAYPOINT,))
            for key, to in ((name, waypoint), (past, pod)):
                place = GatewayPlace(Locality(), (GatewayEndpoint(parse_ip(to.address), 15008, 1),))
                endpoints[key] = GatewayEndpoints(key, (place,))
            endpoints[name] = replace(endpoints[name], of_waypoint=has_waypoint)
        commit = Commit(1, gateway_clusters=(*clusters.items(),), gateway_endpoints=(*endpoints.items(),))
        return list(gateways.resources(commit))

    async def passes(number):
        before = pod.accepted
        async with open_tunnel(hbone, caller, name_of(number), AS_WAYPOINT) as tunnel:
            return await echoes(tunnel) and pod.accepted > before

    async def until_passing(number, wanted=True):
        await until(lambda: passes(number), wanted.__eq__, retry=(OSError, HboneError), pause=0.1)

    async with waypoint, pod, served_envoy(tmp_path, block) as envoy:
        caller = material(envoy.ca, WAYPOINT)
        issuer = public_key_sha256(x509.load_pem_x509_certificates(caller.certificate_chain)[1])
        listener = GatewayListener(*OWN, ListenerKind.HBONE, *hbone)
        first = Commit(1, gateways=(*OWN.items(),), gateway_listeners=((listener.name, listener),))
        envoy.publish(gateways.resources(first))
        yield SimpleNamespace(
            publish=envoy.publish,
            services=services,
            passes=passes,
            until_passing=until_passing,
            call=(hbone, caller),
        )
    assert not envoy.registry.rejects
    assert "keep their old rules" not in envoy.log.read_text()


async def test_an_idle_service_has_three_clusters_and_no_statistics(site, tmp_path):
    async def statistics():
        every = json.loads(await ask(tmp_path, "GET", "/stats?format=json&filter=app-"))["stats"]
        return [each["name"] for each in every if "name" in each]

    site.publish(site.services(*range(100)))
    await site.until_passing(0)
    assert "cluster.past-waypoint/app-0_shop_svc_cluster_local_80.upstream_cx_active" in await statistics()
    assert all("app-0_" in name for name in await statistics())
    assert (await ask(tmp_path, "GET", "/clusters")).count("::added_via_api::true") == 3 * 100


async def test_one_more_service_sends_a_small_part_of_the_rules(site):
    def rule_bytes(changes):
        return sum(len(each.resource.frame) for each in changes if each.type_url == ROUTE)

    site.publish(first := site.services(*range(320)))
    site.publish(last := site.services(320))
    assert rule_bytes(last) < rule_bytes(first) / 10
    await site.until_passing(320)
    assert all([await site.passes(number) for number in range(0, 320, 16)])
    site.publish(site.services(16, granted=False))
    await site.until_passing(16, wanted=False)
    assert await site.passes(32)


@pytest.mark.parametrize("is_main_late", [False, True])
async def test_the_old_rules_hold_until_all_new_tables_have_arrived(site, tmp_path, is_main_late):
    """So an upgrade that brings the parts takes no grant from an open tunnel."""
    site.publish(site.services(0))
    await site.until_passing(0)
    tables = {path: path.read_text() for path in tmp_path.glob("*.table")}
    before, changes = (tmp_path / RULES).read_text(), site.services(1)
    late = [each for each in changes if each.type_url == ROUTE and (each.name == RULES) is is_main_late]
    site.publish(each for each in changes if each not in late)
    await until(lambda: {path: path.read_text() for path in tmp_path.glob("*.table")} != tables)
    assert (tmp_path / RULES).read_text() == before
    site.publish(late)
    await site.until_passing(1)
    assert await site.passes(0)


async def test_a_tunnel_outlasts_the_copy_for_envoys_which_returns_at_once(site, tmp_path):
    """A new waypoint removes the copy, and so does an upgrade. A waypoint's Pods are in no group."""

    async def clusters():
        return (await ask(tmp_path, "GET", "/clusters")).splitlines()

    async def has_copy():
        return any(line.startswith(f"for-envoys/{name_of(0)}::") for line in await clusters())

    site.publish(site.services(0, has_waypoint=False))
    await site.until_passing(0)
    async with open_tunnel(*site.call, name_of(0), AS_INGRESS) as tunnel:
        site.publish(site.services(0))
        await until(has_copy, False.__eq__)
        assert await connect(*site.call, name_of(0), headers=AS_INGRESS) == 200
        assert await connect(*site.call, name_of(0), headers=AS_INGRESS | {GROUP_HEADER: "a=b"}) == 503
        assert await echoes(tunnel)
    site.publish(site.services(0, has_waypoint=False))
    await until(has_copy)
    of_copy = [line for line in await clusters() if line.startswith(f"for-envoys/{name_of(0)}::")]
    assert any(":15008::" in line for line in of_copy), "it has got its endpoints"
