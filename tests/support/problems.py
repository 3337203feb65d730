"""The marker `provokes`, which names the problems that a test's input causes.

The test fails unless it makes each of them, and status, the page and `check` show that record alike.
On a test with parameters, each problem must come from at least one case.
"""

import re

import pytest
from msgspec.structs import replace

from peerd.model.federation import FederatedName
from peerd.model.problems.base import Problem
from peerd.model.problems.calls import CallProblem
from peerd.model.problems.checks import CheckProblem
from peerd.model.problems.exports import ReachProblem
from peerd.model.problems.links import PeerProblem


def pytest_configure(config):
    config.addinivalue_line("markers", "provokes(*codes): the test's input causes these problems")


@pytest.hookimpl(wrapper=True)
def pytest_pycollect_makeitem():
    cases = yield
    for case in cases if isinstance(cases, list) else ():
        case.cases = cases
    return cases


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item):
    codes = _codes(item)
    if not codes:
        return (yield)
    made, make = {}, Problem.__call__

    def record(problem, *arguments, **more):
        made[problem.code] = make(problem, *arguments, **more)
        return made[problem.code]

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Problem, "__call__", record)
        result = yield
    item.made = codes.intersection(made)
    marked = [each for each in item.cases if each.get_closest_marker("provokes")]
    if all(hasattr(each, "made") for each in marked):
        missing = {code for each in marked for code in _codes(each)}.difference(*(e.made for e in marked))
        assert not missing, f"the test does not provoke {missing}"
    for problem in map(made.get, item.made):
        # A PeerProblem comes from the state of a link, and has its own test. Only commands find the others.
        if not any(area.has(problem) for area in (PeerProblem, CheckProblem, CallProblem)):
            _assert_shown(replace(problem, object=problem.object or "Service/shop/web"))
    return result


def _codes(item):
    return {code for mark in item.iter_markers("provokes") for code in mark.args}


def _assert_shown(problem):
    # Most test runs need none of these modules.
    from peerd.observe.page.frame import Facts
    from peerd.observe.page.page import page
    from peerd.observe.page.table import Choice
    from peerd.status import conditions, service_conditions
    from tests.support.builders import checked_facts, page_facts

    obstacles = (problem,) if ReachProblem.has(problem) else ()
    name = FederatedName("shop/web", "web.shop.svc.clusterset.local", True, (), 0, obstacles=obstacles)
    if problem.object.startswith("Service/"):
        status = service_conditions.service_conditions("east", [name], [problem])
    elif problem.object.startswith("ServiceExport/"):
        status = service_conditions.export_conditions("east", [name], [problem])
    else:
        status = conditions.problem([problem])  # the condition of a link, and the Event of any other object
    assert f"[{problem.severity.value} {problem.code}]" in str(status)
    html = page(Facts(page_facts.snapshot(diagnostics=(problem,)), page_facts.NAMES), Choice({})).decode()
    assert re.findall(rf'"badge (\w+)"><span[^>]*>.</span> {problem.code}<', html) == [problem.severity.value]
    findings = [each for line in checked_facts.checked("", problem) for each in line.findings if each.code]
    assert [(each.code, each.severity) for each in findings] == [(problem.code, problem.severity)]
