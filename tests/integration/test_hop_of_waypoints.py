"""A real Envoy judges a waypoint behind a local hop as it would without. The hop calls its own gateway."""

import asyncio
import time

from cryptography import x509
from msgspec.structs import replace

from peerd.derive.commit import Commit
from peerd.gateway.envoy_hop_xds import HopResources
from peerd.model.audience import Audience
from peerd.model.gateway_config import (
    PAST_WAYPOINT,
    GatewayCluster,
    GatewayListener,
    ListenerKind,
    RefusedWaypoint,
)
from peerd.model.hop import HOP_PORT, HopCallers, HopChoice, HopRoute, HopTarget
from peerd.transport.tls import public_key_sha256
from tests.support.builders.identities import material
from tests.support.fakes import hand_made
from tests.support.rigs.envoys import StaticEnvoy, all_rules
from tests.support.rigs.gateways import GATEWAY_IDENTITY
from tests.support.rigs.ports import address_block

# The waypoint of the first is down, so only a call that goes past it gets the status 200.
GUARDED, OPEN = (f"{name}.shop.svc.cluster.local:80" for name in ("guarded", "open"))
WAYPOINT, OTHER = (f"spiffe://cluster.local/ns/shop/sa/{name}" for name in ("waypoint", "other"))
SAID = {"x-istio-source": "waypoint"}


def add_hop(gateway, issuer):
    listener = GatewayListener("istio-system/own", ListenerKind.HOP, gateway.hbone[0], HOP_PORT)
    route = HopRoute((), of_envoys=(HopChoice(1, ("west",)),))
    commit = Commit(
        0,
        hop_listeners=((listener.name, listener),),
        hop_callers=(("", HopCallers("cluster.local", (issuer,), are_named=True)),),
        hop_targets=(("west", HopTarget((gateway.hbone,), (GATEWAY_IDENTITY,))),),
        hop_routes=((GUARDED, route), (OPEN, route)),
    )
    gateway.hop = list(HopResources(time, "istio-system", "peerd").changes(commit, ()))
    return listener.bind, listener.port


async def test_only_a_known_hop_can_name_a_waypoint_and_only_its_real_caller(tmp_path):
    pod = f"{address_block()}.10"
    gateway = StaticEnvoy(tmp_path, {PAST_WAYPOINT + GUARDED: [pod], OPEN: [pod]})
    issuer = public_key_sha256(
        x509.load_pem_x509_certificates(material(gateway.ca, OTHER).certificate_chain)[1]
    )
    hop = add_hop(gateway, issuer)
    granted = GatewayCluster(PAST_WAYPOINT + GUARDED, "", Audience(own_issuer=issuer), waypoints=(WAYPOINT,))
    refused = GatewayCluster(
        PAST_WAYPOINT + OPEN, "", refused=(RefusedWaypoint(WAYPOINT, issuer, hides_callers=True),)
    )

    async def know_hop(key):
        ways = [replace(way, hops=((GATEWAY_IDENTITY, key),)) for way in (granted, refused)]
        await gateway.load_rules(all_rules((), None, {}, (), (), past_waypoints=ways))

    async def statuses(address, caller, headers):
        shown = material(gateway.ca, caller)
        return [await hand_made.connect(address, shown, name, headers=headers) for name in (GUARDED, OPEN)]

    server = await asyncio.start_server(lambda _reader, writer: writer.close(), pod, 15008)
    async with server, gateway.running():
        await know_hop(issuer)
        for address in (gateway.hbone, hop):
            assert await statuses(address, WAYPOINT, SAID) == [200, 503]
            assert await statuses(address, OTHER, SAID) == [503, 200]
            assert await statuses(address, WAYPOINT, {"x-istio-source": "gateway"}) == [503, 200]
            assert (await statuses(address, OTHER, SAID | {"x-peerd-caller": f"{WAYPOINT},"}))[0] == 503
        assert await statuses(hop, OTHER, {}) == [503, 503], "ztunnels have no route here"
        await know_hop("b" * 64)
        assert await statuses(hop, WAYPOINT, SAID) == [503, 503]
    assert "script log" not in gateway.log.read_text()
