"""The addresses of this cluster. An address that a peer announces must not lead to them."""

import re
from ipaddress import ip_address
from typing import Any

from peerd.derive.addresses import parse_address
from peerd.derive.incremental.engine import Collection, Context, Engine, Index, Input
from peerd.derive.local.pod_facts import PodFacts
from peerd.derive.local.services import ServiceInfo

_HOST = re.compile(r"(?=.{1,253}$)[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?(\.[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?)*")

_MAPPED = bytes(10) + b"\xff\xff"


class OwnAddresses:
    """Pods, Nodes and Services by address."""

    def __init__(
        self,
        engine: Engine,
        *,
        pods: Input[str, PodFacts],
        node_ips: Input[str, tuple[bytes, ...]],
        services: Collection[str, ServiceInfo],
    ) -> None:
        self.pods = engine.index("Pods by address", pods, lambda _uid, pod: pod.addresses)
        self.nodes = engine.index("Nodes that have an address", node_ips, lambda _name, ips: ips)
        self.services = engine.index(
            "Services by address",
            services,
            lambda _key, info: [each.address for each in info.service.addresses],
        )
        self._tables: tuple[tuple[str, Index[bytes, Any]], ...] = (
            ("a Pod", self.pods),
            ("a Node", self.nodes),
            ("a Service", self.services),
        )

    def may_be_elsewhere(self, ctx: Context, value: str, domain: str) -> bool:
        """Return whether an IP address or host name may lead to another cluster.

        *domain* is this cluster's DNS domain. The resolved addresses of a host name are checked later, by
        `owner`.
        """
        address = parse_address(value)
        if address is not None:
            return self.is_free(ctx, address)
        return is_foreign_name(value, domain)

    def is_free(self, ctx: Context, address: bytes) -> bool:
        address = unmapped(address)
        return not special(address) and not any(ctx.find(table, address) for _, table in self._tables)

    def owner(self, address: bytes) -> str:
        """Return the local owner of *address*, such as "a Pod"; empty if a peer may use the address.

        Do not call this method during derivation.
        """
        address = unmapped(address)
        owners = (name for name, table in self._tables if address in table.values)
        return special(address) or next(owners, "")


def is_foreign_name(name: str, domain: str) -> bool:
    """Return whether a host name is valid, and is no name of this machine or of a Service in *domain*."""
    host = name.rstrip(".").lower()
    is_local = f".{host}".endswith((".localhost", ".svc", f".{domain}")) or "." not in host
    return _HOST.fullmatch(host) is not None and not is_local


def unmapped(address: bytes) -> bytes:
    return address.removeprefix(_MAPPED) if len(address) == 16 else address


def special(address: bytes) -> str:
    """Return why *address* cannot belong to a remote machine; empty if it can.

    The metadata services of clouds have link-local addresses, so they are refused too.
    """
    ip = ip_address(address)
    kinds = {
        "this machine itself": ip.is_loopback or ip.is_unspecified,
        "this machine's own network": ip.is_link_local,
        "many machines": ip.is_multicast,
    }
    return next((name for name, holds in kinds.items() if holds), "")
