"""The marker `provokes`, which names the problems that a test's input causes."""

import pytest

from peerd.model.problems.base import Problem


def pytest_configure(config):
    config.addinivalue_line("markers", "provokes(*codes): the test's input causes these problems")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item):
    codes = {code for mark in item.iter_markers("provokes") for code in mark.args}
    if not codes:
        return (yield)
    made, make = {}, Problem.__call__

    def record(problem, *arguments, **more):
        made[problem.code] = make(problem, *arguments, **more)
        return made[problem.code]

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Problem, "__call__", record)
        result = yield
    assert codes <= set(made), "the test does not provoke these problems"
    return result
