"""Chooses the view that a request for `/` asks for, and gathers its facts."""

import asyncio
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from http import HTTPStatus

from peerd.derive.local.pod_facts import PodFacts
from peerd.derive.routing_reports.served_names import ServedNames
from peerd.model.kube.meta import ObjectKey
from peerd.observe.call import served_for
from peerd.observe.debug import Snapshot
from peerd.observe.http import Answer, Query
from peerd.observe.page.frame import POLICY, Facts, not_found
from peerd.observe.page.history import History
from peerd.observe.page.name_view import call_of, name_view
from peerd.observe.page.page import page
from peerd.observe.page.peer_view import peer_view
from peerd.observe.page.table import Choice
from peerd.observe.traffic import Traffic
from peerd.observe.ztunnels import missing_ztunnels
from peerd.publish.gateway_conditions import PathFacts
from peerd.xds.core.store import ResourceStore


@dataclass(frozen=True)
class Pages:
    """`pods` are those of derivation. `path` tells how the endpoints behind a link are reached."""

    store: ResourceStore
    names: ServedNames
    history: History
    pods: Mapping[str, PodFacts]
    path: Callable[[ObjectKey], PathFacts]

    async def answer(self, snapshot: Snapshot, query: Query, traffic: Traffic | None) -> Answer:
        choice = Choice(query)
        missing = await asyncio.to_thread(missing_ztunnels, list(self.pods.values()), snapshot)
        facts = Facts(snapshot, self.names, self.history.changes(), missing)
        if choice.name:
            served = self.names.get(choice.name)
            if served is None:
                return _html(not_found(snapshot, choice, "Name", choice.name), HTTPStatus.NOT_FOUND)
            known = await served_for(call_of(served, choice), snapshot, self.store, self.names)
            return _html(await asyncio.to_thread(name_view, facts, served, known, choice))
        if choice.peer:
            peer = next((each for each in snapshot.peers if str(each.key) == choice.peer), None)
            if peer is None:
                return _html(not_found(snapshot, choice, "Peer", choice.peer), HTTPStatus.NOT_FOUND)
            return _html(await asyncio.to_thread(peer_view, facts, peer, self.path(peer.key), choice))
        return _html(await asyncio.to_thread(page, facts, choice, traffic))


def _html(body: bytes, status: HTTPStatus = HTTPStatus.OK) -> Answer:
    return Answer(status, "text/html; charset=utf-8", body, POLICY)
