"""A model of istiod, as a test oracle: it computes istiod's resources from the objects of one cluster.

It follows wire-contract §4 and measurements of istiod (docs/reference/modes.md).
tests/unit/support/test_istiod_model.py and tests/conformance/addon hold it to recordings. The model covers
what global services need: Services, ServiceEntries, Pods, WorkloadEntries, inline endpoints, waypoints of
services, and gateways of other networks. It leaves out policies, EndpointSlices and DNS endpoints. The model
of istiod's webhook is in tests/support/oracles/istiod_webhook.py.
"""

from msgspec.structs import replace

from peerd.model.address import Workload
from tests.support.oracles.istiod_model.definitions import served
from tests.support.oracles.istiod_model.multi_network import merged_by_network
from tests.support.oracles.istiod_model.networks import Networks
from tests.support.oracles.istiod_model.objects import Held
from tests.support.oracles.istiod_model.waypoints import Waypoints
from tests.support.oracles.istiod_model.workloads import Flags, Workloads

__all__ = ["Flags", "istiod"]


def istiod(
    objects, flags=None, *, cluster="Kubernetes", system="istio-system", domain="cluster.local", remotes=()
):
    """Return what istiod sends to a ztunnel of *cluster*, by resource name."""
    held = Held(tuple(objects), system)
    definitions = served(held, Waypoints(held), domain)
    networks = Networks(held, remotes)
    records = {each.service.resource_name: each.service for each in definitions}
    for workload in Workloads(held, definitions, networks, flags or Flags(), cluster).all():
        records[workload.uid] = workload
    if flags and flags.multi_network:
        records = merged_by_network(records, held, networks, domain, remotes)
    for workload in networks.workloads():
        records[workload.uid] = workload
    if held.trust_domain != "cluster.local":
        for workload in [record for record in records.values() if isinstance(record, Workload)]:
            records[workload.uid] = replace(workload, trust_domain=held.trust_domain)
    return records
