"""Cells of the column `addon` in docs/reference/features.md that no test of a feature covers."""

import pytest

from peerd.model.changes import TrustChange
from peerd.model.federation import Root, Trust
from peerd.model.mode import RunMode
from tests.support.oracles.ztunnel_choice import Client, Ztunnel
from tests.support.rigs.addon import ORDINARY, for_ztunnels, mesh_of, ours
from tests.support.rigs.hop import codes, hop_of_addon
from tests.support.rigs.routing import ADDRESSES, HOST
from tests.unit.derive.sidecars import AMBIENT, SIDECAR, east, west


@pytest.mark.parametrize("host", [ORDINARY, HOST])
def test_on_a_flat_network_calls_skip_the_hop_and_the_links_say_so(host):
    mesh = mesh_of(ours(), *hop_of_addon(), flat=True)
    assert set(mesh.percent(host)) == set(mesh.of_envoys(host)) == set(ADDRESSES)
    assert codes(mesh) == {(name, "HopOnFlatNetwork") for name in ADDRESSES}


@pytest.mark.parametrize("callee", [AMBIENT, SIDECAR], ids=["directly", "over a bridge"])
@pytest.mark.parametrize("domain", ["cluster.local", "west.example"])
def test_pods_of_another_trust_domain_get_no_calls_and_the_link_says_so(callee, domain):
    of_istiod = TrustChange(Trust((Root("root", trust_domain="cluster.local"),), "root", signs=False))
    caller = east(west(callee, callers="*", trust_domain=domain), of_istiod, mode=RunMode.ADDON)
    is_ours = domain == "cluster.local"
    assert any(resource == "pods" for _, resource, _, _ in caller.mirrored) == is_ours
    assert caller.codes("Gateway/istio-system/peer-west") == ([] if is_ours else ["PodsDistrustUs"])


def test_an_ingress_in_ambient_reaches_peers_by_the_address_of_the_service():
    """Envoy Gateway dials that address, from its own namespace (tests/conformance/neighbours)."""
    records = for_ztunnels(mesh_of(ours(clusterIP="10.105.2.84")).east)
    targets = Ztunnel(records.values()).request(
        Client("east", "envoy-gateway-system", "east"), "10.105.2.84", 80
    )
    assert [target.authority for target in targets if not target.problem] == [f"{ORDINARY}:80"] * 2
