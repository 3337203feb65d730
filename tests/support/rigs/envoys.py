"""Certificates and a bootstrap file for an Envoy that runs without Kubernetes."""

import asyncio
import contextlib
import json
import re
from collections.abc import AsyncIterator, Iterable
from itertools import product
from pathlib import Path
from typing import Any

import msgspec
from envoy.config.cluster.v3.cluster_pb2 import Cluster
from envoy.config.endpoint.v3.endpoint_pb2 import ClusterLoadAssignment
from envoy.service.discovery.v3.discovery_pb2 import DiscoveryResponse
from google.protobuf import json_format
from google.protobuf.message import Message

from peerd.api.envoy import gateway_pb2 as pb
from peerd.gateway.companion_settings import GatewaySettings
from peerd.gateway.envoy_admin import ask
from peerd.gateway.envoy_bootstrap import bootstrap
from peerd.gateway.envoy_bridges import encode_bridge
from peerd.gateway.envoy_clusters import encode_cluster, encode_endpoints
from peerd.gateway.envoy_listeners import encode_listener
from peerd.gateway.envoy_routes import encode_route
from peerd.gateway.envoy_secrets import write, write_secrets
from peerd.gateway.open_tunnels import RULES, WaypointRuleParts, encode_rules
from peerd.identity.ca_bundle import CaBundle
from peerd.identity.certificate_client import Identity, read_identity
from peerd.model.address import Locality, parse_ip
from peerd.model.audience import Audience
from peerd.model.gateway_config import (
    BOOTSTRAP_FILE,
    GatewayBridge,
    GatewayCluster,
    GatewayEndpoint,
    GatewayEndpoints,
    GatewayListener,
    GatewayPlace,
    ListenerKind,
    envoy_command,
)
from peerd.model.identity import SpiffeId
from peerd.model.resource import CLUSTER, LISTENER, ROUTE, Resource, ResourceChange
from peerd.xds.core.protobuf import decode_frame
from tests.support.builders import identities
from tests.support.builders.identities import material
from tests.support.logs import finished_text
from tests.support.rigs.gateways import ACCOUNT, envoy
from tests.support.rigs.ports import address_block
from tests.support.waiting import until

CONTROL_PLANE = SpiffeId("cluster.local", "istio-system", "peerd")


def settings(
    directory: Path,
    *,
    xds: str = "127.0.0.1:1",
    block: str = "127.0.0",
    other_roots: tuple[tuple[str, str], ...] = (),
    other_pem: tuple[tuple[str, str], ...] = (),
) -> GatewaySettings:
    """Return the settings of a gateway at the address `<block>.1`."""
    return GatewaySettings(
        namespace="istio-system",
        name=ACCOUNT,
        directory=str(directory),
        xds=xds,
        ca="127.0.0.1:1",
        peers="127.0.0.1:1",
        roots_file=str(directory / "root-cert.pem"),
        token_file=str(directory / "token"),
        control_plane=CONTROL_PLANE,
        ip=f"{block}.1",
        bind=f"{block}.1",
        health=f"{block}.1:15021",
        stats=f"{block}.1:15020",
        concurrency=1,
        other_roots=other_roots,
        other_pem=other_pem,
    )


def make_ca(directory: Path) -> CaBundle:
    bundle = identities.cluster_bundle(identities.new_root(), "west")
    (directory / "root-cert.pem").write_bytes(bundle.roots_pem)
    return bundle


def identity_of(ca: CaBundle, given: GatewaySettings) -> Identity:
    own = material(ca, str(given.identity))
    return read_identity(
        own.certificate_chain.decode(), own.private_key.decode(), ca.roots_pem.decode(), given.applicant
    )


def prepare(ca: CaBundle, given: GatewaySettings) -> None:
    """Write secrets and bootstrap, as the companion does when it has a certificate."""
    write_secrets(given, identity_of(ca, given))
    write(Path(given.directory), BOOTSTRAP_FILE, bootstrap(given))


def all_rules(*given: Any, past_waypoints: Iterable[GatewayCluster] = (), **more: Any) -> list[Resource]:
    """Return all tables of rules for open tunnels. The other arguments are those of `encode_rules`."""
    parts = WaypointRuleParts()
    changes = list(parts.changes((each.authority, each) for each in past_waypoints))
    main = encode_rules(*given, parts=parts.versions, **more)
    return [main, *(each.resource for each in changes if each.type_url == ROUTE and each.resource)]


class StaticEnvoy:
    """An Envoy with all listeners and fixed clusters. It needs no peerd, so tests can check Envoy alone.

    Args:
        clusters: endpoint addresses by authority, all with weight 1 and without a locality.
        places: endpoints with localities and weights; if given, every authority uses these endpoints.
        locality: the locality of the Envoy itself.
    """

    def __init__(
        self,
        directory: Path,
        clusters: dict[str, list[str]],
        *,
        places: tuple[GatewayPlace, ...] = (),
        locality: Locality | None = None,
    ) -> None:
        self.ca = make_ca(directory)
        self.block = address_block()
        self.log = directory / "envoy.log"
        self.revoked: tuple[str, ...] = ()
        self.importers: Audience | None = None
        self.audiences: dict[str, Audience] = {}
        self.bridges: list[GatewayBridge] = []
        self.hop: list[ResourceChange] = []  # the resources of a local hop
        self.groups: dict[str, str] = {}  # the selector of each endpoint's group, by address
        self.waypoints: set[str] = set()  # the authorities that lead to a waypoint
        self.other_pem: tuple[tuple[str, str], ...] = ()
        self._directory = directory
        self._clusters = clusters
        self._places = places
        self._locality = locality
        self._process: asyncio.subprocess.Process | None = None

    @property
    def hbone(self) -> tuple[str, int]:
        return f"{self.block}.1", 15008

    @contextlib.asynccontextmanager
    async def running(self, **changed: Any) -> AsyncIterator[None]:
        """*changed* are fields of GatewaySettings."""
        try:
            await self.start(**changed)
            yield
        finally:
            await self.stop()

    @property
    def pid(self) -> int:
        assert self._process is not None
        return self._process.pid

    def peak_bytes(self) -> int:
        """Return the most memory that the process has had."""
        status = Path(f"/proc/{self.pid}/status").read_text()
        return 1024 * int(re.findall(r"VmHWM:\s+(\d+)", status)[0])

    async def start(self, **changed: Any) -> None:
        given = msgspec.structs.replace(
            settings(self._directory, block=self.block, other_pem=self.other_pem),
            locality=self._locality or Locality(),
            **changed,
        )
        prepare(self.ca, given)
        path = self._directory / BOOTSTRAP_FILE
        tree = json.loads(path.read_text())
        tree["dynamic_resources"] = {
            "lds_config": {"path_config_source": {"path": "./listeners.pb"}},
            "cds_config": {"path_config_source": {"path": "./clusters.pb"}},
        }
        of_hop = [{"type_url": CLUSTER, "value": payload} for payload in self._of_hop(CLUSTER)]
        (self._directory / "clusters.pb").write_bytes(
            DiscoveryResponse(version_info="0", resources=of_hop).SerializeToString()
        )
        asks_for_rules = tree["static_resources"]["listeners"][-1]["filter_chains"][0]["filters"][0]
        asks_for_rules["typed_config"]["rds"]["config_source"] = {
            "path_config_source": {"path": "./rules.pb"}
        }
        (self._directory / "rules.pb").write_bytes(DiscoveryResponse(version_info="0").SerializeToString())
        (self._directory / "listeners.pb").write_bytes(self._listeners())
        for (authority_, addresses), for_envoys in product(self._clusters.items(), (False, True)):
            if for_envoys and authority_ in self.waypoints:
                continue
            places = self._places or (
                GatewayPlace(
                    Locality(),
                    tuple(
                        GatewayEndpoint(parse_ip(a) or b"", 15008, 1, self.groups.get(a, ""))
                        for a in addresses
                    ),
                ),
            )
            load = encode_endpoints(GatewayEndpoints("fixed", places))
            encoded = encode_cluster(GatewayCluster(authority_, "fixed"), for_envoys=for_envoys)
            cluster = _as_tree(Cluster(), decode_frame(encoded.frame).payload)
            cluster |= {
                "type": "STATIC",
                "load_assignment": _as_tree(ClusterLoadAssignment(), decode_frame(load.frame).payload),
            }
            del cluster["eds_cluster_config"]
            tree["static_resources"]["clusters"].append(cluster)
        path.write_text(json.dumps(tree))
        with self.log.open("wb") as output:
            self._process = await asyncio.create_subprocess_exec(
                envoy(), *envoy_command(given.concurrency), cwd=self._directory, stdout=output, stderr=output
            )
        async with asyncio.timeout(60):
            while True:
                assert self._process.returncode is None, self.log.read_text()
                try:
                    reader, writer = await asyncio.open_connection(f"{self.block}.1", 15021)
                except OSError:
                    await asyncio.sleep(0.02)
                else:
                    # The ports open one by one. A worker reacts only when all are open.
                    writer.write_eof()
                    await reader.read()
                    writer.close()
                    await writer.wait_closed()
                    return

    def _of_hop(self, type_url: str) -> list[bytes]:
        return [
            decode_frame(change.resource.frame).payload for change in self.hop if change.type_url == type_url
        ]

    def _listeners(self) -> bytes:
        """Return the listeners as peerd encodes them, but with the routes inside."""
        response = DiscoveryResponse()
        ports = {ListenerKind.HBONE: 15008, ListenerKind.PEERS: 15012, ListenerKind.SIDECARS: 15443}
        for kind, port in ports.items():
            encoded = encode_listener(GatewayListener(f"istio-system/{ACCOUNT}", kind, self.hbone[0], port))
            listener = decode_frame(encoded.frame).payload
            if kind is ListenerKind.HBONE:
                route = encode_route(self.revoked, self.importers, self.audiences)
                listener = _with_routes(listener, decode_frame(route.frame).payload)
            response.resources.add(type_url=LISTENER, value=listener)
        for listener in self._of_hop(LISTENER):
            response.resources.add(type_url=LISTENER, value=_with_routes(listener, *self._of_hop(ROUTE)))
        for bridge in self.bridges:
            response.resources.add(type_url=LISTENER, value=decode_frame(encode_bridge(bridge).frame).payload)
        return response.SerializeToString()

    async def load_rules(self, tables: list[Resource]) -> None:
        """Let Envoy load a result of `all_rules`, which it would get from peerd. Here it is one table."""
        written, new = self._directory / RULES, self._directory / "rules.new"
        before = written.exists() and written.read_text()
        response, merged = DiscoveryResponse(), pb.RouteConfiguration(name=RULES)
        for table in tables:
            (host,) = pb.RouteConfiguration.FromString(decode_frame(table.frame).payload).virtual_hosts
            merged.virtual_hosts.add(name=table.name, domains=[table.name], routes=host.routes)
        response.resources.add(type_url=ROUTE, value=merged.SerializeToString())
        new.write_bytes(response.SerializeToString())
        new.rename(self._directory / "rules.pb")
        await until(lambda: written.exists() and written.read_text() != before, what="the rules")

    async def admin(self, path: str) -> str:
        return await ask(self._directory, "GET", path)

    async def statistics(self) -> str:
        return await self.admin("/stats/prometheus")

    async def counter(self, name: str) -> int:
        """Return the sum of the Prometheus metric *name* over all its labels."""
        text = await self.statistics()
        lines = [line for line in text.splitlines() if line.startswith((f"{name}{{", f"{name} "))]
        return sum(int(float(line.rpartition(" ")[2])) for line in lines)

    async def until_counted(self, name: str) -> None:
        await until(lambda: self.counter(name), what=name, pause=0.05)

    async def until_logged(self, text: str) -> None:
        await until(lambda: text in finished_text(self.log), what=text, pause=0.05)

    async def stop(self) -> None:
        if self._process is not None and self._process.returncode is None:
            self._process.kill()
            await self._process.wait()


def _with_routes(payload: bytes, routes: bytes) -> bytes:
    listener = pb.Listener.FromString(payload)
    config = listener.filter_chains[0].filters[0].typed_config
    manager = pb.HttpConnectionManager.FromString(config.value)
    manager.route_config.MergeFromString(routes)
    config.value = manager.SerializeToString()
    return listener.SerializeToString()


def _as_tree(message: Message, payload: bytes) -> dict[str, Any]:
    message.ParseFromString(payload)
    tree: dict[str, Any] = json_format.MessageToDict(message, preserving_proto_field_name=True)
    return tree
