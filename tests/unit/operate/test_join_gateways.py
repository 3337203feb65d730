"""New values leave no second gateway open, and remove none that a link leads to."""

from pathlib import Path

import pytest

from tests.support.fakes.running_istio import SYSTEM, Meshes, tree_of
from tests.support.wording import says
from tests.unit.operate.joining import JOIN, apart, join_as_before, refusal, succeed

RANGES = "service: {spec: {loadBalancerSourceRanges: [10.0.0.0/8]}}"
GATEWAY_API = "gateway.networking.k8s.io/v1"


@pytest.fixture
def meshes(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    meshes = Meshes(monkeypatch)
    apart(meshes)
    join_as_before(meshes, JOIN)
    return meshes


def with_values(text):
    Path("values").write_text(f"contexts: {{east: {{peering: {{eastwest: {{{text}}}}}}}}}")
    return f"{JOIN} --values values"


def second_gateway(meshes, namespace="istio-eastwest", **spec):
    api = meshes.clusters["east"].api
    api.put(
        tree_of(GATEWAY_API, "Gateway", "two", namespace) | {"spec": {"gatewayClassName": "istio-eastwest"}}
    )
    api.put(tree_of("v1", "Service", "two", namespace) | {"spec": {"type": "LoadBalancer"} | spec})


@pytest.mark.parametrize(
    ("values", "flags", "spec"),
    [
        (RANGES, "", {}),
        (RANGES, " --generate --dir .", {}),
        (RANGES, "", {"loadBalancerSourceRanges": ["10.0.0.0/7"]}),
        (RANGES, "", {"type": "NodePort"}),
        ("", " --internal-load-balancer", {}),
    ],
)
def test_a_limit_that_misses_a_gateway_stops_the_command(meshes, values, flags, spec):
    second_gateway(meshes, **spec)
    line = with_values(values) + flags
    assert "Gateway istio-eastwest/two STAYS OPEN" in refusal(meshes, line)
    assert "STAYS OPEN" in succeed(meshes, f"{line} --widen-access")


def test_neither_a_narrower_gateway_nor_a_tenants_stops_it(meshes):
    second_gateway(meshes, loadBalancerSourceRanges=["10.1.0.0/16"])
    second_gateway(meshes, "shop")
    assert "STAYS OPEN" not in succeed(meshes, with_values(RANGES))


@pytest.mark.parametrize("values", ["create: false", "name: other"])
def test_a_gateway_stays_while_a_link_leads_to_it(meshes, values):
    line = f"{with_values(values)} --dry-run"
    assert says(refusal(meshes, line), "join.calls-may-fail", "west")
    assert says(refusal(meshes, line.replace("east,west", "east")), "join.calls-may-fail", "west")
    succeed(meshes, f"{line} --force")
    meshes.clusters["west"].api.delete("Gateway", SYSTEM, "east")
    succeed(meshes, line)
