"""The sizes of the chart `peerd`, and what a gateway needs for its names (docs/platform/sizing.md)."""

from peerd.model.record import Record


class Size(Record, frozen=True):
    """The memory of a replica of peerd and of a gateway's Envoy, in MiB. The chart repeats that of peerd."""

    peerd_request: int
    peerd_limit: int
    gateway_request: int = 128
    gateway_limit: int = 1024


SIZES = {
    "small": Size(192, 768),
    "medium": Size(512, 1536),
    "large": Size(1536, 3072),
    "xlarge": Size(1536, 3072, 1280, 4096),
}
"""From the smallest. No release raises a request here, because the new Pods might fit on no node."""

_EMPTY_GATEWAY_MIB, _CLUSTER_KIB = 90, 40  # from bench/services.py


def idle_gateway_mib(clusters: int) -> int:
    """Return the memory of an Envoy that has so many Envoy clusters, and few open tunnels."""
    return _EMPTY_GATEWAY_MIB + clusters * _CLUSTER_KIB // 1024
