"""Problems in users' objects are logged once, and shown while they last."""

from structlog.testing import capture_logs

from peerd.model.diagnostic import Diagnostic, Level
from peerd.observe.problems import Problems


def problem(name, message="is no address", **fields):
    return Diagnostic(
        f"Pod/shop/{name}", "status.podIP", message, "give an IP address", **fields, code="AddressInvalid"
    )


def test_a_problem_is_logged_once_with_object_field_and_fix():
    problems = Problems()
    with capture_logs() as logs:
        for _ in range(3):
            problems.replace("file/a.yaml", [problem("a", where="a.yaml")])
    assert logs == [
        {
            "event": "object_problem",
            "code": "AddressInvalid",
            "log_level": "error",
            "where": "a.yaml",
            "object": "Pod/shop/a",
            "field": "status.podIP",
            "problem": "is no address",
            "fix": "give an IP address",
        }
    ]


def test_a_warning_is_logged_as_one():
    problems = Problems()
    with capture_logs() as logs:
        problems.replace("x", [problem("a", severity=Level.WARNING)])
    assert [entry["log_level"] for entry in logs] == ["warning"]


def test_new_problems_of_a_source_replace_its_old_ones():
    problems = Problems()
    problems.replace("x", [problem("a"), problem("b")])
    with capture_logs() as logs:
        problems.replace("x", [problem("b"), problem("c")])
    assert [entry["object"] for entry in logs] == ["Pod/shop/c"]
    assert problems.present() == (problem("b"), problem("c"))


def test_an_empty_report_clears_only_the_problems_of_its_source():
    problems = Problems()
    problems.replace("x", [problem("a")])
    problems.replace("y", [problem("b")])
    problems.replace("x", ())
    assert problems.present() == (problem("b"),)


def test_a_problem_that_comes_back_is_logged_again():
    problems = Problems()
    problems.replace("x", [problem("a")])
    problems.replace("x", ())
    with capture_logs() as logs:
        problems.replace("x", [problem("a")])
    assert len(logs) == 1


def test_present_problems_are_sorted_and_unique():
    problems = Problems()
    problems.replace("y", [problem("b"), problem("a")])
    problems.replace("x", [problem("b")])
    assert problems.present() == (problem("a"), problem("b"))


def test_problems_are_not_logged_before_all_objects_are_known():
    problems = Problems()
    with capture_logs() as logs:
        problems.replace("API server", [problem("refused")])
        problems.replace("derive/x", [problem("a")])
        problems.replace("derive/y", [problem("b")])
        problems.replace("derive/x", ())
    assert [entry["object"] for entry in logs] == ["Pod/shop/refused"]
    assert problems.present() == (problem("b"), problem("refused"))
    with capture_logs() as logs:
        problems.complete()
        problems.replace("derive/y", [problem("b")])
        problems.replace("derive/z", [problem("c")])
    assert [entry["object"] for entry in logs] == ["Pod/shop/b", "Pod/shop/c"]
