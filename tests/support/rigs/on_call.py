"""Derived clusters in mode addon, with all that tells the engineer on call in east about their calls."""

import asyncio
from functools import partial

import msgspec

from peerd.derive.commit import Commit
from peerd.observe.names import names_page
from peerd.observe.page.frame import Facts
from peerd.observe.page.history import History
from peerd.observe.page.page import page
from peerd.observe.page.table import Choice
from peerd.observe.problems import in_view_of_calls
from peerd.status.service_conditions import ROUTED
from tests.support.builders.checked_facts import cluster, replica
from tests.support.builders.page_facts import snapshot
from tests.support.oracles.html_page import read_page
from tests.support.rigs.addon import BY_RULE, ORDINARY, mesh_of, ours
from tests.support.rigs.clusters import gone, node
from tests.support.rigs.newcomer import status_of
from tests.support.rigs.routing import ADDRESSES, change, pods, reviews
from tests.support.rigs.statuses import StatusRig


class OnCall:
    """West and north have two Pods of `reviews` each, and east has *local* ones."""

    def __init__(self, local=2, annotations=None):
        own = node("n", "east", "a"), ours(annotations=annotations), *pods("east", local, node="n")
        of_peers = partial(reviews, labels=BY_RULE, annotations=annotations)
        self.mesh = mesh_of(*own, objects=of_peers, only_asked_names=True)
        self.names = self.mesh.east.world.served_names
        self.rig = StatusRig()
        self.rig.service("reviews")
        self.history = History(self.rig.clock, "east", self.names)
        self._take, self.mesh.east.take = self.mesh.east.take, self._committed

    async def start(self):
        east = self.mesh.east
        self.names.statuses = self.rig.statuses.calls.statuses
        self.rig.statuses.update_names(east.federation.items())
        call_shares = (((key, to.peer), to) for key, name in east.federation.items() for to in name.unusual)
        first = Commit(1, call_shares=tuple(call_shares), federation=tuple(east.federation.items()))
        self.history.committed(first, is_starting=True)
        await self.rig.start(15)
        return self

    async def restart(self):
        """Start a new peerd, and return its writes."""
        now, self.rig = self.rig.clock.time(), self.rig.restarted()
        await self.rig.clock.advance(now - self.rig.clock.time())
        await self.start()
        return self.rig.api.writes

    def _committed(self, commit):
        self._take(commit)
        self.rig.statuses.update_names(commit.federation)
        self.history.committed(commit, is_starting=False)

    def remove_pods(self, name):
        changes = [gone("Pod", "shop", f"{name}-{number}") for number in range(2)]
        if name == "east":
            self.mesh.east.apply(changes)
        else:
            change(self.mesh, name, *changes)

    def drain(self, name, weight=100):
        self.mesh.link(name, ADDRESSES[name], annotations={"solo.io/draining-weight": str(weight)})

    @property
    def trouble(self):
        return self.rig.statuses.calls.troubles.get(f"shop/{ORDINARY}")

    async def routed(self):
        """Return the condition, once it has settled."""
        await self.rig.work(15)
        conditions = self.rig.status("services", "shop", "reviews")["conditions"]
        return next(condition for condition in conditions if condition["type"] == ROUTED)

    def snapshot(self):
        problems = in_view_of_calls(self.mesh.east.diagnostics.values(), self.names.failed_over())
        return snapshot(troubles=self.rig.statuses.calls.troubles, diagnostics=tuple(problems))

    def page(self):
        return read_page(
            page(Facts(self.snapshot(), self.names, self.history.changes()), Choice({})).decode()
        )

    async def status(self, *, asks_peerd=True):
        pages = {
            "affected names": names_page(self.names, {"affected": "true"}) if asks_peerd else None,
            "diagnostics": self.snapshot().diagnostics,
        }
        peerd = replica("east", "west", "north", **msgspec.to_builtins(pages))
        service = self.rig.api.get("services", "shop", "reviews")
        return await asyncio.to_thread(
            status_of, cluster("east", "west", "north", replicas=(peerd,), services=(service,))
        )
