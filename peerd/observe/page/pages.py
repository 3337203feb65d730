"""Chooses the view that a request for `/` asks for, and gathers its facts."""

import asyncio
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from http import HTTPStatus
from operator import itemgetter

from peerd.derive.local.pod_facts import PodFacts
from peerd.model.federation import ServedName
from peerd.model.kube.meta import ObjectKey
from peerd.observe.call import served_for
from peerd.observe.debug import Snapshot
from peerd.observe.http import Answer, Query
from peerd.observe.page import tables
from peerd.observe.page.frame import POLICY, Facts, not_found
from peerd.observe.page.history import History
from peerd.observe.page.name_view import call_of, name_view
from peerd.observe.page.page import page
from peerd.observe.page.peer_view import peer_view
from peerd.observe.page.table import Choice
from peerd.observe.traffic import Traffic
from peerd.observe.ztunnels import missing_ztunnels
from peerd.peering.peers import PeerSnapshot
from peerd.status.gateway_conditions import PathFacts
from peerd.status.served_names import ServedNames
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
        facts = Facts(snapshot, self.names, self.history.changes(), missing, self.pods)
        if choice.name:
            served = await asyncio.to_thread(self._find_name, choice.name, snapshot)
            if served is None:
                return _html(not_found(facts, choice, "Name", choice.name), HTTPStatus.NOT_FOUND)
            known = await served_for(call_of(served, choice), snapshot, self.store, self.names)
            return _html(await asyncio.to_thread(name_view, facts, served, known, choice))
        if choice.peer:
            peer = _find_peer(choice.peer, snapshot)
            if peer is None:
                return _html(not_found(facts, choice, "Peer", choice.peer), HTTPStatus.NOT_FOUND)
            return _html(await asyncio.to_thread(peer_view, facts, peer, self.path(peer.key), choice))
        return _html(await asyncio.to_thread(page, facts, choice, traffic))

    def _find_name(self, text: str, snapshot: Snapshot) -> ServedName | None:
        """Accept `NAMESPACE/HOST`, `NAMESPACE/SERVICE`, a host, and the first labels of one."""
        if served := tables.served_name(self.names, text):
            return served
        namespace, _, host = text.lower().partition(":")[0].rstrip(".").rpartition("/")
        places = (key.partition("/") for key in tables.all_keys(self.names))
        found = [
            (at, to) for at, _, to in places if namespace in {"", at} and f"{to}.".startswith(f"{host}.")
        ]
        found = [place for place in found if place[1] == host] or found
        if len({at for at, _ in found}) != 1:
            return None
        best = min(found, key=lambda place: not place[1].endswith(f".svc.{snapshot.cluster_domain}"))
        return tables.served_name(self.names, "/".join(best))


def _find_peer(text: str, snapshot: Snapshot) -> PeerSnapshot | None:
    """Accept `NAMESPACE/GATEWAY`, a cluster, or the name of a Gateway. A connected link comes first."""
    found = (
        ((names.index(text.lower()), not peer.connected), peer)
        for peer in snapshot.peers
        if text.lower() in (names := (str(peer.key), peer.cluster.lower(), peer.key.name))
    )
    return min(found, key=itemgetter(0), default=(None, None))[1]


def _html(body: bytes, status: HTTPStatus = HTTPStatus.OK) -> Answer:
    return Answer(status, "text/html; charset=utf-8", body, POLICY)
