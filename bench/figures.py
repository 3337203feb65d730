"""What every benchmark prints and keeps (decision D40).

Each figure is printed on one line: `figure <name> <value> <unit> bar <= <bar>`. A lower bound has `>=`
instead of `<=`, and some figures have no bar. The samples, the seed and a description of the machine are
written to `bench/results/<benchmark>.json`, so that a figure can be checked afterwards.

Machines differ in speed, so a bar for a time or for CPU use is passed in the argument `within`. Such a bar
applies to the reference machine, a virtual AMD EPYC, and is scaled for slower machines.
`bench/_machine.py` times a fixed piece of work during each phase of the benchmark. If that work needs twice
the processor time that it needs on that machine, the bar is doubled. A bar is never lowered for a faster
machine, because many measured times include fixed waits, such as the merge window.
"""

import json
import os
import platform
import statistics
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from bench._processes import Helper

RESULTS = Path(__file__).parent / "results"


class Figures:
    """The figures of one run; `finish` writes them to a JSON file and returns the exit code."""

    def __init__(self, benchmark: str, seed: int = 0, results: Path = RESULTS) -> None:
        self._benchmark = benchmark
        self._seed = seed
        self._results = results
        self._kept: list[dict[str, Any]] = []
        self._missed: list[str] = []
        self._started = time.time()
        self._machine: Helper | None = None

    def begin(self) -> None:
        """Begin a phase. Later bars are scaled by the speed that the machine has during this phase.

        Without this call, the speed is measured when the first bar needs scaling.
        """
        if self._machine is None:
            self._machine = Helper("bench._machine")
        self._machine.ask("begin")

    def figure(
        self,
        name: str,
        value: float,
        unit: str,
        *,
        at_most: float | None = None,
        at_least: float | None = None,
        within: float | None = None,
        samples: Sequence[float] = (),
    ) -> None:
        """Print one figure with its bar, if any, and keep its samples.

        *within* is an upper bar that is scaled for slower machines. Use it for times and for `%core`.
        """
        if 3 - (at_most, at_least, within).count(None) > 1:
            raise ValueError(f"figure {name}: only one bar is allowed")
        if within is not None:
            at_most = within * max(1.0, self._slowness())
        line = f"figure {name} {_number(value)} {unit}"
        missed = False
        if at_most is not None:
            line += f" bar <= {_number(at_most)}"
            missed = not value <= at_most  # a NaN counts as a miss
        elif at_least is not None:
            line += f" bar >= {_number(at_least)}"
            missed = not value >= at_least
        print(line, flush=True)
        if missed:
            self._missed.append(line)
        self._kept.append(
            {
                "name": name,
                "value": value,
                "unit": unit,
                "at_most": at_most,
                "at_least": at_least,
                "missed": missed,
                "samples": list(samples),
            }
        )

    def quantile(
        self, name: str, samples: Sequence[float], share: float, unit: str, **bar: float | None
    ) -> None:
        """Print one quantile of *samples* (*share* 0.5 = median, 0.99 = p99, 1.0 = worst)."""
        self.figure(name, quantile(samples, share), unit, samples=samples, **bar)

    def _slowness(self) -> float:
        if self._machine is None:
            self.begin()
        assert self._machine is not None
        return float(self._machine.ask("slowness")["slowness"])

    def finish(self) -> int:
        """Write the JSON file and print every missed bar. Return 1 if a bar was missed, else 0."""
        if self._machine is not None:
            self._machine.stop()
        self._results.mkdir(parents=True, exist_ok=True)
        path = self._results / f"{self._benchmark}.json"
        document = {
            "benchmark": self._benchmark,
            "seed": self._seed,
            "started": self._started,
            "seconds": time.time() - self._started,
            "machine": {
                "python": sys.version.split()[0],
                "system": platform.platform(),
                "cores": os.cpu_count(),
                "load": os.getloadavg(),
            },
            "figures": self._kept,
        }
        path.write_text(json.dumps(document, indent=1) + "\n", "utf-8")
        print(f"samples: {path}")
        for line in self._missed:
            print(f"MISSED {line}", file=sys.stderr)
        return 1 if self._missed else 0


def quantile(samples: Sequence[float], share: float) -> float:
    """Return a quantile of *samples*, or NaN if there are no samples.

    If *share* is 0.99, the result is the smallest sample that is at least as large as 99 % of the samples. If
    *share* is 0.5, the result is the usual median.
    """
    if not samples:
        return float("nan")
    if share == 0.5:
        return statistics.median(samples)
    ordered = sorted(samples)
    return ordered[min(len(ordered) - 1, max(0, -(-int(share * 1000) * len(ordered) // 1000) - 1))]


def _number(value: float) -> str:
    return f"{value:.4g}" if value < 1e6 else f"{value:.0f}"
