"""`join` adds istiod's rules for takeovers only where they export nothing, and `leave` removes them."""

from unittest.mock import AsyncMock

import pytest
import yaml

from peerd.derive.names.takeover_rules import TAKEOVER_RULES
from peerd.operate.control_plane import PageError
from peerd.operate.join.scope_rules import missing_rules, rules_in, with_rules, without_rules
from tests.support.fakes.running_istio import Meshes, tree_of
from tests.support.rigs.addon import PROFILE
from tests.support.rigs.newcomer import printed_values
from tests.unit.operate.joining import LEAVE, apart, succeed, with_secrets

JOIN = "join --contexts east,west --image peerd:1 --set-istiod-flags"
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


def take_over(cluster):
    service = tree_of("v1", "Service", "reviews", "shop")
    service["metadata"]["labels"] = {"solo.io/service-takeover": "true"}
    cluster.api.put(service | {"spec": {}})


def test_without_the_flag_only_a_cluster_that_uses_takeovers_hears_of_the_rules(meshes):
    east, west = apart(meshes)
    before, line = mesh(west), JOIN.removesuffix(" --set-istiod-flags")
    assert "takeover" not in succeed(meshes, line)
    take_over(east)
    assert printed_rules(succeed(meshes, line))
    assert (mesh(east), mesh(west)) == (with_rules(before), before)


def test_a_run_next_to_a_peerd_that_does_not_answer_adds_no_rules(meshes, monkeypatch):
    east, _ = apart(meshes)
    original = east.get("ConfigMap", "istio")
    succeed(meshes, JOIN)
    east.api.put(east.get("ConfigMap", "istio") | {"data": original["data"]})
    with monkeypatch.context() as patches:
        patches.setattr("peerd.operate.join.takeovers.read_overview", AsyncMock(side_effect=PageError))
        succeed(meshes, AGAIN)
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


def upgrade_istio(cluster, values, **metadata):
    """Write the mesh configuration as Helm does: a list in *values* replaces that of the profile."""
    config = yaml.safe_load(mesh(cluster)) | yaml.safe_load(PROFILE) | yaml.safe_load(values)["meshConfig"]
    tree = cluster.get("ConfigMap", "istio")
    cluster.api.put(
        tree | {"metadata": tree["metadata"] | metadata, "data": {"mesh": yaml.safe_dump(config)}}
    )


def printed_rules(output):
    return next(each for each in printed_values(output) if "serviceScopeConfigs" in each)


def test_the_printed_values_keep_the_owners_rules(meshes):
    (east,) = apart(meshes, "east")
    take_over(east)
    own = "{scope: GLOBAL, namespaceSelector: {matchLabels: {shared: ''}}}, {scope: LOCAL}"
    upgrade_istio(east, f"meshConfig: {{serviceScopeConfigs: [{own}]}}")
    before, line = rules_in(mesh(east)), JOIN.replace(",west", "")
    upgrade_istio(east, printed_rules(succeed(meshes, line)))
    assert rules_in(mesh(east)) == (*before, *TAKEOVER_RULES)
    assert "takeover" not in succeed(meshes, line)


def test_the_same_command_restores_what_an_upgrade_of_istio_dropped(meshes):
    east, _ = apart(meshes)
    succeed(meshes, JOIN)
    upgrade_istio(east, "meshConfig: {}")
    succeed(meshes, JOIN)
    assert not missing_rules(mesh(east))


def test_generate_lists_the_whole_rules_once_a_service_asks_for_a_takeover(meshes):
    (east,) = apart(meshes, "east")
    before, line = rules_in(mesh(east)), "join --context east --image peerd:1 --generate"
    assert "takeover" not in succeed(meshes, line)
    east.api.put(tree_of("v1", "Service", "web", labels={"solo.io/service-takeover": "true"}) | {"spec": {}})
    upgrade_istio(east, printed_rules(succeed(meshes, line).replace("\n#", "\n")))
    assert rules_in(mesh(east)) == (*before, *TAKEOVER_RULES)


def test_join_prints_the_repair_where_the_rules_have_replaced_istios_own(meshes):
    east, _ = apart(meshes)
    take_over(east)
    values = yaml.safe_load(printed_rules(succeed(meshes, JOIN)))
    del values["meshConfig"]["serviceScopeConfigs"][0]
    upgrade_istio(east, yaml.safe_dump(values))
    upgrade_istio(east, printed_rules(succeed(meshes, JOIN)))
    assert rules_in(mesh(east)) == (*TAKEOVER_RULES, *rules_in(PROFILE))
