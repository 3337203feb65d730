"""In the random meshes of test_shares.py, a standalone peerd leads each port only to Pods that have it."""

import pytest

from peerd.model.address import Locality, ip_text
from peerd.model.changes import ImportChange, ImportedWorkloadChange, ObjectChange, PeerChange, ProbeChange
from peerd.model.routing import Health
from tests.conformance.addon.situations import SEEDS, RandomMesh
from tests.support.builders.drafts import EAST
from tests.support.oracles.ztunnel_choice import Client, RefusedError, Ztunnel
from tests.support.rigs.clusters import Cluster

_OF_ANY_MODE = ObjectChange, PeerChange, ImportChange, ImportedWorkloadChange, ProbeChange
CALLER = Client(EAST.network, cluster=EAST.name, locality=Locality(EAST.region, "a"))


def faults(mesh, ztunnel, draft):
    """A standalone peerd has no waypoints. Its ordinary name has only the ports of east's Service."""
    if any("waypoint" in services for services in draft.services.values()):
        return
    ports = {
        site: {to["port"] for to in own["app"]["spec"]["ports"]}
        for site, own in draft.services.items()
        if own
    }
    names = {draft.host("app"): ports[EAST], f"app.{draft.name}.mesh.internal": set().union(*ports.values())}
    for host, port in ((host, port) for host, numbers in names.items() for port in sorted(numbers)):
        pods = {site: serving for site in ports if (serving := draft.serving(site, "app", port))}
        working = [site for site in pods if mesh.health.get(site) is not Health.FAILING]
        wanted = {*(site.name for site in working), *(pod.address for site in working for pod in pods[site])}
        try:
            targets = [to.workload for to in ztunnel.request(CALLER, host, port)]
        except RefusedError:
            targets = []
        called = {ip_text(to.addresses[0]) if to.addresses else to.cluster_id for to in targets}
        if working and not (called and called <= wanted):
            yield f"{host}:{port} leads to {sorted(called)}, but only {sorted(wanted)} serve it"


@pytest.mark.parametrize("seed", SEEDS)
def test_each_port_reaches_only_working_pods_that_have_it(seed):
    mesh = RandomMesh(seed)
    inputs = [change for change in mesh.east.inputs if isinstance(change, _OF_ANY_MODE)]
    ztunnel = Ztunnel(Cluster(EAST.name, inputs, network=EAST.network).addresses.values())
    assert [fault for draft in mesh.drafts for fault in faults(mesh, ztunnel, draft)] == []
