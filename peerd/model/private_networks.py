"""The names of the networks that peerd invents for its mirrors (docs/internals/mirrors.md#networks)."""

from enum import StrEnum


class PrivateNetwork(StrEnum):
    """How such a name begins. The peer's cluster id follows."""

    DIRECT = "peerd."
    SWITCHED = "peerd-healthy."
    HOP = "peerd-hop."
    SIDECARS = "peerd-sidecars."
    SPREAD = "peerd-spread."
    SUBSET = "peerd-subset."
    IDENTITIES = "peerd-identities."
    LOCAL = "peerd-local."


def is_private_network(name: str) -> bool:
    """No link or peer may use such a name: istiod would send another peer's calls to its gateway."""
    return name.startswith(tuple(PrivateNetwork))
