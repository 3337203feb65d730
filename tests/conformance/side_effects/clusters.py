"""Runs the derivation of each cluster of a set-up, and carries summaries between east and its peers."""

from random import Random
from types import SimpleNamespace
from typing import Any

from peerd.api.peering.v1 import peering_pb2
from peerd.model.changes import Change, IstiodChange, ObjectChange, PeerChange, ProbeChange, TrustChange
from peerd.model.federation import Trust
from peerd.model.gateway_config import PAST_WAYPOINT
from peerd.model.kube.meta import ObjectKey
from peerd.model.mode import RunMode
from peerd.model.routing import Health, Probed, ProbedAddress
from peerd.peering.core.resources import decode_federated_service, service_payload
from tests.conformance.side_effects.extras import ALIAS, GLOBAL_NAME, ORDINARY
from tests.conformance.side_effects.objects import gateway_addresses, issuer, objects_of
from tests.conformance.side_effects.setups import Setup
from tests.promises.names import promised
from tests.support.builders.drafts import EAST
from tests.support.builders.kube_objects import SYSTEM
from tests.support.builders.link_kinds import exports_for, link_name, pods_for
from tests.support.oracles.through_istiod import SAFE
from tests.support.rigs.addon import routed
from tests.support.rigs.clusters import Cluster, put_all
from tests.support.rigs.hop import hop_of_addon
from tests.support.rigs.subsets import SubsetGateway

_NOTHING = SimpleNamespace(info=None, exports={})
_RELEASED = {field.split()[0] for field in promised("peering_fields")}


def _keep_released_fields(message: Any) -> None:
    for field, value in message.ListFields():
        if f"{message.DESCRIPTOR.name}.{field.name}" not in _RELEASED:
            message.ClearField(field.name)
        elif field.message_type in peering_pb2.DESCRIPTOR.message_types_by_name.values():
            for part in [value] if hasattr(value, "ListFields") else value:
                _keep_released_fields(part)


def _as_received(cluster: Cluster, peer: str, *, is_older: bool) -> SimpleNamespace:
    """Return what *peer* gets of *cluster*. The last release neither sends nor reads newer fields."""
    exports = {}
    for name, export in exports_for(peer, cluster).items():
        message = peering_pb2.FederatedService.FromString(service_payload(export))
        if is_older:
            _keep_released_fields(message)
        exports[name] = decode_federated_service(message.SerializeToString())
    return SimpleNamespace(info=cluster.info, exports=exports, segment_flat_exports=pods_for(peer, cluster))


def _inputs(setup: Setup, key: str) -> dict[Any, Change]:
    """Return all inputs of one cluster but its imports, each under a key that tells what it replaces."""
    changes = put_all(*objects_of(setup, key))
    if key == "east" and setup.is_addon:
        changes += [routed(GLOBAL_NAME), routed(ALIAS), *(hop_of_addon() if setup.hop else ())]
    inputs: dict[Any, Change] = {(to.kind, to.key): to for to in changes if isinstance(to, ObjectChange)}
    for peer, place in setup.peers.items() if key == "east" else ():
        health, link = Health[place.health], ObjectKey(SYSTEM, setup.site(peer).name)
        found = tuple(ProbedAddress(f"{at}:15008", health) for at in gateway_addresses(setup, peer))
        inputs[link] = ProbeChange(link, Probed(found, health if place.flat else None))
    return inputs | {"trust": TrustChange(Trust(signs=True), issuer(setup, key))}


def _end_of(change: Change) -> Change:
    if isinstance(change, ProbeChange):
        return ProbeChange(change.peer, None)
    return ObjectChange(change.kind, change.key, None)


class Clusters:
    """One peerd for each cluster. They keep running from one set-up to the next, which is much cheaper."""

    def __init__(self, setup: Setup) -> None:
        self._started: dict[str, Cluster] = {}
        self._clusters: dict[str, Cluster] = {}
        self._given: dict[str, dict[Any, Change]] = {}
        self._sent: dict[tuple[str, str], Any] = {}  # by receiver and link
        self._read: dict[tuple[str, str], Any] = {}  # likewise, the sender's state at that time
        self.subset_gateway: SubsetGateway | None = None
        self.show(setup)

    @property
    def east(self) -> Cluster:
        return self._clusters[EAST.name]

    def show(self, setup: Setup) -> None:
        """Write the objects that have changed, and exchange summaries until these stay the same."""
        self.setup = setup
        self._clusters = {setup.site(key).name: self._write(key) for key in setup.clusters}
        links = []
        for key, place in sorted(setup.peers.items(), reverse=bool(setup.order)):
            name = setup.site(key).name
            links += [(EAST.name, name, link_name(place.link, EAST.name), place.older)]
            links += [(name, EAST.name, name, place.older)]
        self._forget({(receiver, link) for _, receiver, link, _ in links})
        for _ in range(6):
            if not sum(self._send(*link) for link in links):
                break
        else:
            raise AssertionError("the summaries keep changing")
        if setup.subsets and setup.gateway and not setup.hop:
            self.subset_gateway = self.subset_gateway or self._start_subset_gateway()
            self.subset_gateway.reserve()

    def _start_subset_gateway(self) -> SubsetGateway:
        gateway = SubsetGateway(self.east)
        self.east.apply(self._given[EAST.name].values())  # the rig has replaced some of these
        return gateway

    def _write(self, key: str) -> Cluster:
        setup, name = self.setup, self.setup.site(key).name
        if name not in self._started:
            first, mode = [IstiodChange(SAFE)] * setup.is_addon, RunMode(setup.mode)
            self._started[name] = Cluster(name, first, mode=mode, only_asked_names=setup.is_addon)
        old, new = self._given.get(name, {}), _inputs(setup, key)
        changes = [change for what, change in new.items() if old.get(what) != change]
        changes += [_end_of(change) for what, change in old.items() if what not in new]
        self._given[name], half = new, len(changes) // 2 if setup.order else 0
        if setup.order:
            Random(setup.order).shuffle(changes)
        for batch in filter(None, (changes[:half], changes[half:])):
            self._started[name].apply(batch)
        return self._started[name]

    def _forget(self, kept: set[tuple[str, str]]) -> None:
        """Withdraw what has arrived on the links that are gone."""
        for receiver, link in sorted(self._sent.keys() - kept):
            del self._sent[receiver, link], self._read[receiver, link]
            self._started[receiver].pull(link, _NOTHING)
            self._started[receiver].apply([PeerChange(ObjectKey(SYSTEM, link), None)])

    def _send(self, sender: str, receiver: str, link: str, is_older: bool) -> bool:
        """Return whether there was something new to send."""
        source, target = self._clusters[sender], self._clusters[receiver]
        state = len(source.inputs), is_older, target.network
        if self._read.get((receiver, link)) == state:
            return False
        self._read[receiver, link] = state
        told = _as_received(source, receiver, is_older=is_older), target.network
        if self._sent.get((receiver, link)) == told:
            return False
        self._sent[receiver, link] = told
        target.pull(link, told[0])
        return True

    def faults(self) -> list[Any]:
        """Return the exceptions that a derivation has raised."""
        return [faults for cluster in self._started.values() if (faults := cluster.world.engine.faults)]

    def gateway_addresses(self) -> set[tuple[str, str]]:
        """Return the ways to port 80 that the peers' gateways have for shop, and where they refuse it."""
        found = set()
        for name, cluster in self._clusters.items():
            for key, way in cluster.gateway_clusters.items() if name != EAST.name else ():
                if key.endswith(f"{ORDINARY}:80"):
                    if any("/ns/shop/" in each.identity for each in way.refused):
                        found.add((name, "refuses our waypoint"))
                    if not key.startswith(PAST_WAYPOINT) or way.audience.names:
                        found.add((name, key))
        return found

    def state(self) -> dict[tuple[str, str, Any], Any]:
        """Return all that the peerds serve and report."""
        parts = (
            "addresses",
            "mirrored",
            "generated",
            "exports",
            "gateway_clusters",
            "gateway_egress",
            "hop_routes",
            "federation",
            "diagnostics",
        )
        return {
            (name, part, key): record
            for name, cluster in self._clusters.items()
            for part in parts
            for key, record in getattr(cluster, part).items()
        }
