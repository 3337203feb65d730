"""The steps of `peerd multicluster test` pass in a healthy mesh, and each fault fails the right step."""

import itertools

import pytest

from peerd.model.mode import RunMode
from peerd.operate.connectivity import report
from peerd.operate.connectivity.calls import Calls
from peerd.operate.connectivity.plan import gaps, linked_directions
from peerd.operate.connectivity.pods import Answer, NoContactError
from tests.simulation.loop import run
from tests.support.fakes.called_mesh import REFUSED, SILENT, CalledMesh
from tests.unit.operate.connectivity.members import member

WEST = Answer("the server in west", 0.004)
NEAR = Answer("the neighbour in east", 0.001)


def outcome_of(mesh, *members):
    """Run the steps in virtual time. By default east and west are linked both ways."""
    members = members or (member("east", "west"), member("west", "east"))
    directions = linked_directions(members)
    result = report.Report("t", {(each.source.name, each.target.name): {} for each in directions})
    pods = {
        each.name: {role: mesh.pod(each.name, role) for role in ("client", "neighbour")} for each in members
    }

    async def explain(direction, error):
        is_general = error.problem.code == "TestCallFailed"
        return (
            f"the cause in {direction.target.name}" if is_general else error.problem.fix,
            error.problem.code,
        )

    run(Calls(result, explain, lambda _line: None).make(directions, pods, 60))
    return result


def results(result, pair=("east", "west")):
    (steps,) = (
        each["steps"] for each in report.tree(result)["directions"] if (each["from"], each["to"]) == pair
    )
    return " ".join(each["result"] for each in steps.values())


def test_a_healthy_mesh_passes_with_its_figures():
    names = ("east", "west", "north")
    result = outcome_of(CalledMesh(lag=2), *(member(name, *names) for name in names))
    heading, *rows = report.table(result)
    assert heading == ["FROM", "TO", "BY NAME", "LARGE TRANSFER", "DENIED CALL", "FAIL-OVER", "RETURN"]
    assert [tuple(row[:2]) for row in rows] == list(itertools.permutations(names, 2))
    assert {tuple(row[2:]) for row in rows} == {("4.0 ms (max 4)", "39.6 MB/s", "refused", "2.0 s", "2.0 s")}
    assert list(report.text(result)) == ["Passed: 30 steps passed, 0 failed"]


def every(count, answer):
    return itertools.cycle([*[None] * (count - 1), answer])


def in_east(fault):
    mesh = CalledMesh(lag=2)
    mesh.fault = lambda cluster, *call: fault(mesh, *call) if cluster == "east" else None
    return mesh


def while_away(mesh, service):
    return service.startswith("failover") and not mesh.is_ready("east")


FAULTS = {
    "nothing answers": (
        lambda *_: SILENT,
        "failed skipped skipped skipped skipped",
        "server-west.t.mesh.internal:8080: no answer for 5 s (tried for 60 s)",
    ),
    "another cluster answers": (
        lambda *_: Answer("the server in north"),
        "failed skipped skipped skipped skipped",
        "was answered by the server in north instead of the server in west",
    ),
    "large packets vanish": (
        lambda mesh, role, service, port, size: size > 1400 and SILENT,
        "passed failed passed passed passed",
        "wrong MTU",
    ),
    "no policy is enforced": (
        lambda mesh, role, service, port, size: port == 8081 and WEST,
        "passed passed failed passed passed",
        "was answered, although an AuthorizationPolicy denies it",
    ),
    "the guarded port refuses everybody": (
        lambda mesh, role, service, port, size: port == 8081 and REFUSED,
        "passed passed failed passed passed",
        "the client's call to server-west.t.mesh.internal:8081",
    ),
    "the neighbour can call nothing": (
        lambda mesh, role, *_: role == "neighbour" and REFUSED,
        "passed passed failed passed passed",
        "the neighbour's call to server-west.t.mesh.internal:8080",
    ),
    "the denied call hangs": (
        lambda mesh, role, service, port, size: (role, port) == ("neighbour", 8081) and SILENT,
        "passed passed failed passed passed",
        "should be refused at once",
    ),
    "calls stay with an unready Pod": (
        lambda mesh, role, service, *_: while_away(mesh, service) and NEAR,
        "passed passed passed failed skipped",
        "by the neighbour in east instead of the server in west",
    ),
    "calls fail instead of moving": (
        lambda mesh, role, service, *_: while_away(mesh, service) and REFUSED,
        "passed passed passed failed skipped",
        "failover-east--west.t.mesh.internal:8080: the connection was closed",
    ),
}


@pytest.mark.parametrize(("fault", "expected", "words"), FAULTS.values(), ids=FAULTS)
@pytest.mark.provokes("TestCallFailed", "LargeTransferFailed", "PolicyNotEnforced")
def test_a_fault_fails_its_step_and_no_other_direction(fault, expected, words):
    result = outcome_of(in_east(fault))
    assert results(result) == expected
    assert results(result, ("west", "east")) == "passed passed passed passed passed"
    seen, cause, verdict = report.text(result)
    assert words in f"{seen}\n{cause}"
    assert verdict.startswith("Failed: ")


def test_calls_may_fail_only_before_the_name_has_settled():
    late = itertools.chain([SILENT] * 30, itertools.repeat(None))
    assert outcome_of(in_east(lambda *_: next(late))).has_passed
    lossy = every(15, SILENT)
    assert results(outcome_of(in_east(lambda *_: next(lossy)))).startswith("failed")


def test_calls_that_do_not_return_fail_the_last_step():
    has_left = []

    def stay_away(mesh, role, service, *_):
        if while_away(mesh, service):
            has_left.append(True)
        return service.startswith("failover") and has_left and WEST

    assert results(outcome_of(in_east(stay_away))) == "passed passed passed passed failed"


@pytest.mark.parametrize(("network", "passes"), [("flat", True), ("", False)])
def test_a_ready_neighbour_shares_calls_only_on_one_network(network, passes):
    halves = every(2, WEST)
    mesh = in_east(lambda mesh, role, service, *_: service.startswith("failover") and next(halves))
    members = member("east", "west", network=network), member("west", network=network)
    assert outcome_of(mesh, *members).has_passed == passes


def test_a_lost_pod_is_neither_a_pass_nor_a_failure_of_the_mesh():
    def lost(mesh, role, service, port, size):
        if size > 1:
            raise NoContactError("Pod t/client takes no orders")

    result = outcome_of(in_east(lost))
    assert results(result) == "passed unknown passed passed passed"
    assert (result.has_passed, result.has_failed) == (False, False)


def test_another_segment_is_called_by_its_own_domain_and_shares_no_name():
    mesh = in_east(lambda mesh, role, service, port, size: size > 1 and SILENT)
    result = outcome_of(mesh, member("east", "west"), member("west", domain="mesh.acme"))
    assert results(result) == "passed failed passed skipped skipped"
    assert "server-west.t.mesh.acme:8080" in next(report.text(result))


@pytest.mark.parametrize(
    ("members", "words"),
    [
        ([member("hub", "a", "b"), member("a"), member("b")], []),
        (
            [member("a", "b"), member("b"), member("c", "d")],
            ["c: is linked to none of the other clusters; run `peerd multicluster link`"],
        ),
        (
            [member("a", "b"), member("b"), member("c", mode=RunMode.ADDON)],
            ["c: is linked to none of the other clusters; run `peerd join`"],
        ),
        ([member("a", "b"), member("b", "")], ["b: the link istio-system/peer has never answered"]),
        ([member("a", "b", ""), member("b")], []),
    ],
)
def test_what_would_silently_stay_untested_is_a_problem(members, words):
    found = list(gaps(members, linked_directions(members)))
    assert [line[: len(start)] for line, start in zip(found, words, strict=True)] == words
