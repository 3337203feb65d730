"""`join` adds istiod's rules for takeovers only where they export nothing, and `leave` removes them."""

from pathlib import Path

import pytest

from peerd.operate.join.takeovers import with_rules, without_rules
from tests.support.fakes.running_istio import Meshes, tree_of
from tests.support.rigs.addon import PROFILE
from tests.unit.operate.joining import JOIN, LEAVE, apart, succeed, with_secrets

AGAIN = "join --contexts east,west --set-istiod-flags"


@pytest.fixture
def meshes(monkeypatch):
    return Meshes(monkeypatch)


def mesh(cluster):
    return cluster.get("ConfigMap", "istio")["data"]["mesh"]


def test_join_adds_the_rules_and_leave_restores_the_text(meshes):
    east, _ = apart(meshes)
    before = mesh(east)
    succeed(meshes, JOIN)
    assert mesh(east) == with_rules(before) != before
    succeed(meshes, LEAVE)
    assert mesh(east) == before


def test_neither_an_upgrade_nor_a_run_next_to_an_older_peerd_adds_the_rules(meshes):
    east, _ = apart(meshes)
    original = east.get("ConfigMap", "istio")
    succeed(meshes, JOIN)
    east.api.put(east.get("ConfigMap", "istio") | {"data": original["data"]})
    east.knows_takeover_rules = False
    succeed(meshes, AGAIN)
    east.knows_takeover_rules = True
    succeed(meshes, f"{AGAIN} --image peerd:2")
    assert mesh(east) == original["data"]["mesh"]
    succeed(meshes, AGAIN)
    assert mesh(east) != original["data"]["mesh"]


def test_a_cluster_with_remote_secrets_gets_no_rules(meshes):
    east, _ = with_secrets(meshes)
    before = mesh(east)
    succeed(meshes, JOIN)
    assert mesh(east) == before


@pytest.mark.parametrize("namespace", ["istio-system", "istio-gateways", "edge", "shop"])
def test_istios_gateway_keeps_the_rules_out_unless_it_is_a_tenants(meshes, tmp_path, namespace):
    east, _ = apart(meshes)
    gateway = tree_of("gateway.networking.k8s.io/v1", "Gateway", "theirs", namespace)
    east.api.put(gateway | {"spec": {"gatewayClassName": "istio-east-west", "listeners": []}})
    before = mesh(east)
    (tmp_path / "values").write_text("peerd: {gateways: {trustedNamespaces: [edge]}}")
    for line in (f"{JOIN} --values {tmp_path}/values", AGAIN):
        succeed(meshes, line)
        assert (mesh(east) != before) == (namespace == "shop")


@pytest.mark.parametrize(
    "text",
    [
        PROFILE,
        PROFILE.rstrip(),
        f"# ours\n{PROFILE}trustDomain: a\n",
        "serviceScopeConfigs:\n  - scope: LOCAL\n",
    ],
)
def test_the_rules_are_added_once_and_leave_no_trace(text):
    changed = with_rules(text)
    assert (changed.count('solo.io/service-takeover": "true'), with_rules(changed)) == (2, changed)
    assert without_rules(changed) == text


@pytest.mark.parametrize(
    "text", ["", "serviceScopeConfigs: [{scope: GLOBAL}]", f"{PROFILE}# a\n- scope: LOCAL"]
)
def test_a_list_of_another_form_stays_as_it_is(text):
    assert with_rules(text) == text


def test_the_manual_has_the_rules():
    page = (Path(__file__).parents[3] / "docs/reference/names.md").read_text("utf-8")
    assert with_rules(PROFILE).removeprefix(PROFILE) in page
