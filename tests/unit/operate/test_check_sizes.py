"""`peerd check` names the size to take before peerd or a gateway nears its memory limit."""

import re
from pathlib import Path

import pytest

from peerd.model.sizes import SIZES, idle_gateway_mib
from peerd.operate.check import components
from tests.support.builders.checked_facts import cluster, mesh, overview, pod, problems, replica

ROOT = Path(__file__).parents[3]


def limited(name, limit, **labels):
    container = {"name": name, "image": "main:1", "resources": {"limits": {"memory": limit} if limit else {}}}
    return pod(name, labels=labels) | {"spec": {"containers": [container]}}


def fixes(*, mib=100, limit="768Mi", services=0, gateway_limit="1Gi"):
    """Return the advice for a cluster whose second replica has *mib*. The first is of an older release."""
    page = overview("east", memoryBytes=mib << 20, resources={"CDS": 3 * services})
    here = cluster(
        "east",
        replicas=(replica("east"), replica("east", name="peerd-1", overview=page)),
        peerd_pods=(limited("peerd", limit),),
        gateway_pods=(
            limited("envoy", gateway_limit, **{"gateway.networking.k8s.io/gateway-name": "istio-eastwest"}),
        ),
    )
    return [each.fix for each in problems(components.pods(here, mesh(here)))]


@pytest.mark.parametrize(
    "facts",
    [
        {"mib": 460, "services": 2_000},
        {"mib": 9_000, "limit": None, "services": 50_000, "gateway_limit": None},
        {"mib": 1_000, "limit": "3Gi", "services": 10_000, "gateway_limit": "4G"},
    ],
    ids=["small", "no limits", "xlarge"],
)
def test_a_size_with_room_gets_no_warning(facts):
    assert fixes(**facts) == []


@pytest.mark.provokes("SizeOutgrown")
@pytest.mark.parametrize(
    ("facts", "advice"),
    [
        ({"mib": 470}, "size=medium"),
        ({"mib": 600, "limit": "805306368"}, "size=large"),
        ({"mib": 2_000, "limit": "3Gi"}, "request of 3000Mi and a limit of 5000Mi"),
        ({"mib": 2_000, "limit": "3221225472000m"}, "request of 3000Mi and a limit of 5000Mi"),
        ({"services": 3_500}, "size=xlarge"),
        ({"services": 20_000, "gateway_limit": "4Gi"}, "the container `envoy` a memory request of"),
    ],
)
def test_the_advice_names_the_smallest_size_whose_request_covers_the_need(facts, advice):
    (fix,) = fixes(**facts)
    assert advice in fix


def test_the_chart_has_the_same_sizes():
    helpers = (ROOT / "manifests/charts/peerd/templates/_helpers.tpl").read_text()
    rows = re.findall(r'"(\w+)" \(dict "cpu" "\w+" "memory" "(\d+)Mi" "limit" "(\d+)(.)i"', helpers)
    in_chart = {name: (int(asked), int(most) << 10 * (unit == "G")) for name, asked, most, unit in rows}
    assert in_chart == {name: (size.peerd_request, size.peerd_limit) for name, size in SIZES.items()}


def test_one_size_covers_5000_services_with_two_names_each():
    assert idle_gateway_mib(5_000 * 2 * 3) <= SIZES["xlarge"].gateway_request
