"""What the checks of one link add up to: for routing (D60), for outdated links (D46) and for status."""

from collections.abc import Collection, Iterable, Iterator

from peerd.derive.imports.health import address_text
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.model.address import Workload, parse_ip
from peerd.model.federation import Answers, HostPort, NetworkGateway
from peerd.model.gateway_history import host_port
from peerd.model.printable import some
from peerd.model.routing import Health, PathQuality, Probed, ProbedAddress, ProbedLink
from peerd.probes.checks import Checks
from peerd.probes.gateway_checks import GatewayChecks
from peerd.probes.gateway_share import GatewayShare
from peerd.probes.services import Group, Kind, Target
from peerd.status.gateway_conditions import Path, PathFacts

_SLOW_TUNNEL = 1.0  # seconds, beside the six round trips that a probe of a workload may need
_NAMED = 5  # the maximum number of failures in a message
_ANSWERING = {
    Health.GOOD: Path.REACHED,
    Health.RECOVERING: Path.RECOVERING,
    Health.FLAPPING: Path.RECOVERING,
    Health.LOSSY: Path.LOSSY,
}


class Address:
    """One address of a peer's gateway. A host name has a record for each of its IP addresses."""

    def __init__(self, gateway: NetworkGateway) -> None:
        self.gateway = gateway
        self.records: dict[str, GatewayChecks] = {}
        self.unresolved = ""  # why the last look-up failed; the IP addresses of the one before it stay
        self.replaced = False  # it failed while another address of the same gateway answered
        self.is_confirmed = False  # it is not good here, but at another replica

    @property
    def agreed_health(self) -> Health | None:
        return Health.GOOD if self.is_confirmed else self.health

    @property
    def health(self) -> Health | None:
        if not self.records:
            return Health.FAILING if self.unresolved else None
        return _best_of([checks.health for checks in self.records.values()])

    @property
    def answers(self) -> bool:
        return any(each.answers for each in self.records.values())

    @property
    def is_given_up(self) -> bool:
        """Whether its failure is its own. A host name without any address has no checks that could tell."""
        return self.replaced or (bool(self.unresolved) and not self.records)

    def result(self) -> ProbedAddress | None:
        health = self.agreed_health
        if health is None:
            return None
        is_mixed = any(each.health not in {None, health} for each in self.records.values())
        ips = sorted(ip for ip, each in self.records.items() if each.health is health)
        is_better = health is not Health.FAILING and (is_mixed or bool(self.unresolved))
        resolved = self.records if parse_ip(self.gateway.value) is None else ()
        families = tuple(sorted({"IPv6" if ":" in ip else "IPv4" for ip in resolved}))
        return ProbedAddress(address_text(self.gateway), health, tuple(ips) if is_better else (), families)

    def failures(self) -> Iterator[str]:
        text = address_text(self.gateway)
        if self.is_confirmed:
            yield f"{text}: not all replicas of peerd reach it"
            return
        if self.unresolved:
            yield f"{text}: {self.unresolved}"
        for ip, each in sorted(self.records.items()):
            if failure := "many packets are lost" if each.health is Health.LOSSY else each.failure:
                yield f"{text}{'' if ip == self.gateway.value else f' ({ip})'}: {failure}"


class LinkResults:
    """What is probed at one peer, and the results."""

    def __init__(self) -> None:
        self.known = ProbedLink()
        self.addresses: dict[str, Address] = {}
        self.reserves: dict[str, NetworkGateway] = {}  # those that are awake are also in `addresses`
        self.tried_at: dict[str, float] = {}  # of the reserves that have failed (reserves.py)
        self.targets: dict[str, Target] = {}
        self.endpoints: dict[str, Workload] = {}
        self.groups: dict[Kind, Group] = {}
        self.share = GatewayShare()
        # From the other replicas (agreement.py). A path is named by its address, its Kind or its service.
        self._confirmed: Collection[str] = frozenset()
        self._missed_elsewhere: Collection[str] = frozenset()

    @property
    def is_empty(self) -> bool:
        has_paths = self.addresses or self.reserves or self.targets or self.endpoints
        return not has_paths and self.known == ProbedLink()

    @property
    def needs_reserves(self) -> bool:
        """Whether there are reserves, and an address fails that is none of them."""
        regular = (each for each in self.addresses.values() if not each.gateway.reserve)
        return bool(self.reserves) and any(each.health is Health.FAILING for each in regular)

    @property
    def needs_search(self) -> bool:
        """Whether reserves must wake, or may have to sleep again."""
        return self.needs_reserves or any(each.gateway.reserve for each in self.addresses.values())

    @property
    def carries_calls(self) -> bool:
        """Whether a workload of the peer answers, or else its gateway while no workload is probed."""
        has_gateway = any(to.answers or to.is_confirmed for to in self.addresses.values())
        healths = [(kind, self._health(group)) for kind, group in self.groups.items()]
        known = [(kind, health) for kind, health in healths if health is not None]
        if not known:
            return has_gateway
        return any(health is not Health.FAILING and (kind.is_direct or has_gateway) for kind, health in known)

    @property
    def loses_packets(self) -> bool:
        """Whether packet loss on the way to the gateway may explain that a workload does not answer."""
        return any(checks.loss.is_losing for checks in self._in_use())

    def is_slow(self, now: float) -> bool:
        """Return whether the gateway answers late, although its packets arrive."""
        return any(checks.is_slow(now) for checks in self._in_use())

    def is_slow_for(self, group: Group, now: float) -> bool:
        """Return whether the gateway, or all workloads of *group* behind it, answer late."""
        path = self.quality()
        return self.is_slow(now) or group.seconds > _SLOW_TUNNEL + 6 * (path.round_trip if path else 0)

    def quality(self) -> PathQuality | None:
        """Return the figures of the worst IP address among those that get the calls, if it is measured."""
        measured = (checks.loss.quality for checks in self._in_use())
        return max(filter(None, measured), key=lambda to: (to.loss, to.round_trip), default=None)

    def gateway_checks(self) -> Iterator[GatewayChecks]:
        return (checks for address in self.addresses.values() for checks in address.records.values())

    def _in_use(self) -> list[GatewayChecks]:
        every = [checks for to in self._sorted() if not to.gateway.spare for checks in to.records.values()]
        best = _best_of([checks.health for checks in every])
        return [checks for checks in every if checks.health is best]

    def missed(self) -> Iterator[tuple[str, Health]]:
        """Yield the paths that are not good by our own probes. A group stands for all its services."""
        yield from ((text, to.health) for text, to in self.addresses.items() if to.health)
        yield from ((kind.name, to.checks.health) for kind, to in self.groups.items() if to.checks.health)
        for group in self.groups.values():
            if not group.checks.health:
                yield from group.faults()

    def checks_of(self, path: str) -> Checks | None:
        """Return our own checks of a path. For a host name, return those of an IP address that is good."""
        if address := self.addresses.get(path):
            clean = (checks for checks in address.records.values() if not checks.loss.is_losing)
            return next((checks for checks in clean if checks.health is Health.GOOD), None)
        if target := self.targets.get(path):
            return None if target.kind is None or self.groups[target.kind].checks.health else target.checks
        return next((group.checks for kind, group in self.groups.items() if kind.name == path), None)

    def rely_on_replicas(self, confirmed: Collection[str], missed: Collection[str]) -> bool:
        """Record which paths other replicas reach for us, and which they miss. Return whether that is new."""
        is_new = (confirmed, missed) != (self._confirmed, self._missed_elsewhere)
        self._confirmed, self._missed_elsewhere = confirmed, missed
        for text, address in self.addresses.items():
            address.is_confirmed = text in confirmed
        return is_new

    def was_watched(self, time: float) -> bool:
        """Whether we have known the peer since *time*: its gateway was good, or its Pods were probed."""
        gateways = self.gateway_checks()
        return any(checks.health is Health.GOOD and checks.since <= time for checks in gateways) or any(
            group.checks.health is not None and group.checks.since <= time for group in self.groups.values()
        )

    def gateway_addresses(self) -> list[tuple[str, int, str]]:
        """Return the IP address, port and identity of each gateway address that is in use and answers."""
        return [
            (ip, address.gateway.address.hbone_mtls_port, str(address.gateway.identity))
            for address in self._sorted()
            for ip, checks in address.records.items()
            if checks.answers and not address.gateway.spare
        ]

    def note(
        self, address: Address, record: GatewayChecks, failure: str, *, began: float, now: float
    ) -> None:
        """Record a check of one of the gateway's IP addresses."""
        was_failing = address.health is Health.FAILING
        record.note_check(failure, now)
        if address.health is Health.GOOD:
            address.replaced = False
        elif failure and was_failing:
            # Another address must have answered between two failures of this one. So no address counts if
            # the whole gateway was down. A timeout takes seconds, so the other's latest answer may be newer.
            address.replaced |= any(
                each.answers and each.since <= began and record.since < (each.answered_at or 0.0)
                for other in self.addresses.values()
                if other is not address
                for each in other.records.values()
            )

    def probed(self) -> Probed | None:
        addresses = tuple(filter(None, (each.result() for each in self._sorted())))
        direct = self._groups(direct=True)
        pods = self._best(direct)
        if pods not in {None, Health.GOOD} and all(len(each.namespaces()) == 1 for each in direct):
            pods = Health.GOOD  # one namespace does not speak for endpoints that cannot be probed
        services = {name: health for group in self.groups.values() for name, health in self._faults(group)}
        following = {checks.follows_until is not None for checks in self._in_use()}
        probed = Probed(addresses, pods, services, may_follow=following == {True})
        return None if probed == Probed() else probed

    def answers(self) -> Answers | None:
        """Return which addresses ztunnels can use, or None if that is not known at the moment.

        The result includes spare addresses, which are probed as possible replacements.
        """
        addresses = self._sorted()
        reached = [each for each in addresses if each.answers]
        if not reached or any(not each.answers and not each.is_given_up for each in addresses):
            return None
        answering = [each for each in reached if not each.replaced] or reached
        silent = [each for each in addresses if each not in answering]
        return Answers(tuple(map(_place, answering)), tuple(map(_place, silent)))

    def gateway_facts(self) -> PathFacts:
        facts, groups = self._address_facts(), self._groups(direct=False)
        if facts.path not in _ANSWERING.values():
            return facts
        health, path = self._best(groups) or Health.GOOD, facts.path
        if health is Health.FAILING:
            path = Path.WORKLOADS_UNREACHABLE
        elif health.is_returning and path is Path.REACHED:
            path = Path.RECOVERING
        return PathFacts(path, "; ".join([facts.message, *self._failures(groups)]))

    def flat_facts(self, network: str) -> PathFacts:
        """Return the facts of a peer on our own *network*."""
        groups = self._groups(direct=True)
        health = self._best(groups) if groups else Health.GOOD
        message = "; ".join([f"Pod to Pod, on our own network {network}", *self._failures(groups)])
        if health is None:
            return PathFacts(Path.PROBING, "not probed yet")
        if health is not Health.GOOD:
            path = Path.UNREACHABLE if health is Health.FAILING else Path.RECOVERING
            return PathFacts(path, message, (HBONE_PORT,))
        if not self.known.needs_gateway:
            return PathFacts(Path.SAME_NETWORK, message)
        gateway = self.gateway_facts()
        is_missing = self.known.lacks_gateway or gateway.path in {Path.UNKNOWN, Path.UNREACHABLE}
        message += f"; waypoints and sidecars need its gateway: {gateway.message}"
        return PathFacts(Path.GATEWAY_NEEDED if is_missing else gateway.path, message)

    def _is_blind(self, group: Group) -> bool:
        """Return whether only other replicas can probe the services of a group."""
        lacks_gateway = (
            any(to.is_confirmed for to in self.addresses.values()) and not self.gateway_addresses()
        )
        return group.kind.name in self._confirmed or (lacks_gateway and not group.kind.is_direct)

    def _health(self, group: Group) -> Health | None:
        """Return the health of a group on which the replicas agree."""
        if not self._is_blind(group):
            return group.checks.health
        return Health.FAILING if group.kind.name in self._missed_elsewhere else Health.GOOD

    def _faults(self, group: Group) -> Iterable[tuple[str, Health]]:
        """Return the services of a group that are good at no replica."""
        if not self._is_blind(group):
            return (
                fault for fault in group.faults() if group.checks.health or fault[0] not in self._confirmed
            )
        all_fail, names = self._health(group) is Health.FAILING, (target.name for target in group.targets)
        return ((name, Health.FAILING) for name in names if all_fail or name in self._missed_elsewhere)

    def _best(self, groups: Iterable[Group]) -> Health | None:
        return _best_of([self._health(group) for group in groups])

    def _failures(self, groups: Iterable[Group]) -> list[str]:
        return [
            f"the {group.kind.value} do not answer on port 15008: {group.checks.failure}"
            if self._health(group)
            else f"not all replicas of peerd reach the {group.kind.value}"
            for group in groups
            if group.checks.failure
        ]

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
        reached = [each for each in addresses if each.answers or each.is_confirmed]
        if reached:
            texts = ", ".join(address_text(each.gateway) for each in reached)
            best = min(each.agreed_health or Health.GOOD for each in reached)
            message = "; ".join([f"{texts} answers as {reached[0].gateway.identity}", *failures])
            return PathFacts(_ANSWERING[best], message)
        if any(each.health is None for each in addresses):
            return PathFacts(Path.PROBING, "not probed yet")
        others = [each.gateway for each in self._sorted() if each.gateway.spare and not each.gateway.reserve]
        others += self.reserves.values()
        if others:
            others.sort(key=lambda each: (each.address_from_peer, each.reserve))
            failures.append(f"peerd also tries {some(list(map(address_text, others)))}")
        ports = sorted({each.gateway.address.hbone_mtls_port for each in addresses})
        return PathFacts(Path.UNREACHABLE, "; ".join(failures), tuple(ports))

    def _sorted(self) -> list[Address]:
        return [self.addresses[text] for text in sorted(self.addresses)]


def _best_of(healths: Collection[Health | None]) -> Health | None:
    """Return the best health. It is FAILING only if all are known."""
    best = min((health for health in healths if health is not None), default=None)
    return None if best is Health.FAILING and None in healths else best


def _place(address: Address) -> HostPort:
    return host_port(address.gateway.value, address.gateway.address.hbone_mtls_port)
