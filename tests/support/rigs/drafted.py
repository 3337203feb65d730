"""Gives drafted meshes to peerd's derivation, and to a real API server."""

import time
from copy import deepcopy

from peerd.model.changes import IstiodChange
from peerd.model.generated import SECOND_PREFIX
from peerd.model.mode import RunMode
from peerd.xds.core.address import address_payload, decode_address
from tests.support.apiserver import crds
from tests.support.builders.drafts import EAST, running_gateway
from tests.support.builders.kube_objects import kube_object
from tests.support.oracles.through_istiod import SAFE, manifests
from tests.support.rigs.addon import istiods_of, routed
from tests.support.rigs.clusters import CREATED, Cluster, gone, put, put_all
from tests.support.rigs.hop import hop_of_addon, seen_by_istiod
from tests.support.rigs.tenants import gateway_with_hop

RECORDED_ISTIO = (1, 30, 3)  # the oldest release that gives the recorded answers
_ANY = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
DESTINATION_RULES = kube_object(
    "CustomResourceDefinition",
    "destinationrules.networking.istio.io",
    spec={
        "group": "networking.istio.io",
        "scope": "Namespaced",
        "names": {"kind": "DestinationRule", "plural": "destinationrules"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": _ANY}],
    },
)


def trees_of(site, drafts, peers):
    links = [peer.link() for peer in (peers if site == EAST else [EAST])]
    return [*site.base(), *links, *(tree for draft in drafts for tree in draft.trees(site))]


def _by_key(trees):
    return {(t["kind"], t["metadata"].get("namespace", ""), t["metadata"]["name"]): t for t in trees}


class Drafted:
    """East and its *peers*, all in mode addon. The gateways of the peers serve sidecars too."""

    def __init__(self, peers, **settings):
        settings["mode"] = RunMode.ADDON
        self.peers = {
            site: Cluster(site.name, [IstiodChange(SAFE), *gateway_with_hop()], **settings) for site in peers
        }
        self.east = Cluster(EAST.name, [istiods_of(RECORDED_ISTIO)], network=EAST.network, **settings)
        self.trees = {site: {} for site in (EAST, *peers)}
        self._of_gateways = []

    def run_gateway(self, *, ready=True):
        gateway, *backends = running_gateway(ready=ready)
        self.east.apply(put_all(gateway, *backends))
        self._of_gateways += backends

    def run_hop(self):
        self.east.apply(hop_of_addon())
        self._of_gateways += seen_by_istiod()

    def show(self, drafts, *everywhere):
        """Replace the objects of all clusters, and let them exchange summaries."""
        for site, cluster in {EAST: self.east, **self.peers}.items():
            old, new = self.trees[site], _by_key([*trees_of(site, drafts, self.peers), *everywhere])
            changed = [put(key[0], tree) for key, tree in new.items() if old.get(key) != tree]
            cluster.apply([*changed, *(gone(*key) for key in old if key not in new)])
            self.trees[site] = new
        # Only peerd needs the routes. istiod gives a gateway the endpoints of all names.
        names = {
            f"{name}.{d.name}" for d in drafts if d.has_routes for own in d.services.values() for name in own
        }
        self.east.apply(routed(f"{name}.mesh.internal") for name in sorted(names))
        self.exchange()

    def exchange(self):
        for site, peer in self.peers.items():
            peer.pull(EAST.name, self.east)
            for exported in (peer.flat_exports, peer.segment_flat_exports):  # some fields are never sent
                exported |= {uid: decode_address(address_payload(pod)) for uid, pod in exported.items()}
            self.east.pull(site.name, peer)

    def of_east(self):
        """Return the objects of users, and those that peerd would write."""
        generated = manifests(self.east.generated).items()
        written = (kube_object(key.partition("/")[0], "") | tree for key, tree in generated)
        return [*self.trees[EAST].values(), *self._of_gateways, *written]


class Stored:
    """The objects of one API server."""

    def __init__(self, api):
        self._admin = api.admin
        self._trees = {}
        self._uids = {}
        crds.install(api.admin, [DESTINATION_RULES])

    def show(self, trees):
        """Write only what has changed."""
        old, self._trees = self._trees, _by_key(trees)
        second = [key for key in self._trees if key not in old and key[2].startswith(SECOND_PREFIX)]
        for key, tree in sorted(self._trees.items(), key=lambda item: item[0] in second):
            if key in second[:1]:
                time.sleep(1)  # like peerd, make them younger than the first entries
            if old.get(key) != tree:
                self._write(key, deepcopy(tree), is_new=key not in old)
        for key in old.keys() - self._trees.keys():
            self._admin.delete(old[key])

    def _write(self, key, tree, *, is_new):
        for endpoint in tree.get("endpoints", ()):
            if target := endpoint.get("targetRef"):
                target["uid"] = self._uids["Pod", target["namespace"], target["name"]]
        for condition in tree.get("status", {}).get("conditions", ()):
            condition.setdefault("lastTransitionTime", CREATED)
        if is_new:
            self._uids[key] = self._admin.create(tree)["metadata"]["uid"]
            return
        tree["metadata"]["resourceVersion"] = self._admin.get(tree)["metadata"]["resourceVersion"]
        self._admin.request("PUT", self._admin.path(tree), tree)
        if "status" in tree:
            self._admin.set_status(tree, tree["status"])


class StoredWithoutRoutes(Stored):
    """For an API server without the kind VirtualService, which changes none of istiod's endpoints."""

    def show(self, trees):
        super().show([tree for tree in trees if tree["kind"] != "VirtualService"])
