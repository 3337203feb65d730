"""Tells peers of a new name, port or first Pod only when our proxies can serve it (decision D121).

Envoy needs two round trips to take a new name, and answers 503 until then. A peer may be faster.

A gateway may follow another replica of peerd, whose ACKs this one cannot see. So each offer waits for a
moment, and after that for as long as a gateway of this replica owes an ACK. In mode addon, a new name or
port also waits for its ServiceEntry, from which our Pods' ztunnels learn of it.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass

from peerd.model.federation import FederatedService, count_healthy
from peerd.peering.core.steady import ExportChange

_SHORTEST_SECONDS = 0.5
_LONGEST_SECONDS = 5.0  # a gateway that hangs must not keep calls from the others
_LONGEST_FOR_NAMES = 15.0  # no call depends on them yet, and a ServiceEntry may be written only every 10 s
_ASK_AGAIN_SECONDS = 0.1


@dataclass(slots=True)
class _Waiting:
    service: FederatedService
    ask_at: float
    ends_at: float
    adds_name: bool  # or a port

    @property
    def due_at(self) -> float:
        return min(self.ask_at, self.ends_at)


class NewOffers:
    """`put` and `due` return the changes to announce now. Times are monotonic seconds.

    Args:
        applies: returns whether offers wait at all.
        gateways_lag: returns whether a gateway has not yet acknowledged all that it was sent.
        entry_lags: returns whether the ServiceEntry of a service's global name is still to be written.
    """

    def __init__(
        self,
        applies: Callable[[], bool],
        gateways_lag: Callable[[], bool],
        entry_lags: Callable[[FederatedService], bool],
    ) -> None:
        self._applies, self._gateways_lag, self._entry_lags = applies, gateways_lag, entry_lags
        self._announced: dict[str, FederatedService] = {}
        self._waiting: dict[str, _Waiting] = {}

    def put(self, changes: Iterable[ExportChange], now: float) -> list[ExportChange]:
        at_once: list[ExportChange] = []
        applies = self._applies()
        for name, service in changes:
            waiting = self._waiting.pop(name, None)
            if service is None:
                self._announced.pop(name, None)
                at_once.append((name, None))
            elif not (applies and _only_offers_more(self._announced.get(name), service)):
                self._announced[name] = service
                at_once.append((name, service))
            elif waiting is None:
                old = self._announced.get(name)
                adds_name = old is None or not _names(service) <= _names(old)
                longest = _LONGEST_FOR_NAMES if adds_name else _LONGEST_SECONDS
                self._waiting[name] = _Waiting(service, now + _SHORTEST_SECONDS, now + longest, adds_name)
            else:
                has_more = not _offers(service) <= _offers(waiting.service)
                ask_at = now + _SHORTEST_SECONDS if has_more else waiting.ask_at
                self._waiting[name] = _Waiting(service, ask_at, waiting.ends_at, waiting.adds_name)
        return at_once

    def due(self, now: float) -> list[ExportChange]:
        ripe = {name: waiting for name, waiting in self._waiting.items() if waiting.due_at <= now}
        gateways_lag = bool(ripe) and self._gateways_lag()
        for waiting in ripe.values():
            if gateways_lag or (waiting.adds_name and self._entry_lags(waiting.service)):
                waiting.ask_at = now + _ASK_AGAIN_SECONDS
        due = {name: self._waiting.pop(name).service for name, to in ripe.items() if to.due_at <= now}
        self._announced |= due
        return list(due.items())

    def next_due(self) -> float | None:
        """Return when to call `due` next, or None if nothing waits."""
        return min((waiting.due_at for waiting in self._waiting.values()), default=None)


def _only_offers_more(old: FederatedService | None, new: FederatedService) -> bool:
    """Return whether *new* brings calls that *old* did not, and no present caller needs to hear of it."""
    if old is None:
        return True
    if count_healthy(new.capacity) < count_healthy(old.capacity):
        return False
    if (count_healthy(old.capacity) or count_healthy(old.sidecars)) and (
        (old.identities, old.waypoint, old.policies) != (new.identities, new.waypoint, new.policies)
    ):
        return False
    kept = () if new.audience is not None or old.audience is None else old.audience.clusters
    return _offers(old) < _offers(new).union(kept)


def _names(service: FederatedService) -> set[object]:
    return {*service.open_hosts(*service.aliases), *(port.number for port in service.open_ports())}


def _offers(service: FederatedService) -> set[object]:
    """Return each thing that a caller may ask of the gateway, and each caller that may ask."""
    offers = {*_names(service), *service.bridge, *service.protection.grants}
    offers.update(("everybody",) if service.audience is None else service.audience.clusters)
    offers.update(("pod", pod.hostname) for pod in service.pods if pod.ready)
    offers.update(group.labels for group in service.groups.groups)
    if service.cluster_name:
        offers.add("the name of this cluster")
    for kind, capacity in (("ambient", service.capacity), ("sidecar", service.sidecars)):
        if count_healthy(capacity):
            offers.update((kind, port) for port in service.served_ports)
    return offers
