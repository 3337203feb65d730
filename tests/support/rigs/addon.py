"""Derived clusters in mode addon, and where the proxies of their istiod would send calls."""

from collections import Counter

from peerd.model.address import ip_text
from peerd.model.changes import IstiodChange, ObjectChange
from peerd.model.generated import GeneratedWorkloadEntry
from peerd.model.keys import ENTRY_CLUSTER
from peerd.model.mode import RunMode
from tests.support.oracles.beside import SAFE, objects, sent_by_istiod
from tests.support.oracles.istiod_model import Flags
from tests.support.oracles.istiod_model.multi_network import entries_for_envoys
from tests.support.oracles.ztunnel_choice import Client, RefusedError, Ztunnel
from tests.support.rigs.clusters import namespace
from tests.support.rigs.routing import Mesh

FLAGS = Flags(services_select_entries=True, multi_network=True)
BY_RULE = {"istio.io/global": "true"}
ORDINARY = "reviews.shop.svc.cluster.local"


def of_users(cluster):
    changes = {
        (each.kind, each.key): each.object for each in cluster.inputs if isinstance(each, ObjectChange)
    }
    return {key: each for key, each in changes.items() if each is not None}


def for_ztunnels(cluster):
    return sent_by_istiod(of_users(cluster).values(), cluster.generated, "east", FLAGS)


def for_envoys(cluster, host):
    """Return the weight of each peer."""
    weights = Counter()
    for each in entries_for_envoys([*of_users(cluster).values(), *objects(cluster.generated)], host):
        weights[each.metadata.annotations[ENTRY_CLUSTER]] += each.spec.weight
    return weights


class Addon(Mesh):
    """A `Mesh` whose calling cluster runs in mode addon."""

    def __init__(self, *east, **options):
        super().__init__([namespace("shop"), IstiodChange(SAFE), *east], mode=RunMode.ADDON, **options)

    def targets(self, host=ORDINARY):
        caller = Client(network=self.network("east"), cluster="east")
        try:
            return Ztunnel(for_ztunnels(self.east).values()).request(caller, host, 80)
        except RefusedError:
            return []

    def percent(self, host=ORDINARY):
        """Return each cluster's share of the calls of ztunnels."""
        entries = (each for each in self.east.generated.values() if isinstance(each, GeneratedWorkloadEntry))
        owners, shares = {each.address: each.cluster for each in entries}, Counter()
        for target in self.targets(host):
            assert not target.problem
            addresses = target.workload.addresses
            cluster = owners.get(ip_text(addresses[0]), "east") if addresses else target.workload.network
            shares[cluster] += target.share
        return {cluster: round(100 * share) for cluster, share in shares.items() if share > 1e-4}

    def of_envoys(self, host=ORDINARY):
        return for_envoys(self.east, host)
