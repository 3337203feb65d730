"""Judges more pairs than `make test` does, and prints a small example of each kind of breach."""

import argparse
import gc
import sys
from collections import Counter, defaultdict
from contextlib import suppress

from tests.conformance.side_effects.judge import Breach, cases_of, faults_of, shrunk
from tests.conformance.side_effects.wishes import breaches_of_shares


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.conformance.side_effects", description=__doc__)
    parser.add_argument("--pairs", type=int, default=2000, help="how many pairs to judge")
    parser.add_argument("--seed", type=int, default=1000, help="the first set-up")
    parser.add_argument("--shrink", type=int, default=1, help="how many breaches of each kind to shrink")
    parser.add_argument("--pure", action="store_true", help="judge only the function `shares`")
    options = parser.parse_args()
    gc.freeze()
    gc.set_threshold(200_000)
    tally: Counter[str] = Counter()
    kinds: dict[str, list[Breach]] = defaultdict(list)
    seed = options.seed
    with suppress(KeyboardInterrupt):
        while tally["pairs"] < options.pairs:
            found = (
                breaches_of_shares(seed, tally) if options.pure else faults_of(list(cases_of(seed)), tally)
            )
            for fault in found:
                tally["faults"] += 1
                if (
                    isinstance(fault, Breach)
                    and not options.pure
                    and len(kinds[fault.title]) < options.shrink
                ):
                    kinds[fault.title].append(fault)
                    fault = shrunk(fault)  # noqa: PLW2901
                print(f"seed {seed}: {fault}", flush=True)
            seed += 1
    faults = tally.pop("faults", 0)
    print(f"seeds {options.seed} to {seed - 1}, faults: {faults}")
    print(*(f"{name}: {count}" for name, count in sorted(tally.items())), sep="\n")
    return int(faults > 0)


if __name__ == "__main__":
    sys.exit(main())
