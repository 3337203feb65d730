"""A peer gets no calls while its Pods lack a policy of ours, and other differences move no call."""

from functools import partial

import pytest
from msgspec.structs import replace

from peerd.limits import COMPARED_RULES
from peerd.model.mode import RunMode
from peerd.model.routing import Reason
from peerd.peering.core.resources import decode_federated_service, service_payload
from peerd.status.service_conditions import ROUTED, service_conditions
from tests.support.builders import attached
from tests.support.builders.drafts import running_gateway
from tests.support.builders.kube_objects import pod as pod_tree
from tests.support.builders.network_policies import IN_NAMESPACE, network_policy, to_ranges
from tests.support.reported import Reported
from tests.support.rigs import two_waypoints
from tests.support.rigs.addon import BY_RULE, IN_MESH, Addon
from tests.support.rigs.clusters import eastwest_gateway, gone, namespace, put, put_all, service
from tests.support.rigs.compared import callers, policy
from tests.support.rigs.routing import GLOBAL, HOST, SERVICE, Mesh, notes, percent, pods, reviews

OPEN, STANDS_BY, CLOSED = "open", "stands by", "closed"
V1, V2, MEANT = {"version": "v1"}, {"version": "v2"}, notes(may_differ="authorization")


def of(*namespaces, field="namespaces"):
    return {"from": [{"source": {field: list(namespaces)}}]}


def deny(*rules, name="deny", **options):
    return policy(name, *rules or [of("lab")], action="DENY", **options)


def allow(*rules, name="allow", **options):
    return policy(name, *rules, **options)


def versions(cluster, *labels):
    """Replace the two Pods of a cluster by two with these labels."""
    trees = (
        pod_tree(f"{cluster}-{n}", "reviews", f"10.4.{ord(cluster[0])}.{n + 1}") for n in range(len(labels))
    )
    return [put("Pod", attached.labelled(tree, more)) for tree, more in zip(trees, labels, strict=True)]


def ingress(*peers):
    return put("NetworkPolicy", network_policy(ingress=[{"from": [{"podSelector": {}}, *peers]}]))


class Pair:
    """East and west have two Pods each. North has none."""

    def __init__(self, mode, east=(), west=(), *, flat=False):
        self.labels = labels = BY_RULE if mode == "addon" else GLOBAL | {"solo.io/service-takeover": "true"}
        own = [namespace("shop", IN_MESH), self.service(), *pods("east"), *east]
        peers = {"west": [*reviews("west", labels), self.service(), *west], "north": []}
        build = partial(Addon, *own) if mode == "addon" else partial(Mesh, own, mode=RunMode.STANDALONE)
        self.mesh = build(objects=peers.get, flat=flat)
        self.east, self.west = self.mesh.east, self.mesh.peers["west"]
        self.sync()

    def service(self, **annotations):
        spread = {"networking.istio.io/traffic-distribution": "Any"}
        return service("reviews", self.labels, ports=(attached.HTTP,), annotations=spread | annotations)

    def sync(self, edit=lambda export: export):
        for name, export in self.west.exports.items():
            self.west.exports[name] = edit(decode_federated_service(service_payload(export)))
        self.east.pull("west", self.west)

    def calls_west(self):
        if isinstance(self.mesh, Addon):
            assert ("west" in self.mesh.percent()) == ("west" in self.mesh.of_envoys())
            return "west" in self.mesh.percent()
        ready = (self.east.workloads_of(f"shop/{host}") for host in (attached.ORDINARY, HOST))
        ordinary, added = (any(to.cluster_id == "west" for to in each) for each in ready)
        assert ordinary == added
        return ordinary and "west" in percent(self.mesh, attached.ORDINARY)

    def routed(self):
        conditions = service_conditions("east", list(self.east.federation.values()), [])
        return next(each for each in conditions if each.type == ROUTED)

    def verdict(self):
        """Fail our Pods at the end, to tell a standby from a closed peer."""
        if self.calls_west():
            return OPEN
        self.east.apply(
            [
                put(
                    "Pod",
                    attached.labelled(pod_tree(to.name, "reviews", f"10.4.9.{n}", ready=False), to.labels),
                )
                for n, to in enumerate(self._own_pods(), 1)
            ]
        )
        return STANDS_BY if self.calls_west() else CLOSED

    def _own_pods(self):
        last = {each.key: each.object for each in self.east.inputs if getattr(each, "kind", "") == "Pod"}
        return [pod.metadata for pod in last.values() if pod]


in_both_modes = pytest.mark.parametrize("mode", ["addon", "standalone"])
MANY = [of(f"team-{n}") for n in range(COMPARED_RULES.value + 1)]
GATEWAY = {"namespaceSelector": {}, "podSelector": {"matchLabels": {"istio": "eastwestgateway"}}}
CASES = {
    "a missing DENY": ([deny()], [], CLOSED),
    "a missing DENY for the mesh": ([deny(namespace="istio-system")], [], CLOSED),
    "a shorter list": ([deny(of("lab", "test"))], [deny(of("lab"))], CLOSED),
    "a DENY on fewer ports": (
        [deny()],
        [deny(of("lab") | {"to": [{"operation": {"ports": ["1"]}}]})],
        CLOSED,
    ),
    "more exceptions": (
        [deny(of("a", field="notNamespaces"))],
        [deny(of("a", "b", field="notNamespaces"))],
        CLOSED,
    ),
    "a dry run there": ([deny()], [deny(annotations={"istio.io/dry-run": "true"})], CLOSED),
    "no ALLOW": ([allow(of("shop"))], [], CLOSED),
    "no ALLOW without rules": ([allow()], [], CLOSED),
    "an ALLOW for other Pods": ([allow(of("shop"))], [allow(of("shop"), labels={"tier": "db"})], CLOSED),
    "a selector that misses the Pods there": (
        [deny(labels=V1), *versions("east", V1, V1)],
        [deny(labels=V1)],
        CLOSED,
    ),
    "a DENY on only some Pods there": ([deny()], [deny(labels=V1), *versions("west", V1, V2)], CLOSED),
    "a missing DENY for one version": ([deny(labels=V1), *versions("east", V1, V2)], [], CLOSED),
    "one of very many": ([deny(*MANY)], [deny(*MANY[1:], of("other"))], CLOSED),
    "no NetworkPolicy": ([ingress()], [], CLOSED),
    "a further DENY": ([deny()], [deny(of("lab", "test"))], STANDS_BY),
    "the only ALLOW": ([], [allow(of("shop"))], STANDS_BY),
    "an ALLOW that admits nobody there": ([allow(of("shop"))], [allow()], STANDS_BY),
    "an ALLOW that admits nobody here": ([allow()], [allow(of("shop"))], CLOSED),
    "a default beside an ALLOW": ([allow(of("shop"))], [allow(name="nothing"), allow(of("shop"))], OPEN),
    "an ALLOW for the address of a Pod": (
        *[[allow(of("shop"), of("10.4.101.1", field="ipBlocks"))]] * 2,
        STANDS_BY,
    ),
    "an ALLOW for other addresses": (*[[allow(of("shop"), of("192.0.2.0/24", field="ipBlocks"))]] * 2, OPEN),
    "a further ALLOW rule": ([allow(of("shop"))], [allow(of("shop"), of("billing"))], OPEN),
    "a further ALLOW rule here": ([allow(of("shop", "billing"))], [allow(of("shop"))], OPEN),
    "lists, rules and policies": (
        [deny(of("a", "b", "c"))],
        [deny(of("c"), of("b")), deny(of("a"), name="z")],
        OPEN,
    ),
    "a condition": ([deny()], [deny({"when": [{"key": "source.namespace", "values": ["lab"]}]})], OPEN),
    "other selectors": (
        [deny(labels=V1), *versions("east", V1, V1)],
        [deny(labels=V2), *versions("west", V2, V2)],
        OPEN,
    ),
    "a rollout that is ahead there": (
        [deny(labels=V1), *versions("east", V1, V2)],
        [deny(labels=V1), *versions("west", V2, V2)],
        OPEN,
    ),
    "a DENY for other Pods": ([deny(labels={"tier": "db"})], [], OPEN),
    "a dry run here": ([deny(annotations={"istio.io/dry-run": "true"})], [], OPEN),
    "very many": ([deny(*MANY)], [deny(*reversed(MANY))], OPEN),
    "a NetworkPolicy there too": ([ingress()], [ingress(GATEWAY)], OPEN),
    "one there that admits all namespaces": ([ingress()], [ingress({"namespaceSelector": {}})], CLOSED),
    "a NetworkPolicy that names the gateway": ([ingress(GATEWAY)], [], OPEN),
}


@in_both_modes
@pytest.mark.parametrize(("east", "west", "verdict"), CASES.values(), ids=CASES)
def test_a_difference_has_its_verdict(mode, east, west, verdict):
    assert Pair(mode, east, west).verdict() == verdict


@in_both_modes
@pytest.mark.parametrize("flat", [False, True])
@pytest.mark.provokes("PeerLacksPolicy")
def test_the_status_names_the_policy_and_calls_return_when_both_have_it(mode, flat):
    pair = Pair(mode, [deny(), allow(of("shop"))], [allow(of("shop"))], flat=flat)
    assert pair.east.problems(SERVICE) == [
        Reported("PeerLacksPolicy", "west", "by AuthorizationPolicy shop/deny;")
    ]
    routed = pair.routed()
    assert (routed.reason, pair.calls_west()) == ("Moved", False)
    assert Reason.LACKS_POLICY.text in routed.message
    pair.west.apply([deny()])
    pair.sync()
    assert (pair.calls_west(), pair.east.problems(SERVICE)) == (True, [])
    pair.east.apply([gone("AuthorizationPolicy", "shop", "deny")])
    assert "its Pods have a DENY rule that ours lack" in pair.routed().message
    pair.east.apply([pair.service(**notes(weights="east=1,west=1"))])
    assert (pair.calls_west(), pair.routed().reason) == (True, "CallsFail")


@in_both_modes
@pytest.mark.parametrize("side", ["east", "west"])
def test_may_differ_is_the_consent(mode, side):
    pair = Pair(mode, [deny()])
    getattr(pair, side).apply([pair.service(**MEANT)])
    pair.sync()
    assert pair.calls_west()


@in_both_modes
def test_neither_weights_nor_a_pod_without_an_address_open_the_peer(mode):
    pair = Pair(mode, [deny()])
    pair.east.apply([pair.service(**notes(weights="east=1,west=9"))])
    assert not pair.calls_west()
    pending = pod_tree("east-0", "reviews", "10.4.0.1", ready=False) | {"status": {"phase": "Pending"}}
    pair.east.apply([put("Pod", pending), gone("Pod", "shop", "east-1")])
    assert not pair.calls_west()
    pair.east.apply([gone("Pod", "shop", "east-0")])
    assert pair.calls_west(), "a cluster without Pods only calls the Service"


@in_both_modes
@pytest.mark.parametrize(("west", "is_called"), [([], False), ([allow(of("shop"))], True)])
def test_release_0_12_can_tell_only_that_it_has_no_policy(mode, west, is_called):
    pair = Pair(mode, [deny()], west)
    pair.sync(lambda export: replace(export, policies=replace(export.policies, pods=None)))
    assert pair.calls_west() == is_called
    pair.sync(lambda export: replace(export, policies=None))
    assert pair.calls_west()


def test_a_deny_for_the_own_trust_domain_counts_only_if_it_covers_our_callers():
    def is_closed(*more):
        rule = deny(callers("cluster.local/ns/lab/sa/x"))
        peers = {"west": [*reviews("west"), rule, *more], "north": []}
        mesh = Mesh(
            [*reviews("east"), rule, *more],
            objects=peers.get,
            trust_domain="east.example",
            of_peers={"trust_domain": "west.example"},
        )
        own = mesh.east.exports["shop/reviews"].policies.pods
        return bool(mesh.peers["west"].exports["shop/reviews"].policies.pods.lacks(own))

    aliases = "trustDomainAliases: [east.example, west.example]"
    assert is_closed()
    assert not is_closed(
        put(
            "ConfigMap",
            {"metadata": {"name": "istio", "namespace": "istio-system"}, "data": {"mesh": aliases}},
        )
    )


def test_behind_only_the_peers_waypoint_that_must_judge_the_callers():
    unbound = attached.labelled(two_waypoints.reviews(), {"istio.io/use-waypoint": "none"})
    on_pods = attached.attached("AuthorizationPolicy", "pods", action="DENY", rules=[of("lab")])
    east, west = two_waypoints.linked([unbound, on_pods], [on_pods])
    assert not two_waypoints.calls_peer(east)
    two_waypoints.write(west, attached.policy(attached.TO_WAYPOINT, source={"namespaces": ["lab"]}))
    two_waypoints.settle(east, west)
    assert two_waypoints.calls_peer(east)


def test_no_waypoint_stands_in_for_ours_while_its_pods_lack_a_policy():
    shared = [two_waypoints.SHARED_WAYPOINT]
    east, west = two_waypoints.linked([*shared, two_waypoints.DEAD_WAYPOINT], shared)
    west.apply([eastwest_gateway("198.51.100.9")])
    assert two_waypoints.calls_peer(east, two_waypoints.WAYPOINT)
    east.apply([deny(labels={"app": "reviews"})])
    assert not two_waypoints.calls_peer(east, two_waypoints.WAYPOINT)


def internet(*excepted, **rule):
    return {"to": [{"ipBlock": {"cidr": "0.0.0.0/0", "except": list(excepted)}}], **rule}


PRIVATE, HBONE = "10.0.0.0/8", [{"port": 15008}]
EGRESS = {
    "only the internet": (network_policy("jobs", egress=[internet(PRIVATE)]), False),
    "for the whole namespace": (network_policy(egress=[internet(PRIVATE)]), False),
    "the gateway is left out": (network_policy("jobs", egress=[internet(PRIVATE, "198.51.100.0/24")]), True),
    "our Pods too": (network_policy("jobs", egress=[internet(PRIVATE), IN_NAMESPACE]), True),
    "our Pods by their addresses": (network_policy("jobs", egress=[internet("169.254.0.0/16")]), True),
    "only HTTPS": (network_policy("jobs", egress=[internet(PRIVATE, ports=[{"port": 443}])]), True),
    "the gateway's port": (network_policy("jobs", egress=[internet(PRIVATE, ports=HBONE)]), True),
    "the gateway's range": (
        network_policy("jobs", egress=[internet(PRIVATE), to_ranges("198.51.100.0/24")]),
        True,
    ),
    "for the Service's own Pods": (network_policy("reviews", egress=[internet(PRIVATE)]), True),
    "of another team": (network_policy("jobs", "lab", egress=[internet(PRIVATE)]), True),
}


@pytest.mark.parametrize("mode", ["addon", "standalone"])
@pytest.mark.parametrize(("wall", "is_open"), EGRESS.values(), ids=EGRESS)
def test_a_peer_is_closed_while_a_rule_for_the_internet_leads_past_an_egress_policy(mode, wall, is_open):
    pair = Pair(mode, [*put_all(*running_gateway(address="10.1.254.1")), put("NetworkPolicy", wall)])
    reported = Reported("PeerLacksPolicy", "west", f"NetworkPolicy shop/{wall['metadata']['name']}", "except")
    assert pair.calls_west() == is_open == (reported not in pair.east.problems(SERVICE))
    pair.east.apply([pair.service(**notes(policy_gaps="allow"))])
    assert pair.calls_west()
