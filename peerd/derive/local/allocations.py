"""Checks the recorded addresses of global names, because a tenant may be able to write such a record."""

from peerd.derive.addresses import POOLS
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.own_addresses import OwnAddresses
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import Allocation
from peerd.model.problems.names import NameProblem

_BLOCKS = [(block[0].packed, block[-1].packed) for pool in POOLS.values() for block in (pool.ipv4, pool.ipv6)]


class Allocations:
    """`table` has, by host, those *recorded* that take no calls from a Pod, node or Service."""

    def __init__(
        self, engine: Engine, recorded: Collection[str, Allocation], own: OwnAddresses, system_namespace: str
    ) -> None:
        self._own = own
        self._where = f"Namespace/{system_namespace}"
        # Addresses outside the pools are not refused as such, because an istiod can be given another pool.
        unusual = engine.filter("allocations outside the pools", (recorded,), _is_unusual)
        self.diagnostics = taken = engine.derive("allocations of taken addresses", unusual, self._check)
        self.table = engine.derive(
            "usable allocations",
            recorded,
            lambda ctx, _host, allocation: None if ctx.same(taken) else allocation,
            joined=(taken,),
        )

    def _check(self, ctx: Context, host: str, allocation: Allocation) -> Diagnostic | None:
        if all(self._own.is_free(ctx, each) for each in (allocation.ipv4, allocation.ipv6) if each):
            return None
        return NameProblem.RecordedAddressTaken(self._where, "(global name)", host)


def _is_unusual(allocation: Allocation) -> bool:
    return _is_outside_pools(allocation.ipv4) or _is_outside_pools(allocation.ipv6)


def _is_outside_pools(address: bytes) -> bool:
    return bool(address) and not any(
        low <= address <= high and len(address) == len(low) for low, high in _BLOCKS
    )
