"""A Service can ask for a bridge between sidecars and ambient. Otherwise, and in doubt, there is none."""

from functools import partial

import msgspec
import pytest

from peerd import limits
from peerd.model.changes import TrustChange
from peerd.model.config import ServeConfig
from peerd.model.federation import Trust
from peerd.model.keys import BRIDGE, EXPORT_TO, IMPORTERS
from peerd.model.mode import RunMode
from tests.support.builders import kube_objects
from tests.support.builders.policies import allow, deny, make, rule
from tests.support.oracles.through_istiod import manifests
from tests.support.reported import Reported
from tests.support.rigs.clusters import gone, pod, put, remote_gateway, service
from tests.unit.derive.builders import GLOBAL, HBONE, gateway, waypoint
from tests.unit.derive.sidecars import (
    AMBIENT,
    PASSTHROUGH,
    SIDECAR,
    USES_WAYPOINT,
    east,
    endpoints,
    own_gateway,
    west,
)

HOST = "old.shop.mesh.internal"
KEY, SNI = f"shop/{HOST}", f"outbound_.80_._.{HOST}"
OF_GATEWAY = "spiffe://cluster.local/ns/istio-system/sa/eastwest"
WAYPOINT = (waypoint(), service("wp", ports=({"port": 15008},)), pod("wp-1", "wp", "10.9.0.3"))


def leads_to(cluster, name):
    """Return the last bytes of the addresses behind an Envoy cluster, or the way over the bridge."""
    found = cluster.gateway_endpoints[cluster.gateway_clusters[name].endpoints]
    return found.bridge or [
        (each.address[-1], each.port) for place in found.places for each in place.endpoints
    ]


def test_ztunnels_reach_sidecars_over_the_bridge_and_envoys_keep_their_own_way():
    exporter = west(SIDECAR)
    way = leads_to(exporter, f"{HOST}:80")
    assert [str(each) for each in exporter.gateway_bridges[way].callers] == ["web/front"]
    assert leads_to(exporter, way) == leads_to(exporter, f"sidecars/{SNI}") == [(1, 8080)]
    assert exporter.gateway_clusters[way].callees == ("spiffe://cluster.local/ns/shop/sa/",)

    importer = east(exporter)
    assert [each.network for each in importer.workloads_of(KEY)] == ["west-net"]
    assert OF_GATEWAY in importer.addresses[KEY].subject_alt_names
    assert [(mode, spec["address"]) for mode, spec in endpoints(importer)] == [("istio", "203.0.113.7")]


def test_istiod_gets_the_bridge_to_sidecars_for_waypoints():
    ours = (*WAYPOINT, service("old", GLOBAL | USES_WAYPOINT))
    importer = east(west(SIDECAR), *ours)
    assert [(mode, spec["network"]) for mode, spec in endpoints(importer)] == [("disabled", "peerd.west")]


@pytest.mark.provokes("BridgePortUndeclared")
def test_a_bridge_to_sidecars_asks_for_the_protocol_of_each_port():
    ports = [{"port": 80, "targetPort": 8080, "appProtocol": "http"}]
    declared = service("old", GLOBAL, ports=ports, annotations={BRIDGE.name: "web/front"})
    clusters = west(SIDECAR), west(SIDECAR, declared), west(AMBIENT)
    assert ["BridgePortUndeclared" in each.codes("Service/shop/old") for each in clusters] == [
        True,
        False,
        False,
    ]


def test_sidecars_reach_ambient_pods_over_the_bridge_on_both_ports():
    exporter = west(AMBIENT)
    way = leads_to(exporter, f"sidecars/{SNI}")
    assert leads_to(exporter, f"bridged/{SNI}") == way
    assert leads_to(exporter, way) == leads_to(exporter, f"{HOST}:80") == [(2, 15008)]

    importer = east(exporter)
    assert [(mode, spec["network"]) for mode, spec in endpoints(importer)] == [("istio", "peerd.west")]
    entry = manifests(importer.generated)["ServiceEntry/istio-system/autogen.shop.old"]
    assert OF_GATEWAY in entry["spec"]["subjectAltNames"]


def test_the_bridge_is_used_only_while_the_caller_has_no_pod_of_its_kind():
    exporter = west(SIDECAR, AMBIENT)
    assert leads_to(exporter, f"{HOST}:80") == [(2, 15008)]
    assert leads_to(exporter, f"sidecars/{SNI}") == [(1, 8080)]
    assert endpoints(east(exporter)) == endpoints(east(west(SIDECAR, AMBIENT, callers=None)))
    exporter.apply([pod("old-2", "old", "10.9.0.2", ready=False)])
    assert leads_to(exporter, f"{HOST}:80") in exporter.gateway_bridges


def test_no_way_over_the_bridge_bypasses_a_waypoint():
    exporter = west(SIDECAR, AMBIENT, *WAYPOINT, labels=GLOBAL | USES_WAYPOINT)
    reached = [leads_to(exporter, name) for name in exporter.gateway_bridges]
    assert sorted(reached) == [[], [(3, 15008)]]
    assert leads_to(exporter, f"sidecars/{SNI}") in exporter.gateway_bridges

    ours = (*WAYPOINT, service("old", GLOBAL | USES_WAYPOINT))
    assert [mode for mode, _ in endpoints(east(exporter, *ours))] == ["istio"]
    assert [mode for mode, _ in endpoints(east(west(AMBIENT), *ours))] == ["disabled"]


@pytest.mark.parametrize("pods", [(SIDECAR,), (AMBIENT,), (SIDECAR, AMBIENT)])
def test_a_peer_that_does_not_know_bridges_is_offered_the_same_as_without(pods):
    with_bridge, without = (west(*pods, callers=each).exports["shop/old"] for each in ("*", None))
    assert with_bridge.bridge == (OF_GATEWAY,)
    assert msgspec.structs.replace(with_bridge, bridge=()) == without


def test_a_cluster_of_another_trust_domain_does_not_use_the_bridge():
    importer = east(west(SIDECAR, trust_domain="west.example.com"))
    assert importer.workloads_of(KEY) == []
    assert not [each for each in importer.addresses[KEY].subject_alt_names if "eastwest" in each]


def on_our_network(*objects, ours=RunMode.ADDON, **options):
    link = remote_gateway("peer-west", "east-net", "203.0.113.7")
    return east(west(*objects, network="east-net", **options), link, service("old", GLOBAL), mode=ours)


@pytest.mark.parametrize("callers", ["*", None])
def test_within_one_network_a_sidecar_with_hbone_is_called_directly(callers):
    importer = on_our_network(SIDECAR, callers=callers, ours=RunMode.STANDALONE)
    assert [each.addresses for each in importer.workloads_of(KEY)] == [(bytes((10, 9, 0, 1)),)]
    assert importer.federation[KEY].idle == ()


def test_the_status_says_that_a_sidecar_with_hbone_gets_the_calls():
    assert on_our_network(SIDECAR, callers=None, ours=RunMode.STANDALONE).federation[KEY].called == ("west",)


def test_within_one_network_the_bridge_takes_the_calls_that_have_no_other_way():
    tree = kube_objects.pod("old-1", "old", "10.9.0.1", ambient=False)
    tree["metadata"]["labels"]["security.istio.io/tlsMode"] = "istio"
    (remote,) = on_our_network(put("Pod", tree)).workloads_of(KEY)
    assert (remote.addresses, remote.network) == ((), "east-net/west")

    importer = on_our_network(AMBIENT, *WAYPOINT, labels=GLOBAL | USES_WAYPOINT)
    assert [(mode, spec["network"]) for mode, spec in endpoints(importer) if mode == "istio"] == [
        ("istio", "peerd.west")
    ]
    assert [mode for mode, _ in endpoints(on_our_network(AMBIENT))] == ["disabled"]


def test_the_name_of_a_cluster_has_no_bridge():
    exporter = west(SIDECAR, notes={"peering.peerd.io/cluster-names": "true"})
    assert east(exporter).workloads_of(f"shop/west.{HOST}") == []
    assert {each.host for each in exporter.gateway_bridges.values()} == {HOST}


ONLY_EAST = kube_objects.kube_object(
    "Namespace",
    "istio-system",
    labels={"topology.istio.io/network": "west-net"},
    annotations={IMPORTERS.name: "east"},
)


@pytest.mark.provokes(
    "BridgeNotGlobal",
    "BridgeWithExportTo",
    "BridgeWithImporters",
    "BridgeWithoutPort",
    "BridgeOnIstiodGateway",
)
@pytest.mark.parametrize(
    ("objects", "options", "why"),
    [
        ((), {"callers": ""}, Reported("InvalidKeyValue", "is empty")),
        ((), {"callers": "true"}, Reported("InvalidKeyValue", "'true'")),
        ((), {"callers": "web/front,*"}, Reported("InvalidKeyValue", "'*'")),
        ((), {"callers": "*/front"}, Reported("InvalidKeyValue", "'*/front'")),
        ((), {"callers": "web/fr*"}, Reported("InvalidKeyValue", "'web/fr*'")),
        ((), {"callers": "cluster.local/ns/web/sa/front"}, Reported("InvalidKeyValue", "/sa/front'")),
        (
            (),
            {"callers": ",".join(f"n{n}/*" for n in range(limits.BRIDGE_CALLERS.value + 1))},
            Reported("InvalidKeyValue", "more than"),
        ),
        ((), {"labels": {}}, Reported("BridgeNotGlobal")),
        ((), {"notes": {EXPORT_TO.name: "east"}}, Reported("BridgeWithExportTo")),
        ((put("Namespace", ONLY_EAST),), {}, Reported("BridgeWithImporters")),
        ((own_gateway(HBONE),), {}, Reported("BridgeWithoutPort")),
        (
            (gateway("istio-east-west", "203.0.113.8", name="istios", listeners=(HBONE, PASSTHROUGH)),),
            {"mode": RunMode.STANDALONE},  # in mode addon, peers do not call such a gateway
            Reported("BridgeOnIstiodGateway"),
        ),
    ],
)
def test_a_bridge_in_doubt_stays_closed_and_the_service_says_why(objects, options, why):
    exporter = west(AMBIENT, *objects, **options)
    assert not exporter.gateway_bridges
    assert not any(each.bridge for each in exporter.exports.values())
    assert not [name for name in exporter.gateway_clusters if "sidecars/" in name or "bridged/" in name]
    assert why in exporter.problems("Service/shop/old")


PRINCIPAL, FRONT = OF_GATEWAY.removeprefix("spiffe://"), "cluster.local/ns/web/sa/front"
ONLY_GET = rule(principals=[PRINCIPAL]) | {"to": [{"operation": {"methods": ["GET"]}}]}


def refusals(cluster):
    return [
        each
        for each in cluster.federation[KEY].obstacles
        if each.code in {"BridgeNotAllowed", "BridgeDenied"}
    ]


@pytest.mark.provokes("BridgeNotAllowed", "BridgeDenied")
@pytest.mark.parametrize("callee", [SIDECAR, AMBIENT])
@pytest.mark.parametrize(
    ("spec", "code"),
    [
        (allow(rule(principals=[FRONT])), "BridgeNotAllowed"),
        (allow(rule(namespaces=["web", "shop"])), "BridgeNotAllowed"),
        (allow(rule(["80"], principals=[PRINCIPAL])), "BridgeNotAllowed"),
        (deny(rule(notNamespaces=["web"])), "BridgeDenied"),
    ],
)
def test_a_service_says_if_its_policies_refuse_the_gateway(callee, spec, code):
    exporter = west(callee, make("AuthorizationPolicy", "p", spec))
    assert refusals(exporter) == [Reported(code, "shop/p ", PRINCIPAL)]
    exporter.apply([gone("AuthorizationPolicy", "shop", "p")])
    assert refusals(exporter) == []
    assert refusals(west(callee, make("AuthorizationPolicy", "p", spec), callers=None)) == []


@pytest.mark.parametrize("callee", [SIDECAR, AMBIENT])
@pytest.mark.parametrize(
    "spec",
    [
        allow(rule(principals=[FRONT, PRINCIPAL])),
        allow(rule(["8080"], namespaces=["istio-system"])),
        allow(rule(ipBlocks=["10.0.0.0/8"])),
        allow(rule(principals=[FRONT]), selector={"matchLabels": {"app": "other"}}),
        deny(rule(principals=[FRONT])),
    ],
)
def test_a_policy_that_may_admit_the_gateway_is_left_alone(callee, spec):
    assert refusals(west(callee, make("AuthorizationPolicy", "p", spec))) == []


def test_rules_on_http_admit_the_gateway_at_a_sidecar_or_waypoint_but_not_at_a_ztunnel():
    policy = make("AuthorizationPolicy", "p", allow(ONLY_GET))
    assert refusals(west(SIDECAR, policy)) == []
    assert refusals(west(AMBIENT, *WAYPOINT, policy, labels=GLOBAL | USES_WAYPOINT)) == []
    assert len(refusals(west(AMBIENT, policy))) == 1


REVOKED = TrustChange(Trust(), has_revocations=True)
DEFAULT_ENVOY = ServeConfig(source="kube", state_dir="state").envoy_image


def blames_envoy(cluster):
    return any(each.code == "BridgeEnvoy" for each in cluster.federation[KEY].obstacles)


@pytest.mark.provokes("BridgeEnvoy")
@pytest.mark.parametrize(
    ("image", "is_old"),
    [
        (DEFAULT_ENVOY, False),
        ("mirror:5000/envoy:v1.36.4@sha256:0a", True),
        ("envoyproxy/envoy:contrib-distroless-v1.32.1", True),
        ("mirror/envoy:1.35.0", True),
        ("envoyproxy/envoy:distroless-v1.37-latest", False),
        ("envoyproxy/envoy:v1.100.0", False),
        ("mirror/envoy@sha256:0a", False),
        ("", False),
    ],
)
def test_a_service_says_if_an_old_envoy_refuses_all_sidecars_while_a_certificate_is_revoked(image, is_old):
    exporter = west(AMBIENT, envoy_image=image)
    assert not blames_envoy(exporter)
    exporter.apply([REVOKED])
    assert blames_envoy(exporter) is is_old
    exporter.apply([TrustChange(Trust())])
    assert not blames_envoy(exporter)


def test_an_old_envoy_matters_only_where_sidecars_need_the_bridge():
    cluster = partial(west, REVOKED, envoy_image="envoyproxy/envoy:v1.36.4")
    assert blames_envoy(cluster(SIDECAR, *WAYPOINT, labels=GLOBAL | USES_WAYPOINT))
    assert not blames_envoy(cluster(SIDECAR))
    assert not blames_envoy(cluster(AMBIENT, callers=None))


def test_without_the_annotation_nothing_of_the_bridge_remains():
    exporter, plain = west(SIDECAR), west(SIDECAR, callers=None)
    exporter.apply([service("old", GLOBAL)])
    assert not exporter.gateway_bridges
    assert exporter.gateway_clusters == plain.gateway_clusters
    assert exporter.gateway_endpoints == plain.gateway_endpoints
    assert east(exporter).workloads_of(KEY) == []


SANDBOX = rule(namespaces=["sandbox"])


@pytest.mark.parametrize(
    ("callers", "spec", "closes"),
    [
        pytest.param("*", deny(SANDBOX), True, marks=pytest.mark.provokes("BridgePastPolicy")),
        ("web/*,sandbox/client", deny(SANDBOX), True),
        ("web/*", deny(SANDBOX), False),
        ("web/*", deny(rule(principals=["cluster.local/ns/web/sa/debug"])), True),
        ("web/front", deny(rule(principals=["cluster.local/ns/web/sa/debug"])), False),
        ("web/*", deny(rule(principals=["*/sa/debug"])), True),
        ("web/*", deny(rule(principals=["*/ns/lab/sa/debug"])), False),
        ("web/*", deny(rule(serviceAccounts=["web/debug"])), True),
        ("*", deny(rule(notNamespaces=["istio-system", "web"])), True),
        ("web/*", deny(rule(notNamespaces=["istio-system", "web"])), False),
        ("*", deny({"when": [{"key": "source.namespace", "values": ["sand*"]}]}), True),
        ("*", deny(SANDBOX | {"to": [{"operation": {"paths": ["/admin"]}}]}), True),
        ("*", deny(rule(["9090"]), rule(notPrincipals=["*"]), rule(principals=["other.example/*"])), False),
        ("*", deny(SANDBOX) | {"selector": {"matchLabels": {"app": "old"}}}, True),
        ("*", deny(SANDBOX) | {"selector": {"matchLabels": {"app": "ingress"}}}, False),
        ("*", allow(rule(notNamespaces=["sandbox"])), True),
        ("*", allow(rule(namespaces=["istio-system"])), False),
    ],
)
@pytest.mark.parametrize("place", ["istio-system", "shop"])
def test_a_bridge_is_closed_while_it_would_let_a_caller_past_a_policy(callers, spec, closes, place):
    cluster = west(AMBIENT, make("AuthorizationPolicy", "other", deny(SANDBOX), "lab"), callers=callers)
    cluster.apply([make("AuthorizationPolicy", "p", spec, place)])
    assert (not cluster.gateway_bridges) == closes
    assert any(each.code == "BridgePastPolicy" for each in cluster.diagnostics.values()) == closes
    for key in ("peering.peerd.io/allow-bridges", "istio.io/dry-run"):
        cluster.apply([make("AuthorizationPolicy", "p", spec, place, annotations={key: "true"})])
        assert cluster.gateway_bridges


@pytest.mark.parametrize(
    ("place", "kind", "name", "closes"),
    [
        ("istio-system", "GatewayClass", "istio-waypoint", True),
        ("shop", "Gateway", "wp", True),
        ("shop", "Gateway", "ingress", False),
    ],
)
def test_a_bridge_does_not_let_callers_past_the_policies_of_a_waypoint(place, kind, name, closes):
    target = {"group": "gateway.networking.k8s.io", "kind": kind, "name": name}
    policy = make("AuthorizationPolicy", "p", deny(SANDBOX) | {"targetRefs": [target]}, place)
    cluster = west(AMBIENT, *WAYPOINT, policy, callers="*", labels=GLOBAL | USES_WAYPOINT)
    assert (not cluster.gateway_bridges) == closes
