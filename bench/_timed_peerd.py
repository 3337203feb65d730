"""Runs the peerd in PYTHONPATH, and notes how it follows each verdict of its probes about the first peer.

    python -P _timed_peerd.py NOTES services|gateways serve …

NOTES gets a line of JSON for each verdict. With `gateways`, a verdict only withdraws or restores that peer's
mirrored Gateways, which is the alternative to changing its Services. This file must also work with the
checkouts of earlier releases, so it imports nothing of `bench`.
"""

import asyncio
import json
import sys
import time
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from peerd.addon.mirror_server.store import MirrorStore, WatchQueue
from peerd.addon.mirrors import networks, spreading, synthetic_pods
from peerd.app.pipeline import Pipeline
from peerd.app.port_override import PortOverrideCheck
from peerd.cli.main import main
from peerd.model.changes import Change, PortOverrideChange, ProbeChange
from peerd.model.mirror import PortOverride
from peerd.model.routing import Health

_submit, _add, _make_store = Pipeline.submit, WatchQueue.add, MirrorStore.__init__


class Timer:
    def __init__(self, notes: Path, *, only_gateways: bool) -> None:
        self._notes, self._only_gateways = notes, only_gateways
        self._health = Health.GOOD
        self._note: dict[str, Any] = {"events": 0}
        self._counted = 0.0  # the CPU time up to here is in a note. The work for two verdicts can overlap
        self._tasks: set[asyncio.Task[None]] = set()
        self._withdrawn: dict[Any, Any] = {}

    def make_store(self, store: MirrorStore) -> None:
        _make_store(store)
        self._store = store

    def submit(self, pipeline: Pipeline, changes: Iterable[Change]) -> None:
        kept = []
        for change in changes:
            if isinstance(change, ProbeChange) and change.peer.name == "peer-0" and change.probed:
                health = min((to.health for to in change.probed.addresses), default=self._health)
                if health is not self._health:
                    self._begin(pipeline, health)
                if self._only_gateways and health is not Health.GOOD:
                    continue
            kept.append(change)
        _submit(pipeline, kept)

    def add(self, watch: WatchQueue, event: tuple[bytes, bytes]) -> None:
        _add(watch, event)
        note = self._note
        if not note["events"]:  # the sender has been woken, and so runs before this callback
            asyncio.get_running_loop().call_soon(lambda: note.update(first_event=time.monotonic()))
        note["events"] += 1

    def _begin(self, pipeline: Pipeline, health: Health) -> None:
        self._health, self._note = health, {"health": health.name, "at": time.monotonic(), "events": 0}
        task = asyncio.create_task(self._finish(pipeline, self._note, time.process_time()))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        if self._only_gateways and health is not Health.RECOVERING:
            gateways = self._store._collections["c0", "gateways"]  # noqa: SLF001
            self._withdrawn |= gateways.objects
            for key, gateway in self._withdrawn.items():
                gateways.put(key, gateway if health is Health.GOOD else None)

    async def _finish(self, pipeline: Pipeline, note: dict[str, Any], cpu: float) -> None:
        await pipeline.idle()
        await asyncio.sleep(0.01)  # the watches send the rest
        since, self._counted = max(cpu, self._counted), time.process_time()
        with self._notes.open("a") as notes:
            print(json.dumps(note | {"cpu": self._counted - since}), file=notes)


async def _let_requests_spread(check: PortOverrideCheck) -> None:
    """Give the answer of the benchmark's istiod, which has no Pod that peerd could ask."""
    check._emit([PortOverrideChange(PortOverride())])  # noqa: SLF001
    check._has_asked.set()  # noqa: SLF001


def _run(notes: str, way: str, *arguments: str) -> None:
    timer = Timer(Path(notes), only_gateways=way == "gateways")
    patches: list[tuple[object, str, object]] = [
        (PortOverrideCheck, "run", _let_requests_spread),
        (MirrorStore, "__init__", lambda store: timer.make_store(store)),  # noqa: PLW0108 (a method)
        (Pipeline, "submit", lambda *given: timer.submit(*given)),  # noqa: PLW0108
        (WatchQueue, "add", lambda *given: timer.add(*given)),  # noqa: PLW0108
    ]
    if way == "gateways":  # in the peer's real network, the link would remain as a gateway
        for module in (synthetic_pods, spreading):
            patches += [(module, "network_of_envoys", lambda peer: networks.private_network(peer.cluster))]
    for patch in patches:
        setattr(*patch)
    main(arguments)


if __name__ == "__main__":
    _run(*sys.argv[1:])
