"""The addresses of our gateway that stand for groups of peers' Pods (docs/internals/subsets.md).

Each address is a Kubernetes Service with a number. A tunnel names its Service too, so all Services share the
addresses. An annotation says which group the address stands for in each of them.
"""

import msgspec

from peerd.limits import SUBSET_ADDRESSES
from peerd.model.pod_groups import is_selector
from peerd.model.record import Record

FIRST_SUBSET_PORT = 15100
"""The port of the gateway's Pods to which the address with the number 0 leads."""
SUBSET_PORTS = range(FIRST_SUBSET_PORT, FIRST_SUBSET_PORT + SUBSET_ADDRESSES.value)

Refusals = dict[str, tuple[str, ...]]
"""The targets that callers may not use, by `<namespace>/<account>`, or by namespace for all others."""


def is_subset_target(key: str) -> bool:
    """Return whether a key comes from `subset_target`. The hop's are only `<namespace>/<name>`."""
    return key.count("/") > 1


def subset_target(link: str) -> str:
    """Return the key of a peer's HopTarget. The local hop has its own, which end with the hop."""
    return f"subsets/{link}"


def subset_service(gateway: str, number: int) -> str:
    """Return the name of the Service that gives a *gateway* the address with this *number*."""
    return f"{gateway[:52]}-subset-{number}"


class RemoteGroup(Record, frozen=True, order=True):
    """The Pods of one Service in one peer that match a selector."""

    service: str  # `<namespace>/<name>`
    link: str
    selector: str
    is_spare: bool = False  # no route needs its address yet


class Reservation(Record, frozen=True, array_like=True):
    """What an address stands for in one Service."""

    link: str
    selector: str
    unused_since: int = 0  # in Unix seconds; 0 while the group exists


Reservations = dict[str, Reservation]
"""Those of one address, by the Service's `<namespace>/<name>`."""


def encode_reservations(reservations: Reservations) -> str:
    """Return the text of an address's annotation."""
    return msgspec.json.encode(reservations, order="sorted").decode()


def decode_reservations(text: str) -> Reservations:
    """Return the reservations in an address's annotation. What cannot be read leads nowhere."""
    try:
        found = msgspec.json.decode(text, type=Reservations)
    except msgspec.DecodeError:
        return {}
    return {service: each for service, each in found.items() if is_selector(each.selector)}


class SubsetRoute(Record, frozen=True):
    """Where our gateway sends the tunnels for one name that arrive on one of its ports."""

    port: int
    target: str  # the key of a HopTarget
    selector: str
    # If any, only these identities ask for the group. Others call no subset, and enter the peer's waypoint.
    only_for: tuple[str, ...] = ()
