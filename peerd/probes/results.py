"""What the checks of one link add up to: for routing (D60), for outdated links (D46) and for status."""

from collections.abc import Iterator

from peerd.derive.imports.health import address_text
from peerd.model.federation import Answers, HostPort, NetworkGateway
from peerd.model.gateway_history import host_port
from peerd.model.routing import Health, Probed, ProbedAddress
from peerd.publish.gateway_conditions import Path, PathFacts

STABLE_SECONDS = (15.0, 30.0, 45.0)
"""How long a failed address must answer before it gets calls again. Each relapse takes the next value."""
FORGIVEN_SECONDS = 300.0
"""A failure is no relapse if the address has been good for this long."""

_NAMED = 5  # the maximum number of failures in a message


class Checks:
    """The checks of one IP address, or of a peer's Pods. `health` is None until a check has ended."""

    def __init__(self) -> None:
        self.health: Health | None = None
        self.failure = ""
        self.answered_at: float | None = None
        self.since = 0.0  # when `health` last changed
        self._relapses = 0

    @property
    def answers(self) -> bool:
        return self.health in {Health.GOOD, Health.RECOVERING}

    def note(self, failure: str, now: float) -> None:
        """Checks the result of a check. *failure* is empty if the address answered."""
        health = self.health
        if failure:
            if health is Health.GOOD:
                self._relapses = self._relapses + 1 if now - self.since < FORGIVEN_SECONDS else 1
            health = Health.FAILING
        elif not self._relapses:
            health = Health.GOOD  # it has never failed after it answered, so it need not wait
        elif health is Health.FAILING:
            health = Health.RECOVERING
        elif now - self.since >= STABLE_SECONDS[min(self._relapses, len(STABLE_SECONDS)) - 1]:
            health = Health.GOOD
        if health is not self.health:
            self.health, self.since = health, now
        self.failure = failure
        if not failure:
            self.answered_at = now


class Address:
    """One address of a peer's gateway. A host name has a record for each of its IP addresses."""

    def __init__(self, gateway: NetworkGateway) -> None:
        self.gateway = gateway
        self.records: dict[str, Checks] = {}
        self.unresolved = ""  # why the last look-up failed; the IP addresses of the one before it stay
        self.replaced = False  # it failed while another address of the same gateway answered

    @property
    def health(self) -> Health | None:
        if not self.records:
            return Health.FAILING if self.unresolved else None
        known = [each.health for each in self.records.values() if each.health is not None]
        best = min(known, default=None)
        return None if best is Health.FAILING and len(known) < len(self.records) else best

    @property
    def answers(self) -> bool:
        return any(each.answers for each in self.records.values())

    def result(self) -> ProbedAddress | None:
        health = self.health
        if health is None:
            return None
        is_mixed = any(each.health not in {None, health} for each in self.records.values())
        ips = sorted(ip for ip, each in self.records.items() if each.health is health)
        is_better = health is not Health.FAILING and (is_mixed or bool(self.unresolved))
        return ProbedAddress(address_text(self.gateway), health, tuple(ips) if is_better else ())

    def failures(self) -> Iterator[str]:
        text = address_text(self.gateway)
        if self.unresolved:
            yield f"{text}: {self.unresolved}"
        for ip, each in sorted(self.records.items()):
            if each.failure:
                yield f"{text}{'' if ip == self.gateway.value else f' ({ip})'}: {each.failure}"


class LinkResults:
    """The results of one link. `pods` is None unless the peer has ready Pods on our own network."""

    def __init__(self) -> None:
        self.addresses: dict[str, Address] = {}
        self.pods: Checks | None = None

    def note(self, address: Address, record: Checks, failure: str, *, began: float, now: float) -> None:
        """Checks a check of one of the gateway's IP addresses."""
        was_failing = address.health is Health.FAILING
        record.note(failure, now)
        if address.health is Health.GOOD:
            address.replaced = False
        elif failure and was_failing:
            # Another address must have answered between two failures of this one. So no address counts if
            # the whole gateway was down.
            address.replaced |= any(
                each.answers and record.since < (each.answered_at or 0.0) <= began
                for other in self.addresses.values()
                if other is not address
                for each in other.records.values()
            )

    def probed(self) -> Probed | None:
        addresses = tuple(filter(None, (each.result() for each in self._sorted())))
        pods = None if self.pods is None else self.pods.health
        return Probed(addresses, pods) if addresses or pods is not None else None

    def answers(self) -> Answers | None:
        """Return which addresses ztunnels can use, or None if that is not known at the moment.

        The result includes spare addresses, which are probed as possible replacements.
        """
        addresses = self._sorted()
        reached = [each for each in addresses if each.answers]
        if not reached or any(not each.answers and not each.replaced for each in addresses):
            return None
        answering = [each for each in reached if not each.replaced] or reached
        silent = [each for each in addresses if each not in answering]
        return Answers(tuple(map(_place, answering)), tuple(map(_place, silent)))

    def gateway_facts(self) -> PathFacts:
        addresses = [each for each in self._sorted() if not each.gateway.spare]
        if not addresses:
            fix = "add an HBONE listener (15008) and an address, or expose the peer's gateway"
            return PathFacts(Path.UNKNOWN, fix)
        failures = [failure for each in addresses for failure in each.failures()]
        if len(failures) > _NAMED:
            failures[_NAMED:] = [f"{len(failures) - _NAMED} more"]
        reached = [each for each in addresses if each.answers]
        if reached:
            texts = ", ".join(address_text(each.gateway) for each in reached)
            is_stable = any(each.health is Health.GOOD for each in reached)
            message = "; ".join([f"{texts} answers as {reached[0].gateway.identity}", *failures])
            return PathFacts(Path.REACHED if is_stable else Path.RECOVERING, message)
        if any(each.health is None for each in addresses):
            return PathFacts(Path.PROBING, "not probed yet")
        return PathFacts(Path.UNREACHABLE, "; ".join(failures))

    def pod_facts(self, network: str) -> PathFacts:
        """Return the facts of a peer on our own *network*."""
        message = f"Pod to Pod, on our own network {network}"
        if self.pods is None or self.pods.health is Health.GOOD:
            return PathFacts(Path.SAME_NETWORK, message)
        if self.pods.health is None:
            return PathFacts(Path.PROBING, "not probed yet")
        if self.pods.health is Health.RECOVERING:
            return PathFacts(Path.RECOVERING, message)
        return PathFacts(Path.UNREACHABLE, f"its Pods do not answer on port 15008: {self.pods.failure}")

    def _sorted(self) -> list[Address]:
        return [self.addresses[text] for text in sorted(self.addresses)]


def _place(address: Address) -> HostPort:
    return host_port(address.gateway.value, address.gateway.address.hbone_mtls_port)
