"""Asks a real istiod how it configures Istio's east-west gateway, and fits the answer to upstream Envoy.

That Envoy lacks Istio's filters for telemetry, so this gateway does a little less work than Istio's own.
"""

from functools import partial
from pathlib import Path
from typing import Any

import grpc
import yaml
from envoy.config.bootstrap.v3.bootstrap_pb2 import Bootstrap
from envoy.config.cluster.v3.cluster_pb2 import Cluster
from envoy.service.discovery.v3.ads_pb2_grpc import AggregatedDiscoveryServiceStub
from envoy.service.discovery.v3.discovery_pb2 import DiscoveryRequest
from google.protobuf import text_format

from bench._control_planes import run_istiod
from bench._kube_cluster import api_server
from peerd.gateway import envoy_tls
from peerd.model.resource import CLUSTER, ENDPOINT, LISTENER
from tests.support.builders import manifests
from tests.support.rigs.installed.xds_relay import adapt

_OBJECTS = """\
{{apiVersion: v1, kind: Namespace, metadata: {{name: istio-system}}}}
---
{{apiVersion: v1, kind: Namespace, metadata: {{name: shop}}}}
---
{{apiVersion: v1, kind: ServiceAccount, metadata: {{name: far, namespace: shop}}}}
---
apiVersion: v1
kind: Service
metadata: {{name: far, namespace: shop, labels: {{istio.io/global: "true"}}}}
spec: {{selector: {{app: far}}, ports: [{{name: http, port: 80, targetPort: 8080}}]}}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {{name: far, namespace: shop, labels: {{kubernetes.io/service-name: far}}}}
addressType: IPv4
ports: [{{name: http, port: 8080}}]
endpoints: [{{addresses: [{address}], targetRef: {{kind: Pod, name: far-1, namespace: shop}}}}]
"""
_METADATA = {
    "CLUSTER_ID": "bench",
    "NAMESPACE": "istio-system",
    "LABELS": {"gateway.istio.io/managed": "istio.io-eastwest-controller"},
}
_INTERNAL_LISTENERS = "type.googleapis.com/envoy.extensions.bootstrap.internal_listener.v3.InternalListener"


def istio_gateway(root: Path, address: str) -> Bootstrap:
    """Return the configuration for the global Service `shop/far`, whose Pod has this *address*."""
    pod = yaml.safe_load(manifests.pod("far", 1, address))
    pod["spec"]["containers"] = [{"name": "far", "image": "far"}]
    with api_server() as server:
        for each in (*yaml.safe_load_all(_OBJECTS.format(address=address)), pod):
            server.admin.create(each)
        flags = {"AMBIENT_ENABLE_MULTI_NETWORK": "true", "PILOT_ENABLE_METADATA_EXCHANGE": "false"}
        istiod = run_istiod(root, server.kubeconfig(), **flags)
        try:
            return _bootstrap(istiod.plain)
        finally:
            istiod.stop()


def _bootstrap(port: int) -> Bootstrap:
    ask, bootstrap = partial(_ask, port), Bootstrap()
    bootstrap.bootstrap_extensions.add(name="internal", typed_config={"type_url": _INTERNAL_LISTENERS})
    for each in ask(CLUSTER):
        cluster = bootstrap.static_resources.clusters.add()
        each.Unpack(cluster)
        if cluster.type == Cluster.EDS:
            ask(ENDPOINT, cluster.name)[0].Unpack(cluster.load_assignment)
            cluster.type = Cluster.STATIC
            cluster.ClearField("eds_cluster_config")
    for each in ask(LISTENER):
        listener = bootstrap.static_resources.listeners.add()
        each.Unpack(listener)
        if listener.HasField("address"):  # no agent of Istio runs, so it takes our gateway's certificate
            tls = envoy_tls.as_server(["h2"]).SerializeToString()
            listener.filter_chains[0].transport_socket.ParseFromString(tls)
    # Callers ask for the global name.
    text = text_format.MessageToString(bootstrap).replace(".svc.cluster.local:80", ".mesh.internal:80")
    return text_format.Parse(text, Bootstrap())


def _ask(port: int, type_url: str, *names: str) -> list[Any]:
    request = DiscoveryRequest(type_url=type_url, resource_names=names)
    request.node.id = "waypoint~192.0.2.1~eastwest.istio-system~istio-system.svc.cluster.local"
    request.node.metadata.update(_METADATA)
    with grpc.insecure_channel(f"127.0.0.1:{port}") as channel:
        stream = AggregatedDiscoveryServiceStub(channel).StreamAggregatedResources
        resources = list(next(stream(iter([request]), timeout=60)).resources)
    for each in resources:
        adapt(each)
    return resources
