"""Istiod's flags are read from its Deployments. A value that peerd cannot determine counts as wrong (D41)."""

import pytest

from peerd.addon.reports.istiod_limits import check_flags
from peerd.model.generated import IstiodFlags
from tests.support.builders.istiod import MULTI_NETWORK, deployment, read

RIGHT = {"name": MULTI_NETWORK, "value": "true"}
WAYPOINT = f"{MULTI_NETWORK}_WAYPOINT"
SAFE = IstiodFlags(True)


@pytest.mark.parametrize("word", ["true", "True", "TRUE", "t", "T", "1"])
def test_every_true_of_go_is_accepted(word):
    """Istio reads its flags with Go's ParseBool."""
    assert read(deployment({"name": MULTI_NETWORK, "value": word})).safe


@pytest.mark.provokes("IstiodFlagsWrong")
@pytest.mark.parametrize(
    ("env", "named"),
    [
        ([], MULTI_NETWORK),
        ([{"name": MULTI_NETWORK, "value": "false"}], MULTI_NETWORK),
        ([{"name": MULTI_NETWORK, "value": "yes"}], MULTI_NETWORK),
        ([{"name": MULTI_NETWORK, "valueFrom": {"configMapKeyRef": {"name": "a"}}}], MULTI_NETWORK),
        ([RIGHT, {"name": MULTI_NETWORK, "value": "false"}], MULTI_NETWORK),
        ([RIGHT, {"name": WAYPOINT, "value": "0"}], WAYPOINT),
        ([RIGHT, {"name": WAYPOINT, "valueFrom": {"fieldRef": {"fieldPath": "x"}}}], WAYPOINT),
    ],
)
def test_any_other_value_is_reported(env, named):
    flags = read(deployment(*env))
    assert not flags.safe
    assert named in flags.problem
    assert flags.flag == named
    (problem,) = check_flags(flags).values()
    assert (problem.code, problem.object) == ("IstiodFlagsWrong", "Deployment/istio-system/istiod")


def test_a_value_from_a_config_map_is_unknown():
    assert not read(deployment(RIGHT, env_from=[{"configMapRef": {"name": "a"}}])).safe
    plain = {"name": WAYPOINT, "value": "true"}
    assert read(deployment(RIGHT, plain, env_from=[{"configMapRef": {"name": "a"}}])).safe


def test_without_an_istiod_the_last_known_flags_count():
    assert not read().safe
    assert not read(deployment(RIGHT, labels={"app": "other"})).safe
    assert read(before=SAFE) == SAFE


def test_peerd_is_no_istiod():
    """In standalone mode, peerd has istiod's label so that istioctl finds peerd (D35)."""
    other = deployment(name="peerd", labels={"app.kubernetes.io/name": "peerd"}, container="peerd")
    assert read(deployment(RIGHT), other) == read(deployment(RIGHT))


def test_other_container_names_are_unknown():
    """peerd reads istiod's flags only from the container named `discovery`."""
    assert not read(deployment(RIGHT, container="pilot")).safe


def test_a_second_istiod_without_the_flags_is_only_a_warning():
    right = deployment(*({"name": MULTI_NETWORK + end, "value": "true"} for end in ("", "_INGRESS")))
    flags = read(right, deployment(name="istiod-canary"))
    assert flags.safe
    assert [warning.object for warning in flags.warnings] == ["Deployment/istio-system/istiod-canary"]


@pytest.mark.provokes("IstiodFlagUnsuitable")
def test_a_missing_flag_for_ingress_is_reported_but_takes_no_endpoints_away():
    flags = read(deployment(RIGHT))
    (problem,) = check_flags(flags).values()
    assert flags.safe
    assert problem.field.endswith("env[AMBIENT_ENABLE_MULTI_NETWORK_INGRESS]")


@pytest.mark.parametrize(("policy", "problems"), [("fips-140-2", 1), ("fips-140-3", 0), ("pqc", 0)])
def test_a_compliance_policy_without_tls_1_3_is_reported(policy, problems):
    needed = ({"name": MULTI_NETWORK + end, "value": "true"} for end in ("", "_INGRESS"))
    flags = read(deployment(*needed, {"name": "COMPLIANCE_POLICY", "value": policy}))
    assert flags.safe
    assert [each.field.endswith("env[COMPLIANCE_POLICY]") for each in flags.warnings] == [True] * problems


def test_the_release_behind_a_digest_comes_from_the_labels():
    tree = deployment(
        {"name": MULTI_NETWORK, "value": "true"}, labels={"app.kubernetes.io/version": "1.32.2"}
    )
    assert [each.version for each in read(tree).istiods] == [(1, 32, 2)]
