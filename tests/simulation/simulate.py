"""Run seeds: `make simulate SEEDS=100 FROM=1`. If a seed fails, print its history and exit with 1."""

import argparse
import shutil
import statistics
import sys
import tempfile
import time
from collections import Counter
from contextlib import contextmanager
from multiprocessing import get_context
from pathlib import Path
from random import Random

from tests.simulation import coverage, guarantees, linked, restores
from tests.simulation.seeds import ALL_FAULTS, EVENTS, make_ca, plan_of, run_plan

_MANY = 500  # a run of this many seeds must cover every event
_LINKED = 10  # every tenth standalone seed also runs a mesh with automatic links (linked.py)
_RESTORED = 20  # and one in so many seeds of mode addon runs restores.py
_DELIVERIES, _FAULTS = 500, 5  # the median seed must have at least this many deliveries and faults


def main(arguments=None):
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", type=int, default=20)
    parser.add_argument("--from", dest="first", type=int, default=0, help="the first seed; 0 picks one")
    parser.add_argument("--workers", type=int, default=1)
    parser.add_argument("--history", action="store_true", help="print the history even without a failure")
    parser.add_argument("--keep-going", action="store_true")
    parser.add_argument(
        "--complete", action="store_true", help="fail if anything but rare transitions never happened"
    )
    chosen = parser.parse_args(arguments)
    first = chosen.first or Random().randrange(1, 1_000_000)
    print(f"seeds {first} to {first + chosen.seeds - 1}: make simulate SEEDS={chosen.seeds} FROM={first}")
    started = time.monotonic()
    total = Total()
    with scratch() as (root, ca):
        for result in _results(range(first, first + chosen.seeds), root, ca, chosen.workers):
            total.add(result)
            seed, failure = result.plan.seed, result.failure
            if chosen.history or (failure and not chosen.keep_going):
                print(result.history.text(result.plan))
            if failure:
                print(f"seed {seed} FAILED: {failure!r}"[:1500])
                print(f"make simulate SEEDS=1 FROM={seed}; make shrink SEED={seed}", flush=True)
                if not chosen.keep_going:
                    break
    print(total.text(time.monotonic() - started))
    missing = total.missing() if chosen.complete or total.seeds >= _MANY else []
    if missing:
        print("the coverage is too low: " + "; ".join(missing))
    return 1 if total.failed or missing else 0


@contextmanager
def scratch():
    """Yield a state directory and a CA directory. Both are in memory if possible."""
    shared = Path("/dev/shm")
    root = Path(tempfile.mkdtemp(prefix="simulation-", dir=shared if shared.is_dir() else None))
    try:
        yield root, make_ca(root)
    finally:
        shutil.rmtree(root, ignore_errors=True)


def _results(seeds, root, ca, workers):
    jobs = ((seed, root, ca) for seed in seeds)
    if workers <= 1:
        yield from map(_run, jobs)
        return
    with get_context("spawn").Pool(workers) as pool:  # leaving this block terminates the workers
        yield from pool.imap(_run, jobs, chunksize=5)


def _run(job):
    seed, root, ca = job
    result = run_plan(plan_of(seed), root, ca)
    mesh, every = (restores, _RESTORED) if result.plan.addons else (linked, _LINKED)
    if result.failure is None and seed // 2 % every == 0:
        history, result.failure = mesh.run_mesh(*job)
        result.history.events += history.events
        result.history.checks += history.checks
        result.history.lines = history.lines
    if result.failure is None:
        result.history.lines = []  # only the history of a failure is needed
    else:
        result.failure.__traceback__ = None
    return result


class Total:
    def __init__(self):
        self.seeds = self._addons = self.failed = 0
        self._virtual = 0.0
        self._deliveries, self._faults = [], []
        self._events, self._checks, self._transitions = Counter(), Counter(), Counter()

    def add(self, result):
        history = result.history
        self.seeds += 1
        self._addons += bool(result.plan.addons)
        self.failed += result.failure is not None
        self._virtual += result.virtual
        self._deliveries.append(history.deliveries)
        self._faults.append(sum(count for name, count in history.events.items() if name in ALL_FAULTS))
        self._events += history.events
        self._checks += history.checks
        self._transitions += history.transitions

    def missing(self):
        """List the events and checks that never happened, although a run of this size must cover them."""
        gaps = [
            f"no {name}" for name in (*EVENTS, *linked.EVENTS, *restores.EVENTS) if name not in self._events
        ]
        expected = coverage.expected(rare=self.seeds >= _MANY)
        gaps += [f"never {' + '.join(pair)}" for pair in expected if pair not in self._transitions]
        gaps += [f"no check of {name}" for name in guarantees.CHECKED if name not in self._checks]
        for what, counts, least in (
            ("deliveries", self._deliveries, _DELIVERIES),
            ("faults", self._faults, _FAULTS),
        ):
            if statistics.median(counts) < least:
                gaps.append(f"the median seed has {statistics.median(counts):.0f} {what}")
        return gaps

    def text(self, seconds):
        tables = {}
        for (table, state, event), count in sorted(self._transitions.items()):
            tables.setdefault(table, []).append(f"{state} + {event} {count}")
        deliveries, faults = statistics.median(self._deliveries), statistics.median(self._faults)
        unseen = [" ".join(each) for each in coverage.expected() if each not in self._transitions]
        return "\n".join(
            (
                f"{self.seeds} seeds ({self._addons} with mode addon), {self.failed} failed, {seconds:.1f} s",
                f"median seed: {deliveries:.0f} deliveries, {faults:.0f} faults",
                f"virtual time: {self._virtual / 3600:.0f} hours",
                f"events: {_counts(self._events)}",
                f"checks: {_counts(self._checks)}",
                *(f"{table}: {', '.join(pairs)}" for table, pairs in tables.items()),
                f"never seen: {', '.join(unseen) or 'nothing'}",
            )
        )


def _counts(counts):
    return ", ".join(f"{name} {count}" for name, count in sorted(counts.items()))


if __name__ == "__main__":
    sys.exit(main())
