"""A faulty policy never admits a caller that the intended policy might refuse.

These tests check the decoded policies. tests/conformance/golden/test_misspelt_policies.py checks who may
connect.
"""

import json

import pytest

from peerd.kube.messages import ObjectVersion
from peerd.model.kube.istio import PolicyRule
from peerd.model.kube.kinds import AUTHORIZATION_POLICY, PEER_AUTHENTICATION
from peerd.model.kube.meta import ObjectKey
from peerd.sources.kubernetes import KindObjects
from peerd.sources.manifests import parse
from tests.support.builders.kube_objects import kube_object

POLICY = kube_object(
    "AuthorizationPolicy",
    "p",
    "n",
    labels={"a": "b"},
    spec={
        "selector": {"matchLabels": {"app": "a"}},
        "action": "DENY",
        "rules": [
            {
                "from": [{"source": {"namespaces": ["x"], "ipBlocks": ["10.0.0.0/8"]}}],
                "to": [{"operation": {"ports": ["80"]}}],
                "when": [{"key": "source.namespace", "values": ["x"]}],
            }
        ],
    },
)
PEER = kube_object(
    "PeerAuthentication",
    "p",
    "n",
    spec={"selector": {"matchLabels": {"app": "a"}}, "portLevelMtls": {"80": {"mode": "STRICT"}}},
)


def read(tree):
    manifest = parse("m.json", json.dumps(tree).encode(), 0.0)
    return manifest, manifest.objects.get((tree["kind"], ObjectKey("n", "p")))


def damaged(value, junk):
    """Return copies of *value*, each with one part replaced by *junk*."""
    yield junk
    if isinstance(value, dict):
        for key, below in value.items():
            yield from ({**value, key: new} for new in damaged(below, junk))
    if isinstance(value, list):
        for index, below in enumerate(value):
            yield from ([*value[:index], new, *value[index + 1 :]] for new in damaged(below, junk))


@pytest.mark.parametrize("junk", [None, 7, True, "x", [], {}, [7], [None], {"x": 7}, [[]], [{"x": []}]])
@pytest.mark.parametrize("policy", [POLICY, PEER], ids=["authorization", "peer authentication"])
def test_a_policy_counts_whatever_its_fields_contain(policy, junk):
    for spec in damaged(policy["spec"], junk):
        assert read({**policy, "spec": spec})[1] is not None, spec
    for name in ("labels", "annotations", "ownerReferences", "creationTimestamp", "uid", "unheardOf"):
        metadata = {"name": "p", "namespace": "n", name: junk}
        assert read({**policy, "metadata": metadata})[1] is not None, metadata


@pytest.mark.provokes("PolicyUnreadable")
@pytest.mark.parametrize(
    ("action", "rule", "field", "left"),
    [
        ("DENY", {"from": [{"source": {}}]}, "from[0]", PolicyRule()),
        ("DENY", {"to": [{"operation": {"ports": ["http"]}}]}, "to[0].operation.ports", PolicyRule()),
        ("DENY", {"when": [{"key": "source.namespce", "values": ["x"]}]}, "when[0].key", PolicyRule()),
        ("DENY", {"when": [{"key": "source.ip", "values": ["10.0.0.0/99"]}]}, "when[0].values", PolicyRule()),
        ("ALLOW", {"to": [{"operation": {"notPorts": ["http"]}}]}, "to[0].operation.notPorts", None),
        ("ALLOW", {"from": [{"source": {"notIpBlocks": ["home"]}}]}, "from[0].source.notIpBlocks", None),
    ],
)
def test_rules_with_invalid_conditions_allow_no_more_callers(action, rule, field, left):
    """A DENY rule loses the invalid condition, and so denies more. An ALLOW rule is left out completely."""
    manifest, policy = read({**POLICY, "spec": {"action": action, "rules": [rule]}})
    assert f"spec.rules[0].{field}" in [problem.field for problem in manifest.diagnostics]
    assert policy.spec.rules == (() if left is None else (left,))


class StoredObject:
    """A `Batcher` for one object."""

    def put(self, _kind, _key, value):
        self.value = value

    def report(self, _where, problems):
        self.problems = problems


def test_unknown_fields_from_an_api_server_allow_no_more_callers():
    rule = {"from": [{"source": {"namespaces": ["x"]}}], "newer": {"than": "peerd"}}
    stored = StoredObject()
    for kind, policy, spec in (
        (AUTHORIZATION_POLICY, POLICY, {"rules": [rule, {"to": [{"operation": {"ports": ["80"]}}]}]}),
        (PEER_AUTHENTICATION, PEER, {"newer": {"than": "peerd"}}),
    ):
        tree = {**policy, "spec": spec}
        raw = json.dumps({"type": "ADDED", "object": tree}).encode()
        KindObjects(kind, stored).put(ObjectVersion(ObjectKey("n", "p"), "u", "1"), raw)
        assert stored.value.spec.doubtful
        assert any("newer" in problem.field for problem in stored.problems)
        if kind is AUTHORIZATION_POLICY:
            assert [len(each.to) for each in stored.value.spec.rules] == [1]
