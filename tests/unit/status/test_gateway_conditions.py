"""A peer's state determines the conditions, as the table in docs/reference/status.md says."""

import re
from pathlib import Path as FilePath

import pytest

from peerd.model.diagnostic import Diagnostic, Level
from peerd.model.federation import ListedDomain, PeerState, Trust
from peerd.model.kube.gateway import Gateway, GatewayAddressField, GatewayClass, GatewayClassSpec, GatewaySpec
from peerd.model.kube.meta import ObjectMeta
from peerd.model.trust_domains import Party, find_refusal
from peerd.model.wording import renewal_takes_hours
from peerd.operate.links import problem_of
from peerd.status import gateway_conditions as gw
from peerd.status.conditions import PROBLEM, conditions_tree, shorten, true
from peerd.status.gateway_conditions import Path, PathFacts, PeerFacts

PAGE = (FilePath(__file__).parents[3] / "docs/reference/status.md").read_text("utf-8")


def rows(head):
    """Return the cells of the table whose first column has the heading *head*."""
    lines = PAGE[PAGE.index(f"| {head} |") :].split("\n\n")[0].splitlines()
    return [[cell.strip() for cell in line.strip("| ").split(" | ")] for line in lines[2:]]


def gateway(*addresses, generation=3):
    meta = ObjectMeta(name="west", namespace="istio-eastwest", generation=generation)
    fields = tuple(GatewayAddressField(value, "IPAddress") for value in addresses)
    return Gateway(metadata=meta, spec=GatewaySpec("istio-remote", addresses=fields))


REACHED = PathFacts(Path.REACHED)


def conditions(peer, path=REACHED, diagnostics=(), *, of=None, **kwargs):
    listed = gw.remote_conditions(of or gateway("192.0.2.1"), peer, path, diagnostics, **kwargs)
    return {each.type: each for each in listed}


def short(condition):
    return "—" if condition is None else f"{condition.status}, {condition.reason}"


def test_every_state_is_in_the_documentation():
    named = {row[0].partition(",")[0] for row in rows("in state")}
    assert named == {state.value for state in PeerState}


@pytest.mark.parametrize("row", rows("in state"), ids=lambda row: row[0])
def test_conditions_are_as_documented(row):
    state, _, error = row[0].partition(", ")
    peer = PeerFacts(PeerState(state), error="broken" if error else "")
    held = conditions(PeerFacts(peer.state, synced=True, error=peer.error))
    missing = conditions(peer)
    assert row[1:] == [
        short(held.get(gw.CONNECTED)),
        short(held.get(gw.SUCCEEDED)),
        short(missing.get(gw.SUCCEEDED)),
    ]
    assert short(missing.get(gw.CONNECTED)) == row[1]
    if error:
        assert "broken" in held[gw.CONNECTED].message


def test_every_condition_of_a_gateway_is_described():
    described = {row[0].strip("`"): " ".join(row) for row in rows("condition")}
    assert {gw.ACCEPTED, gw.PROGRAMMED, gw.CONNECTED, gw.SUCCEEDED, gw.DATA_PLANE, PROBLEM} <= set(described)
    assert "`GatewayUnknown`" in described[gw.DATA_PLANE]
    assert "`Unreachable`" in described[gw.DATA_PLANE]


@pytest.mark.parametrize("path", Path)
def test_the_condition_of_the_data_plane_is_the_result_of_the_probe(path):
    condition = conditions(PeerFacts(PeerState.LIVE, synced=True), PathFacts(path, "why"))[gw.DATA_PLANE]
    assert (condition.reason, condition.status) == path.value
    assert "why" in condition.message
    assert condition.status != "False" or gw.path_problem(PathFacts(path)).code in condition.message


@pytest.mark.parametrize(
    ("percent", "text"),
    [(0, ""), (75, "; it is drained by 75 %"), (100, "; it is drained: no new connections")],
)
def test_a_drained_cluster_is_named_on_both_gateways(percent, text):
    link = conditions(PeerFacts(PeerState.LIVE, synced=True, cluster="west", draining=percent))
    assert link[gw.CONNECTED].message == f"connected to cluster west{text}"
    own = Gateway(metadata=ObjectMeta(annotations={"solo.io/draining-weight": str(percent)}))
    status = gw.gateway_status(own, gw.GatewayFacts((("IPAddress", "192.0.2.1"),)))
    (programmed,) = [each for each in status["conditions"] if each["type"] == gw.PROGRAMMED]
    assert programmed["message"] == f"its Service has an address{text}"


def test_a_gateway_to_this_cluster_itself_is_only_accepted():
    """`Accepted` has the reason `Self` (D15). peerd does not dial, so it sets no connection conditions."""
    by_type = conditions(PeerFacts(PeerState.SELF))
    assert short(by_type[gw.ACCEPTED]) == "True, Self"
    assert not {gw.CONNECTED, gw.SUCCEEDED, gw.DATA_PLANE} & set(by_type)


def test_an_invalid_gateway_says_why():
    wrong = Diagnostic("Gateway/a/west", "spec.addresses", "has no address", "add one")
    odd = Diagnostic("Gateway/a/west", "spec.listeners", "is odd", "mend it", Level.WARNING)
    status = conditions(None, diagnostics=(odd, wrong), of=gateway())
    assert short(status[gw.ACCEPTED]) == "False, Invalid"
    assert status[gw.ACCEPTED].message == "spec.addresses: has no address; add one [error Unlisted]"
    assert short(status[gw.PROGRAMMED]) == "False, AddressNotAssigned"
    assert short(status[PROBLEM]) == "True, NotServed"
    assert (
        status[PROBLEM].message
        == "spec.addresses: has no address; add one [error Unlisted] | spec.listeners: " + odd.status_text
    )
    assert short(conditions(None, peering=False)[gw.ACCEPTED]) == "True, PeeringOff"


def test_a_warning_alone_leaves_the_gateway_accepted():
    odd = Diagnostic("Gateway/a/west", "spec.listeners", "is odd", "mend it", Level.WARNING)
    by_type = conditions(PeerFacts(PeerState.LIVE, synced=True), diagnostics=(odd,))
    assert short(by_type[gw.ACCEPTED]) == "True, Accepted"
    assert short(by_type[PROBLEM]) == "True, NotAsMeant"


def test_beside_istiod_only_our_own_conditions_are_written():
    """The rest of the status, including the addresses, belongs to istiod (D33)."""
    peer = PeerFacts(PeerState.LIVE, synced=True)
    listed = gw.remote_conditions(gateway("192.0.2.1"), peer, PathFacts(Path.REACHED))
    alone = gw.remote_status(gateway("192.0.2.1"), listed, with_istiod=False)
    with_istiod = gw.remote_status(gateway("192.0.2.1"), listed, with_istiod=True)
    assert alone["addresses"] == [{"type": "IPAddress", "value": "192.0.2.1"}]
    assert {each["type"] for each in alone["conditions"]} >= {gw.ACCEPTED, gw.PROGRAMMED, gw.CONNECTED}
    assert {each["type"] for each in with_istiod["conditions"]} == {gw.CONNECTED, gw.SUCCEEDED, gw.DATA_PLANE}
    assert list(with_istiod) == ["conditions"]
    assert {each["observedGeneration"] for each in alone["conditions"]} == {3}


def test_only_classes_of_our_controllers_are_accepted():
    ours = GatewayClass(spec=GatewayClassSpec("peerd.io/eastwest-controller"))
    assert [
        short(each) for each in gw.class_conditions(ours, frozenset({"peerd.io/eastwest-controller"}))
    ] == ["True, Accepted"]
    assert gw.class_conditions(ours, frozenset({"istio.io/unmanaged-gateway"})) == ()


def test_a_message_is_cut_where_it_is_too_long():
    from peerd.limits import STATUS_MESSAGE_CHARACTERS, hits

    before = hits(STATUS_MESSAGE_CHARACTERS)
    assert shorten("short") == "short"
    assert hits(STATUS_MESSAGE_CHARACTERS) == before
    assert len(shorten("x" * 5000)) == STATUS_MESSAGE_CHARACTERS.value
    assert hits(STATUS_MESSAGE_CHARACTERS) == before + 1


def test_the_condition_with_all_problems_has_more_room():
    from peerd.limits import PROBLEM_CHARACTERS
    from peerd.status.conditions import PROBLEM, conditions_tree, true

    (written,) = conditions_tree([true(PROBLEM, "NotAsMeant", "x" * 40_000)], 0)
    assert len(written["message"]) == PROBLEM_CHARACTERS.value <= 32_768  # the most that a Gateway may have


def test_reasons_are_valid_in_the_api():
    """`metav1.Condition` requires a reason in CamelCase."""
    reasons = [reason for _, reason in gw.CONNECTION.values()] + [
        each for pair in gw.SYNC.values() for each in pair
    ]
    reasons += [path.value[0] for path in Path]
    assert all(re.fullmatch(r"[A-Za-z]+", each) for each in reasons if each)
    assert "observedGeneration" not in conditions_tree([true("A", "B")], 0)[0]


def test_a_gateway_that_was_not_checked_yet_is_not_called_invalid():
    assert short(conditions(None)[gw.ACCEPTED]) == "Unknown, Pending"


def test_the_link_command_sees_in_the_status_that_a_renewal_takes_hours():
    east = Party("east", "a.example", Trust(listed=(ListedDomain("b.example", renewed_at=2e9),), signs=True))
    refusal = find_refusal(east, Party("west", "b.example", Trust()))
    written = conditions(PeerFacts(PeerState.LIVE, synced=True), PathFacts(Path.RENEWING, str(refusal)))
    assert renewal_takes_hours(problem_of({"status": {"conditions": conditions_tree(written.values(), 0)}}))
