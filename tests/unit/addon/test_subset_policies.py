"""The way through our gateway for subsets neither passes a NetworkPolicy nor fails in silence."""

import re
from pathlib import Path

import pytest
import yaml

from peerd.addon.subsets import egress
from peerd.gateway.manifests import services_of_subsets
from peerd.limits import SUBSET_REFUSALS
from peerd.model.subset_addresses import Reservation
from tests.support.builders import kube_objects
from tests.support.builders.attached import attached, labelled
from tests.support.builders.network_policies import IN_CLUSTER, network_policy, to_ranges
from tests.support.rigs.addon import (
    ORDINARY,
)
from tests.support.rigs.clusters import gone, put_all
from tests.support.rigs.hop import hop_of_addon
from tests.support.rigs.routing import ADDRESSES, change
from tests.support.rigs.two_waypoints import conditions
from tests.support.rigs.versions import Versions, pods, route, said, waypoint_in

HBONE = {"ports": [{"port": 15008}]}
REVIEWS = {"name": "reviews", "namespace": "shop", "port": 80}
ROUTED = {"backendRefs": [REVIEWS]}
MIRRORED = {"filters": [{"type": "RequestMirror", "requestMirror": {"backendRef": REVIEWS}}]}
GUIDE = Path(__file__).parents[3] / "docs/apps/share-a-service.md"


def envoy(team, name="door", address="10.1.9.1"):
    ports = {"http-envoy-prom": 15090}
    tree = kube_objects.pod(name, name, address, namespace=team, ambient=False, ports=ports, account="door")
    return labelled(
        tree,
        {
            "gateway.networking.k8s.io/gateway-name": name,
            "gateway.istio.io/managed": "istio.io-gateway-controller",
        },
    )


def ingress(team, action=ROUTED):
    return [
        envoy(team),
        attached("Gateway", "door", team, gatewayClassName="istio", listeners=[]),
        attached("HTTPRoute", "door", team, parentRefs=[{"name": "door"}], rules=[action]),
    ]


def mirroring_ingress(team):
    return ingress(team, MIRRORED)


def other_waypoint(team):
    front = {"group": "", "kind": "Service", "name": "front"}
    return [*waypoint_in(team), attached("HTTPRoute", "front", team, parentRefs=[front], rules=[ROUTED])]


def with_objects(*trees):
    mesh = Versions("v1 v2", "v1", "v1")
    mesh.east.apply(put_all(*trees))
    return mesh


def refused(mesh):
    """Return the clusters that the gateway closes to each caller."""
    rules = (item for refusals in mesh.east.subset_refusals.values() for item in refusals.items())
    return {caller: {re.split("[-/]", to)[-1] for to in targets} for caller, targets in rules}


def printed(mesh):
    return [yaml.safe_load(text) for text in {to.manifest for to in mesh.east.diagnostics.values()} if text]


all_callers = pytest.mark.parametrize("caller", [ingress, mirroring_ingress, other_waypoint])
both_policies = pytest.mark.parametrize("allowed", [HBONE, IN_CLUSTER], ids=["not our gateway", "no peer"])


@all_callers
@both_policies
def test_the_owners_caller_gets_no_address_that_it_may_not_use(caller, allowed):
    mesh = with_objects(*caller("shop"), network_policy(egress=[allowed]))
    assert not any(mesh.gateway.route(f"{ORDINARY}:80", to) for to in mesh.endpoints())
    assert "NetworkPolicy shop/all-egress" in said(mesh.east)["SubsetLacksPeer"]


@all_callers
@both_policies
def test_another_teams_caller_moves_no_request_and_is_reported(caller, allowed):
    mesh = with_objects(*caller("web"), network_policy("", "web", egress=[allowed]))
    assert "west v1" in mesh.reached(version="v1")
    routed = conditions(mesh.east)["Routed"]
    assert (routed.status, "web/all-egress" in routed.message) == ("False", True)
    assert [*refused(mesh).values()] == ([] if allowed is HBONE else [{"west", "north"}])


def test_another_teams_first_route_to_a_subset_fails_no_call_of_a_third_team():
    mesh = with_objects(*ingress("web"), network_policy("", "web", egress=[HBONE]))
    mesh.east.apply([gone("VirtualService", "shop", "public")])
    before = mesh.endpoints()
    mesh.east.apply(put_all(route(namespace="other", v1=100)))
    assert (mesh.endpoints(), conditions(mesh.east)["Routed"].status) == (before, "True")
    assert mesh.east.codes("Namespace/other") == ["SubsetLacksPeer"]


def test_the_gateway_closes_only_the_forbidden_peer_also_to_a_caller_without_a_route():
    rules = [IN_CLUSTER, to_ranges(f"{ADDRESSES['north']}/32")]
    mesh = with_objects(envoy("web"), network_policy("", "web", egress=rules))
    assert (refused(mesh), conditions(mesh.east)["Routed"].status) == ({"web/door": {"west"}}, "True")
    mesh.east.apply([gone("NetworkPolicy", "web", "all-egress")])
    assert refused(mesh) == {}


def test_a_caller_that_may_use_the_local_hop_needs_no_egress_to_the_peer():
    mesh = with_objects(envoy("web"), network_policy("", "web", egress=[IN_CLUSTER]))
    mesh.east.apply([gone("Gateway", "istio-system", "eastwest"), *hop_of_addon()])
    reserved = [{"shop/reviews": Reservation(to.link, to.selector)} for to in mesh.east.subset_groups]
    for number, tree in enumerate(services_of_subsets(hop_of_addon()[0].object, reserved).values(), 1):
        tree["spec"]["clusterIP"] = f"10.97.254.{number}"
        mesh.east.apply(put_all({"apiVersion": "v1", "kind": "Service", **tree}))
    assert refused(mesh) == {}
    mesh.east.apply(hop_of_addon("false"))
    assert refused(mesh) == {"web/door": {"west", "north"}}


@pytest.mark.parametrize("is_envoy", [False, True])
def test_only_the_policy_of_another_envoy_closes_a_shared_account_and_that_is_reported(is_envoy):
    job = kube_objects.pod("twin", "twin", "10.1.9.2", namespace="web", account="door")
    twin = envoy("web", "twin", "10.1.9.2") if is_envoy else job
    mesh = with_objects(*ingress("web"), twin, network_policy("twin", "web", egress=[IN_CLUSTER]))
    assert (bool(refused(mesh)), conditions(mesh.east)["Routed"].status) == (is_envoy, str(not is_envoy))


def test_too_many_closed_accounts_close_their_namespace_except_for_its_envoys(monkeypatch):
    monkeypatch.setattr(egress, "SUBSET_REFUSALS", SUBSET_REFUSALS._replace(value=2))
    jobs = [
        kube_objects.pod(f"j{n}", "job", f"10.1.7.{n}", namespace="web", account=f"a{n}") for n in (1, 2, 3)
    ]
    mesh = with_objects(envoy("web"), *jobs[:2], network_policy("job", "web", egress=[IN_CLUSTER]))
    assert refused(mesh).keys() == {"web/a1", "web/a2"}
    mesh.east.apply(put_all(jobs[2]))
    assert refused(mesh) == {"web": {"west", "north"}, "web/door": set()}


@pytest.mark.parametrize("team", ["shop", "web"])
@pytest.mark.parametrize("direction", ["egress", "ingress"])
def test_one_printed_policy_opens_the_next_version_too_and_names_no_port_for_egress(team, direction):
    """EKS would open only the first port of a range."""
    closed = network_policy("", team if direction == "egress" else "istio-system", **{direction: [HBONE]})
    mesh = with_objects(*ingress(team), closed)
    (policy,) = printed(mesh)
    assert {*policy["spec"][direction][0]} == ({"to"} if direction == "egress" else {"from", "ports"})
    mesh.east.apply(put_all(policy))
    change(mesh, "west", *pods("west", "v1 v2"))
    mesh.gateway.reserve()
    assert ("west v2" in mesh.reached(version="v2"), printed(mesh), said(mesh.east)) == (True, [], {})


def test_with_the_policies_of_the_guide_a_version_that_only_a_peer_runs_has_an_endpoint():
    text = next(to for to in re.findall(r"```yaml\n(.*?)```", GUIDE.read_text(), re.DOTALL) if "Egress" in to)
    mesh, policies = Versions("v1", "v1 v2"), yaml.safe_load_all(text.replace("istio-eastwest", "eastwest"))
    mesh.east.apply(put_all(*ingress("shop"), *policies))
    assert (mesh.reached(version="v2"), said(mesh.east), refused(mesh)) == ({"west v2": 100}, {}, {})
