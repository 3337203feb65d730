"""Lets a tunnel ask an east-west gateway for one group of a Service's Pods (docs/internals/subsets.md).

The group narrows the endpoints of the Envoy cluster that the routes have chosen. Behind a waypoint,
watch_tunnel.lua chooses that cluster. The answer names the group of the Pod that was chosen.
"""

from functools import lru_cache

from peerd.api.envoy import gateway_pb2 as pb
from peerd.gateway.envoy_packing import http_filter
from peerd.model.pod_groups import wider_selectors

GROUP_HEADER = "x-peerd-group"
"""In a request, the selector that the Pod must match. In the answer, the selector of the Pod's group."""

ROUTE_CHOOSES = "*"
"""The answer if the tunnel has entered a waypoint whose own route chooses a subset."""

_BALANCER, _OWN, _KEY = "envoy.lb", "peerd", "group"
_Subsets = pb.Cluster.LbSubsetConfig

BY_GROUP = _Subsets(
    fallback_policy=_Subsets.ANY_ENDPOINT,  # for tunnels that ask for no group
    subset_selectors=[_Subsets.Selector(keys=[_KEY], fallback_policy=_Subsets.Selector.NO_FALLBACK)],
    list_as_any=True,
)
"""The setting of an Envoy cluster that refuses a tunnel if no endpoint is in its group."""


def read_group() -> pb.Filter:
    """Return the HTTP filter that gives a tunnel's group to the load balancer."""
    target = pb.HeaderToMetadata.KeyValuePair(metadata_namespace=_BALANCER, key=_KEY)
    config = pb.HeaderToMetadata(
        request_rules=[pb.HeaderToMetadata.Rule(header=GROUP_HEADER, on_header_present=target)]
    )
    return http_filter("header_to_metadata.v3.Config", config)


def chosen_group() -> pb.HeaderValueOption:
    """Return the response header with the group of the Pod to which a tunnel leads, or ROUTE_CHOOSES."""
    value = f"%UPSTREAM_METADATA({_OWN}:{_KEY})%%DYNAMIC_METADATA({_OWN}:{_KEY})%"
    return pb.HeaderValueOption(header=pb.HeaderValue(key=GROUP_HEADER, value=value))


@lru_cache
def group_metadata(selector: str) -> pb.Metadata:
    """Return the metadata of a group's endpoints. Callers may ask for any part of its *selector*."""
    metadata = pb.Metadata()
    metadata.filter_metadata[_BALANCER].update({_KEY: wider_selectors(selector)})
    metadata.filter_metadata[_OWN].update({_KEY: selector})
    return metadata
