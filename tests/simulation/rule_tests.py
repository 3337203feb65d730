"""Judges mutants of the rules by the unit tests and by the judges that need no other program.

One run of the unchanged peerd notes in which tests each mutant would change a value: these tests *reach* it.
A mutant then gets only those tests, the fastest first, until one fails.
"""

import io
import multiprocessing
import signal
import sys
from collections import defaultdict
from collections.abc import Sequence
from concurrent.futures import ProcessPoolExecutor
from concurrent.futures.process import BrokenProcessPool
from contextlib import redirect_stdout

import pytest

from tests.simulation import mutants
from tests.simulation.mutants import Mutant

_JUDGES = (
    "addon", "denials", "golden/test_derive.py", "no_harm", "scenarios", "side_effects",
    "standalone/test_routed.py",
)  # fmt: skip
_PACKAGES = ("derive", "routing", "status", "addon", "standalone", "explain")
_OF_DERIVATION = (*(f"tests/unit/{to}" for to in _PACKAGES), *(f"tests/conformance/{to}" for to in _JUDGES))
_OF_PROBES = ("tests/unit/probes",)
_OPTIONS = ("-x", "-m", "not hypothesis", "-p", "no:cacheprovider", f"--rootdir={mutants.ROOT}")
_SECONDS_A_TEST = 60  # seconds of processor time, after which a mutant counts as hanging


def tests_of(area: str) -> tuple[str, ...]:
    """Return the files and folders whose tests judge an area."""
    return _OF_PROBES if area == "probes" else _OF_DERIVATION


def reaching_tests(watched: Sequence[Mutant]) -> dict[Mutant, list[str]]:
    """Return the tests that reach each mutant, fastest first. Exit if the unchanged peerd fails one."""
    if not watched:
        return {}
    paths = list(dict.fromkeys(path for mutant in watched for path in tests_of(mutant.area)))
    failure, reaching = _in_new_process(watch_tests, watched, paths)
    if failure:
        sys.exit(f"the unchanged peerd fails {failure}, so no mutant can be judged")
    return reaching


def judge(waiting, reaching):
    """Yield each mutant with the first of its *reaching* tests that fails for it, or with "" if none does."""
    for mutant in waiting:
        tests = reaching[mutant]
        try:
            yield mutant, _in_new_process(_first_failure, mutant, tests) if tests else ""
        except BrokenProcessPool:
            yield mutant, "a test that crashed or never ended"


def _in_new_process(function, *arguments):
    """Call *function* in a process that has not imported peerd yet."""
    with ProcessPoolExecutor(1, mp_context=multiprocessing.get_context("spawn")) as pool:
        return pool.submit(function, *arguments).result()


def watch_tests(watched: Sequence[Mutant], paths: Sequence[str]) -> tuple[str, dict[Mutant, list[str]]]:
    """Run the tests in *paths*. Return the first failure, and the tests that reach each mutant."""
    run, reaching = _Run(), [set[str]() for _ in watched]
    mutants.watch(watched, lambda index: reaching[index].add(run.current))
    run.start(paths)
    fastest = sorted(run.seconds, key=run.seconds.get)
    # What is computed during an import can affect any test.
    return run.failure, {
        mutant: fastest if "" in tests else [test for test in fastest if test in tests]
        for mutant, tests in zip(watched, reaching, strict=True)
    }


def _first_failure(mutant, tests):
    mutants.install(mutant)
    run = _Run(only=tests)
    run.start(dict.fromkeys(test.partition("::")[0] for test in tests))
    return run.failure


class _Run:
    """A run of pytest, and its plug-in. With *only*, it runs just those tests, in that order."""

    def __init__(self, only=None):
        self._only = only
        self.current = self.failure = ""
        self.seconds = defaultdict(float)

    def start(self, paths):
        arguments = [*_OPTIONS, *(str(mutants.ROOT / path) for path in paths)]
        with redirect_stdout(io.StringIO()):
            code = pytest.main(arguments, plugins=[self])
        if code not in {pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED} and not self.failure:
            raise RuntimeError(f"pytest ended with {code!r}: pytest {' '.join(arguments)}")

    def pytest_collectreport(self, report):
        if report.failed:
            self.failure = self.failure or report.nodeid

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, items):
        if self._only is not None:
            by_id = {item.nodeid: item for item in items}
            items[:] = [by_id[test] for test in self._only if test in by_id]

    def pytest_runtest_logstart(self, nodeid):
        self.current = nodeid
        if self._only is not None:
            signal.setitimer(signal.ITIMER_PROF, _SECONDS_A_TEST)  # the signal ends the process

    def pytest_runtest_logreport(self, report):
        self.seconds[report.nodeid] += report.duration
        if report.failed:
            self.failure = self.failure or report.nodeid
