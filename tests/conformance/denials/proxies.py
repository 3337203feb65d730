"""Starts real Envoys with all that a real istiod sends to a waypoint or an ingress gateway.

The configuration is static, so that no request meets half of a change.
"""

import asyncio
import json
import re
from contextlib import asynccontextmanager

from envoy.config.bootstrap.v3.bootstrap_pb2 import Bootstrap
from envoy.config.cluster.v3.cluster_pb2 import Cluster
from envoy.config.endpoint.v3.endpoint_pb2 import ClusterLoadAssignment
from envoy.config.listener.v3.listener_pb2 import Listener
from envoy.extensions.access_loggers.stream.v3.stream_pb2 import StderrAccessLog
from envoy.extensions.filters.network.http_connection_manager.v3.http_connection_manager_pb2 import (
    HttpConnectionManager,
)
from google.protobuf.any_pb2 import Any
from google.protobuf.message import Message

from peerd.model.resource import CLUSTER, ENDPOINT, LISTENER, ROUTE
from tests.support.rigs.bare_istiod import Istiod
from tests.support.rigs.bare_istiod.trees import message_type
from tests.support.rigs.gateways import envoy
from tests.support.rigs.installed.xds_relay import adapt
from tests.support.rigs.subsets import SUBSET_IPS
from tests.support.waiting import until

REFUSED_BY = "x-refused-by"
_ENDING = (
    "%CONNECTION_TERMINATION_DETAILS% %DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT% %DOWNSTREAM_LOCAL_ADDRESS%\n"
)
_TYPES = "type.googleapis.com/envoy.extensions"


class ConfiguringIstiod(Istiod):
    def bootstrap(self, kind, pod, material, proxy_config, namespace="shop"):
        """Return the configuration of the Envoy in *pod*."""
        node = self._node(kind, pod.name, namespace, pod.address, pod.labels)
        node["metadata"] |= {"PROXY_CONFIG": proxy_config, "SERVICE_ACCOUNT": pod.account}
        config = Bootstrap(
            node={"id": pod.name, "cluster": kind}, stats_config={"stats_matcher": {"reject_all": True}}
        )
        config.bootstrap_extensions.add(
            name="internal",
            typed_config={"type_url": f"{_TYPES}.bootstrap.internal_listener.v3.InternalListener"},
        )
        config.layered_runtime.layers.add(name="istio").static_layer["re2.max_program_size.error_level"] = (
            32768
        )
        static = config.static_resources
        chain, key, roots = ({"inline_bytes": each} for each in _pems(material))
        static.secrets.add(name="default", tls_certificate={"certificate_chain": chain, "private_key": key})
        static.secrets.add(name="ROOTCA", validation_context={"trusted_ca": roots})
        static.clusters.extend(self._adapted(node, CLUSTER, Cluster))
        dynamic = {each.name: each for each in static.clusters if each.type == Cluster.EDS}
        for name, payload in self._ask(node, ENDPOINT, *dynamic).items():
            dynamic[name].type = Cluster.STATIC
            dynamic[name].ClearField("eds_cluster_config")
            dynamic[name].load_assignment.CopyFrom(_towards_west(ClusterLoadAssignment.FromString(payload)))
        static.listeners.extend(self._adapted(node, LISTENER, Listener))
        for listener in static.listeners:
            if listener.HasField("address"):
                listener.address.socket_address.address = pod.address
            log = StderrAccessLog(log_format={"text_format_source": {"inline_string": _ENDING}})
            listener.access_log.add(name="endings").typed_config.Pack(log)
            for chain in listener.filter_chains:
                self._complete(node, chain.filters[-1].typed_config)
        return config.SerializeToString()

    def connect_timeout(self):
        """Return a mesh setting as proxies get it now."""
        clusters = self._ask(self._node("router", "ingress", "shop"), CLUSTER)
        return Cluster.FromString(clusters["BlackHoleCluster"]).connect_timeout.seconds

    def _adapted(self, node, type_url, kind):
        for payload in self._ask(node, type_url).values():
            resource = Any(type_url=type_url, value=payload)
            adapt(resource)
            _use_static_secrets(resource)
            yield kind.FromString(resource.value)

    def _complete(self, node, packed):
        """Put the routes into an HTTP filter, and let its own answers name the cluster."""
        if packed.Unpack(manager := HttpConnectionManager()):
            if name := manager.rds.route_config_name:
                manager.route_config.MergeFromString(self._ask(node, ROUTE, name)[name])
            manager.local_reply_config.mappers.add(
                filter={"not_health_check_filter": {}},
                headers_to_add=[{"header": {"key": REFUSED_BY, "value": node["metadata"]["CLUSTER_ID"]}}],
            )
            packed.Pack(manager)


def denied_connections(log):
    """Return the source and the destination of each TCP connection that an Envoy's policies have ended."""
    return set(re.findall(r"rbac_access_denied\S* (\S+) (\S+)", log.read_text(errors="replace")))


def _pems(material):
    return material.certificate_chain, material.private_key, material.roots


def _use_static_secrets(message):
    if not isinstance(message, Message) or b"sds-grpc" not in message.SerializeToString():
        return
    if message.DESCRIPTOR.name == "SdsSecretConfig":
        message.ClearField("sds_config")
    elif isinstance(message, Any):
        inner = message_type(message.TypeName()).FromString(message.value)
        _use_static_secrets(inner)
        message.Pack(inner)
    else:
        for _, value in message.ListFields():
            for part in value if hasattr(value, "add") else [value]:
                _use_static_secrets(part)


def _towards_west(assignment):
    """Keep only the endpoints in west, if there are any. So each request that could go there does."""
    every = [each for group in assignment.endpoints for each in group.lb_endpoints if each.health_status <= 1]
    in_west = [
        each
        for each in every
        if is_in_west(
            each.endpoint.address.envoy_internal_address.endpoint_id
            or each.endpoint.address.socket_address.address
        )
    ]
    group = {"lb_endpoints": in_west or every, "load_balancing_weight": {"value": 1}, "locality": {}}
    return ClusterLoadAssignment(cluster_name=assignment.cluster_name, endpoints=[group] if every else [])


def is_in_west(address):
    return address.startswith(("10.2.", "198.51.101.", SUBSET_IPS))


def ztunnels(addresses, application, material):
    """Return the configuration of an Envoy that ends HBONE for Pods, in front of *application*."""
    first, *more = ({"address": {"socket_address": {"address": to, "port_value": 15008}}} for to in addresses)
    chain, key, _ = ({"inline_string": each.decode()} for each in _pems(material))
    upgrade = {"upgrade_type": "CONNECT"}
    route = {
        "match": {"connect_matcher": {}},
        "route": {"cluster": "app", "upgrade_configs": [upgrade | {"connect_config": {}}]},
    }
    manager = {
        "@type": f"{_TYPES}.filters.network.http_connection_manager.v3.HttpConnectionManager",
        "stat_prefix": "pods",
        "http2_protocol_options": {"allow_connect": True},
        "upgrade_configs": [upgrade],
        "route_config": {"virtual_hosts": [{"name": "pods", "domains": ["*"], "routes": [route]}]},
        "http_filters": [
            {"name": "router", "typed_config": {"@type": f"{_TYPES}.filters.http.router.v3.Router"}}
        ],
    }
    tls = {
        "@type": f"{_TYPES}.transport_sockets.tls.v3.DownstreamTlsContext",
        "common_tls_context": {
            "alpn_protocols": ["h2"],
            "tls_certificates": [{"certificate_chain": chain, "private_key": key}],
        },
    }
    chains = [
        {
            "filters": [{"name": "http", "typed_config": manager}],
            "transport_socket": {"name": "tls", "typed_config": tls},
        }
    ]
    endpoint = {"address": {"socket_address": dict(zip(("address", "port_value"), application, strict=True))}}
    load = {"cluster_name": "app", "endpoints": [{"lb_endpoints": [{"endpoint": endpoint}]}]}
    listener = first | {"additional_addresses": more, "filter_chains": chains}
    resources = {"listeners": [listener], "clusters": [{"name": "app", "load_assignment": load}]}
    return json.dumps({"static_resources": resources}).encode()


@asynccontextmanager
async def running(path, config):
    path.write_bytes(config)
    log = path.with_suffix(".log")
    with log.open("wb") as output:
        options = "--disable-hot-restart", "--concurrency", "1", "--config-path", path
        options += "--file-flush-interval-msec", "100"
        process = await asyncio.create_subprocess_exec(envoy(), *options, stdout=output, stderr=output)
    try:
        await until(lambda: process.returncode or b"starting workers" in log.read_bytes(), pause=0.1)
        assert process.returncode is None, log.read_text()[-1000:]
        yield
    finally:
        if process.returncode is None:
            process.kill()
        await process.wait()
