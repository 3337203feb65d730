"""Test the tests: `make mutate SLICE=1/4` runs seeds against generated errors (mutants.py).

The mutants are drawn with a fixed seed. Each mutant runs in its own process until a seed fails. It counts as
killed if a *named* guarantee was broken (validators.py). An unchanged peerd must pass first.
`build/mutation.jsonl` keeps the results, so the next call tries only the rest.
"""

import argparse
import json
import os
import signal
import subprocess
import sys
import time
from pathlib import Path
from random import Random

from tests.simulation import mutants

DRAWN = 120
DRAW_SEED = 8
MOST_SEEDS = 200
RESULTS = Path("build/mutation.jsonl")
KNOWN_SURVIVORS = Path(__file__).with_name("mutation_survivors.json")
_WHOLE = "whole"  # peerd without a mutant
_SECONDS_A_SEED = 60  # seconds of processor time, after which a mutant counts as hanging


def main(arguments=None):
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--slice", default="1/1", help="i/n: every n-th mutant, from the i-th on")
    parser.add_argument("--seeds", type=int, default=MOST_SEEDS)
    parser.add_argument("--one", help=argparse.SUPPRESS)
    chosen = parser.parse_args(arguments)
    if chosen.one:
        print(json.dumps(_one(chosen.one, chosen.seeds)))
        return 0
    if failure := _run(_WHOLE, 0)["guarantee"]:
        print(f"the unchanged peerd breaks a guarantee, so no mutant can be judged: {failure}")
        return 1
    RESULTS.parent.mkdir(exist_ok=True)
    lines = RESULTS.read_text().splitlines() if RESULTS.exists() else []
    done = {each["name"]: each for each in map(json.loads, lines)}
    index, _, count = chosen.slice.partition("/")
    drawn = Random(DRAW_SEED).sample(mutants.population(), DRAWN)[int(index) - 1 :: int(count)]
    for mutant in drawn:
        if mutant.name not in done:
            started = time.monotonic()
            row = done[mutant.name] = {"name": mutant.name, **_run(mutant.id, chosen.seeds)}
            with RESULTS.open("a") as file:
                file.write(json.dumps(row) + "\n")
            how = f"killed by {row['guarantee']}, seed {row['seed']}" if row["guarantee"] else "SURVIVED"
            print(f"{mutant.name}: {how} ({time.monotonic() - started:.0f} s)", flush=True)
    survivors = [each for each in drawn if not done[each.name]["guarantee"]]
    print(f"{len(drawn)} mutants, {len(drawn) - len(survivors)} killed")
    reasons = json.loads(KNOWN_SURVIVORS.read_text())
    for each in survivors:
        print(f"{each.name}: {reasons.get(each.place, 'NOT KNOWN YET; try more seeds first')}")
    return 0


def _run(which, seeds):
    command = [sys.executable, "-m", "tests.simulation.mutate", "--one", which, "--seeds", str(seeds)]
    done = subprocess.run(command, cwd=mutants.ROOT, capture_output=True, text=True, check=False)
    try:
        return json.loads(done.stdout.splitlines()[-1])
    except (IndexError, ValueError):
        return {"guarantee": "", "seed": 0, "error": f"it cannot be run: {done.stderr[-300:]}"}


def _one(which, seeds):
    if which != _WHOLE:
        mutants.install(next(each for each in mutants.population() if each.id == which))
    from tests.simulation.seeds import run_standalone  # only after the mutant is installed
    from tests.simulation.simulate import scratch

    def result(error):
        # Endless loops, endless waits and crashes break a guarantee too.
        guarantee = getattr(error, "guarantee", "No errors of our own")
        return {"guarantee": guarantee, "seed": seed, "error": repr(error)[:300]}

    def too_long(*_):
        # Exit at once, because the mutant may also hang during shutdown.
        print(json.dumps(result(TimeoutError("it never ends"))), flush=True)
        os._exit(0)

    signal.signal(signal.SIGPROF, too_long)
    with scratch() as (root, ca):
        for seed in range(seeds + 1):  # seed 0 means the scenarios
            signal.setitimer(signal.ITIMER_PROF, _SECONDS_A_SEED)
            failure = run_standalone(seed, root, ca).failure if seed else _scenarios(root, ca)
            signal.setitimer(signal.ITIMER_PROF, 0)
            if failure is not None:
                return result(failure)
    return {"guarantee": "", "seed": 0, "error": ""}


def _scenarios(root, ca):
    """Run the scenarios. Only a Violation kills the mutant; a scenario's own assertion does not."""
    from tests.simulation.history import Violation
    from tests.simulation.scenarios import play
    from tests.simulation.scenes import SCENARIOS

    for scenario in SCENARIOS:
        try:
            play(scenario, root, ca)
        except Violation as violation:
            return violation
        except AssertionError:
            continue
        except Exception as error:  # noqa: BLE001 (an endless loop or a crash breaks a guarantee too)
            return error
    return None


if __name__ == "__main__":
    sys.exit(main())
