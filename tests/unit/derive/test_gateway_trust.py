"""A Gateway can link clusters only if it is in a namespace that the operator trusts."""

import msgspec
import pytest

from peerd.model.kube.gateway import GatewayWithoutRole
from peerd.model.mesh import Settings
from tests.support.reported import Reported
from tests.support.rigs.clusters import namespace, pod, service, system
from tests.support.rigs.worlds import from_scratch
from tests.unit.derive.builders import GLOBAL, gateway

EXPORTED = [system("net1"), namespace("shop"), service("reviews", GLOBAL), pod("r", "reviews", "10.0.0.1")]


def a_link(where, class_name):
    """Return a tenant's Gateway that tries to link a cluster, or to get a gateway's configuration."""
    return gateway(
        class_name,
        "192.0.2.1",
        name="mine",
        namespace=where,
        labels={"topology.istio.io/network": "net2", "topology.istio.io/cluster": "mine"},
        annotations={"peering.peerd.io/service-account": "me", "peering.peerd.io/allow-takeover": "true"},
    )


def derived(*objects, settings=None):
    return from_scratch([*EXPORTED, *objects], settings)


def served(seen):
    """Return everything that clients and gateways receive."""
    return {name: part for name, part in seen.parts.items() if name != "diagnostics"} | {"info": seen.info}


@pytest.mark.provokes("NamespaceLacksRole")
@pytest.mark.parametrize("class_name", ["istio-remote", "istio-eastwest"])
def test_a_gateway_in_an_unused_istio_eastwest_does_nothing(class_name):
    change = a_link("istio-eastwest", class_name)
    marked = GatewayWithoutRole(**msgspec.structs.asdict(change.object))
    seen = derived(msgspec.structs.replace(change, object=marked))
    assert served(seen) == served(derived()) != served(derived(change))
    assert "NamespaceLacksRole" in {each.code for each in seen.parts["diagnostics"].values()}


@pytest.mark.provokes("NamespaceNotTrusted")
@pytest.mark.parametrize("class_name", ["istio-remote", "istio-eastwest", "istio-east-west"])
def test_a_tenants_gateway_does_nothing_and_says_which_setting_it_needs(class_name):
    seen = derived(a_link("tenant", class_name))
    assert served(seen) == served(derived())
    (problem,) = [
        each
        for each in seen.parts["diagnostics"].values()
        if "Gateway" in each.object and each.code not in {"KeyOnWrongKind", "GatewayNotServed"}
    ]
    assert (problem.object, problem.field) == ("Gateway/tenant/mine", "metadata.namespace")
    assert problem == Reported(
        "NamespaceNotTrusted", "istio-system, istio-eastwest", "--trusted-gateway-namespaces"
    )


@pytest.mark.parametrize(("class_name", "part"), [("istio-remote", "peers"), ("istio-eastwest", "gateways")])
@pytest.mark.parametrize(
    ("where", "settings"),
    [
        ("istio-system", Settings()),
        ("istio-eastwest", Settings()),
        ("tenant", Settings(trusted_gateway_namespaces=("tenant",))),
    ],
    ids=["system", "default", "listed"],
)
def test_a_gateway_in_a_trusted_namespace_counts(class_name, part, where, settings):
    seen = derived(a_link(where, class_name), settings=settings)
    assert not [each for each in seen.parts["diagnostics"].values() if each.field == "metadata.namespace"]
    assert seen.parts[part].keys() == {f"{where}/mine"}


def test_a_namespace_where_peerd_runs_gateways_may_not_link_clusters():
    """`gateway_namespaces` allows only this cluster's own gateways, not links to other clusters."""
    settings = Settings(gateway_namespaces=("edge",), trusted_gateway_namespaces=())
    seen = derived(a_link("edge", "istio-eastwest"), settings=settings)
    assert seen.parts["gateways"].keys() == {"edge/mine"}
    assert not derived(a_link("edge", "istio-remote"), settings=settings).parts["peers"]
