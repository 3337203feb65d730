"""A policy with a mistake in one field never admits a caller that the correct policy refuses.

Each field in the `spec` of every recorded policy is renamed, moved to another level, or written twice. A
model of ztunnel decides who is admitted. Each policy is tried alone, and together with policies that admit
everybody. Only the run with these open policies can show that a mistake turned a DENY into an ALLOW.
"""

import json
from functools import cache
from itertools import product
from typing import Any

import pytest
import yaml

from peerd.model.address import Workload
from peerd.model.kube.kinds import AUTHORIZATION_POLICY, PEER_AUTHENTICATION
from tests.support.oracles import golden
from tests.support.oracles.ztunnel_admission import Caller, lets_in

POLICIES = (AUTHORIZATION_POLICY.name, PEER_AUTHENTICATION.name)
FREE = ("matchLabels",)
"""These fields are maps whose keys users choose, so any key may be correct."""

OPEN = """
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: open-to-all, namespace: %(namespace)s}
spec: {rules: [{}]}
---
apiVersion: security.istio.io/v1
kind: PeerAuthentication
metadata: {name: plaintext-too, namespace: %(namespace)s, creationTimestamp: "2001-01-01T00:00:00Z"}
spec: {mtls: {mode: PERMISSIVE}}
"""
CALLERS = [
    Caller(*identity, source=source, port=port)
    for identity, source, port in product(
        [
            (),
            ("cluster.local", "x", "y"),
            ("cluster.local", "authz", "z"),
            ("cluster.local", "q", "r"),
            ("cluster.local", "a", "b"),
            ("td", "n1", "b"),
            ("elsewhere", "stranger", "w"),
        ],
        ["10.0.0.1", "10.1.0.1", "198.51.100.9"],
        [1, 80, 81, 8080, 9090],
    )
]


class Twice(dict[str, Any]):
    def __init__(self, tree, name, first, second):
        super().__init__({key: value for key, value in tree.items() if key != name})
        self.name, self.first, self.second = name, first, second


def written(value):
    """Return *value* as JSON text, which is also valid YAML."""
    if isinstance(value, dict):
        pairs = list(value.items())
        if isinstance(value, Twice):
            pairs += [(value.name, value.first), (value.name, value.second)]
        return "{" + ", ".join(f"{json.dumps(str(key))}: {written(below)}" for key, below in pairs) + "}"
    if isinstance(value, list):
        return "[" + ", ".join(map(written, value)) + "]"
    return json.dumps(value)


def mappings(value, path=()):
    """Yield (path, mapping) for each mapping whose field names are fixed by the API."""
    if isinstance(value, dict):
        if path[-1:] != ("portLevelMtls",):
            yield path, value
        for key, below in value.items():
            if key not in FREE:
                yield from mappings(below, (*path, key))
    elif isinstance(value, list):
        for index, below in enumerate(value):
            yield from mappings(below, (*path, index))


def level(path):
    return tuple(part for part in path if isinstance(part, str))


def put(tree, path, new):
    if not path:
        return new
    if isinstance(tree, list):
        return [put(each, path[1:], new) if index == path[0] else each for index, each in enumerate(tree)]
    return {key: put(each, path[1:], new) if key == path[0] else each for key, each in tree.items()}


def mistakes(policy):
    """For each possible mistake, yield its name and a copy of the policy with that mistake."""
    places = [(path, mapping) for path, mapping in mappings(policy) if path[:1] != ("metadata",)]
    for path, holder in places:
        if not path:
            continue
        for name, value in holder.items():
            rest = {key: each for key, each in holder.items() if key != name}
            without = put(policy, path, rest)
            where = ".".join(map(str, (*path, name)))
            for wrong in (name.swapcase(), name[1:2] + name[:1] + name[2:], f"{name}s", "newer"):
                if wrong != name:
                    yield f"{where} written {wrong}", put(policy, path, {**rest, wrong: value})
            for target, other in mappings(without):
                if level(target) != level(path) and target[:1] != ("metadata",) and name not in other:
                    yield f"{where} moved to {target}", put(without, target, {**other, name: value})
            for others in ({}, [], "x"):
                yield f"{where} twice", put(policy, path, Twice(holder, name, others, value))
                yield f"{where} twice", put(policy, path, Twice(holder, name, value, others))


@cache
def recorded(case):
    text = (golden.DERIVE / case / "input.yaml").read_bytes()
    trees = [tree for tree in yaml.load_all(text, Loader=yaml.CBaseLoader) if tree]
    for tree in trees:
        tree.pop("status", None) if tree["kind"] in POLICIES else None
    return trees


def admitted(objects):
    """Return all pairs (workload name, caller) in which the workload admits the caller."""
    commit = golden.derived(list(objects))
    policies = {name: record for name, record in commit.policies if record is not None}
    return frozenset(
        (name, caller)
        for name, workload in commit.addresses
        if isinstance(workload, Workload)
        for caller in CALLERS
        if lets_in(workload, policies, caller)
    )


CASES = [
    pytest.param(case, tree, id=f"{case}/{tree['metadata']['name']}")
    for case in golden.cases()
    for tree in recorded(case)
    if tree["kind"] in POLICIES
]


@pytest.mark.parametrize(("case", "policy"), CASES)
def test_a_misspelt_policy_admits_no_additional_caller(case, policy):
    around = [change for change in golden.input_of(case) if change.kind in {"Pod", "Namespace"}]
    others = golden.changes(OPEN.encode() % {b"namespace": policy["metadata"]["namespace"].encode()})
    known = {}

    def judged(tree):
        objects = golden.changes(written(tree).encode())
        if str(objects) not in known:
            known[str(objects)] = [admitted((*around, *objects, *more)) for more in ((), others)]
        return known[str(objects)]

    right = judged(policy)
    for mistake, tree in mistakes(policy):
        for allowed, still_allowed in zip(right, judged(tree), strict=True):
            assert still_allowed <= allowed, (mistake, written(tree.get("spec", tree)))
