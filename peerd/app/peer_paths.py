"""Tracks whether each peer's endpoints are reached directly or through gateways, and probes the gateways."""

from collections.abc import Callable
from typing import TYPE_CHECKING

from peerd.app.parts import Parts
from peerd.derive.commit import Commit
from peerd.model.federation import Answers, NetworkGateway
from peerd.model.kube.meta import ObjectKey
from peerd.peering.peers import PeerTable
from peerd.publish.gateway_conditions import Path, PathFacts
from peerd.transport.tls import TlsSource

if TYPE_CHECKING:
    from peerd.gateway.peer_probe import GatewayProbes


class PeerPaths:
    """Reads the gateways of peers from every commit. Probing starts when `run` is called.

    Args:
        owner: returns the local object that owns a given address, or an empty text if there is none.
        learned: receives the addresses at which a peer's gateway answers.
        changed: receives the key of an istio-remote Gateway whenever `facts(key)` has a new result.
    """

    def __init__(
        self,
        parts: Parts,
        table: PeerTable,
        *,
        owner: Callable[[bytes], str],
        learned: Callable[[ObjectKey, Answers], None],
        changed: Callable[[ObjectKey], None],
    ) -> None:
        self._parts = parts
        self._table = table
        self._owner = owner
        self._learned = learned
        self._changed = changed
        self._network = ""
        self._ways: dict[tuple[str, str, str], NetworkGateway] = {}  # collected until `run` starts
        self._probes: GatewayProbes | None = None

    def committed(self, commit: Commit) -> None:
        self._network = commit.network
        if self._probes is not None:
            self._probes.ways(commit.ways)
            return
        for way, gateway in commit.ways:
            if gateway is None:
                self._ways.pop(way, None)
            else:
                self._ways[way] = gateway
            self._changed(ObjectKey(way[0], way[1]))

    async def run(self, tls: TlsSource) -> None:
        """Probe the gateways of peers until cancelled. The probes use our control plane's certificate."""
        from peerd.gateway.peer_probe import GatewayProbes  # imported late: not needed to become ready
        from peerd.peering.targets import resolve_host, resolver_of_announced

        self._probes = GatewayProbes(
            self._parts.network.probe(tls),
            clock=self._parts.clock,
            source=self._parts.random,
            resolve_announced=resolver_of_announced(self._parts.resolve or resolve_host, self._owner),
            changed=self._probed,
        )
        self._probes.ways(self._ways.items())
        self._ways.clear()
        await self._probes.run()

    def facts(self, key: ObjectKey) -> PathFacts:
        """Return how the endpoints behind an istio-remote Gateway are reached."""
        row = self._table.row(key)
        info = None if row is None else row.counts.info
        if info is not None and self._network and info.network == self._network:
            return PathFacts(Path.SAME_NETWORK, f"Pod to Pod, on our own network {self._network}")
        if self._probes is None:
            named = any(way[:2] == (key.namespace, key.name) for way in self._ways)
            return PathFacts(Path.PROBING if named else Path.UNKNOWN)
        return self._probes.facts(key)

    def present(self) -> dict[ObjectKey, Path]:
        return {row.key: self.facts(row.key).path for row in self._table.snapshot()}

    def _probed(self, key: ObjectKey) -> None:
        answers = None if self._probes is None else self._probes.answers(key)
        if answers is not None:
            self._learned(key, answers)
        self._changed(key)
