"""Runs the derivation of each cluster of a set-up, and carries summaries between east and its peers."""

from types import SimpleNamespace
from typing import Any

from peerd.model.changes import IstiodChange, ObjectChange, PeerChange, TrustChange
from peerd.model.federation import Trust
from peerd.model.kube.meta import ObjectKey
from peerd.model.mode import RunMode
from peerd.peering.core.resources import decode_federated_service, service_payload
from tests.conformance.no_harm.objects import Tree, objects_of
from tests.conformance.no_harm.setups import Setup
from tests.support.builders.audiences import key_of
from tests.support.builders.drafts import EAST
from tests.support.builders.kube_objects import SYSTEM
from tests.support.builders.link_kinds import exports_for, pods_for
from tests.support.oracles.through_istiod import SAFE
from tests.support.rigs.clusters import Cluster, put

_NOTHING = SimpleNamespace(info=None, exports={})


class Held:
    """The objects of one cluster, as manifests and as peerd reads them."""

    def __init__(self) -> None:
        self.trees: list[Tree] = []
        self._read: dict[tuple[str, ...], tuple[Tree, ObjectChange]] = {}

    @property
    def objects(self) -> list[Any]:
        return [change.object for _, change in self._read.values()]

    def replace(self, trees: list[Tree]) -> list[ObjectChange]:
        """Return the changes that lead to *trees*."""
        old, self._read, self.trees, changes = self._read, {}, trees, []
        for tree in trees:
            meta = tree["metadata"]
            key = tree["apiVersion"], tree["kind"], meta.get("namespace", ""), meta["name"]
            known = old.pop(key, None)
            if known is None or known[0] != tree:
                known = tree, put(tree["kind"], tree)
                changes.append(known[1])
            self._read[key] = known
        return changes + [ObjectChange(change.kind, change.key, None) for _, change in old.values()]


class Peerd(Cluster):
    """A peerd with its objects."""

    def __init__(self, name: str, mode: str) -> None:
        is_addon = mode == "addon"
        first = [TrustChange(Trust(signs=True), key_of(name)), *[IstiodChange(SAFE)] * is_addon]
        super().__init__(name, first, mode=RunMode(mode), only_asked_names=is_addon)
        self.name, self.held = name, Held()
        self.received: dict[str, Any] = {}

    def violations(self) -> list[str]:
        return []  # the other judges check them, and they cost more than the derivation

    def useless_fixes(self) -> list[Any]:
        return []

    def show(self, trees: list[Tree]) -> None:
        self.inputs.clear()
        if changes := self.held.replace(trees):
            self.apply(changes)

    def receive(self, sender: Peerd) -> bool:
        """Return whether the *sender* had anything new."""
        told = sender.info, exports_for(self.name, sender), pods_for(self.name, sender), self.network
        if self.received.get(sender.name) == told:
            return False
        info, exports, pods, _ = self.received[sender.name] = told
        exports = {name: decode_federated_service(service_payload(each)) for name, each in exports.items()}
        self.pull(sender.name, SimpleNamespace(info=info, exports=exports, segment_flat_exports=pods))
        return True

    def forget(self, name: str) -> None:
        del self.received[name]
        self.pull(name, _NOTHING)
        self.apply([PeerChange(ObjectKey(SYSTEM, name), None)])


class Clusters:
    """The peerds keep running from one set-up to the next, which is much cheaper than a start."""

    def __init__(self) -> None:
        self._running: dict[tuple[str, str, bool], Peerd] = {}
        self._without_peerd = Held()

    def before(self, setup: Setup) -> tuple[Held, dict[str, Peerd]]:
        """Return east's objects without the label, and its peerd. In mode addon, it has none yet."""
        trees = objects_of(setup, EAST.name, is_labelled=False)
        if setup.is_addon:
            self._without_peerd.replace(trees)
            return self._without_peerd, {}
        east = self._peerd(EAST.name, setup.mode, is_labelled=False)
        east.show(trees)
        return east.held, {EAST.name: east}

    def after(self, setup: Setup) -> tuple[Held, dict[str, Peerd]]:
        """Return the same with the label, and all peerds, once their summaries stay the same."""
        peerds = {name: self._peerd(name, setup.mode, is_labelled=True) for name in setup.clusters}
        east, *peers = peerds.values()
        for name in east.received.keys() - peerds.keys():
            east.forget(name)
        for name, peerd in peerds.items():
            peerd.show(objects_of(setup, name, is_labelled=True))
        for _ in range(6):
            if not sum(peer.receive(east) + east.receive(peer) for peer in peers):
                return east.held, peerds
        raise AssertionError("the summaries keep changing")

    def _peerd(self, name: str, mode: str, *, is_labelled: bool) -> Peerd:
        if (name, mode, is_labelled) not in self._running:
            self._running[name, mode, is_labelled] = Peerd(name, mode)
        return self._running[name, mode, is_labelled]
