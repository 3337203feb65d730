"""Pages that read live tables answer whatever changes while they are made.

A page in a thread may be interrupted anywhere, and one on the event loop at each `await`. Here a seed chooses
these points, and a step of derivation runs at each. So every failure can be repeated.
"""

import asyncio
import sys
from collections import Counter
from http import HTTPStatus
from random import Random

import pytest

from peerd.model.mesh import Settings
from peerd.model.mode import RunMode
from peerd.model.printable import json_lines
from peerd.model.resource import ADDRESS, AUTHORIZATION, ResourceChange
from peerd.modes import new_world
from peerd.observe.call import call_page
from peerd.observe.config_dump import config_dump
from peerd.observe.differences import differences_page
from peerd.observe.names import names_page
from peerd.observe.page.history import History
from peerd.observe.page.pages import Pages
from peerd.status.gateway_conditions import Path, PathFacts
from peerd.xds.core.address import encode_address
from peerd.xds.core.authorization import encode_policy
from peerd.xds.core.store import ResourceStore
from tests.conformance.standalone.random_meshes import RandomMesh
from tests.support.builders.page_facts import NOW, peer, snapshot
from tests.support.rigs.clusters import put_all
from tests.support.rigs.worlds import Inputs

REQUESTS = 4


class Churn:
    """A cluster whose inputs go and come back, and whose peers are drained, in small steps."""

    def __init__(self, seed, mode):
        self.random, self._mesh = Random(seed), RandomMesh(seed)
        self.world = new_world(Settings(cluster_id="east", mode=mode))
        self.store = ResourceStore((ADDRESS, AUTHORIZATION), "test", sends_addresses=not mode.has_istiod)
        self.history = History(self, "east", self.world.served_names)
        self.commits = 0
        self._steps = self._change()
        next(self._steps)

    def time(self):
        return NOW

    def step(self):
        for _ in range(self.random.choice([1, 5, 50])):
            next(self._steps)

    def interrupt(self, frame, _event, _argument):
        """Trace each call, and each line of the code that reads tables."""
        reads_tables = frame.f_globals["__name__"].startswith(
            ("peerd.derive.", "peerd.routing.", "peerd.status.", "peerd.addon.", "peerd.standalone.")
        )
        if self.random.random() < (0.01 if reads_tables else 0.0005):
            self.step()
        return self.interrupt if reads_tables else None

    def _change(self):
        inputs, random = Inputs(), self.random
        inputs.note(self._mesh.east.inputs)
        self.world.apply(inputs.puts())
        for _ in self._derive():
            pass
        while True:
            yield
            weight = {"solo.io/draining-weight": random.choice(["0", "50", "100"])}
            self.world.apply(put_all(random.choice(self._mesh.peers).link(annotations=weight)))
            self.world.apply(random.sample(inputs.deletes(), random.choice([0, 3, 20])))
            yield from self._derive()
            self.world.apply(inputs.puts())
            yield from self._derive()

    def _derive(self):
        while not self.world.work(lambda: True):
            yield
        commit = self.world.commit()
        if self.store.unsent is None:
            changes = ((name, each and encode_address(each)) for name, each in commit.addresses)
            self.store.stage(ResourceChange(ADDRESS, *change) for change in changes)
        else:
            self.store.unsent.apply(commit.addresses)
        changes = ((name, each and encode_policy(each)) for name, each in commit.policies)
        self.store.commit(ResourceChange(AUTHORIZATION, *change) for change in changes)
        self.history.committed(commit, is_starting=False)
        yield from self.store.closing()
        self.commits += 1


@pytest.mark.parametrize("mode", [RunMode.STANDALONE, RunMode.ADDON])
@pytest.mark.parametrize("seed", [0])
async def test_no_change_during_a_request_makes_a_page_fail(seed, mode, monkeypatch):
    churn = Churn(seed, mode)

    async def in_thread(function, *arguments):
        former = sys.gettrace()
        sys.settrace(churn.interrupt)
        try:
            return function(*arguments)
        finally:
            sys.settrace(former)

    async def pause(_seconds):
        churn.step()

    monkeypatch.setattr(asyncio, "to_thread", in_thread)
    monkeypatch.setattr(asyncio, "sleep", pause)
    monkeypatch.setattr("peerd.explain.served._AT_ONCE", 1)
    names, store, west = churn.world.served_names, churn.store, peer("west")
    facts = snapshot(peers=(west,), mode=mode, network="east")
    pods = churn.world.inputs.pods.values
    pages = Pages(store, names, churn.history, pods, lambda _key: PathFacts(Path.REACHED, ""))
    keys, statuses = names.keys(), Counter[int]()
    for _ in range(REQUESTS):
        key = churn.random.choice(keys)
        for query in ({}, {"name": key}, {"name": key}, {"peer": str(west.key)}):
            statuses[(await pages.answer(facts, query, None)).status] += 1
        json_lines(await config_dump(store))
        json_lines(await call_page(facts, store, names, {"host": key.partition("/")[2]}))
        json_lines(await in_thread(differences_page, names))
        json_lines(await in_thread(names_page, names, churn.random.choice([{}, {"affected": "true"}])))
    assert statuses.keys() <= {HTTPStatus.OK, HTTPStatus.NOT_FOUND}
    assert statuses[HTTPStatus.OK] > 2 * REQUESTS
    assert churn.commits > REQUESTS
