"""Recordings of the configuration that a real istiod built from peerd's objects and sent to its proxies.

Each folder has a pair of clusters. `west.yaml` has the objects that peerd reads in west. `east.yaml` and
`entries.yaml` have what east's istiod read, and `endpoints.json` has its answers to east's Envoys. The
entries lead straight to west's gateway, without a mirror. The tests use only what Envoys ask of it.

In the folder `waypoints`, `waypoint.json` has listeners and clusters of west's waypoint, with inline
endpoints and certificates. In the folder `sidecars`, west's gateway has the port for sidecars, and
`endpoints.json` also has the TLS settings that east's Envoys use for each endpoint.

`canary.yaml` is a variant of west. In it, all Services except one have a waypoint, and
`reviews` has two waypoints. `envoy-gateway.yaml` is a variant of east that runs Envoy Gateway and no istiod.
"""

import asyncio
import json
import time
from ipaddress import ip_address
from pathlib import Path

import pytest
import yaml

from peerd.demo.hbone import tunnel_through
from peerd.identity.ca_bundle import load_bundle
from peerd.model.address import TunnelProtocol
from peerd.model.changes import IstiodChange
from peerd.model.generated import IstiodFlags
from peerd.model.mode import RunMode
from peerd.transport.pipes import SocketPipe
from tests.support.builders.identities import material
from tests.support.oracles.paths import answers, words
from tests.support.oracles.ztunnel_choice import Client
from tests.support.rigs.clusters import Cluster, put
from tests.support.rigs.gateways import envoy
from tests.support.rigs.ports import address_block
from tests.support.waiting import until

HERE = Path(__file__).parent
HOST = "plain.shop.mesh.internal"
CALLER = "spiffe://cluster.local/ns/web/sa/"
INTERNAL = "type.googleapis.com/envoy.extensions.bootstrap.internal_listener.v3.InternalListener"


def cluster(name, file, mode=RunMode.ADDON):
    trees = yaml.safe_load_all((HERE / file).read_text("utf-8"))
    objects = [IstiodChange(IstiodFlags(True)), *(put(tree["kind"], tree) for tree in trees)]
    return Cluster(name, objects, mode=mode)


def endpoints(folder):
    """Return the endpoints that istiod sent to each client, by host."""
    return json.loads((HERE / folder / "endpoints.json").read_text("utf-8"))


def test_the_gateway_leads_to_waypoints_and_shares_calls_during_a_canary():
    """As recorded, two waypoints each get half of the calls to `reviews`."""
    west = cluster("west", "canary.yaml")
    waypoint, canary, plain = "10.244.2.10", "10.244.2.12", "10.244.2.8"
    weights = {}
    for name in ("plain", "reviews", "side", "old", "bare"):
        endpoints = west.gateway_clusters[f"{name}.shop.mesh.internal:80"].endpoints
        (place,) = west.gateway_endpoints[endpoints].places
        weights[name] = {str(ip_address(each.address)): each.weight for each in place.endpoints}
    behind = {name: {waypoint: 1} for name in ("side", "old", "bare")}
    assert weights == {"plain": {plain: 1}, "reviews": {waypoint: 1, canary: 1}, **behind}


def test_envoy_gateway_calls_addresses_that_lead_to_other_clusters():
    """The two addresses below come from a recording.

    Envoy got the first for a Service. It got the second for a Backend that points to a global name.
    """
    west = cluster("west", "canary.yaml")
    east = cluster("east", "envoy-gateway.yaml", RunMode.STANDALONE)
    east.pull("istio-remote-peer-west", west)
    (proxy,) = east.workloads_of(
        "envoy-gateway-system/envoy-shop-web-97375646.envoy-gateway-system.svc.cluster.local"
    )
    assert proxy.tunnel_protocol is TunnelProtocol.HBONE
    client = Client(proxy.network, proxy.namespace, "east")
    for address in ("10.105.2.84", "240.109.30.172"):
        shares = answers({"east": east, "west": west}, client, address, 80)
        assert words(shares) == "west by waypoint waypoint"


def test_istiod_sends_envoys_to_names_that_the_gateway_knows():
    """A waypoint and an ingress gateway get only one endpoint for each global name: west's gateway.

    A sidecar gets no endpoints.
    """
    recorded = endpoints("waypoints")
    west = cluster("west", "waypoints/west.yaml")
    for who in ("waypoint", "ingress"):
        assert len(recorded[who]) == 4
        for name, sent in recorded[who].items():
            (endpoint,) = sent
            authority = endpoint["metadata"]["istio"]["double_hbone"]["hbone_target_address"]
            assert authority == f"{name.rpartition('|')[2]}:80"
            assert endpoint["metadata"]["envoy.filters.listener.original_dst"]["local"] == "10.2.0.100:15008"
            behind = west.gateway_endpoints[west.gateway_clusters[authority].endpoints]
            assert behind.places
    assert list(recorded["sidecar"].values()) == [[]] * 4


def test_istiod_sends_sidecars_and_ingress_gateways_to_a_pod_with_a_sidecar():
    """Sidecars and ingress gateways call the sidecar port of west's gateway.

    The gateway knows the SNI, and the Pod has the right identity.
    """
    recorded = endpoints("sidecars")
    west = cluster("west", "sidecars/west.yaml")
    assert recorded.keys() == {"sidecar", "ingress"}
    for hosts in recorded.values():
        ((endpoint,),) = hosts.values()
        place, tls = endpoint["address"]["socket_address"], endpoint["tls"]
        assert place["address"] in {each.value for each in west.info.addresses}
        assert place["port_value"] == west.info.sidecar_port
        behind = west.gateway_endpoints[west.gateway_clusters[f"sidecars/{tls['sni']}"].endpoints]
        ((pod,),) = (each.endpoints for each in behind.places)
        (workload,) = west.workloads_of("shop/side.shop.svc.cluster.local")
        assert pod.address in workload.addresses
        identity = f"spiffe://cluster.local/ns/{workload.namespace}/sa/{workload.service_account}"
        assert tls["match_subject_alt_names"] == [{"exact": identity}]


@pytest.fixture
async def waypoint(tmp_path, certificates):
    """Run west's waypoint and yield a function that calls it.

    The caller's identity is a service account in the namespace `web`.
    """
    block, files = address_block(), certificates / "west"
    ca = load_bundle(files, time.time())
    shown = material(ca, "spiffe://cluster.local/ns/shop/sa/wp")
    for name, data in (("cert", shown.certificate_chain), ("key", shown.private_key), ("root", ca.roots_pem)):
        (tmp_path / f"{name}.pem").write_bytes(data)
    text = (HERE / "waypoints/waypoint.json").read_text("utf-8")
    for old, new in (("TLS/", f"{tmp_path}/"), ("10.2.0.", f"{block}."), ("0.0.0.0", f"{block}.20")):
        text = text.replace(old, new)
    extension = {"name": "internal", "typed_config": {"@type": INTERNAL}}
    config = tmp_path / "envoy.json"
    config.write_text(json.dumps({"bootstrap_extensions": [extension], "static_resources": json.loads(text)}))

    async def application(reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        writer.write(b"HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 0\r\n\r\n")
        await writer.drain()
        writer.close()
        await writer.wait_closed()

    async def call(path, account="front"):
        pipe = SocketPipe(*await asyncio.open_connection(f"{block}.20", 15008))
        http = await tunnel_through(
            pipe, material(ca, CALLER + account), ("spiffe://cluster.local/ns/shop/sa/wp",), "the waypoint"
        )
        try:
            tunnel = await http.connect(f"{HOST}:80", {})
            await tunnel.write(f"GET {path} HTTP/1.1\r\nhost: {HOST}\r\n\r\n".encode())
            return (await tunnel.read()).split(b"\r\n")[0].decode()
        finally:
            await http.close()

    server = await asyncio.start_server(application, f"{block}.14", 8080)
    arguments = ("-c", config, "--concurrency", "1", "--disable-hot-restart", "--log-level", "error")
    process = await asyncio.create_subprocess_exec(envoy(), *map(str, arguments))
    try:
        await until(lambda: call("/"), lambda _: True, retry=OSError)
        yield call
    finally:
        process.kill()
        await process.wait()
        server.close()


async def test_a_waypoint_accepts_calls_of_other_clusters_and_applies_its_policies(waypoint):
    """Gateways call the waypoint by host name. A policy for the Service does not apply to that name."""
    assert await waypoint("/") == "HTTP/1.1 200 OK"
    assert await waypoint("/by-gateway") == "HTTP/1.1 403 Forbidden"
    assert await waypoint("/by-entry") == "HTTP/1.1 403 Forbidden"
    assert await waypoint("/", account="bad") == "HTTP/1.1 403 Forbidden"
    assert await waypoint("/by-service") == "HTTP/1.1 200 OK"
