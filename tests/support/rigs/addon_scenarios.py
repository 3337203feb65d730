"""Plays a YAML scenario with all clusters in mode addon, and asks the model of istiod."""

from msgspec.structs import replace

from peerd.model.address import Workload, ip_text
from peerd.model.changes import IstiodChange, ObjectChange
from peerd.model.mirror import WEIGHTED
from peerd.model.mode import RunMode
from peerd.model.private_networks import PrivateNetwork
from tests.support.oracles.through_istiod import SAFE, Seen, sent_by_istiod
from tests.support.rigs.addon import FLAGS, IN_MESH, mirrors
from tests.support.rigs.clusters import config_map, gone, node
from tests.support.rigs.scenarios import QUESTION, Scenario


class AddonScenario(Scenario):
    """Every Namespace is in the mesh, as the Pods of scenarios are. *mesh* is istiod's configuration."""

    def __init__(self, path, mesh=""):
        super().__init__(path, mode=RunMode.ADDON)
        for name, cluster in self.clusters.items():
            cluster.apply([IstiodChange(SAFE)])
            if mesh:
                self._apply(name, [config_map(mesh)])

    def ask(self, question):
        """Return the answer, and the problems and reasons in the caller's cluster. The caller has a Node."""
        name, region, zone = QUESTION.fullmatch(question).group("cluster", "region", "zone")
        cluster = self.clusters[name]
        cluster.apply([node("caller", region, zone) if region else gone("Node", "", "caller")])
        codes = {problem.code for problem in cluster.diagnostics.values()}
        return self._answer_in(name, question), codes | {
            to.call_share.reason.value for to in cluster.call_shares.values()
        }

    def _answer_in(self, name, question):
        """The caller has istiod's view. The gateways of other clusters have that of their peerd."""
        cluster, domain = self.clusters[name], self._settings[name].get("domain", "cluster.local")
        served = sent_by_istiod(
            self.objects(name), cluster.generated, name, FLAGS, domain, remotes=mirrors(cluster)
        )
        seen = Seen(cluster, {key: self._with_cluster(name, record) for key, record in served.items()})
        return self.answer(question, self.clusters | {name: seen})

    def _with_cluster(self, home, record):
        """Istiod names only the gateway of a remote endpoint. Add the cluster that answers there."""
        if not isinstance(record, Workload) or record.addresses or record.network_gateway is None:
            return record
        destination = record.network_gateway.destination
        address = getattr(destination, "hostname", "") or ip_text(destination.address)
        if any(
            address.startswith(f"{key[3]}.") for key in self.clusters[home].mirrored if key[0] == WEIGHTED
        ):
            return replace(record, cluster_id=record.network.removeprefix(PrivateNetwork.DIRECT))
        (peer,) = {
            link.to
            for link in self.links.values()
            if link.home == home
            for listed in self._objects[home]["Gateway", link.key].object.spec.addresses
            if listed.value == address
        }
        return replace(record, cluster_id=peer)

    def _apply(self, name, changes):
        super()._apply(name, [*map(_in_mesh, (*self._new_namespaces(name, changes), *changes))])


def _in_mesh(change):
    if not isinstance(change, ObjectChange) or change.kind != "Namespace" or change.object is None:
        return change
    metadata = replace(change.object.metadata, labels=IN_MESH | change.object.metadata.labels)
    return replace(change, object=replace(change.object, metadata=metadata))
