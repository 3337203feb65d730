"""One run of the test: create the namespaces, make the calls, and delete the namespaces."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AsyncExitStack
from functools import partial
from itertools import permutations

from peerd.model.record import Record
from peerd.operate.clusters import Cluster
from peerd.operate.connectivity.calls import Calls
from peerd.operate.connectivity.causes import cause_of
from peerd.operate.connectivity.objects import image_of
from peerd.operate.connectivity.plan import (
    CLIENT,
    NEIGHBOUR,
    Direction,
    Member,
    gaps,
    linked_directions,
    read_member,
)
from peerd.operate.connectivity.pods import Pod
from peerd.operate.connectivity.report import Report
from peerd.operate.connectivity.sandbox import Sandbox
from peerd.operate.errors import CLUSTER_ERRORS, NotDoneError, explain, refusals_of
from peerd.transport.tasks import first_of

_REMOVAL_SECONDS = 120.0


class Wanted(Record, frozen=True):
    """`labels` are for the namespace. `patience` is in seconds, for the Pods and for each change."""

    namespace: str
    labels: dict[str, str]
    patience: float


class Run:
    """*tell* shows progress. Setting *stop* ends the calls; setting it again ends the wait for the removal.

    *stop* never interrupts the creation or the deletion of a namespace, so that none is left behind.
    """

    def __init__(self, wanted: Wanted, tell: Callable[[str], None], stop: asyncio.Event) -> None:
        self._wanted = wanted
        self._tell = tell
        self._stop = stop
        self._report = Report(wanted.namespace)
        self._directions: list[Direction] = []
        self._sandboxes: list[Sandbox] = []

    async def test(self, clusters: Sequence[Cluster]) -> Report:
        await self._unless_stopped(partial(self._plan, clusters))
        if not self._sandboxes:
            return self._report
        self._tell(f"Creating the namespace {self._wanted.namespace}")
        try:
            created = await self._each(self._sandboxes, lambda each: each.create(self._wanted.labels))
            if len(created) == len(self._sandboxes):
                await self._unless_stopped(self._start_and_call)
        finally:
            # Nothing is printed before this, because the terminal may be gone.
            deleted = await self._each(self._sandboxes, Sandbox.delete)
        self._tell("Waiting until Kubernetes has removed the namespace")
        await self._unless_stopped(
            lambda: self._each(deleted, lambda each: each.wait_until_gone(_REMOVAL_SECONDS))
        )
        return self._report

    async def _plan(self, clusters: Sequence[Cluster]) -> None:
        found = await asyncio.gather(
            *(
                self._attempt(f"context {cluster.context}", read_member(cluster, number))
                for number, cluster in enumerate(clusters, 1)
            )
        )
        members: dict[str, Member] = {}
        for member in filter(None, found):
            if (first := members.setdefault(member.name, member)) is not member:
                self._report.problems.append(
                    f"contexts {first.side.cluster.context} and {member.side.cluster.context}: both have the"
                    f" cluster id {member.name}; name each cluster once, and give each its own id"
                )
                return
        self._directions = linked_directions(list(members.values()))
        self._report.directions = {(each.source.name, each.target.name): {} for each in self._directions}
        self._report.unlinked = [
            each for each in permutations(members, 2) if each not in self._report.directions
        ]
        if len(members) == len(clusters):  # otherwise the missing cluster may be the hub of the others
            self._report.problems += gaps(list(members.values()), self._directions)
        needed = {name for pair in self._report.directions for name in pair}
        self._sandboxes = [
            Sandbox(each, self._wanted.namespace) for each in members.values() if each.name in needed
        ]

    async def _start_and_call(self) -> None:
        async def start(sandbox: Sandbox) -> None:
            self._tell(f"Starting Pods in {sandbox.member.name}, from {image_of(sandbox.member)}")
            await sandbox.fill(self._directions, self._tell)
            await sandbox.wait_for_pods(self._wanted.patience)

        ready = {
            each.member.name: each.member.side.cluster for each in await self._each(self._sandboxes, start)
        }
        directions = [
            each for each in self._directions if {each.source.name, each.target.name} <= ready.keys()
        ]
        if not directions:
            return
        async with AsyncExitStack() as stack:
            pods: dict[str, dict[str, Pod]] = {name: {} for name in ready}
            for name, cluster in ready.items():
                for role in (CLIENT, NEIGHBOUR):
                    pods[name][role] = await stack.enter_async_context(
                        Pod(cluster, self._wanted.namespace, role)
                    )
            calls = Calls(self._report, partial(cause_of, self._wanted.namespace), self._tell)
            await calls.make(directions, pods, self._wanted.patience)

    async def _unless_stopped(self, work: Callable[[], Awaitable[object]]) -> None:
        async def working() -> None:
            await work()

        async def stopping() -> None:
            await self._stop.wait()
            self._stop.clear()
            self._report.interrupted = True

        await first_of([asyncio.create_task(stopping()), asyncio.create_task(working())])

    async def _each(
        self, sandboxes: Sequence[Sandbox], work: Callable[[Sandbox], Awaitable[None]]
    ) -> list[Sandbox]:
        """Do *work* in all clusters at once. Return those in which it succeeded."""

        async def one(sandbox: Sandbox) -> Sandbox:
            with refusals_of(sandbox.member.name):
                await work(sandbox)
            return sandbox

        done = await asyncio.gather(*(self._attempt(each.member.name, one(each)) for each in sandboxes))
        return list(filter(None, done))

    async def _attempt[T](self, where: str, work: Awaitable[T]) -> T | None:
        """Put a cluster's error into the report, so that the other clusters go on."""
        try:
            return await work
        except CLUSTER_ERRORS as error:
            lines = self._report.problems if isinstance(error, NotDoneError) else self._report.unreachable
            lines.append(f"{where}: {explain(error).removeprefix(f'{where}: ')}")
            return None
