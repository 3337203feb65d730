"""Which right a namespace has to an address that it writes into one of its objects (threat-model.md).

Kubernetes assigns the addresses of Pods, nodes and Services, so they come before anything that a user writes.
Nothing proves who has an address outside the cluster. So only an operator can give a right to it.
"""

from enum import IntEnum, auto
from ipaddress import ip_address

from peerd.derive.incremental.engine import Collection, Context
from peerd.derive.local.mesh import NamespaceFacts
from peerd.derive.local.own_addresses import OwnAddresses, special, unmapped
from peerd.model.endpoint_ranges import EndpointRange, parse_range
from peerd.model.keys import MACHINES
from peerd.model.mesh import Settings


class Right(IntEnum):
    """The strongest comes first."""

    OWN = auto()  # its Pod has the address, or an operator gave the address to this namespace
    SHARED = auto()  # an operator allows the address for all namespaces
    MACHINES = auto()  # the Namespace allows machines
    NONE = auto()
    FOREIGN = auto()  # the address has another owner in this cluster


class AddressRights:
    """Judges addresses on this cluster's own network."""

    def __init__(
        self, settings: Settings, namespaces: Collection[str, NamespaceFacts], own: OwnAddresses
    ) -> None:
        self._namespaces = namespaces
        self._own = own
        ranges = [*map(parse_range, settings.endpoint_ranges)]
        self._trusted = {settings.system_namespace} | {each.namespace for each in ranges if not each.block}
        self._ranges: dict[str, list[EndpointRange]] = {}
        for each in ranges:
            self._ranges.setdefault(each.namespace, []).append(each)

    def is_trusted(self, namespace: str) -> bool:
        """Whether *namespace* may name every address."""
        return namespace in self._trusted

    def of(self, ctx: Context, namespace: str, address: bytes) -> Right:
        if self.is_trusted(namespace):
            return Right.OWN
        address = unmapped(address)
        pods = ctx.find(self._own.pods, address)
        nodes, services = ctx.find(self._own.nodes, address), ctx.find(self._own.services, address)
        # Even its own Service can lead anywhere.
        if nodes or services or any(pod.shape.namespace != namespace or pod.host_network for pod in pods):
            return Right.FOREIGN
        # A Pod that hangs in Terminating may have lost its address.
        if any(not pod.terminating for pod in pods) or self._is_listed(namespace, address):
            return Right.OWN
        if self._is_listed("", address):
            return Right.SHARED
        has_machines = MACHINES.read(ctx.get(self._namespaces, namespace))
        is_free = has_machines and namespace not in self._ranges and not special(address)
        return Right.MACHINES if is_free else Right.NONE

    def _is_listed(self, namespace: str, address: bytes) -> bool:
        """Return whether an address is in a range that is listed for the namespace.

        A wide block, such as 0.0.0.0/0, does not include loopback and link-local addresses.
        """
        return any(
            each.block is not None
            and ip_address(address) in each.block
            and (not special(address) or each.block.is_loopback or each.block.is_link_local)
            for each in self._ranges.get(namespace, ())
        )
