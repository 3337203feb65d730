"""Finds the ALLOW policies that tell ambient callers apart by `ipBlocks`. A gateway hides these addresses.

Most blocks hold no such caller, because they are for load balancers or nodes, or hold them all. Pods are
looked at only while a policy has a block.
"""

from collections.abc import Iterable
from ipaddress import IPv4Network, IPv6Network, ip_network

from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.pod_facts import PodFacts
from peerd.model.authorization import Action, Authorization

Network = IPv4Network | IPv6Network


def allowed_blocks(policy: Authorization) -> set[Network]:
    if policy.action is not Action.ALLOW or policy.dry_run:
        return set()
    matches = (match for rule in policy.rules for clause in rule.clauses for match in clause.matches)
    return {ip_network((to.address, to.length), strict=False) for match in matches for to in match.source_ips}


class AllowedAddresses:
    """Knows for each kind of ambient Pod which policies have its address."""

    def __init__(
        self, engine: Engine, policies: Collection[str, Authorization], pods: Collection[str, PodFacts]
    ) -> None:
        reading = engine.filter(
            "policies that allow addresses", (policies,), lambda to: bool(allowed_blocks(to))
        )
        self._by_block = engine.index(
            "these policies by block", reading, lambda _key, to: sorted(map(str, allowed_blocks(to)))
        )
        lengths = engine.distinct(
            "lengths of blocks", (reading,), lambda to: {b.prefixlen for b in allowed_blocks(to)}
        )
        self._lengths = engine.index("all lengths of blocks", lengths, lambda _key, _length: (ONLY,))
        self._lengths.common = True
        holding = engine.derive(
            "policies with a Pod's address", engine.while_any(reading, pods), self._of_pod
        )
        kinds = engine.distinct("kinds of Pods by address", (holding,), lambda names: [names])
        self._kinds = engine.index("all kinds of Pods by address", kinds, lambda _key, _names: (ONLY,))

    def holds(self, ctx: Context, policy: Authorization) -> set[bool]:
        """Return the answers of all ambient Pods to whether a block of *policy* has their address."""
        return {policy.resource_name in names for names in ctx.find(self._kinds, ONLY)}

    def _of_pod(self, ctx: Context, _uid: str, pod: PodFacts) -> tuple[str, ...] | None:
        if not pod.captured:
            return None
        blocks: Iterable[Network] = (
            ip_network((address, length), strict=False)
            for address in pod.addresses
            for length in ctx.find(self._lengths, ONLY)
            if length <= 8 * len(address)
        )
        return tuple(
            sorted({to.resource_name for each in blocks for to in ctx.find(self._by_block, str(each))})
        )
