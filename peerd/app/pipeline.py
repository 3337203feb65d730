"""Turns changes into published resources. Each batch of changes becomes one revision.

The source, the importer and the allocator submit changes. Derivation turns a batch into records, encoding
turns the records into resources, and the store publishes the resources. Clients see a batch only when it is
complete. The work yields to the event loop every few milliseconds. Changes that arrive meanwhile form the
next batch (decision D3). New Services may wait for a later one (new_services.py).

In mode addon, a peer's new health is published in steps, so that istiod reads the first Services while the
others are derived. No other change comes between the steps, so peers that flap cannot put off the last one.
"""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Iterable, Iterator, Sequence
from itertools import chain, count

from peerd.app.new_services import NewServices
from peerd.derive.commit import AddressChange, Commit
from peerd.derive.imports.network_gateways import trusted_namespaces
from peerd.derive.imports.waiting_imports import Futile
from peerd.limits import RETURNING_NAMES
from peerd.model.changes import Change, ObjectChange
from peerd.model.config import ServeConfig
from peerd.model.federation import GatewayNamespaces
from peerd.model.key_values import seconds
from peerd.model.kube.gateway import EAST_WEST_CLASS, REMOTE_CLASS
from peerd.model.mesh import Settings
from peerd.model.mode import RunMode
from peerd.model.resource import ADDRESS, AUTHORIZATION, ResourceChange
from peerd.model.work_budget import WorkBudget
from peerd.transport.tasks import Slice, is_set_within
from peerd.world import World
from peerd.xds.core.address import encode_address
from peerd.xds.core.authorization import encode_policy
from peerd.xds.core.store import ResourceStore

# Maps the kind of a changed object, or the class of a change, to the push reason that istiod would report.
_REASONS = {
    "Pod": "endpoint",
    "EndpointSlice": "endpoint",
    "WorkloadEntry": "endpoint",
    "Service": "service",
    "ServiceEntry": "service",
    "AllocationChange": "service",
    "TakeoverChange": "service",
    "Namespace": "namespace",
    "ImportChange": "cluster",
    "ImportedWorkloadChange": "cluster",
    "PeerChange": "cluster",
    "ProbeChange": "cluster",
}
_OTHER_REASON = "config"

# istiod pushes after 100 ms without an event, and may then compute all endpoints of all Envoys again. Shorter
# steps make it push only once, but very small ones cost us much more CPU time.
_STEP_SECONDS, _SMALLEST_STEP = 0.05, 0.1
_FUTILE_SECONDS = 10.0  # a slow peer that has failed a check mostly answers again within this time
_ASK_SECONDS = 0.25  # how often to ask the budget while imports wait


def derivation_settings(config: ServeConfig) -> Settings:
    return Settings(
        cluster_id=config.cluster_id,
        trust_domain=config.trust_domain,
        system_namespace=config.system_namespace,
        network=config.network,
        revision=config.revision,
        peering=config.peering,
        probe_failover=config.probe_failover,
        domain=config.cluster_domain,
        peer_service_account=config.peer_service_account,
        mode=config.mode if config.source.startswith("kube") else RunMode.NO_API_SERVER,
        gateway_namespaces=config.gateway_namespaces,
        envoy_image=config.envoy_image if config.gateway_image else "",
        trusted_gateway_namespaces=config.trusted_gateway_namespaces,
        endpoint_ranges=config.endpoint_ranges,
        service_exports=config.service_exports,
        global_names=config.global_names != "off",
        only_asked_names=config.global_names == "asked",
        has_namespaces=config.source.startswith("kube"),
        sends_digests=config.share_view != "off",
        rollout_seconds=seconds(config.rollout_window),
    )


def gateway_namespaces(config: ServeConfig) -> GatewayNamespaces:
    settings = derivation_settings(config)
    run = (config.system_namespace, *config.gateway_namespaces) if config.gateway_image else ()
    return GatewayNamespaces(
        run=run,
        east_west=trusted_namespaces(EAST_WEST_CLASS, settings),
        remote=trusted_namespaces(REMOTE_CLASS, settings),
        with_role=tuple(name for name in config.trusted_gateway_namespaces if run and name not in run),
    )


class Pipeline:
    """Runs derivation.

    Args:
        on_commit: called with each commit after its resources are stored. The changes that it returns go
            first in the next batch, so that a new address is served without delay.
        encode_more: encodes a commit's resources for clients other than ztunnels.
        budget: rate-limits the changes of peers that end no failing calls.
        addresses: returns the addresses that ztunnels get with a commit.
    """

    def __init__(
        self,
        world: World,
        store: ResourceStore,
        on_commit: Callable[[Commit], Awaitable[Sequence[Change]]],
        encode_more: Callable[[Commit], Iterable[ResourceChange]] = lambda _commit: (),
        budget: WorkBudget | None = None,
        *,
        addresses: Callable[[Commit], Iterable[AddressChange]] = lambda commit: commit.addresses,
    ) -> None:
        self._addresses = addresses
        self._world = world
        self._store = store
        self._on_commit = on_commit
        self._encode_more = encode_more
        self._queue: dict[object, Change] = {}
        self._numbers = count()
        self._wake = asyncio.Event()
        self._idle = asyncio.Event()
        self._idle.set()
        self._done = asyncio.Event()  # set after the next batch
        self._stored = 0  # the last revision of the store
        self.new_services = NewServices()
        self._budget = budget or WorkBudget()
        self._slow = frozenset[str]()  # the links with a slow gateway, at the last look
        self._futile_since: dict[str, float] = {}  # by service
        self.revisions = 0
        self.triggers: Counter[str] = Counter()
        """For each reason, the number of batches that changed resources. A batch can have several reasons."""

    def submit(self, changes: Iterable[Change]) -> None:
        """Queue changes for the next batch, in order. If *changes* is empty, a batch still runs.

        A new change of an object replaces any queued change of the same object, so the queue is never longer
        than the number of objects.
        """
        for change in changes:
            self._queue[self._queue_key(change)] = change
        self._idle.clear()
        self._wake.set()

    async def idle(self) -> None:
        """Wait until the queue is empty and the last batch is stored."""
        await self._idle.wait()

    async def derived(self) -> None:
        """Wait until derivation has processed the changes that are now in the queue, except new Services."""
        if self._queue:
            await self._done.wait()

    def start_rate_limiting(self) -> None:
        """From now on, new Services and changes of peers may wait. `idle` does not wait for the latter."""
        self.new_services.start(self._world.inputs.services.values)
        self._world.let_imports_wait(self._budget.slow_gateways)

    async def run(self) -> None:
        while True:
            await self._wait_for_work()
            self._wake.clear()
            await self._run_batch()
            self._release_imports()
            if not self._world.idle:  # a large change continues in the next batch
                self._wake.set()
                await asyncio.sleep(0)
            elif not (self._wake.is_set() or self.new_services.waiting):
                self._idle.set()

    async def _wait_for_work(self) -> None:
        while True:
            for_services = self.new_services.seconds_left(_now())
            if not self._world.waiting.services or (
                for_services is not None and for_services <= _ASK_SECONDS
            ):
                await is_set_within(self._wake, for_services)
                return
            if await is_set_within(self._wake, _ASK_SECONDS):
                return
            self._release_imports()
            if not self._world.idle:
                self._idle.clear()
                return

    def _release_imports(self) -> None:
        """Give the next batch the services that can wait no longer, and those whose turn has come."""
        waiting, slow = self._world.waiting, self._budget.slow_gateways()
        for service in waiting.services if self._slow - slow else ():
            waiting.reconsider(service)  # a gateway that seemed slow may have turned out to be dead
        self._slow = slow
        waiting.release_urgent()
        now, ready = _now(), waiting.services
        futile = (service for service, links in ready.items() if isinstance(links, Futile))
        self._futile_since = {service: self._futile_since.get(service, now) for service in futile}
        if held := {
            service for service, since in self._futile_since.items() if now < since + _FUTILE_SECONDS
        }:
            ready = {service: links for service, links in ready.items() if service not in held}
        waiting.release(self._budget.choose(RETURNING_NAMES, ready, now))

    async def _run_batch(self) -> None:
        done, self._done = self._done, asyncio.Event()
        changes, self._queue = self.new_services.begin(self._queue, _now()), {}
        reasons = _reasons(changes)
        self._world.apply(changes)
        del changes  # derivation frees each change once it has read it
        await self._run_step(reasons)
        while self._world.has_more_steps:
            await self._run_step(reasons)
        done.set()

    async def _run_step(self, reasons: set[str]) -> None:
        """Derive and publish one revision."""
        work, began = Slice(), _now()
        while not self._world.work(work.is_over):
            await work.pause()
        commit = self._world.commit()
        self._budget.spend(RETURNING_NAMES, self._world.waiting.take_hurried(), _now())
        if not self._world.has_more_steps:
            self.new_services.end(_now())
        if await self._store_resources(commit):
            self.triggers.update(reasons)
        self.revisions += 1
        follow_up = await self._on_commit(commit)
        if follow_up:
            self._queue = {**{self._queue_key(change): change for change in follow_up}, **self._queue}
            self._wake.set()
        if self._world.has_more_steps:
            await asyncio.sleep(0)
            if commit.mirrored:
                self._resize_steps(_now() - began)

    def _resize_steps(self, took: float) -> None:
        """Let the next step take `_STEP_SECONDS`, whatever the number of peers and the free CPU time."""
        engine = self._world.engine
        fitting = engine.step_size * _STEP_SECONDS / took if took else 1
        engine.step_size = min(1, max(_SMALLEST_STEP, fitting))

    def _queue_key(self, change: Change) -> object:
        return (change.kind, change.key) if isinstance(change, ObjectChange) else next(self._numbers)

    async def _store_resources(self, commit: Commit) -> bool:
        """Return whether any resource changed."""
        work = Slice()
        chunk: list[ResourceChange] = []
        for change in chain(self._for_ztunnels(commit), self._encode_more(commit)):
            chunk.append(change)
            if work.is_over():
                self._store.stage(chunk)
                chunk = []
                await work.pause()
        self._store.stage(chunk)

        before, self._stored = self._stored, self._store.commit()
        return self._stored != before

    def _for_ztunnels(self, commit: Commit) -> Iterator[ResourceChange]:
        """Policies come first, because addresses refer to them."""
        for name, policy in commit.policies:
            yield ResourceChange(AUTHORIZATION, name, None if policy is None else encode_policy(policy))
        if self._store.unsent is not None:
            self._store.unsent.apply(commit.addresses)
            return
        for name, address in self._addresses(commit):
            yield ResourceChange(ADDRESS, name, None if address is None else encode_address(address, name))


def _now() -> float:
    return asyncio.get_running_loop().time()


def _reasons(changes: Iterable[Change]) -> set[str]:
    names = {change.kind if isinstance(change, ObjectChange) else type(change).__name__ for change in changes}
    return {_REASONS.get(name, _OTHER_REASON) for name in names}
