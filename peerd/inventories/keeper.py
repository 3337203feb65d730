"""Keeps the stored entries of each inventory equal to its answers, and reports what is wrong.

Every replica reads the inventories, so that each can say whether they are current. Only one replica writes.
"""

import asyncio
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence

from msgspec.structs import replace

from peerd.inventories.choose import Inventory
from peerd.inventories.entries import Entry, Key, inventory_of, is_same, marked
from peerd.inventories.guard import Guard
from peerd.inventories.readers import Answer, Failure
from peerd.inventories.stores import Store, WriteError
from peerd.limits import INVENTORY_ENTRIES, INVENTORY_PROBLEMS, hit
from peerd.model.changes import ObjectChange
from peerd.model.clock import Clock
from peerd.model.diagnostic import INVENTORY_PLACE, Diagnostic, Level
from peerd.model.kube.meta import KubeObject
from peerd.model.problems.sources import InventoryProblem
from peerd.model.record import Record
from peerd.transport.tasks import Slice, is_set_within

Report = Callable[[str, Iterable[Diagnostic]], None]
"""Receives a place, and all its present problems."""

_KINDS = ("ServiceEntry", "WorkloadEntry")
_LOOK_SECONDS = 5.0  # nothing wakes the keeper when a Pod gets an address, or this replica gets the Lease
_GATHER_SECONDS = 0.2
_WRITE_AGAIN_SECONDS = 10.0  # the same write is not repeated sooner
_FIRST_ANSWER_SECONDS = 60.0


class InventoryView(Record, frozen=True):
    """`current`: the last answer was complete, and no write has failed."""

    name: str
    current: bool
    entries: int


class Inventories:
    """Pass `apply` the cluster's objects. Call `run` when all of them are derived.

    A problem of a whole inventory names the Namespace *system_namespace*, and so becomes its Event.
    """

    def __init__(
        self,
        inventories: Sequence[Inventory],
        *,
        store: Store | None,
        guard: Guard,
        clock: Clock,
        system_namespace: str,
        report: Report,
    ) -> None:
        self._guard = guard
        self._report = report
        self._about = f"Namespace/{system_namespace}"
        self._keepers = {
            each.name: Keeper(each, store=store, guard=guard, clock=clock, about=self._about, report=report)
            for each in inventories
            if store is not None
        }
        self._left_over: dict[Key, str] = {}

    def apply(self, changes: Sequence[ObjectChange]) -> None:
        has_left_over = bool(self._left_over)
        for change in changes:
            if self._keepers:
                self._guard.apply(change)
            if change.kind in _KINDS:
                self._put((change.kind, change.key), change.object)
        if has_left_over or self._left_over:
            self._report("inventories", self._left_over_problems())

    def _put(self, key: Key, value: KubeObject | None) -> None:
        self._left_over.pop(key, None)
        for keeper in self._keepers.values():
            keeper.observe(key, None)
        if isinstance(value, Entry) and (name := inventory_of(value)):
            owner = self._keepers.get(name)
            if owner is not None and key[1].namespace in owner.inventory.namespaces:
                owner.observe(key, value)
            else:
                self._left_over[key] = name

    def _left_over_problems(self) -> Iterator[Diagnostic]:
        """They are not deleted: a setting may have been lost by mistake, or another revision may have it."""
        counts = Counter((name, key.namespace) for (_, key), name in self._left_over.items())
        for (name, namespace), count in sorted(counts.items())[: INVENTORY_PROBLEMS.value]:
            yield InventoryProblem.EntriesLeftOver(
                self._about, "(inventory)", name, namespace, count, where=INVENTORY_PLACE + name
            )

    async def run(self) -> None:
        async with asyncio.TaskGroup() as tasks:
            for keeper in self._keepers.values():
                tasks.create_task(keeper.read())
                tasks.create_task(keeper.keep())

    def views(self) -> tuple[InventoryView, ...]:
        return tuple(keeper.view() for keeper in self._keepers.values())


class Keeper:
    """The entries of one inventory."""

    def __init__(
        self, inventory: Inventory, *, store: Store, guard: Guard, clock: Clock, about: str, report: Report
    ) -> None:
        self.inventory = inventory
        self._store = store
        self._guard = guard
        self._clock = clock
        self._about = about
        self._report = report
        self._held: dict[Key, Entry] = {}
        self._tried: dict[Key, tuple[Entry | None, float]] = {}
        self._unwritten: dict[Key, Diagnostic] = {}
        self._answered = False
        self._changed = asyncio.Event()

    def observe(self, key: Key, entry: Entry | None) -> None:
        """Receive what is stored."""
        if self._held.pop(key, None) is not None or entry is not None:
            self._changed.set()
        if entry is not None:
            self._held[key] = entry

    def view(self) -> InventoryView:
        return InventoryView(self.inventory.name, self._answered and not self._unwritten, len(self._held))

    async def read(self) -> None:
        await self.inventory.reader.run(lambda: tuple(self._held), self._changed.set)

    async def keep(self) -> None:
        began = self._clock.monotonic()
        while True:
            self._changed.clear()
            answer = self.inventory.reader.answer(self._held)
            if answer is None and self._clock.monotonic() - began > _FIRST_ANSWER_SECONDS:
                answer = Answer(
                    failure=Failure("has not answered since peerd started", "check the inventory")
                )
            await self._follow(answer)
            await is_set_within(self._changed, _LOOK_SECONDS)
            await asyncio.sleep(_GATHER_SECONDS)

    async def _follow(self, answer: Answer | None) -> None:
        if answer is not None and len(answer.objects) > INVENTORY_ENTRIES.value:
            hit(INVENTORY_ENTRIES)
            message = f"has {len(answer.objects):,} objects, but at most {INVENTORY_ENTRIES.value:,} are read"
            answer = Answer(failure=Failure(message, "split it into several inventories"))
        self._answered = answer is not None and answer.failure is None
        writes, problems = await self._plan(answer or Answer())
        if not self._store.is_writer():
            writes = {}
        self._tried = {key: each for key, each in self._tried.items() if key in writes}
        self._unwritten = {key: each for key, each in self._unwritten.items() if key in writes}
        self._show(answer, problems)
        await self._write(writes)
        self._show(answer, problems)

    async def _plan(self, answer: Answer) -> tuple[dict[Key, Entry | None], list[Diagnostic]]:
        """Return what must be written, or deleted (None), and the problems of single objects."""
        writes: dict[Key, Entry | None] = {}
        problems, work = list(answer.problems), Slice()
        for key in [*answer.objects, *sorted(self._held.keys() - answer.objects.keys())]:
            await work.pause()
            held, new = self._held.get(key), answer.objects.get(key)
            if new is not None and not isinstance(new, Entry):
                problems.append(_left_out(key))
                continue
            # If the new state is refused, the stored one stays, unless it has become wrong too.
            states = (
                None if new is None else marked(new, self.inventory.name),
                None if key in answer.gone else held,
            )
            wanted = next((each for each in states if each and self._is_allowed(key, each, problems)), None)
            if not is_same(wanted, held):
                writes[key] = wanted
        return writes, problems

    def _is_allowed(self, key: Key, entry: Entry, problems: list[Diagnostic]) -> bool:
        refusal = self._guard.refusal(self.inventory.name, self.inventory.namespaces, key, entry)
        if refusal is not None:
            problems.append(InventoryProblem.EntryRefused(_label(key), *refusal))
        return refusal is None

    async def _write(self, writes: dict[Key, Entry | None]) -> None:
        """Stop after a while, because there may be a newer answer by then."""
        end = self._clock.monotonic() + _LOOK_SECONDS
        # The entries that were tried longest ago come first, so that failing ones cannot hold up the others.
        for key in sorted(writes, key=lambda key: self._tried[key][1] if key in self._tried else -1.0):
            entry, now = writes[key], self._clock.monotonic()
            if now > end or not self._store.is_writer():
                self._changed.set()
                return
            if (
                (tried := self._tried.get(key))
                and tried[0] == entry
                and now < tried[1] + _WRITE_AGAIN_SECONDS
            ):
                continue
            self._tried[key] = entry, now
            try:
                await self._store.put(self.inventory.name, key, entry)
                self._unwritten.pop(key, None)
            except WriteError as error:
                self._unwritten[key] = InventoryProblem.EntryNotWritten(
                    _label(key), "(whole object)", "deleted" if entry is None else "written", error, error.fix
                )

    def _show(self, answer: Answer | None, problems: Iterable[Diagnostic]) -> None:
        shown = sorted(
            {*problems, *self._unwritten.values()}, key=lambda each: (each.severity < Level.ERROR, each)
        )
        whole = self._about, "(inventory)", self.inventory.name
        if (more := len(shown) - INVENTORY_PROBLEMS.value) > 0:
            hit(INVENTORY_PROBLEMS)
            shown[-more:] = [InventoryProblem.MoreInventoryProblems(*whole, more)]
        if answer is None:
            shown.append(InventoryProblem.InventorySilent(*whole))
        elif answer.failure is not None:
            error = answer.failure.message.rstrip(".")
            shown.append(InventoryProblem.InventoryFails(*whole, error, answer.failure.fix))
        place = INVENTORY_PLACE + self.inventory.name
        self._report(place, [replace(each, where=place, blocks_start=False) for each in shown])


def _label(key: Key) -> str:
    return f"{key[0]}/{key[1]}"


def _left_out(key: Key) -> Diagnostic:
    # An inventory that also works alone needs its Namespace. Without any other object, calls may go wrong.
    kind = InventoryProblem.NamespaceLeftOut if key[0] == "Namespace" else InventoryProblem.KindLeftOut
    return kind(_label(key), "kind")
