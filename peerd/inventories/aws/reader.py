"""Polls EC2 or ECS, and decides when an entry is gone.

Both are eventually consistent: an answer may lack something that exists, or show old tags. So an entry is
gone at once only if AWS says that its instance or task no longer runs.
"""

import asyncio
import threading
import time
from collections.abc import Callable, Collection
from concurrent.futures import Future
from random import SystemRandom

from peerd.inventories.aws.found import Found
from peerd.inventories.aws.tags import TagError, entry_of
from peerd.inventories.entries import Key
from peerd.inventories.readers import Answer, Failure
from peerd.inventories.settings import Aws, Namespaces
from peerd.model.clock import Clock
from peerd.model.diagnostic import Diagnostic
from peerd.model.kube.meta import KubeObject
from peerd.model.problems.sources import InventoryProblem
from peerd.model.retry import Backoff

CONSISTENT_SECONDS = 300.0
"""AWS advises to repeat a request for up to five minutes before one believes that something is missing."""

SLOW_SECONDS = 60.0
"""A look that takes longer counts as a failure until it ends."""

_LONGEST_PAUSE = 8  # after failures, as a multiple of the usual pause


class AwsReader:
    """A `Reader`. *look* blocks; it takes the names of the entries that are stored."""

    def __init__(
        self,
        look: Callable[[Collection[str]], Found],
        settings: Aws,
        namespaces: Namespaces,
        clock: Clock = time,
    ) -> None:
        self._look = look
        self._settings = settings
        self._namespaces = namespaces
        self._clock = clock
        self._answer: Answer | None = None
        self._missing: dict[str, float] = {}  # since when
        self._untagged: set[str] = set()

    async def run(self, held: Callable[[], Collection[Key]], changed: Callable[[], None]) -> None:
        random, seconds = SystemRandom(), self._settings.seconds
        backoff = Backoff(random, first=2 * seconds, longest=_LONGEST_PAUSE * seconds)
        while True:
            keys = held()
            looking = self._look_in_thread({key.name for _, key in keys})
            done, _ = await asyncio.wait([looking], timeout=SLOW_SECONDS)
            if not done:
                message = f"has not answered for {SLOW_SECONDS:.0f} s"
                self._answer = Answer(failure=Failure(message, "check the connection to AWS"))
                changed()
            found = await looking
            self._answer = await asyncio.to_thread(self.judge, found, keys)
            changed()
            if found.failure is None:
                backoff.reset()
            await asyncio.sleep(backoff.next() if found.failure else seconds * random.uniform(0.8, 1.0))

    def _look_in_thread(self, names: Collection[str]) -> asyncio.Future[Found]:
        """Ask AWS in a daemon thread.

        A thread of `asyncio.to_thread` would keep peerd from ending while AWS does not answer.
        """
        result: Future[Found] = Future()
        result.set_running_or_notify_cancel()
        threading.Thread(target=lambda: result.set_result(self._look(names)), daemon=True).start()
        return asyncio.wrap_future(result)

    def answer(self, held: Collection[Key]) -> Answer | None:  # noqa: ARG002
        return self._answer

    def judge(self, found: Found, held: Collection[Key]) -> Answer:
        """Return what follows from one look. *held* are the entries that were stored before it began."""
        objects: dict[Key, KubeObject] = {}
        problems: list[Diagnostic] = []
        decided: set[str] = set()  # the entry of such a name is gone, unless it is in `objects`
        untagged: set[str] = set()
        for member in found.members:
            if not member.serves:
                decided.add(member.name)
            elif not self._settings.tags.items() <= member.tags.items():
                untagged.add(member.name)
            else:
                try:
                    entry = entry_of(member, self._settings, self._namespaces)
                except TagError as error:
                    problems.append(InventoryProblem.TagInvalid(member.title, *error.args))
                else:
                    objects["WorkloadEntry", entry.key] = entry
                    decided.add(member.name)
        names = {key.name for _, key in held}
        unseen = names - {member.name for member in found.members}
        self._missing = {
            name: self._missing[name] for name in self._missing.keys() & {*unseen, *found.awaited}
        }
        if found.failure is not None:
            return Answer(objects, problems=tuple(problems), failure=found.failure)
        decided |= untagged & self._untagged
        self._untagged = untagged & names
        now = self._clock.monotonic()
        for name in (*sorted(unseen), *found.awaited):
            waited = now - self._missing.setdefault(name, now)
            if name in unseen and waited >= CONSISTENT_SECONDS:
                decided.add(name)
            elif name in unseen:
                problems.append(InventoryProblem.UnknownToAws(name, "(whole object)"))
            elif waited:
                problems.append(InventoryProblem.TaskNotDescribed(name, "(whole object)"))
        gone = frozenset(key for key in held if key[1].name in decided and key not in objects)
        return Answer(objects, gone, tuple(problems))
