"""Checks the paths to all peers, again and again: each gateway address, and the workloads (decision D60).

Every replica of peerd does so, because it needs the results for the ztunnels that it serves.
"""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Iterable
from functools import partial

import structlog

from peerd.derive.local.waypoints import HBONE_PORT
from peerd.limits import PEER_ADDRESSES, PROBED_ADDRESSES, hit
from peerd.model.address import Workload, parse_ip
from peerd.model.clock import Clock
from peerd.model.federation import NetworkGateway
from peerd.model.gateway_history import host_port_text
from peerd.model.kube.meta import ObjectKey
from peerd.model.routing import MOST_COMPARED_CLUSTERS, Health, ProbedLink, ProbedService
from peerd.peering.targets import Resolve
from peerd.probes.base import Probe
from peerd.probes.checks import FORGIVEN_SECONDS, Checks
from peerd.probes.gateway_checks import GatewayChecks
from peerd.probes.handshakes import find_failure
from peerd.probes.held_connections import HeldConnections
from peerd.probes.loss import LossMeter
from peerd.probes.rate_limits import DirectChecks, Rate, Tasks, check, check_or_knock
from peerd.probes.reserves import ReserveSearch
from peerd.probes.results import Address, LinkResults
from peerd.probes.workloads import WorkloadProber
from peerd.transport.tasks import first_of

log = structlog.get_logger("peerd.probe")

GATEWAY_SECONDS = 1.0
LOOKUP_SECONDS = 5.0
_FEW = 4  # addresses. Unlike a ztunnel, a gateway does not log partial handshakes
_WAITS = (1.0, 1.0, 1.5)  # of the three attempts of a check
# After so many slow checks in a row, further handshakes would only make a gateway slower.
_STAYS_SLOW, _SLOW_WAITS = 4, (2.5, 1.0)
_OVERDUE_SECONDS = 1.0


class Prober:
    """Probes what `gateways` and `workloads` are given, while `run` runs.

    Args:
        resolve: looks up a host name in a link.
        resolve_announced: does so for an address from a peer, and refuses addresses of our own cluster.
        changed: called with the key of an istio-remote Gateway when its `results` may have changed.
        measures_loss: whether paths can be lossy. Those inside our own cluster are not measured.
        silenced: called with such a key and the time at which its open connections fell silent. Without it,
            no connection is held.
    """

    def __init__(
        self,
        *,
        clock: Clock,
        resolve: Resolve,
        resolve_announced: Resolve,
        changed: Callable[[ObjectKey], None],
        measures_loss: bool = False,
        silenced: Callable[[ObjectKey, float], None] | None = None,
    ) -> None:
        self._meter = LossMeter(clock) if measures_loss else None
        self._held, self._silenced = HeldConnections(clock), silenced
        self._clock = clock
        self._resolve = resolve
        self._resolve_announced = resolve_announced
        self._changed = changed
        self._keep_waits_until = 0.0
        self._probe: Probe
        self._links: dict[ObjectKey, LinkResults] = {}
        self._issuers: dict[ObjectKey, tuple[str, ...]] = {}  # of the pinned links
        self._began: dict[GatewayChecks, float] = {}  # of each running check
        self._slow: dict[ObjectKey, None] = {}  # links whose gateway may still count as slow
        self._tasks = Tasks()  # each is owned by the object that it fills
        self._direct = DirectChecks(clock)
        self._lookups = Rate(clock, PROBED_ADDRESSES)
        self._workloads = WorkloadProber(clock, self._tasks, self._direct, self._links, changed)

    def results(self, key: ObjectKey) -> LinkResults:
        return self._links.get(key) or LinkResults()

    def slow_links(self) -> frozenset[str]:
        """Return the links whose gateway has lately been slow. All are if peerd is short of CPU time."""
        now = self._clock.monotonic()
        self._slow = {
            key: None
            for key in self._slow
            if any(checks.was_slow(now) for checks in self.results(key).gateway_checks())
        }
        return frozenset(map(str, self._slow))

    async def run(self, probe: Probe) -> None:
        self._probe = probe
        self._workloads.start(probe, self._resolve_announced)
        try:
            await self._tasks.run()
        finally:
            probe.close()

    def gateways(self, changes: Iterable[tuple[tuple[str, str, str], NetworkGateway | None]]) -> None:
        """Receive changed addresses from derivation (`Commit.paths`)."""
        updated: dict[ObjectKey, None] = {}
        for (namespace, name, text), gateway in changes:
            key = ObjectKey(namespace, name)
            link = self._links.setdefault(key, LinkResults())
            if gateway is not None and gateway.reserve:
                link.reserves[text] = gateway
            elif link.reserves.pop(text, None):
                link.tried_at.pop(text, None)
            if gateway is None or not gateway.reserve or text in link.addresses:
                self._follow(key, text, gateway)
            updated[key] = None
        for key in updated:  # only now: half of a change could look as if no address were silent
            self._updated(key)

    def _follow(self, key: ObjectKey, text: str, gateway: NetworkGateway | None) -> None:
        """Start, keep or end the regular probes of one address."""
        addresses = self._links[key].addresses
        address = addresses.get(text)
        if address is not None and gateway is not None and _asks_the_same(address.gateway, gateway):
            address.gateway = gateway
        else:
            if address is not None:
                self._tasks.stop(addresses.pop(text), *address.records.values())
            if gateway is not None:
                addresses[text] = Address(gateway)
                self._tasks.start(addresses[text], partial(self._follow_address, key, addresses[text]))

    def pins(self, changes: Iterable[tuple[str, tuple[str, ...]]]) -> None:
        """Receive the CAs that each changed link accepts. Without any, it accepts all."""
        for link, issuers in changes:
            self._issuers.pop(key := ObjectKey.parse(link), None)
            if issuers:
                self._issuers[key] = issuers

    def links(self, changes: Iterable[tuple[str, ProbedLink | None]]) -> None:
        for link, known in changes:
            key = ObjectKey.parse(link)
            results = self._links.setdefault(key, LinkResults())
            before, results.known = results.known, known or ProbedLink()
            if before.names_suspects != results.known.names_suspects:
                self._workloads.queue_again(*results.groups.values())
            self._updated(key)

    def workloads(
        self,
        services: Iterable[tuple[tuple[str, str], ProbedService | None]],
        endpoints: Iterable[tuple[tuple[str, str], Workload | None]],
    ) -> None:
        """Receive changed services of peers, and their endpoints on our own network."""
        services_of, endpoints_of = _by_link(services), _by_link(endpoints)
        for link in dict.fromkeys((*services_of, *endpoints_of)):
            key = ObjectKey.parse(link)
            results = self._links.setdefault(key, LinkResults())
            if self._workloads.update(key, services_of[link], endpoints_of[link]) or results.is_empty:
                self._updated(key)

    def rely_on_replicas(self, key: ObjectKey, confirmed: set[str], missed: set[str]) -> None:
        """Receive which paths of a link other replicas reach for us, and which they miss (agreement.py)."""
        if key in self._links and self._links[key].rely_on_replicas(confirmed, missed):
            log.info("probes_overruled", gateway=str(key), paths=sorted(confirmed))
            self._changed(key)

    def check_soon(self, key: ObjectKey, path: str) -> None:
        """Check a service that another replica misses. All other paths are checked often anyway."""
        results = self.results(key)
        if (target := results.targets.get(path)) and target.kind is not None:
            self._workloads.check_soon(results.groups[target.kind], target)

    def _updated(self, key: ObjectKey) -> None:
        link = self.results(key)  # a check may end just after its link
        if link.is_empty:
            self._tasks.stop(self._links.pop(key, None))
        elif link not in self._tasks and link.needs_search:
            self._tasks.start(link, partial(self._search_reserves, key, link))
        self._changed(key)

    async def _search_reserves(self, key: ObjectKey, link: LinkResults) -> None:
        def follow(text: str, gateway: NetworkGateway | None) -> None:
            self._follow(key, text, gateway)
            self._changed(key)

        while link.needs_search:
            await ReserveSearch(link, self._clock, self._direct.acquire, self._answers_once, follow).run()
        self._tasks.finish(link)

    async def _answers_once(self, gateway: NetworkGateway) -> bool:
        """Return whether a reserve may work. Its regular probes then check the identity."""
        resolve = self._resolve_announced if gateway.address_from_peer else self._resolve
        try:
            ips = (await resolve(gateway.value))[: PEER_ADDRESSES.value]
        except OSError:
            return False
        for ip in ips:
            attempt = partial(find_failure, self._probe, ip, gateway.address.hbone_mtls_port, None)
            if not await check(attempt, [sum(_WAITS)]):
                return True
        return False

    async def _follow_address(self, key: ObjectKey, address: Address) -> None:
        """Keep one task for each IP address behind a gateway's address."""
        gateway = address.gateway
        resolve = self._resolve_announced if gateway.address_from_peer else self._resolve
        is_name = parse_ip(gateway.value) is None
        while True:
            before = address.unresolved, list(address.records)
            try:
                ips, address.unresolved = await resolve(gateway.value), ""
            except OSError as error:
                ips, address.unresolved = before[1], f"cannot be resolved: {error.strerror or error}"
            if len(ips) > PEER_ADDRESSES.value:
                hit(PEER_ADDRESSES)
                ips = sorted(ips)[: PEER_ADDRESSES.value]
            self._tasks.stop(*[address.records.pop(ip) for ip in before[1] if ip not in ips])
            for ip in ips:
                if ip not in address.records:
                    checks = address.records[ip] = GatewayChecks()
                    self._tasks.start(checks, partial(self._follow_ip, key, address, ip))
            if (address.unresolved, list(address.records)) != before:
                self._updated(key)
            if address.records and not is_name:
                return
            await asyncio.sleep(LOOKUP_SECONDS)
            await self._lookups.acquire()

    async def _follow_ip(self, key: ObjectKey, address: Address, ip: str) -> None:
        checks, port = address.records[ip], address.gateway.address.hbone_mtls_port
        if self._links[key].known.was_lossy:  # otherwise each restart of peerd would bring the calls back
            checks.loss.mark_lossy(self._clock.monotonic())
        tasks = [asyncio.create_task(self._check_gateway(key, address, ip, checks))]
        if self._meter:
            measuring = self._meter.follow(checks.loss, partial(self._probe.count_syns, ip, port))
            tasks.append(asyncio.create_task(measuring))
        if self._silenced:
            enter = partial(self._probe.enter, ip, port, str(address.gateway.identity), new=True)
            tasks.append(asyncio.create_task(self._held.follow(enter, checks, partial(self._silenced, key))))
        await first_of(tasks)

    async def _check_gateway(self, key: ObjectKey, address: Address, ip: str, checks: GatewayChecks) -> None:
        link, port = self.results(key), address.gateway.address.hbone_mtls_port
        identity = str(address.gateway.identity)

        async def ask(*, in_part: bool) -> str:
            # The address of a node may lead to another cluster, as where private ranges overlap.
            is_written_balancer = port == HBONE_PORT and not address.gateway.address_from_peer
            issuers = () if is_written_balancer else self._issuers.get(key, ())
            attempt = partial(
                find_failure, self._probe, ip, port, None if in_part else identity, issuers=issuers
            )
            self._began[checks] = self._clock.monotonic()
            try:
                if checks.answers and checks.is_slow(self._clock.monotonic(), checks=_STAYS_SLOW):
                    return await check(attempt, _SLOW_WAITS)
                if checks.health is Health.GOOD:
                    return await check_or_knock(attempt, _WAITS, partial(self._probe.knock, ip, port))
                is_patient = checks.health in {None, Health.LOSSY}
                return await check(attempt, _WAITS if is_patient else [sum(_WAITS)])
            finally:
                checks.note_duration(self._clock.monotonic() - self._began.pop(checks))

        def note(failure: str, began: float) -> None:
            now, answered = self._clock.monotonic(), checks.answers
            before = checks.health, checks.failure, address.replaced, checks.follows_until
            link.note(address, checks, failure, began=began, now=now)
            if checks.was_slow(now):
                self._slow[key] = None
            if failure and before[0] is Health.GOOD and checks.since - began >= sum(_WAITS):
                self._end_waits(link, checks)
            if before[0] is not None and answered is not checks.answers:
                self._mark_followers(link, now, has_failed=answered)
            if (checks.health, checks.failure, address.replaced, checks.follows_until) != before:
                self._report(key, host_port_text((ip, port)), checks, before[0])

        await self._direct.repeat(ask, checks, note, GATEWAY_SECONDS, few=_FEW)

    def _mark_followers(self, first: LinkResults, now: float, *, has_failed: bool) -> None:
        """Note which gateways may fail or return together with the *first*, as when the fault is ours.

        Calls need not hurry to such a gateway, or away from it, before its next result.
        """
        if len(self._links) > MOST_COMPARED_CLUSTERS:
            return
        for key, link in self._links.items():
            for checks in link.gateway_checks() if link is not first else ():
                if has_failed:
                    may_follow = checks.answers and now - self._began.get(checks, now) > _OVERDUE_SECONDS
                else:
                    may_follow = checks.health is Health.FAILING
                if may_follow and checks.follows_until is None:
                    checks.follows_until = now if has_failed else now + sum(_WAITS)
                    self._changed(key)

    def _end_waits(self, link: LinkResults, slow: Checks) -> None:
        """If a gateway got too *slow* while another peer waited for its calls, let neither wait any longer.

        Otherwise each would break in turn under the other's calls. This happens seldom, so that a flapping
        peer still has to wait.
        """
        if (now := self._clock.monotonic()) < self._keep_waits_until:
            return
        others = (
            checks for other in self._links.values() if other is not link for checks in other.gateway_checks()
        )
        if waited := [checks for checks in others if checks.has_just_returned(now)]:
            self._keep_waits_until = now + FORGIVEN_SECONDS
            for checks in (slow, *waited):
                checks.forgive()

    def _report(self, key: ObjectKey, address: str, checks: Checks, before: Health | None) -> None:
        if checks.health is not None and checks.health is not before:
            health = checks.health.name.lower()
            log.info(
                "gateway_probed", gateway=str(key), address=address, problem=checks.failure, health=health
            )
        self._updated(key)


def _by_link[T](changes: Iterable[tuple[tuple[str, str], T]]) -> defaultdict[str, list[tuple[str, T]]]:
    found = defaultdict(list)
    for (link, name), record in changes:
        found[link].append((name, record))
    return found


def _asks_the_same(old: NetworkGateway, new: NetworkGateway) -> bool:
    return (old.identity, old.address_from_peer) == (new.identity, new.address_from_peer)
