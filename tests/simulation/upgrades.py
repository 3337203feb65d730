"""Control planes of other versions: their answers have unknown fields, or lack some resource types."""

from peerd.api.envoy.discovery_pb2 import DeltaDiscoveryResponse
from peerd.api.peering.v1 import peering_pb2 as peering
from peerd.model.resource import ADDRESS, DELTA_METHOD, PEER_INFO, SEGMENT
from peerd.xds.core.protobuf import varint

_OF_TOMORROW = varint(99 << 3 | 2) + varint(11) + b"of tomorrow"  # field 99


class Newer:
    """Adds unknown fields to responses and resources. Also adds an unknown capability to the PeerInfo."""

    def __call__(self, method, message):
        if method != DELTA_METHOD:
            return message + _OF_TOMORROW
        response = DeltaDiscoveryResponse.FromString(message)
        for resource in response.resources:
            if response.type_url == PEER_INFO and resource.name == "self":
                resource.resource.value += peering.PeerInfo(capabilities=["tomorrow"]).SerializeToString()
            resource.resource.value += _OF_TOMORROW
        return response.SerializeToString() + _OF_TOMORROW

    def arrived(self, _message):
        """Do nothing: these messages contain no lies."""


class Older:
    """Makes responses look like those of peerd's first version, which sends no Segments and no Workloads.

    For these types, even the end-of-sync marker is removed (specification §2).
    """

    def __call__(self, method, message):
        if method == DELTA_METHOD:
            response = DeltaDiscoveryResponse.FromString(message)
            if response.type_url in {SEGMENT, ADDRESS}:
                del response.resources[:], response.removed_resources[:]
                return response.SerializeToString()
        return message

    def arrived(self, _message):
        """Do nothing: these messages contain no lies."""
