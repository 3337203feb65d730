"""For 100 random NetworkPolicies, `peerd explain` agrees with a real call, and its policies open the way.

Each lane is a caller in east and a Service with one Pod in west. In each round, every lane gets one policy in
each cluster. A connection outlives a new policy, and proxies keep theirs. So each round has new callers and
new waypoint Pods.
"""

import ipaddress
import json
import os
import time
from collections import Counter
from random import Random
from typing import NamedTuple

import pytest
import yaml
from click.testing import CliRunner

from peerd.cli.main import main
from tests.real.clusters import NAMESPACE, SYSTEM, at_once, until
from tests.real.joined.waypoints import waypoints
from tests.real.pods import named, pod_spec
from tests.real.with_istiod import shop
from tests.real.with_istiod.shop import BEHIND_WAYPOINT, EVERYWHERE, WAYPOINT, ordinary

SEED = int(os.environ.get("PEERD_TEST_SEED") or 1)
ROUNDS = 5
MARK = "peerd.io/random-policies"
GATEWAY_NAME, NAMESPACE_NAME = "gateway.networking.k8s.io/gateway-name", "kubernetes.io/metadata.name"
CANARY = "canary"


class Lane(NamedTuple):
    name: str
    has_east_waypoint: bool = False
    has_west_waypoint: bool = False

    @property
    def caller(self):
        return f"{self.name}-caller"


LANES = [
    *(Lane(f"plain-{number}") for number in range(7)),
    Lane("near", has_east_waypoint=True),
    Lane("far", has_west_waypoint=True),
    Lane("both", has_east_waypoint=True, has_west_waypoint=True),
]


def marked(tree, mark):
    tree["metadata"]["labels"] = tree["metadata"].get("labels", {}) | {MARK: mark}
    return tree


def idle_pod(name, labels):
    spec = pod_spec("ask", command=["sleep", "3600"], resources={}) | {"terminationGracePeriodSeconds": 0}
    return named("v1", "Pod", name, labels) | {"spec": spec}


def policy(name, pods, direction, rules):
    spec = {"podSelector": {"matchLabels": pods}, "policyTypes": [direction], direction.lower(): rules}
    return named("networking.k8s.io/v1", "NetworkPolicy", name) | {"spec": spec}


class Dice:
    """Draws policies whose parts nearly fit a connection, so that about half of them allow it."""

    def __init__(self, east_sees, west_sees):
        """The arguments are the addresses of west's gateway: that of its load balancer, and of its Pod."""
        self._random, self._addresses = Random(SEED), {"Egress": east_sees, "Ingress": west_sees}

    def in_east(self, lane):
        if lane.has_east_waypoint and self._random.random() < 0.6:
            return self._policy(lane, {GATEWAY_NAME: WAYPOINT}, "Egress")
        return self._policy(lane, {"app": lane.caller}, "Egress")

    def in_west(self, lane):
        if lane.has_west_waypoint and self._random.random() < 0.6:
            return self._policy(lane, {GATEWAY_NAME: WAYPOINT}, self._random.choice(["Ingress", "Egress"]))
        return self._policy(lane, {"pod": lane.name}, "Ingress")

    def _policy(self, lane, pods, direction):
        rules = [self._rule(direction) for _ in range(self._random.choice([0, 1, 1, 1, 2, 2, 3]))]
        if direction == "Egress":  # for DNS and istiod
            rules.append({"ports": [{"port": 53, "protocol": "UDP"}, {"port": 53}, {"port": 15012}]})
        tree = marked(policy(lane.name, pods, direction, rules), "round")
        if direction == "Ingress" and self._random.random() < 0.3:
            del tree["spec"]["policyTypes"]
        return tree

    def _rule(self, direction):
        peers = [self._peer(direction) for _ in range(self._random.choice([0, 1, 1, 1, 2, 2]))]
        ports = [self._port() for _ in range(self._random.choice([0, 1, 1, 2]))]
        # kube-router applies an `except` to all blocks of its rule. In Kubernetes, it limits only its own.
        if excepting := [peer for peer in peers if "except" in peer.get("ipBlock", ())]:
            peers = [excepting[0], *(peer for peer in peers if "ipBlock" not in peer)]
        return {"to" if direction == "Egress" else "from": peers, "ports": ports}

    def _peer(self, direction):
        choose = self._random.choice
        if self._random.random() < (0.6 if direction == "Egress" else 0.3):
            return {"ipBlock": self._block(ipaddress.ip_address(self._addresses[direction]))}
        namespaces = [{}, {NAMESPACE_NAME: SYSTEM}, {NAMESPACE_NAME: NAMESPACE}]
        operator = choose(["In", "NotIn", "Exists", "DoesNotExist"])
        values = [choose(["istio-eastwest", WAYPOINT])] if operator.endswith("In") else []
        pods = {"matchExpressions": [{"key": GATEWAY_NAME, "operator": operator, "values": values}]}
        peer = {"namespaceSelector": {"matchLabels": choose(namespaces)}, "podSelector": choose([{}, pods])}
        return {key: peer[key] for key in choose([[*peer], [*peer], ["namespaceSelector"], ["podSelector"]])}

    def _block(self, address):
        def around(place, free_bits):
            return str(ipaddress.ip_network((place, place.max_prefixlen - free_bits), strict=False))

        beside = type(address)(int(address) ^ 0x80)
        return self._random.choice(
            [
                {"cidr": around(address, 0)},
                {"cidr": around(address, 16)},
                {"cidr": around(beside, 4)},
                {"cidr": around(address, 16), "except": [around(address, 2)]},
                {"cidr": around(address, 16), "except": [around(beside, 2)]},
            ]
        )

    def _port(self):
        return self._random.choice(
            [
                {"port": 15008},
                {"port": 15008, "protocol": "TCP"},
                {"port": 15008, "protocol": "UDP"},
                {"protocol": "TCP"},
                {"port": 8080},
                {"port": 15000, "endPort": 15008},
                {"port": 15009, "endPort": 16000},
                {"port": "web"},
                {"port": "mesh"},
            ]
        )


class Canary:
    """A Pod outside the mesh. Once a change of its policy shows, all earlier changes are enforced too."""

    def __init__(self, cluster):
        self._cluster, self._is_open = cluster, True
        self._target = cluster.get("pod", "one")["status"]["podIP"]

    def wait_for_enforcement(self):
        self._is_open = not self._is_open
        rules = [{}] if self._is_open else []
        self._cluster.apply(marked(policy(CANARY, {"app": CANARY}, "Egress", rules), "lasting"))
        host = f"[{self._target}]" if ":" in self._target else self._target

        def shows():
            return bool(shop.ask(self._cluster, [(f"{host}:8080", "/", {})], CANARY)[0][0]) == self._is_open

        until(shows, f"{self._cluster} enforces NetworkPolicies", 60)


def remove(clusters, selector):
    kinds = "networkpolicies,pods,services"
    at_once(lambda cluster: cluster.kubectl("delete", kinds, f"--selector={selector}"), clusters)


@pytest.fixture
def clusters(team):
    """East and west, with the Services, servers and waypoints of all lanes."""
    east, west = both = team.east, team.west
    remove(both, MARK)
    try:
        with waypoints(both):
            for cluster in both:
                canary = idle_pod(CANARY, {"app": CANARY, "istio.io/dataplane-mode": "none"})
                objects = [canary]
                for lane in LANES:
                    is_guarded = lane.has_east_waypoint if cluster is east else lane.has_west_waypoint
                    labels = EVERYWHERE | (BEHIND_WAYPOINT if is_guarded else {})
                    objects.append(shop.service(lane.name, labels, {"pod": lane.name}))
                    if cluster is west:
                        objects.append(server := shop.pod(lane.name, west.context))
                        server["spec"]["containers"][0]["ports"].append(
                            {"name": "mesh", "containerPort": 15008}
                        )
                cluster.apply(*(marked(each, "lasting") for each in objects))
            at_once(lambda cluster: shop.ready(cluster, f"--selector={MARK}"), both)
            shop.expect(east, [(ordinary(lane.name), "/", {}) for lane in LANES], [200] * len(LANES), "one")
            yield both
    finally:
        remove(both, MARK)


def explain(clusters, lane):
    contexts = ",".join(each.context for each in clusters)
    command = "explain", f"{ordinary(lane.name)}:80", f"--from={NAMESPACE}/{lane.caller}", "--no-connect"
    done = CliRunner().invoke(
        main, [*command, f"--contexts={contexts}", "-o", "json"], catch_exceptions=False
    )
    assert done.exit_code in {0, 1}, done.output
    return json.loads(done.stdout)


def passes(explanation):
    """`explain` cannot know that this network plugin lets an ipBlock admit the gateway's Pods."""
    return explanation["result"] == "ok" or "applies an ipBlock to Pods" in explanation["verdict"]


def compare(clusters, lanes):
    """Call in each lane, and ask `explain`. Return the printed policies of each closed lane, by cluster."""

    def call(lane):
        return shop.ask(clusters[0], [(ordinary(lane.name), "/", {})], lane.caller)[0]

    closed = {}
    for lane, answer in zip(lanes, at_once(call, lanes), strict=True):
        explanation = explain(clusters, lane)
        printed = [
            (hop["cluster"], yaml.safe_load(hop["manifest"]))
            for hop in explanation["hops"]
            if hop["manifest"]
        ]
        assert bool(printed) != (answer[0] == 200), (
            f"{lane} gets {answer}, but: {explanation['verdict']}\n"
            f"{[cluster.get('networkpolicy', lane.name)['spec'] for cluster in clusters]}"
        )
        if printed:
            assert not explanation["success"]
            closed[lane] = printed
        elif not passes(explanation):  # the probes have not yet seen that the way is open again
            until(lambda lane=lane: passes(explain(clusters, lane)), explanation["verdict"], 60, 3)
    return closed


def start_round(clusters, dice):
    east, west = clusters
    remove(clusters, f"{MARK}=round")
    callers = (marked(idle_pod(lane.caller, {"app": lane.caller}), "round") for lane in LANES)
    east.apply(*map(dice.in_east, LANES), *callers)
    west.apply(*map(dice.in_west, LANES))

    def renew(cluster):
        cluster.kubectl("delete", "pod", f"--selector={GATEWAY_NAME}={WAYPOINT}", "--grace-period=1")
        cluster.settle(cluster.get("deployment", WAYPOINT))
        shop.ready(cluster, f"--selector={MARK}")

    at_once(renew, clusters)


def test_explain_agrees_with_real_calls_and_its_policies_open_the_way(clusters):
    east, west = clusters
    (gateway,) = west.gateways()
    balancer = east.link_to(west)["spec"]["addresses"][0]["value"]
    dice = Dice(balancer, west.pods(gateway)[0]["status"]["podIP"])
    canaries, tally = list(map(Canary, clusters)), Counter()
    for number in range(ROUNDS):
        began = time.monotonic()
        start_round(clusters, dice)
        at_once(Canary.wait_for_enforcement, canaries)
        closed = compare(clusters, LANES)
        # Open one cluster after the other, so that east's policy does not hide what west's does.
        # While west is closed, no call sets out, so east's policy shows only in a second turn.
        for cluster, canary in [*zip(clusters, canaries, strict=True)] * 2:
            trees = [tree for printed in closed.values() for at, tree in printed if at == cluster.id]
            lanes = [lane for lane, printed in closed.items() if cluster.id in dict(printed)]
            tally[f"closed in {cluster}"] += len(lanes)
            if trees:
                cluster.apply(*{to["metadata"]["name"]: marked(to, "round") for to in trees}.values())
                canary.wait_for_enforcement()
                closed = {lane: to for lane, to in closed.items() if lane not in lanes} | compare(
                    clusters, lanes
                )
        assert not closed, "the printed policies have not opened these lanes"
        print(f"\nseed {SEED}, round {number}: {time.monotonic() - began:.0f} s, {dict(tally)}", end="")
    assert all(10 <= count <= ROUNDS * len(LANES) - 10 for count in tally.values()), "the draw is one-sided"
