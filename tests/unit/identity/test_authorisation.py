"""Which identity may read which type (decision D37). Pairs that are not listed are refused."""

import pytest

from peerd.identity.authorisation import GOVERNED, Authorisation
from peerd.model.identity import Caller, CallerKind, SpiffeId

LEGACY = SpiffeId("td", "shop", "legacy")
TABLE = Authorisation(
    {"istio-system/ztunnel", "mesh/proxy"},
    "istio-system",
    lambda caller: caller.identity is not None and caller.identity.service_account == "legacy",
)

CALLERS = {
    "ztunnel": Caller(CallerKind.WORKLOAD, SpiffeId("td", "istio-system", "ztunnel")),
    "ztunnel elsewhere": Caller(CallerKind.WORKLOAD, SpiffeId("td", "mesh", "proxy")),
    "istioctl": Caller(CallerKind.WORKLOAD, SpiffeId("td", "istio-system", "default")),
    "machine": Caller(CallerKind.WORKLOAD, LEGACY),
    "a machine's account of the system namespace": Caller(
        CallerKind.WORKLOAD, SpiffeId("td", "istio-system", "legacy")
    ),
    "workload": Caller(CallerKind.WORKLOAD, SpiffeId("td", "shop", "reviews")),
    "a ztunnel of another namespace": Caller(CallerKind.WORKLOAD, SpiffeId("td", "shop", "ztunnel")),
    "no identity": Caller(CallerKind.WORKLOAD),
    "gateway": Caller(CallerKind.GATEWAY, SpiffeId("td", "istio-system", "istio-eastwest")),
    "peer": Caller(CallerKind.PEER, SpiffeId("west", "istio-system", "peerd")),
    "a peer named as a ztunnel": Caller(CallerKind.PEER, SpiffeId("td", "istio-system", "ztunnel")),
    "loopback": Caller(CallerKind.LOOPBACK),
}

TYPES = {
    "WDS": "type.googleapis.com/istio.workload.Address",
    "WADS": "type.googleapis.com/istio.security.Authorization",
    "FSDS": "type.googleapis.com/peerd.peering.v1.FederatedService",
    "SGDS": "type.googleapis.com/peerd.peering.v1.Segment",
    "PeerInfo": "type.googleapis.com/peerd.peering.v1.PeerInfo",
    "LDS": "type.googleapis.com/envoy.config.listener.v3.Listener",
    "RDS": "type.googleapis.com/envoy.config.route.v3.RouteConfiguration",
    "CDS": "type.googleapis.com/envoy.config.cluster.v3.Cluster",
    "EDS": "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment",
    "SDS": "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret",
    "debug": "istio.io/debug",
    "syncz": "istio.io/debug/syncz",
    "config_dump": "istio.io/debug/config_dump",
    "unknown": "type.googleapis.com/unknown.Type",
    "none": "",
}

ALLOWED = {
    "ztunnel": {"WDS", "WADS"},
    "ztunnel elsewhere": {"WDS", "WADS"},
    "istioctl": {"debug", "syncz", "config_dump"},
    "machine": {"WDS", "WADS"},
    "a machine's account of the system namespace": {"debug", "syncz", "config_dump"},
    "workload": set(),
    "a ztunnel of another namespace": set(),
    "no identity": set(),
    "gateway": {"LDS", "RDS", "CDS", "EDS"},
    "peer": {"FSDS", "SGDS", "PeerInfo", "WDS"},
    "a peer named as a ztunnel": {"FSDS", "SGDS", "PeerInfo", "WDS"},
    "loopback": {"WDS", "WADS", "debug", "syncz", "config_dump"},
}


@pytest.mark.parametrize("type_name", TYPES)
@pytest.mark.parametrize("caller", CALLERS)
def test_each_identity_may_read_only_its_types(caller, type_name):
    assert TABLE.allowed(CALLERS[caller], TYPES[type_name]) is (type_name in ALLOWED[caller])


def test_no_caller_may_read_secrets():
    """SDS is explicitly refused to everyone: private keys are only passed in files."""
    assert TYPES["SDS"] in GOVERNED
    assert not any(TABLE.allowed(caller, TYPES["SDS"]) for caller in CALLERS.values())


@pytest.mark.parametrize(
    ("caller", "type_name", "message"),
    [
        (
            "workload",
            "WDS",
            "(workload) may not ask for ...Address: its account is not a trusted ztunnel account",
        ),
        ("istioctl", "WADS", "(operator) may not ask for ...: its account is not a trusted ztunnel account"),
        (
            "ztunnel",
            "syncz",
            "(ztunnel) may not ask for istio.io/debug/syncz: use a token of an account in istio-system",
        ),
        ("peer", "LDS", "spiffe://west/ns/istio-system/sa/peerd (peer) may not ask for ...Listener"),
        ("loopback", "FSDS", "loopback (loopback) may not ask for ...FederatedService"),
    ],
)
def test_a_refusal_names_the_fix(caller, type_name, message):
    refusal = TABLE.refusal(CALLERS[caller], TYPES[type_name])

    assert all(part in refusal for part in message.split("...")), refusal
