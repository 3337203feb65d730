"""`peerd join` in a mesh whose certificates come from another CA than istiod."""

from tests.support.fakes.running_istio import Meshes, recorded, self_signed
from tests.unit.operate.joining import JOIN, succeed

ADDRESS = "istio-csr.cert-manager.svc:443"


def test_peerd_asks_the_ca_of_the_ztunnels(monkeypatch):
    meshes, variable = Meshes(monkeypatch), '"CA_ADDRESS", "value": "'
    moved = {f"{variable}istiod.istio-system.svc:15012": variable + ADDRESS}
    both = [meshes.add(name, *recorded("default", moved), self_signed("common")) for name in ("east", "west")]
    succeed(meshes, JOIN)
    for cluster in both:
        assert cluster.releases["peerd"].items() >= {("mode", "addon"), ("caAddress", ADDRESS)}
