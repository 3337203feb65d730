"""What sidecars and ingress gateways need since Istio 1.32."""

import pytest

from peerd.model.mirror import SIDECARS, MirrorGateway, MirrorPod
from tests.support.rigs.addon import ORDINARY, for_envoys, istiods_of, mesh_of, ours, with_sidecars
from tests.support.rigs.routing import ADDRESSES, HOST, change, notes
from tests.support.rigs.tenants import gateway_with_hop

OLD, NEW = (1, 31, 6), (1, 32, 0)
WEST = ADDRESSES["west"]


def bridged(mesh):
    change(mesh, "west", *gateway_with_hop(), ours(annotations=notes(bridge="*")))
    return mesh.east


@pytest.mark.parametrize("host", [ORDINARY, HOST])
def test_sidecars_reach_the_bridge_without_an_hbone_port(host):
    east = bridged(mesh_of(ours(), istiods_of(OLD)))
    (weight,) = for_envoys(east, host, sidecar=True).values()
    before = for_envoys(east, host)
    east.apply([istiods_of(OLD, NEW)])
    assert for_envoys(east, host) == before
    assert sum(for_envoys(east, host, sidecar=True).values()) == weight
    for key, record in list(east.mirrored.items()):
        if isinstance(record, MirrorGateway) and record.callers != SIDECARS:
            del east.mirrored[key]  # Istio 1.32 does not give these to sidecars
    assert for_envoys(east, host, sidecar=True) == {f"{WEST}:15443": weight}


@pytest.mark.parametrize(("versions", "is_pod"), [([OLD, NEW], True), ([()], True), ([NEW], False)])
def test_the_gateway_is_shown_as_a_pod_only_to_an_istiod_that_needs_that(versions, is_pod):
    mesh = with_sidecars()
    mesh.east.apply([istiods_of(*versions)])
    pods = [record for record in mesh.east.mirrored.values() if isinstance(record, MirrorPod)]
    assert any(WEST in pod.addresses for pod in pods) == is_pod
    assert mesh.of_envoys(sidecar=True) == {"west": 3}
