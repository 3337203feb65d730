"""NetworkPolicies are read as Kubernetes defines them, and a printed policy opens just one way."""

import msgspec
import pytest
import yaml

from peerd.derive.network.openings import find_openings
from peerd.derive.network.rules import End, find_drops
from peerd.model.kube.networking import NetworkPolicy

WEB_LABELS = ("app", "web"), ("pod-template-hash", "abc")
WEB = End("web", "shop", WEB_LABELS, (("team", "a"),), ranges=("10.1.0.5/32",))
API = End("api", "bank", (("app", "api"),), (("team", "b"),), (("mesh", 15008),), ("10.2.0.5/32",))
FAR, FAR_6 = End("far", ranges=("203.0.113.7/32",)), End("far", ranges=("2001:db8::7/128",))
NAMED = End("a host name")


def policy(namespace="shop", **spec):
    return msgspec.convert(
        {"metadata": {"name": "wall", "namespace": namespace}, "spec": spec}, NetworkPolicy
    )


def drops(policies, source, destination, port=15008):
    def of(namespace):
        return [each for each in policies if each.metadata.namespace == namespace]

    return list(find_drops(of, source, destination, port))


def passes(policies, source, destination, port=15008):
    found = drops(policies, source, destination, port)
    return True if not found else False if any(each.is_sure for each in found) else None


def labels(**pairs):
    return {"matchLabels": pairs}


def block(cidr, *excepted):
    return {"to": [{"ipBlock": {"cidr": cidr, "except": excepted}}]}


def expression(key, operator, *values):
    return {"matchExpressions": [{"key": key, "operator": operator, "values": values}]}


@pytest.mark.parametrize(
    ("rule", "destination", "expected"),
    [
        ({}, FAR, True),
        ({"to": [], "ports": []}, NAMED, True),
        ({"to": [{"podSelector": {}}]}, API, False),
        ({"to": [{"namespaceSelector": {}}]}, API, True),
        ({"to": [{"namespaceSelector": {}}]}, FAR, False),
        ({"to": [{"namespaceSelector": {}}]}, NAMED, False),
        ({"to": [{"namespaceSelector": labels(team="b"), "podSelector": labels(app="db")}]}, API, False),
        ({"to": [{"namespaceSelector": labels(team="b")}, {"podSelector": labels(app="db")}]}, API, True),
        ({"to": [{"namespaceSelector": labels(**{"kubernetes.io/metadata.name": "bank"})}]}, API, True),
        ({"to": [{"namespaceSelector": expression("tier", "NotIn", "x")}]}, API, True),
        (block("203.0.113.0/24"), FAR, True),
        (block("203.0.113.9/24"), FAR, True),
        (block("203.0.113.0/24", "203.0.113.4/30"), FAR, False),
        ({"to": block("203.0.113.0/24", "203.0.113.4/30")["to"] + block("203.0.0.0/16")["to"]}, FAR, True),
        (block("0.0.0.0/0"), FAR_6, False),
        (block("2001:db8::/32", "2001:db8:1::/48"), FAR_6, True),
        (block("10.2.0.0/16"), API, None),  # on Cilium, it matches no Pod
        (block("10.3.0.0/16"), API, False),
        (block("nonsense"), FAR, False),
        (block("10.0.0.0/8"), NAMED, None),
        (block("10.2.0.0/25"), End("Pods", ranges=("10.2.0.0/24",)), None),
        (block("10.0.0.0/8"), End("two families", ranges=("10.2.0.5/32", "fd00::5/128")), None),
        ({"ports": [{"port": 15008}]}, FAR, True),
        ({"ports": [{"port": 8080}]}, FAR, False),
        ({"ports": [{"port": 15008, "protocol": "UDP"}]}, FAR, False),
        ({"ports": [{"protocol": "TCP"}]}, FAR, True),
        ({"ports": [{"port": 15000, "endPort": 15008}]}, FAR, True),
        ({"ports": [{"port": 15000, "endPort": 15007}]}, FAR, False),
        ({"ports": [{"port": "mesh"}]}, API, True),
        ({"ports": [{"port": "mesh"}]}, FAR, False),
    ],
)
def test_a_rule_allows_what_its_peers_and_its_ports_both_match(rule, destination, expected):
    assert passes([policy(policyTypes=["Egress"], egress=[rule])], WEB, destination) is expected


def test_without_policy_types_a_policy_restricts_ingress_and_egress_only_if_it_has_such_rules():
    assert passes([policy()], WEB, FAR)
    assert passes([policy()], API, WEB) is False
    assert passes([policy(egress=[{"ports": [{"port": 53}]}])], WEB, FAR) is False
    assert passes([policy(policyTypes=["Ingress"], egress=[{"ports": [{"port": 53}]}])], WEB, FAR)


def test_policies_add_up_and_both_ends_must_agree():
    closed, opened = policy(policyTypes=["Egress"]), policy(policyTypes=["Egress"], egress=[{}])
    for_others = policy(podSelector=labels(app="db"), policyTypes=["Egress"], egress=[{}])
    assert passes([closed, opened], WEB, API)
    assert passes([closed, for_others], WEB, API) is False
    assert passes([closed, opened, policy("bank")], WEB, API) is False


def test_labels_that_are_not_known_leave_the_answer_open():
    wall = policy("bank", ingress=[{"from": [{"namespaceSelector": labels(team="a")}]}])
    assert passes([wall], msgspec.structs.replace(WEB, namespace_labels=None), API) is None


def printed(found):
    return [msgspec.convert(yaml.safe_load(each.manifest), NetworkPolicy) for each in find_openings(found)]


@pytest.mark.parametrize("destination", [API, FAR, FAR_6])
def test_the_printed_policies_open_that_way_and_no_other(destination):
    walls = [policy(name, policyTypes=["Ingress", "Egress"]) for name in ("shop", "bank")]
    policies = walls + printed(drops(walls, WEB, destination))
    rolled = msgspec.structs.replace(WEB, labels=(("app", "web"), ("pod-template-hash", "new")))
    assert passes(policies, rolled, destination)
    assert passes(policies, WEB, destination, 8080) is False
    assert passes(policies, End("db", "shop", (("app", "db"),), ()), destination) is False
    assert passes(policies, WEB, End("other", ranges=("203.0.113.8/32",))) is False


def test_a_printed_policy_restricts_no_pod_that_was_free():
    wall = policy(podSelector=expression("free", "DoesNotExist"), policyTypes=["Egress"])
    free = msgspec.structs.replace(WEB, labels=(*WEB_LABELS, ("free", "yes")))
    assert passes([wall, *printed(drops([wall], WEB, FAR))], free, API)


def test_labels_stay_text_in_the_printed_policy():
    odd = msgspec.structs.replace(WEB, labels=(("app", "no"), ("k8s-app", "1e3\n}: x")))
    (opened,) = printed(drops([policy(policyTypes=["Egress"])], odd, FAR))
    assert opened.spec.pod_selector.match_labels == dict(odd.labels)
