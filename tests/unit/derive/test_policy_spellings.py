"""Two spellings that Istio takes for the same policy give the same result to all that read it."""

from itertools import product

from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from peerd.model.mode import RunMode
from peerd.peering.core.resources import decode_federated_service, service_payload
from tests.support.builders.attached import (
    CLIENT,
    HOST,
    ORDINARY,
    SERVER,
    TO_ENTRY,
    TO_SERVICE,
    TO_WAYPOINT,
    attached,
    policy,
    reviews,
    waypoint,
)
from tests.support.oracles.ztunnel_admission import Caller, lets_in
from tests.support.rigs.explained import Mesh, outcome

# Each attribute has its part of a rule, its field, its keys in `when`, and the spellings of some values.
# `{}` stands for the policy's namespace.
ATTRIBUTES = [
    ("from", "trustDomains", ["source.trustDomain"], [["cluster.local"], ["*.local"], ["far.example"]]),
    ("from", "serviceAccounts", ["source.serviceAccount"], [["client", "{}/client"], ["wp", "{}/wp"]]),
    ("from", "namespaces", ["source.namespace"], [["shop"], ["l*"]]),
    ("from", "principals", ["source.principal"], [["cluster.local/ns/shop/*"], ["*/sa/client"]]),
    ("from", "ipBlocks", ["source.ip"], [["10.1.0.2", "10.1.0.2/32"]]),
    ("to", "ports", ["destination.port"], [["80", "080"], ["8080"]]),
]
OF_HTTP = [
    ("to", "methods", [], [["POST", "post"], ["GET", "Get"]]),
    ("to", "hosts", ["request.headers[Host]", "request.headers[:authority]"], [[ORDINARY, ORDINARY.upper()]]),
    ("", "", ["request.headers[x-team]", "request.headers[X-Team]"], [["red"]]),
]
EVERY_POD = [{}, {"selector": {}}, {"selector": {"matchLabels": {}}}, {"selector": None}]
CALLERS = [
    Caller(),
    *(Caller(*each) for each in product(("cluster.local", "far.example"), ("shop", "lab"), ("client", "wp"))),
]


def spelt(random, conditions, namespace):
    """Return one of the rules that have these conditions."""
    rule = {}
    for (part, field, keys, _), negated, values in random.sample(conditions, len(conditions)):
        texts = [
            random.choice(each).format(namespace)
            for each in random.sample(values, len(values)) * random.randint(1, 2)
        ]
        if keys and (not part or random.random() < 0.5):
            when = {"key": random.choice(keys), "notValues" if negated else "values": texts}
            rule.setdefault("when", []).append(when)
        else:
            inner = "source" if part == "from" else "operation"
            name = f"not{field[0].upper()}{field[1:]}" if negated else field
            rule.setdefault(part, [{inner: {}}])[0][inner][name] = texts
    return rule


def spellings(random, attributes, targets, namespace="shop"):
    """Return two spellings of one AuthorizationPolicy."""
    lists = random.sample(list(product(attributes, (False, True))), random.randint(1, 3))
    conditions = [(of, negated, random.choices(of[-1], k=2)) for of, negated in lists]
    actions = random.choice([[{"action": "DENY"}], [{"action": "ALLOW"}, {}]])
    specs = (
        {"rules": [spelt(random, conditions, namespace)], **random.choice(actions), **random.choice(targets)}
        for _ in range(2)
    )
    return [attached("AuthorizationPolicy", namespace=namespace, **spec) for spec in specs]


def meshes(mode, *variants, behind="wp"):
    common = [CLIENT, SERVER, *waypoint(), reviews(behind=behind)]
    return [Mesh(mode=mode, east=[*common, *objects]) for objects in variants]


def readings(mesh):
    east = mesh.clusters["east"]
    (pod,), export = east.workloads_of(f"shop/{ORDINARY}"), east.exports["shop/reviews"]
    request = {":method": "POST", ":path": "/", "x-team": "red"}
    digests = export.policies.authorization, export.policies.authentication, export.policies.at_waypoint
    return {
        "ztunnel": [lets_in(pod, east.policies, caller) for caller in CALLERS],
        "closed names": export.protection.closed,
        "digests": [export.protection.meaning, *(each.meant for each in digests)],
        "explain": [outcome(mesh.explain(host, headers=request)) for host in (ORDINARY, HOST)],
    }


@settings(max_examples=settings().max_examples // 3)
@given(st.randoms(use_true_random=True), st.sampled_from(["shop", "istio-system"]))
def test_policies_of_pods(random, namespace):
    mtls = {"mode": random.choice(["STRICT", "PERMISSIVE"])}
    variants = (
        [each, attached("PeerAuthentication", namespace=namespace, mtls=mtls, **random.choice(EVERY_POD))]
        for each in spellings(random, ATTRIBUTES, EVERY_POD, namespace)
    )
    one, other = meshes(RunMode.STANDALONE, *variants, behind="none")
    assert readings(one) == readings(other)


@settings(max_examples=settings().max_examples // 3)
@given(st.randoms(use_true_random=True), st.sampled_from([TO_SERVICE, TO_WAYPOINT]))
def test_policies_of_waypoints(random, target):
    """One cluster also gives the global name the same spelling, and the other cluster the other one."""
    references = [target, target | {"group": target["group"] or "core"}]
    targets = [{"targetRefs": references}, *({"targetRef": each} for each in references)]
    policies = spellings(random, [*ATTRIBUTES, *OF_HTTP], targets)
    spec = {key: value for key, value in policies[0]["spec"].items() if key != "targetRef"}
    twins = [attached("AuthorizationPolicy", "twin", **spec | {"targetRefs": [TO_ENTRY]})]
    one, other = meshes(RunMode.ADDON, *([each, *twins * (target == TO_SERVICE)] for each in policies))
    assert readings(one) == readings(other)


def test_a_peers_waypoint_stands_in_with_another_spelling_and_with_an_earlier_release():
    def stands_in(theirs, **told):
        mesh = Mesh(
            mode=RunMode.STANDALONE,
            east=[CLIENT, *waypoint(ready=False), reviews(), in_when],
            west=[SERVER, *waypoint(), reviews(), theirs],
        )
        east, west = mesh.clusters.values()
        export = decode_federated_service(service_payload(west.exports["shop/reviews"]))
        west.exports["shop/reviews"] = replace(export, protection=replace(export.protection, **told))
        east.pull("west", west)
        return mesh.explain(HOST).decisive is None

    in_when = policy(TO_WAYPOINT, when={"key": "source.namespace", "values": ["lab"]})
    assert stands_in(policy(TO_WAYPOINT, source={"namespaces": ["lab"]}))
    assert not stands_in(policy(TO_WAYPOINT, source={"namespaces": ["bank"]}))
    assert stands_in(in_when, waypoint_digest=9330099183839116885, waypoint_meaning=0)  # as 0.5.0 sends it
