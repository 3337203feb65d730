"""A Service is closed to other clusters while a policy would take our gateway for their callers."""

import pytest
import yaml

from peerd.model.keys import GATEWAY_NAME
from peerd.model.mode import RunMode
from tests.support.builders import attached
from tests.support.builders.drafts import running_gateway
from tests.support.builders.network_policies import network_policy
from tests.support.rigs.addon import BY_RULE, GUARDED
from tests.support.rigs.clusters import Cluster, put, put_all, remote_gateway, service, system
from tests.support.rigs.compared import callers, policy
from tests.support.rigs.routing import SERVICE, notes, reviews

TREES = running_gateway(address="10.1.254.1")
SYSTEM = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "istio-system"}}}
NAMED = SYSTEM | {"podSelector": {"matchLabels": {GATEWAY_NAME: TREES[0]["metadata"]["name"]}}}
NOT_TESTS = {"matchExpressions": [{"key": "role", "operator": "NotIn", "values": ["test"]}]}
HIDES, DROPS, MISSES = {"NetworkPolicyHidesCallers"}, {"NetworkPolicyDropsPeers"}, {"RuleMissesPeers"}
in_both_modes = pytest.mark.parametrize("mode", [RunMode.ADDON, RunMode.STANDALONE])


def ingress(*peers, app="", **rule):
    return put(
        "NetworkPolicy",
        network_policy(
            app,
            ingress=[
                {"from": [{"podSelector": {}}]},
                {"from": list(peers), **rule} if peers or rule else {"from": [{"podSelector": {}}]},
            ],
        ),
    )


def block(cidr):
    return {"ipBlock": {"cidr": cidr}}


def addresses(field="ipBlocks", cidr="10.9.0.0/16"):
    return {"from": [{"source": {field: [cidr]}}]}


def owner(mode, *objects, network="east"):
    link = remote_gateway("east", network, "198.51.100.20")
    return Cluster(
        "west", [system("west"), link, *put_all(*TREES), *reviews("west", BY_RULE), *objects], mode=mode
    )


def outcome(cluster):
    """Return whether peers may call, and the problems that say why not."""
    is_open = bool(cluster.exports["shop/reviews"].open_hosts())
    assert is_open == any(name.startswith("reviews.") for name in cluster.gateway_clusters)
    return is_open, {*cluster.codes(SERVICE)} & (HIDES | DROPS | MISSES)


CASES = {
    "the gateway's namespace": ([ingress(SYSTEM)], HIDES),
    "all Pods but some": ([ingress(SYSTEM | {"podSelector": NOT_TESTS})], HIDES),
    "the gateway on another port": (
        [ingress(SYSTEM), ingress(NAMED, app="reviews", ports=[{"port": 80}])],
        HIDES,
    ),
    "a range without the gateway": ([ingress(SYSTEM, block("192.0.2.0/24"))], HIDES),
    "only neighbours": ([ingress()], DROPS),
    "the gateway's name": ([ingress(SYSTEM), ingress(NAMED, app="reviews", ports=[{"port": 15008}])], set()),
    "all namespaces": ([ingress({"namespaceSelector": {}})], set()),
    "port 15008": ([ingress(ports=[{"port": 15008}])], set()),
    "the range of all Pods": ([ingress(block("10.0.0.0/8"))], set()),
    "other Pods": ([ingress(app="db")], set()),
    "a denied range": ([policy("p", addresses(), action="DENY")], MISSES),
    "an allowed range": ([policy("p", addresses())], MISSES),
    "all but a range": ([policy("p", addresses("notIpBlocks"), callers("*"))], MISSES),
    "a range beside identities": ([policy("p", addresses(), callers("*"))], set()),
    "the range of the gateway": ([policy("p", addresses(cidr="10.1.254.0/24"), callers("*"))], MISSES),
    "a range with all Pods": ([policy("p", addresses(cidr="10.0.0.0/8"), callers("*"))], set()),
    "a dry run": ([policy("p", addresses(), action="DENY", annotations={"istio.io/dry-run": "true"})], set()),
}


@in_both_modes
@pytest.mark.parametrize(("objects", "codes"), CASES.values(), ids=CASES)
@pytest.mark.provokes("NetworkPolicyHidesCallers")
def test_only_a_policy_that_means_the_gateway_opens_the_service(mode, objects, codes):
    assert outcome(owner(mode, *objects)) == (not codes, codes)


@in_both_modes
@pytest.mark.parametrize("wall", [ingress(SYSTEM), ingress()], ids=["admitted", "dropped"])
def test_the_printed_policy_opens_it(mode, wall):
    west = owner(mode, wall)
    (manifest,) = (each.manifest for each in west.problems(SERVICE) if each.manifest)
    west.apply([put("NetworkPolicy", yaml.safe_load(manifest))])
    assert outcome(west) == (True, set())


@in_both_modes
def test_the_owner_can_accept_the_gap(mode):
    accepted = service("reviews", BY_RULE, annotations=notes(policy_gaps="allow"))
    assert outcome(owner(mode, ingress(SYSTEM), *CASES["a denied range"][0], accepted)) == (True, set())


@in_both_modes
def test_peers_on_our_network_come_with_their_own_address(mode):
    def flat(*objects):
        return outcome(owner(mode, *objects, network="west"))

    assert flat(ingress(SYSTEM, block("10.8.0.0/16")), *CASES["a denied range"][0]) == (True, set())
    assert flat(ingress(NAMED)) == (False, DROPS)


def test_a_service_is_closed_while_its_waypoint_may_not_call_its_pods():
    guarded = [*put_all(*attached.waypoint()), service("reviews", GUARDED)]
    wall = put("NetworkPolicy", network_policy("reviews", ingress=[{"from": [NAMED]}]))
    assert outcome(owner(RunMode.ADDON, *guarded, wall)) == (False, DROPS)


def test_behind_a_waypoint_only_its_policies_count():
    guarded = [*put_all(*attached.waypoint()), service("reviews", GUARDED)]
    assert outcome(owner(RunMode.ADDON, *guarded, ingress(SYSTEM, app="reviews"))) == (True, set())
    assert outcome(owner(RunMode.ADDON, *guarded, ingress(SYSTEM))) == (False, HIDES)
