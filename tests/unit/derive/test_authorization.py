"""AuthorizationPolicies: the rules that ztunnel receives, and the problems that are reported."""

import msgspec
import pytest

from peerd.derive.policy.authorization import convert_policy
from peerd.derive.policy.trust_domains import TrustDomains
from peerd.model.address import Workload
from peerd.model.authorization import (
    Action,
    AddressBlock,
    Authorization,
    Clause,
    Match,
    MatchKind,
    PolicyScope,
    Rule,
    ServiceAccountMatch,
    StringMatch,
)
from peerd.model.kube.istio import AuthorizationPolicy
from tests.support.oracles.ztunnel_admission import Caller, lets_in
from tests.support.oracles.ztunnel_rules import violations
from tests.support.reported import Reported

ROOT = "istio-system"


def convert(spec, namespace="shop", dry_run="", **options):
    metadata = {"name": "p", "namespace": namespace, "annotations": {"istio.io/dry-run": dry_run}}
    policy = msgspec.convert({"metadata": metadata, "spec": spec}, AuthorizationPolicy)
    record, problems = convert_policy(policy, ROOT, **options)
    if record is not None:
        assert violations(record) == []
    return record, problems


def rules(*specs):
    return convert({"rules": list(specs)})[0].rules


def matches(*specs):
    (rule,) = rules(*specs)
    return [clause.matches for clause in rule.clauses]


def exact(value):
    return (StringMatch(MatchKind.EXACT, value),)


@pytest.mark.parametrize(
    ("namespace", "spec", "scope"),
    [
        (ROOT, {}, PolicyScope.GLOBAL),
        ("shop", {}, PolicyScope.NAMESPACE),
        ("shop", {"selector": {"matchLabels": {"app": "a"}}}, PolicyScope.WORKLOAD_SELECTOR),
        (ROOT, {"selector": {"matchLabels": {"app": "a"}}}, PolicyScope.WORKLOAD_SELECTOR),
        ("shop", {"selector": {"matchLabels": {}}}, PolicyScope.NAMESPACE),
        ("shop", {"selector": {}}, PolicyScope.NAMESPACE),
        (ROOT, {"selector": {}}, PolicyScope.GLOBAL),
    ],
)
def test_scope_follows_from_namespace_and_selector(namespace, spec, scope):
    assert convert(spec, namespace) == (Authorization("p", namespace, scope), ())


@pytest.mark.parametrize(
    "target",
    [{"targetRef": {"kind": "Service", "name": "s"}}, {"targetRefs": [{"kind": "Gateway", "name": "g"}]}],
)
def test_a_policy_with_targets_belongs_to_the_waypoint(target):
    assert convert({"action": "DENY", **target}) == (None, ())


@pytest.mark.provokes("ActionNeedsWaypoint")
@pytest.mark.parametrize("action", ["AUDIT", "CUSTOM"])
def test_actions_that_ztunnel_does_not_have_are_reported_and_not_sent(action):
    record, (problem,) = convert({"action": action})
    assert record is None
    assert (problem.object, problem.field) == ("AuthorizationPolicy/shop/p", "spec.action")
    assert problem == Reported("ActionNeedsWaypoint", action)


@pytest.mark.parametrize(
    ("word", "dry_run"), [("true", True), ("1", True), ("T", True), ("false", False), ("", False)]
)
def test_the_dry_run_annotation_is_read_like_a_boolean_in_go(word, dry_run):
    record, problems = convert({"action": "DENY"}, dry_run=word)
    assert (record.dry_run, problems) == (dry_run, ())


@pytest.mark.provokes("DryRunInvalid")
def test_a_policy_with_an_invalid_dry_run_annotation_is_enforced_and_reported():
    record, (problem,) = convert({"action": "DENY"}, dry_run="yes")
    assert not record.dry_run
    assert problem == Reported("DryRunInvalid", "'yes'")


def test_no_rules_and_an_empty_rule_differ():
    assert rules() == ()
    assert rules({}) == (Rule(),)


def test_a_rule_has_a_clause_for_to_then_for_from_then_for_each_when():
    rule = {
        "from": [{"source": {"namespaces": ["a"]}}, {"source": {"principals": ["p"]}}],
        "to": [{"operation": {"ports": ["1"]}}, {"operation": {"ports": ["2"]}}],
        "when": [
            {"key": "source.namespace", "values": ["n"]},
            {"key": "destination.port", "values": ["3"]},
        ],
    }
    assert matches(rule) == [
        (Match(destination_ports=(1,)), Match(destination_ports=(2,))),
        (Match(namespaces=exact("a")), Match(principals=exact("p"))),
        (Match(namespaces=exact("n")),),
        (Match(destination_ports=(3,)),),
    ]


@pytest.mark.parametrize(
    ("value", "match"),
    [
        ("*", StringMatch(MatchKind.PRESENCE)),
        ("*z", StringMatch(MatchKind.SUFFIX, "z")),
        ("a*", StringMatch(MatchKind.PREFIX, "a")),
        ("*a*", StringMatch(MatchKind.SUFFIX, "a*")),
        ("a", StringMatch(MatchKind.EXACT, "a")),
        ("**", StringMatch(MatchKind.SUFFIX, "*")),
    ],
)
@pytest.mark.parametrize("field", ["namespaces", "principals"])
def test_a_star_at_the_beginning_or_end_makes_a_pattern(field, value, match):
    source = {field: [value], f"not{field.title()}": [value]}
    expected = Match(**{field: (match,), f"not_{field}": (match,)})
    assert matches({"from": [{"source": source}]}) == [(expected,)]


def test_accounts_without_namespace_are_in_the_policys_namespace():
    source = {"serviceAccounts": ["x/y", "z"], "notServiceAccounts": ["a/b/c"]}
    expected = Match(
        service_accounts=(ServiceAccountMatch("x", "y"), ServiceAccountMatch("shop", "z")),
        not_service_accounts=(ServiceAccountMatch("a", "b/c"),),
    )
    assert matches({"from": [{"source": source}]}) == [(expected,)]


@pytest.mark.parametrize(
    ("text", "block"),
    [
        ("10.0.0.0/8", AddressBlock(b"\x0a\x00\x00\x00", 8)),
        ("10.1.2.3/8", AddressBlock(b"\x0a\x01\x02\x03", 8)),
        ("192.0.2.1", AddressBlock(b"\xc0\x00\x02\x01", 32)),
        ("::1", AddressBlock(bytes(15) + b"\x01", 128)),
        ("::/0", AddressBlock(bytes(16), 0)),
    ],
)
def test_ip_blocks_keep_their_host_bits(text, block):
    source = {"ipBlocks": [text], "notIpBlocks": [text]}
    assert matches({"from": [{"source": source}]}) == [(Match(source_ips=(block,), not_source_ips=(block,)),)]


@pytest.mark.provokes("RuleBlockInvalid")
@pytest.mark.parametrize(
    "text", ["bad", "", "10.0.0.0/33", "10.0.0.0/08", "10.0.0.0/", "10.0.0.0/+8", "fe80::1%a/64"]
)
def test_an_invalid_ip_block_is_ignored_and_reported(text):
    record, (problem,) = convert({"rules": [{"from": [{"source": {"ipBlocks": [text, "10.0.0.1"]}}]}]})
    assert record.rules[0].clauses[0].matches[0].source_ips == (AddressBlock(b"\x0a\x00\x00\x01", 32),)
    assert problem.field == "spec.rules[0].from[0].source.ipBlocks"
    assert problem == Reported("RuleBlockInvalid", repr(text))


@pytest.mark.provokes("RulePortInvalid")
@pytest.mark.parametrize(
    "text", ["http", "", "-1", "+80", "65536", "8_0", "８０", pytest.param("9" * 5000, id="long")]
)
def test_an_invalid_port_is_ignored_and_reported(text):
    record, (problem,) = convert({"rules": [{"to": [{"operation": {"notPorts": [text, "80"]}}]}]})
    assert record.rules[0].clauses[0].matches == (Match(not_destination_ports=(80,)),)
    assert problem.field == "spec.rules[0].to[0].operation.notPorts"


BLOCK, OTHER_BLOCK = AddressBlock(b"\x0a\x00\x00\x00", 8), AddressBlock(b"\x0a\x01\x00\x00", 16)
ANYBODY = (StringMatch(MatchKind.PRESENCE),)


@pytest.mark.parametrize(
    ("key", "value", "other", "match"),
    [
        ("source.ip", "10.0.0.0/8", "10.1.0.0/16", Match(source_ips=(BLOCK,), not_source_ips=(OTHER_BLOCK,))),
        (
            "destination.ip",
            "10.0.0.0/8",
            "10.1.0.0/16",
            Match(destination_ips=(BLOCK,), not_destination_ips=(OTHER_BLOCK,)),
        ),
        ("destination.port", "80", "81", Match(destination_ports=(80,), not_destination_ports=(81,))),
        ("source.namespace", "a", "*", Match(namespaces=exact("a"), not_namespaces=ANYBODY)),
        ("source.principal", "a", "*", Match(principals=exact("a"), not_principals=ANYBODY)),
    ],
)
def test_each_condition_has_its_field(key, value, other, match):
    assert matches({"when": [{"key": key, "values": [value], "notValues": [other]}]}) == [(match,)]


REQUEST_FIELDS = ("hosts", "notHosts", "methods", "notMethods", "paths", "notPaths")
CALLER_FIELDS = ("remoteIpBlocks", "requestPrincipals")
HEADER = {
    "from": [{"source": {"namespaces": ["n"]}}],
    "when": [{"key": "request.headers[x]", "values": ["y"]}],
}
OF_PORT, OF_NAMESPACE = Match(destination_ports=(80,)), Match(namespaces=exact("n"))
# Each case has a field that ztunnel does not know, a rule with that field, and the match that remains.
BEYOND_LAYER_4 = [
    *[(each, {"to": [{"operation": {each: ["x"], "ports": ["80"]}}]}, OF_PORT) for each in REQUEST_FIELDS],
    *[
        (each, {"from": [{"source": {each: ["*x"], "namespaces": ["n"]}}]}, OF_NAMESPACE)
        for field in CALLER_FIELDS
        for each in (field, f"not{field[0].upper()}{field[1:]}")
    ],
    ("request.headers[x]", HEADER, OF_NAMESPACE),
]


@pytest.mark.provokes("AllowRuleNeedsWaypoint", "RulePartlyEnforced")
@pytest.mark.parametrize(("field", "rule", "left"), BEYOND_LAYER_4, ids=[each[0] for each in BEYOND_LAYER_4])
def test_a_rule_with_fields_of_layer_7_allows_less_and_denies_more(field, rule, left):
    """Such an ALLOW rule is dropped, and the other rules stay. A DENY rule loses only these fields."""
    record, (problem,) = convert({"rules": [{"from": [{"source": {"namespaces": ["ok"]}}]}, rule]})
    assert len(record.rules) == 1
    assert problem.field == "spec.rules[1]"
    assert problem == Reported("AllowRuleNeedsWaypoint", field)
    record, (problem,) = convert({"action": "DENY", "rules": [rule]})
    assert record.rules[0].clauses[0].matches[0] == left
    assert problem == Reported("RulePartlyEnforced", field)


def test_a_deny_rule_of_which_nothing_is_left_matches_nobody_and_is_reported():
    rule = {"from": [{"source": {"requestPrincipals": ["*"]}}]}
    record, (problem,) = convert({"action": "DENY", "rules": [rule]})
    nobody = (Rule((Clause((Match(),)),)),)
    assert record == Authorization("p", "shop", PolicyScope.NAMESPACE, Action.DENY, nobody)
    assert problem == Reported("RulePartlyEnforced", "requestPrincipals", "never matches")


EAST = "east.example/ns/shop/sa/web"
NORTH = "north.example/ns/shop/sa/web"
PLAINTEXT = ""
CALLERS = {
    PLAINTEXT: Caller(),
    EAST: Caller("east.example", "shop", "web"),
    NORTH: Caller("north.example", "shop", "web"),
}


@pytest.mark.parametrize(
    ("source", "admitted"),
    [
        ({"trustDomains": ["east.example"]}, {EAST}),
        ({"trustDomains": ["east"]}, set()),
        ({"trustDomains": ["east*"]}, {EAST}),
        ({"trustDomains": ["*"]}, {EAST, NORTH}),
        ({"notTrustDomains": ["east.example"]}, {NORTH, PLAINTEXT}),
        ({"notTrustDomains": ["*"]}, {PLAINTEXT}),
        ({"trustDomains": ["*"], "notTrustDomains": ["north*"]}, {EAST}),
        ({"trustDomains": ["east.example"], "principals": [NORTH]}, set()),
        ({"trustDomains": ["east.example"], "principals": [NORTH, EAST]}, {EAST}),
        ({"trustDomains": ["east.example", "n*"], "principals": ["*"]}, {EAST, NORTH}),
        ({"trustDomains": ["east.example"], "principals": ["e*"]}, {EAST}),
        ({"trustDomains": ["*"], "principals": ["*/sa/web"]}, {EAST, NORTH}),
        ({"trustDomains": ["east.example"], "notPrincipals": [EAST]}, set()),
        ({"trustDomains": ["east.example"], "namespaces": ["bank"]}, set()),
    ],
    ids=lambda param: str(sorted(param) if isinstance(param, set) else param),  # same ids in all workers
)
@pytest.mark.parametrize("action", ["ALLOW", "DENY"])
def test_trust_domains_select_the_callers_of_these_domains(source, admitted, action):
    workload = Workload(uid="x", name="x", namespace="shop")
    record, problems = convert({"action": action, "rules": [{"from": [{"source": source}]}]})
    assert not problems
    let_in = {name for name, caller in CALLERS.items() if lets_in(workload, {"p": record}, caller)}
    assert let_in == (admitted if action == "ALLOW" else CALLERS.keys() - admitted)


@pytest.mark.parametrize(
    ("source", "matched"),
    [
        ({"trustDomains": ["*th.example"]}, {NORTH}),
        ({"trustDomains": ["*.example"]}, {EAST, NORTH}),
        ({"trustDomains": ["*.org", "east*"]}, {EAST}),
        ({"trustDomains": ["*web"]}, set()),
        ({"notTrustDomains": ["*th.example"]}, {EAST, PLAINTEXT}),
        ({"notTrustDomains": ["*.org"]}, {EAST, NORTH, PLAINTEXT}),
        ({"trustDomains": ["north.example"], "principals": ["*/sa/web"]}, {NORTH}),
    ],
)
@pytest.mark.parametrize("action", ["ALLOW", "DENY"])
def test_a_suffix_is_exact_for_accepted_trust_domains_and_refuses_all_others(source, matched, action):
    domains = TrustDomains("east.example", accepted=("east.example", "north.example"))
    record, problems = convert({"action": action, "rules": [{"from": [{"source": source}]}]}, domains=domains)
    callers = CALLERS | {"stranger": Caller("south.example", "shop", "web")}
    workload = Workload(uid="x", name="x", namespace="shop")
    let_in = {name for name, caller in callers.items() if lets_in(workload, {"p": record}, caller)}
    assert (let_in, problems) == (matched if action == "ALLOW" else CALLERS.keys() - matched, ())


@pytest.mark.parametrize(
    ("action", "source"),
    [("ALLOW", {"ipBlocks": ["bad"], "namespaces": ["shop"]}), ("DENY", {"notIpBlocks": ["bad"]})],
)
def test_a_list_without_a_valid_value_lets_nobody_pass(action, source):
    record, _ = convert({"action": action, "rules": [{"from": [{"source": source}]}]})
    assert not lets_in(Workload(uid="x", name="x", namespace="shop"), {"p": record}, CALLERS[EAST])
