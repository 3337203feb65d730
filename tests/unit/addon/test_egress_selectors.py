"""A name stays mixed if the Pods of a narrow egress policy surely have a wider one for our gateway too."""

import pytest

from peerd.model.changes import TrustChange
from peerd.model.federation import Trust
from tests.support.builders.audiences import key_of
from tests.support.builders.drafts import ANY, running_gateway
from tests.support.builders.kube_objects import GLOBAL, SYSTEM, namespace, pod
from tests.support.builders.network_policies import network_policy, to_namespace, to_ranges
from tests.support.rigs.addon import IN_MESH, Addon, ours
from tests.support.rigs.routing import ADDRESSES, HOST, notes
from tests.support.rigs.two_waypoints import write

TO_GATEWAY, TO_SHOP = to_namespace(SYSTEM), to_namespace("shop")
TO_PEERS = to_ranges("198.51.100.0/24")
IS_JOB = {"key": "app", "operator": "In", "values": ["job", "cron"]}
IS_WEB = {"key": "app", "operator": "In", "values": ["web"]}
NO_TIER = {"key": "tier", "operator": "DoesNotExist"}
JOB = {"matchLabels": {"app": "job"}}


def egress(name, selector, rule):
    tree = network_policy(name, "batch", egress=[rule, TO_PEERS])
    tree["spec"]["podSelector"] = selector
    return tree


def mesh_with(*policies, annotations=ANY):
    mesh = Addon(ours(GLOBAL, annotations=annotations))
    for peer, address in ADDRESSES.items():
        mesh.link(peer, address, annotations=notes(issuer_sha256=key_of(peer)))
    own = pod("east-1", "reviews", "10.1.0.1"), namespace("batch", IN_MESH)
    write(mesh.east, *running_gateway(), *own, *policies)
    return mesh


def is_mixed(mesh):
    return mesh.percent(HOST).keys() != {"east"}


@pytest.mark.parametrize(
    ("wide", "narrow", "expected"),
    [
        (IS_JOB, JOB, True),
        (IS_WEB, JOB, False),
        (NO_TIER, JOB, False),
        (NO_TIER, JOB | {"matchExpressions": [NO_TIER]}, True),
    ],
)
def test_an_expression_covers_a_policy_only_if_all_its_pods_meet_it(wide, narrow, expected):
    policies = egress("wide", {"matchExpressions": [wide]}, TO_GATEWAY), egress("narrow", narrow, TO_SHOP)
    assert is_mixed(mesh_with(*policies)) == expected


def test_the_policy_of_an_ingress_gateway_keeps_no_name_here():
    of_ingress = {"matchLabels": {"gateway.networking.k8s.io/gateway-name": "door"}}
    assert is_mixed(mesh_with(egress("door", of_ingress, TO_SHOP)))


def test_the_owner_may_ignore_the_policies_of_other_namespaces():
    assert is_mixed(mesh_with(egress("job", JOB, TO_SHOP), annotations=ANY | notes(policy_gaps="allow")))


def test_with_a_shared_ca_a_policy_that_allows_the_name_keeps_it_mixed():
    mesh = mesh_with(network_policy("", "batch", egress=[TO_GATEWAY, TO_SHOP, TO_PEERS]))
    mesh.east.apply([TrustChange(Trust(signs=True), key_of("west"))])
    assert is_mixed(mesh)
