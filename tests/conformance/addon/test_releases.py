"""A real istiod confirms our rule for ingress gateways, and accepts what mirrors do for newer releases."""

import pytest

from peerd.addon.mirror_server import api
from peerd.model.ingress import calls_other_networks
from tests.support.builders.attached import labelled
from tests.support.builders.kube_objects import HTTP, namespace, pod, service
from tests.support.rigs.addon import BY_RULE, IN_MESH, ORDINARY, istiods_of, mesh_of, ours
from tests.support.rigs.bare_istiod import Istiod, ServedMirrors, create, needs_istiod, system
from tests.support.rigs.routing import ADDRESSES, change, notes
from tests.support.rigs.tenants import gateway_with_hop
from tests.support.waiting import eventually_equal

pytestmark = [needs_istiod, pytest.mark.timeout(600)]


@pytest.fixture
def istiod(api_server, tmp_path, monkeypatch):
    """West has a bridge. The mirrors are made for Istio 1.32, and do not know Nodes, which istiod watches."""
    monkeypatch.delitem(api._KINDS, "nodes")
    mesh = mesh_of(ours(), istiods_of((1, 32, 0)))
    change(mesh, "west", *gateway_with_hop(), ours(annotations=notes(bridge="*")))
    with ServedMirrors(mesh.east.mirrored) as mirrors:
        shop = namespace("shop", IN_MESH), service("reviews", BY_RULE, ports=(HTTP,))
        create(api_server, *system("east-net"), *shop, mirrors.secret())
        with Istiod(api_server, tmp_path) as running:
            eventually_equal(lambda: len(running.ingress(ORDINARY).weights), len(ADDRESSES))
            yield running


def test_istiod_syncs_without_one_kind_and_gives_sidecars_their_port(istiod):
    eventually_equal(lambda: {cluster["syncStatus"] for cluster in istiod.debug("clusterz")}, {"synced"})
    ways = {(endpoint.address, endpoint.way) for endpoint in istiod.sidecar(ORDINARY).endpoints}
    assert (f"{ADDRESSES['west']}:15443", "mtls") in ways


def test_the_labels_of_its_pod_decide_whether_a_gateway_gets_the_tunnel(istiod, api_server):
    def has_tunnel():
        try:
            return any(endpoint.way == "double-hbone" for endpoint in istiod.ingress(ORDINARY).endpoints)
        except KeyError:  # an endpoint names a tunnel that the gateway lacks
            return False

    for labels in (
        {"istio": "ingress"},
        {"istio": "ingress", "gateway.istio.io/managed": "istio.io-gateway-controller"},
        {"istio": "ingress", "gateway.networking.k8s.io/gateway-name": "public"},
        {"istio": "ingressgateway"},
    ):
        create(api_server, labelled(pod("ingress", "ingress", "10.244.250.250", ambient=False), labels))
        eventually_equal(has_tunnel, calls_other_networks(labels))
