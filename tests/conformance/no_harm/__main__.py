"""Judges more set-ups than `make test` does, and prints a small example of each kind of harm."""

import argparse
import gc
import sys
from collections import Counter
from contextlib import suppress

from tests.conformance.no_harm.clusters import Clusters
from tests.conformance.no_harm.search import faults_of, shrunk
from tests.conformance.no_harm.setups import draw, parse


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.conformance.no_harm", description=__doc__)
    parser.add_argument("--setups", type=int, default=1000, help="how many set-ups to judge")
    parser.add_argument("--seed", type=int, default=1000, help="the first set-up")
    parser.add_argument(
        "--shrink", type=int, default=1, help="how many harms of each kind to shrink and print"
    )
    parser.add_argument("--setup", type=parse, help="judge only this set-up, as it was printed")
    options = parser.parse_args()
    gc.freeze()
    gc.set_threshold(200_000)
    clusters, tally, seeds = Clusters(), Counter[str](), dict[str, list[int]]()
    if options.setup:
        faults = faults_of(options.setup, clusters, tally)
        print(*faults or ["no harm"], sep="\n")
        return int(bool(faults))
    with suppress(KeyboardInterrupt):
        for seed in range(options.seed, options.seed + options.setups):
            for harm in faults_of(draw(seed), clusters, tally):
                seeds.setdefault(harm.kind, []).append(seed)
                if len(seeds[harm.kind]) <= options.shrink:
                    print(f"seed {seed}: {shrunk(harm, clusters)}", flush=True)
    print(*(f"{name}: {count}" for name, count in sorted(tally.items())), sep="\n")
    for kind, found in sorted(seeds.items()):
        print(f"HARM in {len(found)} set-ups: {kind}; seeds", *found[:8])
    return int(bool(seeds))


if __name__ == "__main__":
    sys.exit(main())
