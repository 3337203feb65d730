"""An object decodes to the same record from JSON and from a tree. An error names the field and its type."""

# ruff: noqa: E501 (a table of cases)

import json

import msgspec
import pytest

from peerd.model.kube.istio import MutualTls
from peerd.model.kube.kinds import PEER_AUTHENTICATION, POD, SERVICE
from peerd.sources.decode import DecodeError, decode_tree

POD_TREE = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"name": "p", "namespace": "n", "labels": {"app": "a"}, "managedFields": [{"x": 1}]},
    "spec": {"serviceAccountName": "sa", "containers": [{"ports": [{"containerPort": 80}]}]},
    "status": {"podIP": "10.0.0.1", "conditions": [{"type": "Ready", "status": "True"}]},
}


def test_json_and_tree_give_the_same_record():
    assert msgspec.json.decode(json.dumps(POD_TREE), type=POD.type) == decode_tree(POD, POD_TREE)


def test_null_fields_are_ignored():
    """API servers send `null` for empty lists of some kinds."""
    with_null = {**POD_TREE, "status": {"podIP": "10.0.0.1", "conditions": None}}
    without = {**POD_TREE, "status": {"podIP": "10.0.0.1"}}
    assert decode_tree(POD, with_null) == decode_tree(POD, without)


@pytest.mark.provokes("WrongType")
@pytest.mark.parametrize(
    ("kind", "change", "field", "message"),
    [
        (POD, {"spec": []}, "spec", "is a list, not a mapping"),
        (POD, {"spec": {"containers": {}}}, "spec.containers", "is a mapping, not a list"),
        (POD, {"spec": {"hostNetwork": "yes"}}, "spec.hostNetwork", "is a string, not true or false"),
        (POD, {"metadata": {"name": "p", "labels": {"a": "x", "b": 1}}}, "metadata.labels[b]", "is a whole number, not a string"),
        (SERVICE, {"spec": {"ports": [{"port": 1}, {"port": "x"}]}}, "spec.ports[1].port", "is a string, not a whole number"),
        (SERVICE, {"spec": {"selector": {"a": True}}}, "spec.selector[a]", "is true or false, not a string"),
        (SERVICE, {"spec": {"selector": {1.5: "a"}}}, "spec.selector (a key)", "is a number, not a string"),
    ],
)  # fmt: skip
def test_a_wrong_type_is_reported_with_object_field_and_types(kind, change, field, message):
    tree = {"metadata": {"name": "p", "namespace": "n"}, **change}
    with pytest.raises(DecodeError) as error:
        decode_tree(kind, tree, "m.yaml")
    diagnostic = error.value.diagnostic
    assert (diagnostic.field, diagnostic.message, diagnostic.where) == (field, message, "m.yaml")
    assert diagnostic.object.startswith(f"{kind.name}/")


def test_keys_that_yaml_parses_as_numbers_or_booleans_become_text():
    """kubectl does the same. Users write `portLevelMtls: {9090: ...}` without quotes."""
    tree = {
        "metadata": {"name": "p", "namespace": "n", "labels": {True: "a", 2: "b"}},
        "spec": {"portLevelMtls": {9090: {"mode": "STRICT"}}},
    }
    policy = decode_tree(PEER_AUTHENTICATION, tree)
    assert policy.metadata.labels == {"true": "a", "2": "b"}
    assert policy.spec.port_level_mtls == {"9090": MutualTls("STRICT")}
