"""The xDS messages by which peerd learns which port of a gateway istiod's Envoys dial."""

from google.protobuf.message import DecodeError

from peerd.api.envoy import discovery_pb2, gateway_pb2
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.model.mirror import PortOverride
from peerd.model.resource import CLUSTER

_OUTER_TUNNEL = "outer_connect_originate"  # the Envoy cluster that dials east-west gateways
NO_TUNNEL = PortOverride(f"an istiod gives waypoints no Envoy cluster {_OUTER_TUNNEL}")
"""The answer of a revision without ambient mode."""


def clusters_request(namespace: str, cluster: str) -> bytes:
    """Return the CDS request of a waypoint. No Pod has its address, so it gets no Service."""
    request = discovery_pb2.DeltaDiscoveryRequest(type_url=CLUSTER)
    request.node.id = f"waypoint~192.0.2.1~peerd.{namespace}~{namespace}.svc.cluster.local"
    labels = {"gateway.istio.io/managed": "istio.io-mesh-controller"}
    request.node.metadata.update({"NAMESPACE": namespace, "CLUSTER_ID": cluster, "LABELS": labels})
    return request.SerializeToString()


def read_answer(response: bytes) -> PortOverride:
    """Return what istiod's CDS response says about the port of gateways. Raises ValueError."""
    try:
        return _port_override(response)
    except DecodeError as error:
        raise ValueError(f"istiod's answer cannot be decoded: {error}") from error


def _port_override(response: bytes) -> PortOverride:
    for resource in discovery_pb2.DeltaDiscoveryResponse.FromString(response).resources:
        if resource.name == _OUTER_TUNNEL:
            cluster = gateway_pb2.Cluster.FromString(resource.resource.value)
            if cluster.original_dst_lb_config.upstream_port_override.value == HBONE_PORT:
                return PortOverride()
            return PortOverride("an istiod makes Envoys dial each port that a gateway lists", True)
    return NO_TUNNEL
