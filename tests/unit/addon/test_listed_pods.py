"""Where no selector is right for a global name, it lists its Pods, and leads where the ordinary name does."""

import pytest

from peerd.model.changes import RefusedWeightsChange
from peerd.model.generated import GeneratedWorkloadEntry
from tests.support.builders import kube_objects
from tests.support.rigs.addon import Addon
from tests.support.rigs.clusters import gone, put, service
from tests.support.rigs.routing import HOST, SERVICE, Mesh, notes
from tests.support.rigs.uneven_pods import ENTRY, SHARED, WEB, members, mesh_in, targets

BALANCER = {"name": "http-balancer", "port": 443, "targetPort": "http"}
ADMIN = {"name": "http-admin", "port": 6060, "targetPort": "admin"}
HTTP, SELECTOR = {"http": 8080}, (("app", "reviews"),)
both_modes = pytest.mark.parametrize("mode", [Mesh, Addon])


def pods(role, count, ports=HTTP, **options):
    """Return Pods whose only further label is their hash. Each role needs a length of its own."""
    return [*members("east", role, count, ports, labels={"pod-template-hash": role}, **options)]


def mesh_with(mode, *objects, ports=(WEB,), **options):
    own = service("reviews", SHARED, ports=ports, **options)
    return mesh_in(mode, [own, *objects], lambda _name: [service("reviews", SHARED, ports=ports)])


def called(mesh, port=80):
    """Return the length of its role and the port for each Pod that gets calls. All get equally many."""
    found = targets(mesh, HOST, port)
    assert len({to.share for to in found}) == 1
    return sorted((to.workload.addresses[0][2], to.port) for to in found)


def entries(mesh):
    generated = mesh.east.generated.values()
    return [to for to in generated if isinstance(to, GeneratedWorkloadEntry) and to.pod and to.pod.service]


@both_modes
@pytest.mark.parametrize("new", [0, 1], ids=["at rest", "in a rollout"])
def test_a_job_with_the_servers_labels_gets_no_call(mode, new):
    mesh = mesh_with(mode, *pods("a", 2), *pods("bb", new))
    before = called(mesh)
    mesh.east.apply(members("east", "migrate", 1, {}, labels={}))
    assert (called(mesh), mesh.east.codes(SERVICE)) == (before, [])
    mesh.east.apply([*pods("a", 1, ready=False), *pods("ccc", 1)])
    assert called(mesh) == [(1, 8080), *[(2, 8080)] * new, (3, 8080)]
    mesh.east.apply([gone("Pod", "shop", "migrate-0")])
    assert called(mesh) == [(1, 8080), *[(2, 8080)] * new, (3, 8080)]
    assert mode is Mesh or (mesh.east.generated[ENTRY].selector, entries(mesh)) == (SELECTOR, [])


@pytest.mark.parametrize("ready", [False, True])
def test_the_service_entry_has_the_number_of_a_named_port_before_it_selects_a_pod(ready):
    """Otherwise a real ztunnel gives peers' calls to port 80 of such a Pod, which refuses them."""
    mesh = mesh_with(Addon, *pods("a", 1, ready=ready))
    assert [(port.name, port.target) for port in mesh.east.generated[ENTRY].ports] == [("http", 8080)]


def test_the_service_entry_keeps_its_pods_until_their_entries_exist():
    mesh = mesh_with(Addon, *pods("a", 2))
    mesh.east.writes = False
    mesh.east.apply(pods("migrate", 1, {}))
    assert (mesh.east.generated[ENTRY].selector, len(entries(mesh))) == (SELECTOR, 2)


@pytest.mark.provokes("PodsLackPort")
def test_if_the_entries_are_refused_the_name_selects_the_pods_again_and_says_so():
    mesh = mesh_with(Addon, *pods("a", 2), *pods("migrate", 1, {}))
    mesh.east.apply([RefusedWeightsChange("shop/reviews", "exceeded quota")])
    assert (mesh.east.generated[ENTRY].selector, mesh.east.codes(SERVICE)) == (SELECTOR, ["PodsLackPort"])


def test_a_name_that_mixes_by_weights_keeps_its_shares():
    def shares(*more):
        steering = notes(weights="east=50,west=50")
        east = [service("reviews", SHARED, ports=(WEB,), annotations=steering), *pods("a", 2), *more]
        west = lambda name: [service("reviews", SHARED, ports=(WEB,)), *members(name, "web", 2, HTTP)]  # noqa: E731
        return sorted(
            (to.workload.addresses, to.share)
            for to in targets(mesh_in(Addon, east, west, flat=True), HOST, 80)
        )

    assert shares(*pods("migrate", 1, {})) == shares() != []


@both_modes
@pytest.mark.parametrize(("old", "new"), [(80, 8080), (8080, 80)])
def test_two_ports_with_one_named_target_lead_to_each_pods_own_number(mode, old, new):
    mesh = mesh_with(mode, *pods("a", 2, {"http": old}), ports=(WEB, BALANCER))
    mesh.east.apply(pods("bb", 1, {"http": new}, ready=False))
    assert called(mesh, 443) == called(mesh, 80) == [(1, old), (1, old)]
    mesh.east.apply(pods("bb", 1, {"http": new}))
    assert called(mesh, 443) == called(mesh, 80) == [(1, old), (1, old), (2, new)]
    assert mesh.east.codes(SERVICE) == []


def test_while_listed_pods_differ_in_a_number_peers_call_those_with_the_service_entrys():
    def for_peers():
        places = (place for each in mesh.east.gateway_endpoints.values() for place in each.places)
        numbers = {port.target for port in mesh.east.generated[ENTRY].ports}
        return numbers, [to.address[2] for place in places for to in place.endpoints]

    mesh = mesh_with(Addon, *pods("a", 2, {"http": 80}), *pods("bb", 1), ports=(WEB, BALANCER))
    assert for_peers() == ({80}, [1, 1])
    mesh.east.apply(pods("bb", 3))
    assert for_peers() == ({8080}, [2, 2, 2])


def test_the_first_pod_of_a_release_with_a_new_first_port_does_not_get_all_calls():
    def of_deployment(role, count, ports):
        for number in range(count):
            tree = kube_objects.pod(
                f"{role}-{number}", "reviews", f"10.101.{len(role)}.{number + 1}", ports=ports
            )
            owner = {"kind": "ReplicaSet", "name": f"reviews-{role}", "controller": True}
            tree["metadata"] |= {"generateName": f"{role}-", "ownerReferences": [owner]}
            tree["metadata"]["labels"]["pod-template-hash"] = role
            yield put("Pod", tree)

    release = *of_deployment("a", 3, HTTP), *of_deployment("bb", 1, HTTP | {"admin": 6060})
    mesh = mesh_with(Addon, *release, ports=(ADMIN, WEB))
    assert (len(called(mesh)), entries(mesh)) == (4, [])
    mesh.east.apply(pods("migrate", 1, {}))
    assert len(called(mesh)) == len(entries(mesh)) == 4
