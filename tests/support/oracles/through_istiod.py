"""Helpers that compute what an istiod would serve, given the objects that peerd generates."""

from pathlib import Path

import msgspec

from peerd.model.address import Workload
from peerd.model.generated import GeneratedWorkloadEntry, IstiodFlags, SyntheticWaypoint
from peerd.model.kube.istio import AllocatedAddress, ServiceEntry, ServiceEntryStatus
from peerd.model.kube.kinds import KINDS_BY_NAME
from peerd.publish.generated_manifests import manifest, synthetic_waypoint_status
from tests.support.oracles.istiod_model import istiod
from tests.support.rigs.clusters import Cluster

SCENARIOS = Path(__file__).parents[2] / "conformance" / "scenarios"
SAFE = IstiodFlags(True)
UNSAFE = IstiodFlags(False, "AMBIENT_ENABLE_MULTI_NETWORK is not set", "Deployment/istiod")


def manifests(generated):
    """Return the manifests of generated objects, by `<Kind>/<namespace>/<name>`."""
    return {
        key: manifest(obj)
        | ({"status": synthetic_waypoint_status(obj)} if isinstance(obj, SyntheticWaypoint) else {})
        for key, obj in sorted(generated.items())
    }


def objects(generated):
    """Return generated objects as an API server has them, with the addresses that istiod allocates."""
    return [
        _allocated(msgspec.convert(tree, KINDS_BY_NAME[key.partition("/")[0]].type), position)
        for position, (key, tree) in enumerate(manifests(generated).items())
    ]


def allocated(local):
    return [_allocated(user, 4095 - position) for position, user in enumerate(local)]


def _allocated(entry, position):
    """Add addresses to a ServiceEntry if istiod would allocate them."""
    if not isinstance(entry, ServiceEntry) or entry.spec.addresses or entry.spec.resolution in {"", "NONE"}:
        return entry
    addresses = tuple(
        AllocatedAddress(f"240.{240 + position // 256}.{position % 256}.{at}", host)
        for at, host in enumerate(entry.spec.hosts, 1)
    )
    return msgspec.structs.replace(entry, status=ServiceEntryStatus(addresses))


def sent_by_istiod(local, generated, cluster, flags=None, domain="cluster.local", *, remotes=()):
    """Return the resources that the model of istiod sends to a ztunnel of *cluster*."""
    users = allocated(local)
    return istiod([*users, *objects(generated)], flags, cluster=cluster, domain=domain, remotes=remotes)


class Seen(Cluster):
    """A cluster as its ztunnels see it through istiod, for tests/support/oracles/paths.py."""

    def __init__(self, cluster, served):
        self.info = cluster.info
        self.network = cluster.network
        self.of_peerd = cluster  # peerd configures the gateway in both modes
        # Istiod assigns each WorkloadEntry to the local cluster, but the oracle needs the cluster that the
        # entry stands for.
        owners = {
            f"/WorkloadEntry/{entry.namespace}/{entry.name}": entry.cluster
            for entry in cluster.generated.values()
            if isinstance(entry, GeneratedWorkloadEntry)
        }
        self.addresses = {
            name: msgspec.structs.replace(
                record, cluster_id=owners.get(name[name.find("/WorkloadEntry/") :], record.cluster_id)
            )
            if isinstance(record, Workload)
            else record
            for name, record in served.items()
        }
