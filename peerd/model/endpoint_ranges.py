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


_BYTE = "(25[0-5]|(2[0-4]|1[0-9]|[1-9]?)[0-9])"
_DOTTED = rf"{_BYTE}(\.{_BYTE}){{3}}"
_IPV4 = f"{_DOTTED}(/(3[0-2]|[0-2]?[0-9]|{_DOTTED}))?"
_IPV6 = "([0-9A-Fa-f]{0,4}:){2,8}[0-9A-Fa-f.]*(/(12[0-8]|(1[01]|[0-9]?)[0-9]))?"

# The chart's schema has only the pattern, so that says as much as it can.
ENDPOINT_RANGE = forms.Form(
    f"({forms.NAMESPACE.pattern}=)?({_IPV4}|{_IPV6})|{forms.NAMESPACE.pattern}={ANY}",
    "is not a range of addresses",
    "write CIDR, NAMESPACE=CIDR or NAMESPACE=any, with the first address of the block: shop=10.9.0.0/24",
    parse=parse_range,
)
