"""What the checks of one link add up to: for routing (D60), for outdated links (D46) and for status."""

from collections.abc import Collection, Iterable, Iterator

from peerd.derive.imports.health import address_text
from peerd.model.address import Workload
from peerd.model.federation import Answers, HostPort, NetworkGateway
from peerd.model.gateway_history import host_port
from peerd.model.routing import Health, Probed, ProbedAddress, ProbedLink
from peerd.probes.checks import Checks
from peerd.probes.services import Group, Kind, Target
from peerd.publish.gateway_conditions import Path, PathFacts

_NAMED = 5  # the maximum number of failures in a message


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
        return _best_of(self.records.values())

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
    """What is probed at one peer, and the results."""

    def __init__(self) -> None:
        self.known = ProbedLink()
        self.addresses: dict[str, Address] = {}
        self.targets: dict[str, Target] = {}
        self.endpoints: dict[str, Workload] = {}
        self.groups: dict[Kind, Group] = {}

    @property
    def is_empty(self) -> bool:
        return not (self.addresses or self.targets or self.endpoints) and self.known == ProbedLink()

    def was_watched(self, time: float) -> bool:
        """Whether we have known the peer since *time*: its gateway was good, or its Pods were probed."""
        gateways = (checks for address in self.addresses.values() for checks in address.records.values())
        return any(checks.health is Health.GOOD and checks.since <= time for checks in gateways) or any(
            group.checks.health is not None and group.checks.since <= time for group in self.groups.values()
        )

    def entrances(self) -> list[tuple[str, int, str]]:
        """Return the IP address, port and identity of each gateway address that is in use and answers."""
        return [
            (ip, address.gateway.address.hbone_mtls_port, str(address.gateway.identity))
            for address in self._sorted()
            for ip, checks in address.records.items()
            if checks.answers and not address.gateway.spare
        ]

    def note(self, address: Address, record: Checks, failure: str, *, began: float, now: float) -> None:
        """Record a check of one of the gateway's IP addresses."""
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
        direct = self._groups(direct=True)
        pods = _best(direct)
        if pods not in {None, Health.GOOD} and all(len(each.namespaces()) == 1 for each in direct):
            pods = Health.GOOD  # one namespace does not speak for endpoints that cannot be probed
        services = {name: health for group in self.groups.values() for name, health in group.faults()}
        probed = Probed(addresses, pods, services)
        return None if probed == Probed() else probed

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
        facts, groups = self._address_facts(), self._groups(direct=False)
        if facts.path not in {Path.REACHED, Path.RECOVERING}:
            return facts
        paths = {Health.FAILING: Path.WORKLOADS_UNREACHABLE, Health.RECOVERING: Path.RECOVERING}
        path = paths.get(_best(groups) or Health.GOOD, facts.path)
        return PathFacts(path, "; ".join([facts.message, *_failures(groups)]))

    def flat_facts(self, network: str) -> PathFacts:
        """Return the facts of a peer on our own *network*."""
        groups = self._groups(direct=True)
        health = _best(groups) if groups else Health.GOOD
        message = "; ".join([f"Pod to Pod, on our own network {network}", *_failures(groups)])
        if health is None:
            return PathFacts(Path.PROBING, "not probed yet")
        if health is not Health.GOOD:
            return PathFacts(Path.UNREACHABLE if health is Health.FAILING else Path.RECOVERING, message)
        if not self.known.needs_gateway:
            return PathFacts(Path.SAME_NETWORK, message)
        gateway = self.gateway_facts()
        is_missing = self.known.lacks_gateway or gateway.path in {Path.UNKNOWN, Path.UNREACHABLE}
        message += f"; waypoints and sidecars need its gateway: {gateway.message}"
        return PathFacts(Path.GATEWAY_NEEDED if is_missing else gateway.path, message)

    def _groups(self, *, direct: bool) -> list[Group]:
        return [self.groups[kind] for kind in Kind if kind in self.groups and kind.is_direct is direct]

    def _address_facts(self) -> PathFacts:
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

    def _sorted(self) -> list[Address]:
        return [self.addresses[text] for text in sorted(self.addresses)]


def _best_of(checks: Collection[Checks]) -> Health | None:
    """Return the best health. It is FAILING only if all *checks* have a result."""
    known = [each.health for each in checks if each.health is not None]
    best = min(known, default=None)
    return None if best is Health.FAILING and len(known) < len(checks) else best


def _best(groups: Iterable[Group]) -> Health | None:
    return _best_of([each.checks for each in groups])


def _failures(groups: Iterable[Group]) -> list[str]:
    return [
        f"the {each.kind.value} do not answer on port 15008: {each.checks.failure}"
        for each in groups
        if each.checks.failure
    ]


def _place(address: Address) -> HostPort:
    return host_port(address.gateway.value, address.gateway.address.hbone_mtls_port)
