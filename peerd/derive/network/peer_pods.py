"""The addresses of the Pods of peers on our network, as far as NetworkPolicies tell them apart.

The `ipBlock`s of all egress rules cut the addresses into intervals, and each policy treats all addresses of
an interval alike. So the first one stands for the others, and a Pod that is replaced seldom changes anything.
"""

import ipaddress
from bisect import bisect_right
from collections.abc import Iterator
from contextlib import suppress

from peerd.derive.imports.imported_services import import_key
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.inputs import Inputs
from peerd.derive.local.mesh import ONLY
from peerd.model.address import Workload
from peerd.model.kube.networking import NetworkPolicy

_Key = tuple[str, str]  # the link, and a service's `<namespace>/<name>` or a Pod's uid


class PeerPodAddresses:
    """Keeps one address of each interval in which an imported service has Pods."""

    def __init__(self, engine: Engine, inputs: Inputs) -> None:
        starts = engine.distinct("starts of intervals", (inputs.network_policies,), _interval_starts)
        self._starts = engine.index("all starts of intervals", starts, lambda _key, _start: (ONLY,))
        self._starts.common = True  # every Pod of a peer reads it
        of_pods = engine.derive("intervals of peers' Pods", inputs.imported_workloads, self._intervals)
        used = engine.distinct("intervals of imports", (of_pods,), lambda pairs: pairs)
        self._by_import = engine.index("intervals by import", used, lambda pair, _same: pair[:1])

    def of(self, ctx: Context, key: _Key) -> list[bytes]:
        """Return the addresses for the import *key*. There are none if no egress rule has an `ipBlock`."""
        return [address for _, address in ctx.find(self._by_import, key)]

    def _intervals(self, ctx: Context, key: _Key, pod: Workload) -> frozenset[tuple[_Key, bytes]] | None:
        """Return each import of a Pod with the start of the interval of its first address."""
        starts = ctx.find(self._starts, ONLY)
        if not starts or not pod.addresses:
            return None
        address = pod.addresses[0]
        _, start = starts[bisect_right(starts, (len(address), address)) - 1]
        return frozenset((import_key(key[0], entry.service), start) for entry in pod.services)


def _interval_starts(policy: NetworkPolicy) -> Iterator[tuple[int, bytes]]:
    """Yield the addresses at which an egress rule may change its answer, each after its length in bytes."""
    for block in (peer.ip_block for rule in policy.spec.egress for peer in rule.peers if peer.ip_block):
        yield from ((4, bytes(4)), (16, bytes(16)))
        for text in (block.cidr, *block.excepted):
            with suppress(ValueError):  # the range is invalid, or no address follows it
                network = ipaddress.ip_network(text, strict=False)
                yield network.max_prefixlen // 8, network[0].packed
                yield network.max_prefixlen // 8, (network[-1] + 1).packed
