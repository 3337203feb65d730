"""A node must belong to the identity that its caller proved (wire-contract §5.3)."""

import pytest

from peerd.model.identity import Caller, CallerKind, SpiffeId
from peerd.transport.base import StatusCode, StreamClosed
from peerd.xds.connections import check_node, check_node_identity
from peerd.xds.core.messages import Node

ZTUNNEL = Caller(CallerKind.WORKLOAD, SpiffeId("cluster.local", "istio-system", "ztunnel"))
NODE = "ztunnel~10.0.0.7~zt-1.istio-system~istio-system.svc.cluster.local"
OTHER = "ztunnel~10.0.0.7~zt-1.shop~shop.svc.cluster.local"


@pytest.mark.parametrize(
    ("node", "namespace", "account"),
    [
        (NODE, "istio-system", "ztunnel"),
        (NODE, "istio-system", ""),
        (NODE, "", ""),
        (OTHER, "istio-system", ""),
        ("ztunnel~1.1.1.1~a.b~", "", ""),
    ],
)
def test_a_node_that_matches_the_identity_is_accepted(node, namespace, account):
    """The namespace comes from the node's metadata or, if that has none, from the node id."""
    check_node_identity(ZTUNNEL, node, namespace, account)


@pytest.mark.parametrize(
    ("node", "namespace", "account", "matched"),
    [
        (NODE, "shop", "", "matched shop/"),
        (NODE, "istio-system", "istiod", "matched istio-system/istiod"),
        (OTHER, "", "", "matched shop/"),
    ],
)
def test_a_node_of_another_identity_is_refused(node, namespace, account, matched):
    with pytest.raises(StreamClosed) as caught:
        check_node_identity(ZTUNNEL, node, namespace, account)

    assert caught.value.code is StatusCode.PERMISSION_DENIED
    assert caught.value.message == (
        "authorization failed: no identities ([spiffe://cluster.local/ns/istio-system/sa/ztunnel]) " + matched
    )


@pytest.mark.parametrize("node", ["", "ztunnel", "a~b~c", "a~b~c~d~e"])
@pytest.mark.parametrize("caller", [ZTUNNEL, Caller(CallerKind.LOOPBACK)])
def test_a_node_id_has_four_parts(node, caller):
    with pytest.raises(StreamClosed) as caught:
        check_node(Node(node), caller)

    assert caught.value.code is StatusCode.INVALID_ARGUMENT


def test_a_loopback_caller_may_name_any_node():
    check_node_identity(Caller(CallerKind.LOOPBACK), OTHER, "anything", "anyone")


def test_a_caller_without_identity_is_refused():
    with pytest.raises(StreamClosed) as caught:
        check_node_identity(Caller(CallerKind.WORKLOAD), NODE, "istio-system", "")

    assert caught.value.code is StatusCode.PERMISSION_DENIED
