"""Gateways that lead to peers and to other networks: addresses, identities, and links."""

import pytest

from peerd.model.address import GatewayAddress, NamespacedHostname, NetworkAddress
from peerd.model.changes import PeerChange
from peerd.model.federation import DataPlaneAddress, Freshness, PeerInfo, PeerView, RemotePeer
from peerd.model.keys import EXPIRE_AFTER
from peerd.model.kube.meta import ObjectKey
from peerd.model.mesh import Settings
from tests.support.rigs.derived import derive, diagnostics, workload

WORLD = """
    apiVersion: v1
    kind: Namespace
    metadata: {name: istio-system, labels: {topology.istio.io/network: net1}}
    ---
    apiVersion: networking.istio.io/v1
    kind: WorkloadEntry
    metadata: {namespace: shop, name: far}
    spec: {network: net2, address: 10.9.0.1}
    ---
    apiVersion: gateway.networking.k8s.io/v1
    kind: Gateway
    metadata:
      namespace: istio-eastwest
      name: west
      creationTimestamp: '2026-01-01T00:00:00Z'
      labels: {%(labels)s}
      annotations: {%(notes)s}
    spec:
      gatewayClassName: istio-remote
      addresses: [%(spec)s]
      listeners: [%(listeners)s]
    status: {addresses: [%(status)s]}
"""
DEFAULTS = {
    "labels": "topology.istio.io/network: net2, topology.istio.io/cluster: west",
    "notes": "",
    "spec": "{type: IPAddress, value: 192.0.2.1}",
    "listeners": "{name: hbone, port: 15008, protocol: HBONE}, {name: xds-tls, port: 15012, protocol: TLS}",
    "status": "{type: IPAddress, value: 192.0.2.1}",
}
WITHOUT_HBONE = "{name: xds-tls, port: 15012, protocol: TLS}"
BY_NODE_PORT = "peering.solo.io/preferred-data-plane-service-type: NodePort"
KEY = ObjectKey("istio-eastwest", "west")
INFO = PeerInfo(
    "west",
    "net2",
    "west.local",
    "lineage",
    addresses=(DataPlaneAddress("IPAddress", "192.0.2.77", 31008),),
    gateway_service_account="gw",
    gateway_namespace="gw-ns",
)
KNOWN = PeerView(KEY, INFO, Freshness.FRESH)
FROM_GATEWAY = "NetworkGateway/net2/192.0.2.1/15008"
FROM_PEER = "NetworkGateway/net2/192.0.2.77/31008"


def world(view=None, settings=None, **changes):
    more = () if view is None else (PeerChange(KEY, view),)
    return derive(WORLD % (DEFAULTS | changes), *more, settings=settings)


def gateways(seen):
    return sorted(name for name in seen.parts["addresses"] if name.startswith("NetworkGateway/"))


def test_each_address_in_the_status_is_a_workload_and_the_first_is_used():
    """Address types other than IPAddress and Hostname are ignored."""
    status = (
        "{type: Hostname, value: gw.example.org}, {type: IPAddress, value: 'fd00::1'}, "
        "{type: NamedAddress, value: x}"
    )
    seen = world(status=status)
    assert gateways(seen) == ["NetworkGateway/net2/fd00::1/15008", "NetworkGateway/net2/gw.example.org/15008"]
    expected = GatewayAddress(NamespacedHostname("istio-eastwest", "gw.example.org"), 15008)
    assert workload(seen, "far").network_gateway == expected


def test_a_gateways_identity_is_in_its_annotations_or_follows_from_its_name_and_class():
    """The account and the trust domain come from the Gateway (wire-contract §4.6, D29)."""
    plain = world().parts["addresses"][FROM_GATEWAY]
    assert (plain.namespace, plain.service_account) == ("istio-eastwest", "west-istio-remote")
    assert plain.trust_domain == ""
    notes = "gateway.istio.io/service-account: ew, gateway.istio.io/trust-domain: west.local"
    annotated = world(notes=notes).parts["addresses"][FROM_GATEWAY]
    assert (annotated.service_account, annotated.trust_domain) == ("ew", "west.local")


def test_without_an_hbone_listener_the_peer_says_where_its_gateway_is():
    """peerd uses the PeerInfo's addresses, port and account until the peer expires (D15)."""
    assert gateways(world(listeners=WITHOUT_HBONE)) == []
    seen = world(KNOWN, listeners=WITHOUT_HBONE)
    assert gateways(seen) == [FROM_PEER]
    gateway = seen.parts["addresses"][FROM_PEER]
    assert (gateway.namespace, gateway.service_account) == ("gw-ns", "gw")
    assert gateways(world(PeerView(KEY, INFO, Freshness.EXPIRED), listeners=WITHOUT_HBONE)) == []


@pytest.mark.parametrize(
    ("view", "changes", "expected"),
    [
        (KNOWN, {}, [FROM_GATEWAY]),
        (KNOWN, {"notes": BY_NODE_PORT}, [FROM_PEER]),
        (None, {"notes": BY_NODE_PORT}, [FROM_GATEWAY]),
        (None, {"labels": ""}, []),
        (KNOWN, {"labels": ""}, [FROM_GATEWAY]),
    ],
    ids=["the gateway's", "node ports", "node ports unknown", "network unknown", "network of the peer"],
)
def test_the_gateways_own_addresses_are_used_unless_node_ports_are_preferred(view, changes, expected):
    assert gateways(world(view, **changes)) == expected


def test_of_several_gateways_to_a_network_the_first_by_name_is_used():
    changes = DEFAULTS | {"spec": "", "status": "{type: IPAddress, value: 192.0.2.2}"}
    second = (WORLD % changes).split("---")[-1].replace("name: west", "name: west-2")
    seen = derive(WORLD % DEFAULTS + "    ---" + second)
    assert gateways(seen) == [FROM_GATEWAY, "NetworkGateway/net2/192.0.2.2/15008"]
    expected = GatewayAddress(NetworkAddress("net2", b"\xc0\x00\x02\x01"), 15008)
    assert workload(seen, "far").network_gateway == expected


def peer(seen):
    return seen.parts["peers"].get("istio-eastwest/west")


def test_a_remote_gateway_is_a_peer_with_defaults():
    """Trust domain and system namespace default to ours. A dead peer expires after a day (D14, D15)."""
    expected = RemotePeer(
        key=KEY,
        cluster="west",
        network="net2",
        addresses=("192.0.2.1",),
        port=15012,
        trust_domain="cluster.local",
        namespace="istio-system",
        service_account="peerd",
        stays_while_reached=True,
        created="2026-01-01T00:00:00Z",
    )
    assert peer(world()) == expected
    assert peer(world(listeners="{name: hbone, port: 15008, protocol: HBONE}")) == expected
    assert peer(world(settings=Settings(peering=False))) is None


@pytest.mark.parametrize("issuer", ["AB" * 32, ":".join(["AB"] * 32)])
def test_annotations_describe_the_peers_control_plane(issuer):
    notes = (
        "gateway.istio.io/trust-domain: west.local, gateway.istio.io/service-account: ew, "
        "peering.peerd.io/system-namespace: sys, peering.peerd.io/service-account: cp, "
        f"peering.peerd.io/issuer-sha256: '{issuer}', peering.peerd.io/expire-after: 90m"
    )
    addresses = "{type: IPAddress, value: 192.0.2.1}, {type: Hostname, value: w.example}"
    listeners = "{name: xds-tls, port: 443, protocol: TLS}"
    settings = Settings(peer_service_account="mesh")
    remote = peer(world(notes=notes, spec=addresses, listeners=listeners, settings=settings))
    assert (remote.trust_domain, remote.namespace, remote.service_account) == ("west.local", "sys", "cp")
    assert (remote.issuer, remote.expire_after) == ("ab" * 32, 5400)
    assert (remote.addresses, remote.port) == (("192.0.2.1", "w.example"), 443)
    assert peer(world(settings=settings)).service_account == "mesh"


@pytest.mark.provokes("LinkWithoutAddress", "LinkPortInvalid")
@pytest.mark.parametrize(
    ("changes", "field", "dialled"),
    [
        ({"spec": "", "status": ""}, "spec.addresses", False),
        ({"listeners": "{name: xds-tls, port: 70000}"}, "spec.listeners[xds-tls].port", False),
        ({"notes": "peering.peerd.io/issuer-sha256: zz"}, "peering.peerd.io/issuer-sha256", False),
        ({"notes": "peering.peerd.io/expire-after: soon"}, "peering.peerd.io/expire-after", True),
    ],
)
def test_the_reason_why_a_peer_is_not_dialled_is_reported(changes, field, dialled):
    """An invalid expiry is reported too, but the peer is still dialled, with the default expiry."""
    seen = world(**changes)
    annotation = f"metadata.annotations[{field}]"
    expected = ("Gateway/istio-eastwest/west", annotation if "notes" in changes else field)
    assert [(each.object, each.field) for each in diagnostics(seen)] == [expected]
    assert (peer(seen) is not None) is dialled


@pytest.mark.parametrize(
    ("labels", "view", "is_self"),
    [
        ("topology.istio.io/cluster: Kubernetes", None, True),
        ("topology.istio.io/cluster: west", None, False),
        ("", None, False),
        ("", PeerView(KEY, PeerInfo("Kubernetes", "net1", "cluster.local", "l"), Freshness.FRESH), True),
    ],
)
def test_a_gateway_can_describe_this_cluster_itself(labels, view, is_self):
    assert peer(world(view, labels=labels)).self_peer is is_self


@pytest.mark.parametrize(
    ("text", "seconds"),
    [("", 86_400), ("0", 0), ("90", 90), ("90s", 90), ("10m", 600), ("24h", 86_400), ("7d", 604_800)],
)
def test_expiry_is_seconds_or_has_a_unit(text, seconds):
    assert peer(world(notes=f"{EXPIRE_AFTER}: '{text}'")).expire_after == seconds


@pytest.mark.parametrize("text", ["soon", "-1", "1w"])
def test_an_invalid_expiry_is_refused(text):
    assert EXPIRE_AFTER.check(text)
