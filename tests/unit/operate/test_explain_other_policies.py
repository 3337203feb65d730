"""`peerd explain` finds the kinds of network policies that it cannot read."""

from types import SimpleNamespace

from peerd.kube.client import KubeClient
from peerd.operate.explain import _other_policies
from tests.support.fakes.fake_apiserver import kinds
from tests.support.fakes.fake_apiserver.faults import Faults
from tests.support.fakes.fake_apiserver.server import FakeTransport
from tests.support.fakes.fake_apiserver.storage import Definition


async def test_only_an_installed_kind_of_policy_counts():
    server = kinds.cluster()
    cluster = SimpleNamespace(client=KubeClient(FakeTransport(server, Faults())))
    server.define(Definition("cilium.io", "v2", "ciliumnodes", "CiliumNode"))
    assert await _other_policies(cluster) == ()
    server.define(Definition("cilium.io", "v2", "ciliumnetworkpolicies", "CiliumNetworkPolicy"))
    assert await _other_policies(cluster) == ("CiliumNetworkPolicies",)
