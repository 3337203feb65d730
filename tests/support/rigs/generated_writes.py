"""A replica that writes what a derived cluster generates, to an API server that may have a quota."""

import random
from copy import deepcopy

from peerd.derive.commit import Commit
from peerd.kube.base import Response
from peerd.kube.client import KubeClient
from peerd.kube.lease import AlwaysAllowed
from peerd.kube.writer import Writer
from peerd.model.changes import GeneratedChange
from peerd.model.kube.meta import ObjectKey
from peerd.publish.generated_entries import GeneratedEntries
from tests.support.builders.generated_objects import KINDS
from tests.support.fakes.fake_objects import FakeObjects
from tests.support.fakes.stepping import SteppedTime


class Replica:
    """With a *cluster* it runs in mode addon. *found* are recorded objects that exist at its start."""

    def __init__(self, cluster=None, found=()):
        self.api, self._clock, self._cluster = FakeObjects(), SteppedTime(), cluster
        self._writer = Writer(KubeClient(self.api), clock=self._clock, source=random.Random(1))
        self.entries = GeneratedEntries(self._writer, AlwaysAllowed(), lambda _changes: None, self._clock)
        self.objects = {}
        self.silent, self.unsynced = set(), set()
        self.refused = ""  # the plural of a kind that cannot be written
        self._given = {field: {} for field in ("generated", "federation", "mirrors", "mirrored")}
        self.api.changed, self.api.before = self._watch, self._admit
        for recorded in found:
            self.api.put(recorded["plural"], deepcopy(recorded["object"]))

    def _watch(self, plural, namespace, name, tree):
        key = f"{KINDS[plural]}/{namespace}/{name}"
        self.objects[key] = tree
        if tree is None:
            del self.objects[key]
        self.entries.apply_generated([GeneratedChange(KINDS[plural], ObjectKey(namespace, name), tree)])

    async def _admit(self):
        if self.api.requests[-1][:2] == ("PATCH", self.refused):
            self.api.fail = [Response(403, b'{"message":"exceeded quota: objects"}')]

    async def work(self, seconds=5):
        if self._cluster is not None:
            self.entries.committed(Commit(1, **{field: self._changes(field) for field in self._given}))
        for _ in range(seconds):
            self.entries.delete_unused(frozenset(self.silent), frozenset(self.silent | self.unsynced))
            await self._writer.work()
            await self._clock.advance(1)

    def _changes(self, field):
        before, now = self._given[field], dict(getattr(self._cluster, field))
        self._given[field] = now
        return tuple((key, now.get(key)) for key in before | now if before.get(key) != now.get(key))
