"""On our network, ztunnels get the Pods of a peer's headless Services under their real names."""

import pytest

from peerd.model.address import Workload, ip_text
from tests.support.builders import kube_objects
from tests.support.rigs.addon import BY_RULE, HTTP, Addon, for_envoys, for_ztunnels, peer_mirrors
from tests.support.rigs.clusters import gone, pod, put, service
from tests.support.rigs.routing import change

BROKERS = "brokers.shop.svc.cluster.local"


def shared(name, port=80, **spec):
    ports = [HTTP | {"port": port}]
    return service(name, BY_RULE, ports=ports, selector={"app": "broker"}, **{"clusterIP": "None"} | spec)


def mesh_of(*services, name="broker-0", east=()):
    west = [*services, pod(name, "broker", "10.2.0.1")]
    return Addon(*services, *east, objects=lambda cluster: west if cluster == "west" else [], flat=True)


def members(mesh, host=BROKERS):
    """Return the name and address of each endpoint that ztunnels have for a Service."""
    return sorted(
        (each.name, ip_text(each.addresses[0]))
        for each in for_ztunnels(mesh.east).values()
        if isinstance(each, Workload) and any(to.service == f"shop/{host}" for to in each.services)
    )


def test_each_headless_service_has_the_pod_once_and_under_its_name():
    mesh = mesh_of(shared("brokers"), shared("seeds", 81), shared("bootstrap", clusterIP="10.1.0.1"))
    assert members(mesh) == members(mesh, "seeds.shop.svc.cluster.local") == [("broker-0", "10.2.0.1")]
    assert [address for _, address in members(mesh, "bootstrap.shop.svc.cluster.local")] == ["10.2.0.1"]
    assert for_envoys(mesh.east, BROKERS) == {"10.2.0.1:8080": 1}

    mesh.east.apply([gone("Service", "shop", "brokers")])
    assert members(mesh, "seeds.shop.svc.cluster.local") == [("broker-0", "10.2.0.1")]


def test_the_name_follows_a_new_pod_and_envoys_get_another_object():
    def of_envoys():
        west = next(mirror for mirror in peer_mirrors(mesh.east) if mirror.name == "west")
        (found,) = (pod for _, part, _, pod in west.endpoints() if part["ports"][0]["name"] == "http")
        assert (found["spec"]["hostname"], found["spec"]["subdomain"]) == ("broker-0", "brokers")
        return found["metadata"]["name"]

    mesh = mesh_of(shared("brokers"))
    before = of_envoys()
    change(mesh, "west", pod("broker-0", "broker", "10.2.0.7", account="other"))
    assert members(mesh) == [("broker-0", "10.2.0.7")]
    assert of_envoys() != before


@pytest.mark.parametrize("publishes", [False, True])
def test_a_pod_that_is_not_ready_has_its_name_only_if_the_service_publishes_it(publishes):
    mesh = mesh_of(shared("brokers", publishNotReadyAddresses=publishes))
    change(mesh, "west", pod("broker-0", "broker", "10.2.0.1", ready=False))
    assert members(mesh) == [("broker-0", "10.2.0.1")] * publishes


@pytest.mark.parametrize("spec", [{}, {"hostname": "broker-0", "subdomain": "brokers"}])
def test_a_local_pod_keeps_its_name_for_itself(spec):
    tree = kube_objects.pod("broker-0", "broker", "10.1.7.1")
    tree["spec"] |= spec
    found = members(mesh_of(shared("brokers"), east=[put("Pod", tree)]))
    assert [address for name, address in found if name == "broker-0"] == ["10.1.7.1"]
    assert len(found) == 2


@pytest.mark.parametrize("name", ["bootstrap-0123456789abcdef", "bootstrap-0123456789abcdef-1", "a.broker-0"])
def test_a_peer_cannot_choose_the_name_of_another_mirrored_pod(name):
    ((found, address),) = members(mesh_of(shared("brokers"), name=name))
    assert (found.partition("-")[0], address) == ("brokers", "10.2.0.1")


def test_a_pod_and_a_machine_with_one_name_do_not_get_each_others_ports():
    seeds = service("seeds", BY_RULE, ports=[HTTP | {"targetPort": 7000}], clusterIP="None")
    mesh = mesh_of(shared("brokers"), seeds)
    spec = {"address": "10.2.0.9", "network": "flat", "labels": {"app": "seeds"}}
    in_mesh = {"ambient.istio.io/redirection": "enabled"}
    machine = kube_objects.kube_object("WorkloadEntry", "broker-0", "shop", annotations=in_mesh, spec=spec)
    change(mesh, "west", put("WorkloadEntry", machine))
    assert [address for _, address in members(mesh, "seeds.shop.svc.cluster.local")] == ["10.2.0.9"]
    named = mesh.east.mirrored["west", "pods", "shop", "broker-0"]
    assert [number for _, number in named.ports] == [8080 if named.addresses == ("10.2.0.1",) else 7000]
