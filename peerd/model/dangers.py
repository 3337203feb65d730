"""Known reasons why calls would fail in a peer, and the verdicts that follow from them."""

from collections.abc import Sequence
from enum import IntEnum, IntFlag

from peerd.model.printable import some
from peerd.model.record import Record


class Verdict(IntEnum):
    """Whether policies and known dangers let us call a cluster."""

    OPEN = 0
    AVOIDED = 1  # it stands by if that at most doubles the load of the others, unless steering names it
    STANDBY = 2  # it gets calls only while we have no ready Pod, or if `weights` or `failover` name it
    STRICT_STANDBY = 3  # the same, whatever the annotations say: requests could circle or lose their session
    CLOSED = 4


class Proxies(IntFlag):
    """The kinds of proxies that choose a cluster. istiod can give each kind its own endpoints."""

    NONE = 0
    ZTUNNELS = 1
    ENVOYS = 2  # waypoints, ingress gateways and sidecars
    ALL = 3


class Danger(Record, frozen=True, order=True):
    """Why some calls would fail in a peer. The texts are clauses of the Service's status."""

    cause: str  # after "because"
    end: str  # after "until"
    proxies: Proxies = Proxies.ALL  # whose calls
    verdict: Verdict = Verdict.STANDBY
    is_fault: bool = True  # otherwise nobody is known to make such calls
    stops_subsets: bool = False  # the way through our own gateway would fail too


def unusable_ports(missing: Sequence[int], closed: Sequence[int], proxies: Proxies) -> Danger:
    """Return the danger of a peer that lacks some ports, or has closed them to this cluster."""
    causes = (
        words.format(f"port{'s' if len(ports) > 1 else ''} {some([str(port) for port in ports])}")
        for words, ports in (("lacks {}", missing), ("has closed {} to other clusters", closed))
        if ports
    )
    which = "these ports" if len(missing) + len(closed) > 1 else "that port"
    return Danger(f"it {' and '.join(causes)}", f"it {'serves' if missing else 'opens'} {which}", proxies)
