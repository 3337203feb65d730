"""Each copy that istiod makes of a WorkloadEntry has the entry's waypoint."""

from collections import defaultdict

import pytest

from peerd.addon.mirror_server.manifests import manifest
from peerd.model.address import Workload
from peerd.model.changes import MirrorSyncChange
from peerd.model.mirror import IDENTITIES, LOCAL, WEIGHTED, MirrorWaypoint
from tests.support.builders.drafts import EAST, NEAR, WEST, Draft
from tests.support.rigs.bare_istiod import ServedMirrors, needs_istiod
from tests.support.rigs.bare_istiod.callers import AskedIstiod
from tests.support.rigs.drafted import Drafted, Stored
from tests.support.waiting import eventually_equal

USE = "istio.io/use-waypoint"
OF_VMS = {USE: "waypoint", f"{USE}-namespace": "vms"}
HOST = "waypoint.vms.svc.cluster.local"


def drafts(traffic="all"):
    """`shop` has weights. The others have machines, and `vms` has the waypoint and a flat peer's Pod too."""
    shop, vms, guest, stranger = (
        Draft(name, n) for n, name in enumerate(("shop", "vms", "guest", "stranger"), 1)
    )
    for site in (EAST, WEST, NEAR):
        for draft in (shop, vms):
            draft.service(site, labels={"istio.io/global": "true", USE: "none"})
            draft.pods(site, labels={USE: "none"})
    shop.service(EAST, annotations={"peering.peerd.io/weights": "east=95,west=5"})
    shop.service(EAST, "twin", {})
    vms.waypoint(EAST)
    vms.others[EAST][0]["metadata"]["labels"] = {"istio.io/waypoint-for": traffic}
    vms.labels[EAST] |= {USE: "waypoint"}
    guest.labels[EAST] |= OF_VMS
    machines = {
        "by-namespace": (vms, {}, {}),
        "with-network": (vms, {"network": EAST.network}, {}),
        "unguarded": (vms, {}, {USE: "none"}),
        "guest": (guest, {"network": EAST.network}, {}),
        "by-label": (stranger, {}, OF_VMS),
    }
    for number, (name, (draft, spec, labels)) in enumerate(machines.items(), 1):
        draft.add(EAST, "WorkloadEntry", name, {"address": f"192.0.2.{number}", **spec}, labels=labels)
    inline = {"hosts": ["db.example"], "resolution": "STATIC", "endpoints": [{"address": "192.0.2.9"}]}
    vms.add(
        EAST, "ServiceEntry", "inline", inline | {"ports": [{"number": 1, "name": "tcp", "protocol": "TCP"}]}
    )
    return [shop, vms, guest, stranger]


def mesh_of(shown):
    mesh = Drafted([WEST, NEAR], global_names=False)
    mesh.show(shown)
    return mesh


def waypoints(mesh):
    return {
        key[0]: record for key, record in mesh.east.mirrored.items() if isinstance(record, MirrorWaypoint)
    }


@needs_istiod
@pytest.mark.timeout(900)
def test_a_real_istiod_gives_each_copy_the_waypoint_and_a_peers_pod_none(new_api_server, tmp_path):
    mesh, api = mesh_of(drafts()), new_api_server()

    def seen():
        found = defaultdict(list)
        for to in istiod.ztunnel().values():
            if isinstance(to, Workload) and to.addresses and to.namespace in {"vms", "guest", "stranger"}:
                name = "Pods" if "//Pod/" in to.uid else to.name
                found[name].append(to.waypoint and to.waypoint.destination.hostname)
        return found | {"Pods": set(found["Pods"])}

    # Three clusters are on our network: ours, the flat peer and the mirror of weights. There are five in all.
    expected = {"Pods": {None}, "unguarded": [None] * 3, "inline": [HOST]}
    expected |= dict.fromkeys(("by-namespace", "by-label"), [HOST] * 3)
    expected |= dict.fromkeys(("with-network", "guest"), [HOST] * 5)
    with ServedMirrors(mesh.east.mirrored) as mirrors:
        Stored(api).show([*mesh.of_east(), mirrors.secret()])
        with AskedIstiod(api, tmp_path) as istiod:
            eventually_equal(seen, expected)


def test_each_mirror_has_the_waypoint_and_the_namespaces_that_name_it():
    mesh, clusters = mesh_of(drafts()), (WEST.name, NEAR.name, IDENTITIES, WEIGHTED, LOCAL)
    mesh.east.apply([MirrorSyncChange(dict.fromkeys(clusters, True))])
    assert waypoints(mesh) == dict.fromkeys(clusters, MirrorWaypoint(HOST, is_shared=True))
    mirrored = mesh.east.mirrored
    assert all(OF_VMS.items() <= set(mirrored[to, "namespaces", "", "guest"].labels) for to in clusters)
    pods = [manifest(key, to) for key, to in mirrored.items() if key[:3] == (NEAR.name, "pods", "vms")]
    assert {pod["metadata"]["labels"].get(USE) for pod in pods} == {"none"}


def test_a_waypoint_with_an_ip_address_is_named_by_its_service_and_shared_only_if_needed():
    shop, vms, *_ = drafts()
    address = vms.services[EAST]["waypoint"]["spec"]["clusterIP"]
    vms.others[EAST][0]["status"]["addresses"] = [{"type": "IPAddress", "value": address}]
    assert set(waypoints(mesh_of([shop, vms])).values()) == {MirrorWaypoint(HOST, is_shared=False)}


def test_a_waypoint_for_services_is_in_no_mirror():
    assert waypoints(mesh_of(drafts("service"))) == {}
