"""`xds_relay LISTEN TARGET DIRECTORY`: relays xDS from istiod's plaintext port to Istio's agents, over TLS.

Upstream Envoy lacks a few extensions of Istio's Envoy: telemetry, ALPN, and a factory for strings in the
filter state. The relay removes or replaces these extensions, and passes on everything else.
"""

import asyncio
import sys
from collections.abc import AsyncIterator, Iterable
from pathlib import Path
from typing import Any

import grpc
from envoy.config.cluster.v3.cluster_pb2 import Cluster
from envoy.config.listener.v3.listener_pb2 import Listener
from envoy.extensions.filters.http.set_filter_state.v3 import set_filter_state_pb2 as http_state
from envoy.extensions.filters.network.http_connection_manager.v3.http_connection_manager_pb2 import (
    HttpConnectionManager,
)
from envoy.extensions.filters.network.set_filter_state.v3 import set_filter_state_pb2 as network_state
from envoy.extensions.upstreams.http.v3.http_protocol_options_pb2 import HttpProtocolOptions
from envoy.service.discovery.v3.discovery_pb2 import DeltaDiscoveryRequest, DeltaDiscoveryResponse

_METHOD = "/envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources"
_ONLY_ISTIO = (b"peer_metadata", b"stats.PluginConfig", b"filter.http.alpn")
_UNLIMITED = [("grpc.max_receive_message_length", -1), ("grpc.max_send_message_length", -1)]


def adapt(resource: Any) -> None:
    """Change one resource, an `Any`, so that upstream Envoy accepts it."""
    if resource.type_url.endswith(".Listener"):
        listener = Listener.FromString(resource.value)
        for chain in (*listener.filter_chains, listener.default_filter_chain):
            _adapt_filters(chain.filters)
            for each in chain.filters:
                _adapt_inner(each.typed_config, HttpConnectionManager)
        if not listener.default_filter_chain.filters:
            listener.ClearField("default_filter_chain")
        resource.value = listener.SerializeToString()
    elif resource.type_url.endswith(".Cluster"):
        cluster = Cluster.FromString(resource.value)
        _adapt_filters(cluster.filters)
        for options in cluster.typed_extension_protocol_options.values():
            _adapt_inner(options, HttpProtocolOptions)
        resource.value = cluster.SerializeToString()


def _adapt_inner(config: Any, kind: Any) -> None:
    if config.type_url.endswith(f".{kind.DESCRIPTOR.name}"):
        message = kind.FromString(config.value)
        _adapt_filters(message.http_filters)
        config.value = message.SerializeToString()


def _adapt_filters(filters: Any) -> None:
    kept = [each for each in filters if not any(word in _text(each) for word in _ONLY_ISTIO)]
    del filters[:]
    filters.extend(kept)
    for each in filters:
        for module, word in ((http_state, ".http.set_"), (network_state, ".network.set_")):
            if word in each.typed_config.type_url:
                config = module.Config.FromString(each.typed_config.value)
                _use_upstream_strings(value for _, values in config.ListFields() for value in values)
                each.typed_config.value = config.SerializeToString()


def _text(each: Any) -> bytes:
    """Return bytes that contain the filter's type, even if the filter is wrapped in a TypedStruct."""
    config = each.typed_config
    return config.type_url.encode() + (config.value if "TypedStruct" in config.type_url else b"")


def _use_upstream_strings(values: Iterable[Any]) -> None:
    for value in values:
        if value.factory_key == "istio.hashable_string":
            value.factory_key = "envoy.hashable_string"


class _Relay(grpc.GenericRpcHandler):
    def __init__(self, target: grpc.aio.Channel) -> None:
        self._target = target

    def service(self, details: grpc.HandlerCallDetails) -> Any:
        return grpc.stream_stream_rpc_method_handler(self._serve) if details.method == _METHOD else None

    async def _serve(self, requests: AsyncIterator[bytes], _: Any) -> AsyncIterator[bytes]:
        async for data in self._target.stream_stream(_METHOD)(_tell_refusals(requests)):
            response = DeltaDiscoveryResponse.FromString(data)
            for each in response.resources:
                adapt(each.resource)
            yield response.SerializeToString()


async def _tell_refusals(requests: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
    async for data in requests:
        refusal = DeltaDiscoveryRequest.FromString(data).error_detail.message
        if refusal:
            print("Envoy refuses:", refusal, flush=True)
        yield data


async def main(listen: str, target: str, directory: Path) -> None:
    server = grpc.aio.server(options=_UNLIMITED)
    server.add_generic_rpc_handlers([_Relay(grpc.aio.insecure_channel(target, options=_UNLIMITED))])
    pair = (directory / "relay.key").read_bytes(), (directory / "relay.pem").read_bytes()
    server.add_secure_port(listen, grpc.ssl_server_credentials([pair]))
    await server.start()
    await server.wait_for_termination()


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1], sys.argv[2], Path(sys.argv[3])))
