"""Istiod's flags are read from its Deployments. A value that peerd cannot determine counts as wrong (D41)."""

import pytest

from peerd.derive.objects.istiod_limits import check_flags
from peerd.model.generated import IstiodFlags
from peerd.model.mode import RunMode
from tests.support.builders.istiod import SELECT, deployment, read

MULTI_NETWORK = "AMBIENT_ENABLE_MULTI_NETWORK"

RIGHT = {"name": SELECT, "value": "false"}
SAFE = IstiodFlags(True)


@pytest.mark.parametrize("word", ["false", "False", "FALSE", "f", "F", "0"])
def test_every_false_of_go_is_accepted(word):
    """Istio reads its flags with Go's ParseBool."""
    assert read(deployment({"name": SELECT, "value": word})) == SAFE


@pytest.mark.parametrize(
    ("env", "named"),
    [
        ([], SELECT),
        ([{"name": SELECT, "value": "true"}], SELECT),
        ([{"name": SELECT, "value": "no"}], SELECT),
        ([{"name": SELECT, "valueFrom": {"configMapKeyRef": {"name": "a", "key": "b"}}}], SELECT),
        ([RIGHT, {"name": SELECT, "value": "true"}], SELECT),
        ([RIGHT, {"name": MULTI_NETWORK, "value": "true"}], MULTI_NETWORK),
        ([RIGHT, {"name": MULTI_NETWORK, "value": "1"}], MULTI_NETWORK),
        ([RIGHT, {"name": MULTI_NETWORK, "valueFrom": {"fieldRef": {"fieldPath": "x"}}}], MULTI_NETWORK),
    ],
)
def test_any_other_value_is_reported(env, named):
    flags = read(deployment(*env))
    assert not flags.safe
    assert named in flags.problem
    assert flags.flag == named
    assert flags.where == "Deployment/istio-system/istiod"


def test_multi_network_may_be_false():
    assert read(deployment(RIGHT, {"name": MULTI_NETWORK, "value": "false"})) == SAFE


@pytest.mark.parametrize(
    ("env", "wrong"),
    [
        ([{"name": MULTI_NETWORK, "value": "true"}], ""),
        ([], MULTI_NETWORK),
        ([{"name": MULTI_NETWORK, "value": "false"}], MULTI_NETWORK),
        (
            [
                {"name": MULTI_NETWORK, "value": "true"},
                {"name": f"{MULTI_NETWORK}_WAYPOINT", "value": "false"},
            ],
            f"{MULTI_NETWORK}_WAYPOINT",
        ),
    ],
)
def test_an_istiod_that_serves_only_envoys_needs_multi_network(env, wrong):
    """When peerd serves the ztunnels, istiod serves only Envoys.

    Without the flag, waypoints do not use gateways, and do not accept calls by host name.
    """
    flags = read(deployment(RIGHT, *env), mode=RunMode.SPLIT)
    assert (flags.safe, flags.flag) == (not wrong, wrong)


def test_a_value_from_a_config_map_is_unknown():
    assert not read(deployment(RIGHT, env_from=[{"configMapRef": {"name": "a"}}])).safe
    plain = {"name": MULTI_NETWORK, "value": "false"}
    assert read(deployment(RIGHT, plain, env_from=[{"configMapRef": {"name": "a"}}])) == SAFE


def test_every_istiod_of_the_revision_counts():
    wrong = deployment(name="istiod-canary", labels={"istio.io/rev": "canary"})
    stable = deployment(RIGHT, labels={"istio.io/rev": "stable"})
    assert not read(stable, wrong).safe
    assert read(stable, wrong, revision="stable") == SAFE


def test_without_an_istiod_the_last_known_flags_count():
    assert not read().safe
    assert not read(deployment(RIGHT, labels={"app": "other"})).safe
    assert read(before=SAFE) == SAFE


def test_peerd_is_no_istiod():
    """In standalone mode, peerd has istiod's label so that istioctl finds peerd (D35)."""
    other = deployment(name="peerd", labels={"app.kubernetes.io/name": "peerd"}, container="peerd")
    assert read(deployment(RIGHT), other) == SAFE


def test_other_container_names_are_unknown():
    """peerd reads istiod's flags only from the container named `discovery`."""
    assert not read(deployment(RIGHT, container="pilot")).safe


@pytest.mark.parametrize("rollout", [{"updated": 1}, {"observed": 0}])
def test_rollout_waits_for_old_pods(rollout):
    waiting = read(deployment(RIGHT, **rollout))
    assert not waiting.safe
    assert "being replaced" in waiting.problem
    assert read(deployment(RIGHT, **rollout), before=SAFE) == SAFE
    assert not read(deployment(**rollout), before=SAFE).safe


def test_in_mode_addon_a_start_during_a_rollout_takes_no_endpoints_away():
    multi_network = {"name": MULTI_NETWORK, "value": "true"}
    assert read(deployment(multi_network, updated=1), mode=RunMode.ADDON).safe
    assert not read(deployment(), mode=RunMode.ADDON).safe


def test_in_mode_addon_a_second_istiod_without_the_flags_is_only_a_warning():
    right = deployment(*({"name": MULTI_NETWORK + end, "value": "true"} for end in ("", "_INGRESS")))
    flags = read(right, deployment(name="istiod-canary"), mode=RunMode.ADDON)
    assert flags.safe
    assert [warning.object for warning in flags.warnings] == ["Deployment/istio-system/istiod-canary"]


@pytest.mark.provokes("IstiodFlagUnsuitable")
def test_a_missing_flag_for_ingress_is_reported_but_takes_no_endpoints_away():
    flags = read(deployment(RIGHT, {"name": MULTI_NETWORK, "value": "true"}), mode=RunMode.SPLIT)
    (problem,) = check_flags(flags, RunMode.SPLIT).values()
    assert flags.safe
    assert problem.field.endswith("env[AMBIENT_ENABLE_MULTI_NETWORK_INGRESS]")


@pytest.mark.parametrize(("policy", "problems"), [("fips-140-2", 1), ("fips-140-3", 0), ("pqc", 0)])
def test_a_compliance_policy_without_tls_1_3_is_reported(policy, problems):
    needed = ({"name": MULTI_NETWORK + end, "value": "true"} for end in ("", "_INGRESS"))
    flags = read(deployment(*needed, {"name": "COMPLIANCE_POLICY", "value": policy}), mode=RunMode.ADDON)
    assert flags.safe
    assert [each.field.endswith("env[COMPLIANCE_POLICY]") for each in flags.warnings] == [True] * problems


def test_the_release_behind_a_digest_comes_from_the_labels():
    tree = deployment(
        {"name": MULTI_NETWORK, "value": "true"}, labels={"app.kubernetes.io/version": "1.32.2"}
    )
    assert [each.version for each in read(tree, mode=RunMode.ADDON).istiods] == [(1, 32, 2)]
