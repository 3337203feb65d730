"""A mirror is limited in Pods and bytes, and only the peer that reaches a limit loses anything."""

import pytest

from peerd.addon.mirror_server.manifests import manifest
from peerd.addon.mirror_server.store import stored
from peerd.addon.mirrors import sizes
from peerd.limits import MIRROR_BYTES, MIRROR_PODS
from peerd.model.changes import PortOverrideChange
from peerd.model.mirror import IDENTITIES, PortOverride
from tests.support.builders.attached import route_to
from tests.support.rigs.addon import BY_RULE, GUARDED, HTTP, Addon, ours
from tests.support.rigs.clusters import node, pod, put, service
from tests.support.rigs.hop import choices, hop_of_addon
from tests.support.rigs.routing import behind_waypoint, change

PODS = 100
BYTES = MIRROR_BYTES.value // MIRROR_PODS.value * PODS
WEST, NORTH = "Gateway/istio-system/west", "Gateway/istio-system/north"
everywhere = pytest.mark.parametrize("flat", [False, True])


@pytest.fixture(autouse=True)
def _small_limits(monkeypatch):
    monkeypatch.setattr(sizes, "MIRROR_PODS", MIRROR_PODS._replace(value=PODS))
    monkeypatch.setattr(sizes, "MIRROR_BYTES", MIRROR_BYTES._replace(value=BYTES))


def mesh_of(*east, ports=(HTTP,), **options):
    """Each peer has one Pod for the Services s0 to s3, and one for the Service small."""
    apps = {"s0": "web", "s1": "web", "s2": "web", "s3": "web", "small": "small"}
    services = [service(name, BY_RULE, ports=ports, selector={"app": app}) for name, app in apps.items()]

    def objects(name):
        return [*services, *(pod(app, app, f"10.{len(name)}.0.{len(app)}") for app in ("web", "small"))]

    return Addon(*services, *east, objects=objects, global_names=False, **options)


def with_own_accounts(count, subnet=4):
    return [pod(f"web-{n}", "web", f"10.{subnet}.1.{n + 1}", account=f"a{n}") for n in range(count)]


def pods_in(mesh, cluster):
    return {key: record for key, record in mesh.east.mirrored.items() if key[:2] == (cluster, "pods")}


@everywhere
@pytest.mark.provokes("MirrorIsFull")
def test_only_the_largest_services_of_a_full_mirror_lose_pods(flat):
    mesh = mesh_of(flat=flat)
    change(mesh, "west", *with_own_accounts(40))
    assert len(pods_in(mesh, "west")) <= PODS
    assert mesh.percent("small.shop.svc.cluster.local") == {"west": 50, "north": 50}
    assert set(mesh.percent("s0.shop.svc.cluster.local")) == ({"west", "north"} if flat else {"north"})
    assert sorted(mesh.east.codes(WEST)) == [*["IdlePodsNotMirrored"] * flat, "MirrorIsFull"]
    assert not mesh.east.codes(NORTH)


@pytest.mark.provokes("IdlePodsNotMirrored")
def test_pods_that_get_no_calls_cannot_fill_a_mirror():
    mesh = mesh_of(flat=True)
    before = pods_in(mesh, "west")
    change(mesh, "west", *(pod(f"web-{n}", "web", f"10.4.1.{n + 1}", ready=False) for n in range(40)))
    assert pods_in(mesh, "west") == before
    assert (mesh.east.codes(WEST), mesh.east.codes(NORTH)) == (["IdlePodsNotMirrored"], [])


@pytest.mark.provokes("RetriesLackAccounts")
def test_behind_the_hop_the_accounts_of_one_peer_do_not_fill_the_mirror_of_another():
    mesh = mesh_of(*hop_of_addon())
    before = pods_in(mesh, "north")
    change(mesh, "west", *with_own_accounts(40))
    assert len(before) == 5
    assert pods_in(mesh, "north") == before
    assert mesh.east.codes(NORTH) == ["RetriesLackAccounts"]
    assert choices(mesh.east, "s0.shop.svc.cluster.local") == {"north north": 1}  # west has no room


def test_a_peer_keeps_its_accounts_when_another_peer_drives_up_its_weight():
    mesh = mesh_of()
    change(mesh, "north", *with_own_accounts(18, subnet=5))
    idle = [pod(f"web-{n}", "web", f"10.4.1.{n + 1}", account=f"b{n}", ready=False) for n in range(15)]
    change(mesh, "west", *idle)
    assert mesh.east.codes(NORTH) == ["IdentityMirrorIsFull", "MirrorTooLarge"]
    assert "north" in mesh.percent("s0.shop.svc.cluster.local")
    assert {record.account for record in pods_in(mesh, "north").values()} >= {f"a{n}" for n in range(18)}


@pytest.mark.provokes("IdentityMirrorIsFull")
def test_the_identity_mirror_has_a_limit_and_leaves_out_the_peer_with_most_accounts():
    mesh = mesh_of()
    change(mesh, "north", *with_own_accounts(12, subnet=5))
    change(mesh, "west", *(pod(f"web-{n}", "web", f"10.4.1.{n + 1}", account=f"b{n}") for n in range(20)))
    accounts = {record.account for record in pods_in(mesh, IDENTITIES).values()}
    assert len(pods_in(mesh, IDENTITIES)) <= PODS
    assert accounts == {"web", "small", *(f"a{n}" for n in range(12))}
    assert "IdentityMirrorIsFull" in mesh.east.codes(WEST)
    assert "IdentityMirrorIsFull" not in mesh.east.codes(NORTH)
    assert set(mesh.percent("s0.shop.svc.cluster.local")) == {"west", "north"}


def test_the_pod_that_spreads_requests_counts_too():
    """West's accounts alone need 97 Pods."""
    routes = [put("HTTPRoute", route_to(f"s{n}.shop.svc.cluster.local")) for n in range(4)]
    mesh = mesh_of(*routes, PortOverrideChange(PortOverride()))
    change(mesh, "west", *with_own_accounts(23))
    assert len(pods_in(mesh, "west")) <= PODS
    assert "MirrorIsFull" in mesh.east.codes(WEST)


@everywhere
@pytest.mark.parametrize("ports", [1, 30])
def test_long_names_and_many_ports_count_as_bytes(flat, ports):
    mesh = mesh_of(flat=flat, ports=[{"name": f"http-{n:010}", "port": 80 + n} for n in range(ports)])
    nodes = [node(f"n{n}", "r" * 63, f"{n:063}") for n in range(23)]
    account = ".".join(["a" * 62] * 4)
    pods = [pod(f"{n:063}", "web", f"10.4.1.{n + 1}", account=account, node=f"n{n}") for n in range(23)]
    change(mesh, "west", *nodes, *pods)
    objects = [manifest(key, record) for key, record in mesh.east.mirrored.items() if key[0] == "west"]
    assert sum(len(stored(tree).text) for tree in objects) <= BYTES
    assert "west" in mesh.percent("s0.shop.svc.cluster.local")


def test_a_service_without_room_gets_no_entries_for_its_waypoint_either():
    mesh = Addon(ours(), objects=behind_waypoint, flat=True, global_names=False)

    def entries():
        return [key for key in mesh.east.generated if "autogenvia.west." in key]

    assert entries()
    others = [service(f"s{n}", GUARDED, ports=[HTTP], selector={"app": "reviews"}) for n in range(3)]
    mesh.east.apply(service(f"s{n}", BY_RULE, ports=[HTTP]) for n in range(3))
    many = (pod(f"p{n}", "reviews", f"10.4.1.{n + 1}", account=f"a{n}") for n in range(40))
    change(mesh, "west", *others, *many)
    assert ("MirrorIsFull" in mesh.east.codes(WEST), entries()) == (True, [])
