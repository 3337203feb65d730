"""How a caller is matched to a gateway, and what each gateway receives (decision D37)."""

import pytest

from peerd.derive.commit import Commit
from peerd.gateway.envoy_xds import Gateways, check_gateway, gateway_rules
from peerd.gateway.revocations import Revocations
from peerd.model.gateway_config import GatewayCluster, GatewayListener, ListenerKind, OwnGateway
from peerd.model.identity import Caller, CallerKind, SpiffeId
from peerd.model.resource import CLUSTER, ENDPOINT, LISTENER, ROUTE
from peerd.transport.base import PeerCertificate, StatusCode, StreamClosed
from peerd.xds.core.messages import Node
from tests.support.fakes.fake_stream import FakeStream

OWN = {"istio-system/ew": OwnGateway("istio-system", "ew", "edge")}
EDGE = Caller(CallerKind.GATEWAY, SpiffeId("cluster.local", "istio-system", "edge"))


def node(namespace="istio-system", name="ew", bind=""):
    return Node(
        id=f"router~10.0.0.1~pod.{namespace}~{namespace}.svc.cluster.local",
        metadata={"NAMESPACE": namespace, "GATEWAY_NAME": name, "BIND_ADDRESS": bind},
    )


def test_our_own_gateway_is_accepted():
    check_gateway(node(), EDGE, OWN)


@pytest.mark.parametrize(
    ("client", "caller", "reason"),
    [
        (None, EDGE, "the first request must carry a node"),
        (node(name="other"), EDGE, "there is no Gateway istio-system/other of class istio-eastwest"),
        (node(namespace="shop"), EDGE, "authorization failed"),
        (
            node(),
            Caller(CallerKind.GATEWAY, SpiffeId("cluster.local", "istio-system", "other")),
            "is not Gateway istio-system/ew, whose account is edge",
        ),
    ],
)
def test_other_gateways_are_refused_with_the_reason(client, caller, reason):
    with pytest.raises(StreamClosed) as refused:
        check_gateway(client, caller, OWN)
    assert reason in refused.value.message


def stream(uri):
    return FakeStream(certificate=PeerCertificate((uri,), "key", 0.0))


@pytest.fixture
def gateways():
    own = Gateways(lambda: "cluster.local", Revocations("istio-system"), active=True)
    own.committed(Commit(1, gateways=tuple(OWN.items())))
    return own


async def test_the_port_admits_accounts_of_our_gateways(gateways):
    caller = await gateways.authenticate(stream("spiffe://cluster.local/ns/istio-system/sa/edge"))
    assert (caller.kind, str(caller.identity)) == (
        CallerKind.GATEWAY,
        "spiffe://cluster.local/ns/istio-system/sa/edge",
    )


@pytest.mark.parametrize(
    "uri",
    [
        "spiffe://other.example/ns/istio-system/sa/edge",
        "spiffe://cluster.local/ns/shop/sa/edge",
        "spiffe://cluster.local/ns/istio-system/sa/peerd",
        "spiffe://cluster.local/ns/istio-system/sa/ztunnel",
    ],
)
async def test_the_port_admits_nobody_else(gateways, uri):
    with pytest.raises(StreamClosed) as refused:
        await gateways.authenticate(stream(uri))
    assert refused.value.code is StatusCode.UNAUTHENTICATED


async def test_a_deleted_gateway_is_refused(gateways):
    gateways.committed(Commit(2, gateways=(("istio-system/ew", None),)))
    with pytest.raises(StreamClosed):
        await gateways.authenticate(stream("spiffe://cluster.local/ns/istio-system/sa/edge"))


def test_each_gateway_is_given_its_own_listeners():
    groups = gateway_rules()[LISTENER].own_groups
    assert groups is not None
    listener = GatewayListener("istio-system/ew", ListenerKind.HBONE, "192.0.2.1", 15008)
    assert groups(node(bind="192.0.2.1")) == (listener.group, "bridges")
    assert groups(node()) == (
        GatewayListener("istio-system/ew", ListenerKind.HBONE, "0.0.0.0", 1).group,
        "bridges",
    )


def test_clusters_are_sent_before_the_listeners_that_name_them():
    assert list(gateway_rules()) == [CLUSTER, ENDPOINT, LISTENER, ROUTE]


@pytest.mark.parametrize("prefix", ["", "chosen/", "past-waypoint/"])
def test_the_copy_of_a_cluster_for_envoys_comes_and_goes_with_it(prefix):
    own = Gateways(lambda: "cluster.local", Revocations("istio-system"), active=True, balances_envoys=True)
    name = f"{prefix}reviews.shop.mesh.internal:80"
    for cluster in (GatewayCluster(name, "shop/reviews:80"), None):
        changes = own.resources(Commit(1, gateway_clusters=((name, cluster),)))
        exists = {each.name: each.resource is not None for each in changes if each.type_url == CLUSTER}
        assert exists == dict.fromkeys((name, f"for-envoys/{name}"), cluster is not None)


def test_without_a_port_nothing_is_encoded():
    off = Gateways(lambda: "cluster.local", Revocations("istio-system"), active=False)
    assert off.types == ()
    assert list(off.resources(Commit(1, gateways=tuple(OWN.items())))) == []
