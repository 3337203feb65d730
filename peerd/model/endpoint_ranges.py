"""The setting `--endpoint-ranges`: the addresses that namespaces may offer to other clusters."""

from ipaddress import IPv4Network, IPv6Network, ip_network

from peerd.model import forms
from peerd.model.record import Record

ANY = "any"


class EndpointRange(Record, frozen=True):
    """One entry of the setting."""

    namespace: str  # empty: every namespace
    block: IPv4Network | IPv6Network | None  # None: every address, also one that has another owner


def parse_range(text: str) -> EndpointRange:
    """Read `CIDR`, `NAMESPACE=CIDR` or `NAMESPACE=any`. Raises ValueError."""
    namespace, _, block = text.rpartition("=")
    return EndpointRange(namespace, None if namespace and block == ANY else ip_network(block))


ENDPOINT_RANGE = forms.Form(
    rf"({forms.NAMESPACE.pattern}=)?[^=]+",
    "is not a range of addresses",
    "write CIDR, NAMESPACE=CIDR or NAMESPACE=any, with the first address of the block: shop=10.9.0.0/24",
    parse=parse_range,
)
