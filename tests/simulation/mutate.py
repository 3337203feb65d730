"""Test the tests: `make mutate AREA=routing SLICE=1/4` runs them against generated errors (mutants.py).

It first lists all conditions of the rules that no test or judge reaches: the expression never takes the
value that its mutant changes, so nothing can notice the error. Then it tries a sample of the mutants.

Each mutant runs in its own process, until the first failure. Unit tests and the judges judge the rules
(rule_tests.py). The simulation judges the protocols, where a mutant counts as killed if a *named* guarantee
was broken (validators.py). An unchanged peerd must pass first.

The mutants with the lowest fingerprints are drawn, so renames do not change the draw. `build/mutation.jsonl`
keeps the results, and the next call tries only the new mutants and the unexplained survivors.
"""

import argparse
import json
import os
import signal
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from tests.simulation import mutants, rule_tests
from tests.simulation.mutants import AREAS, PROTOCOLS, Mutant

DRAWN = dict.fromkeys(AREAS, 20) | {PROTOCOLS: 120}
MOST_SEEDS = 200
RESULTS = mutants.ROOT / "build/mutation.jsonl"
KNOWN_SURVIVORS = Path(__file__).with_name("mutation_survivors.json")
_WHOLE = "whole"  # peerd without a mutant
_SECONDS_A_SEED = 60  # seconds of processor time, after which a mutant counts as hanging


def main(arguments=None):
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--area", nargs="*", choices=list(AREAS), help="by default all")
    parser.add_argument("--slice", default="1/1", help="i/n: every n-th mutant, from the i-th on")
    parser.add_argument("--seeds", type=int, default=MOST_SEEDS)
    parser.add_argument("--one", help=argparse.SUPPRESS)
    chosen = parser.parse_args(arguments)
    if chosen.one:
        print(json.dumps(_one(chosen.one, chosen.seeds)))
        return 0
    index, _, count = chosen.slice.partition("/")
    areas = chosen.area or list(AREAS)
    rules = [each for each in mutants.population() if each.area in areas and each.area != PROTOCOLS]
    reaching = rule_tests.reaching_tests(rules)
    for line in list_unreached(reaching):
        print(line, flush=True)
    drawn = draw(areas)[int(index) - 1 :: int(count)]
    reasons = json.loads(KNOWN_SURVIVORS.read_text())
    RESULTS.parent.mkdir(exist_ok=True)
    rows = list(map(json.loads, RESULTS.read_text().splitlines() if RESULTS.exists() else []))
    killed = {row["fingerprint"] for row in rows if row.get("killer")}
    settled = killed | {row.get("fingerprint") for row in rows} & reasons.keys()
    waiting = [each for each in drawn if each.fingerprint not in settled]
    for mutant, killer in _judge(waiting, reaching, chosen.seeds):
        with RESULTS.open("a") as file:
            row = {"fingerprint": mutant.fingerprint, "name": mutant.name, "killer": killer}
            file.write(json.dumps(row) + "\n")
        killed |= {mutant.fingerprint} if killer else set()
        print(f"{mutant.name}: {f'killed by {killer}' if killer else 'SURVIVED'}", flush=True)
    survivors = [each for each in drawn if each.fingerprint not in killed]
    print(f"{len(drawn)} mutants, {len(drawn) - len(survivors)} killed")
    for each in survivors:
        reason = reasons.get(each.fingerprint, "NOT KNOWN YET; add a test, or say why none can notice it")
        print(f"{each.fingerprint} {each.name}: {reason}")
    return 0


def list_unreached(reaching: Mapping[Mutant, Sequence[str]]) -> Iterator[str]:
    """Yield a line for each condition without a test that reaches it, and then the counts of each area."""
    unreached = [mutant for mutant, tests in reaching.items() if not tests]
    for mutant in sorted(unreached, key=lambda each: (each.area, each.path, each.line)):
        yield f"NOT REACHED {mutant.name}"
    counts = Counter(mutant.area for mutant in unreached)
    for area, total in Counter(mutant.area for mutant in reaching).items():
        yield f"{area}: no test or judge reaches {counts[area]} of {total} conditions"


def draw(areas):
    """Return the mutants to try in *areas*."""
    ordered = sorted(mutants.population(), key=lambda each: each.fingerprint)
    return [
        mutant for area in areas for mutant in [each for each in ordered if each.area == area][: DRAWN[area]]
    ]


def _judge(waiting, reaching, seeds):
    """Yield each mutant with the test or guarantee that killed it, or with "" if it survived."""
    yield from rule_tests.judge([each for each in waiting if each.area != PROTOCOLS], reaching)
    simulated = [each for each in waiting if each.area == PROTOCOLS]
    if simulated and (failure := _run(_WHOLE, 0)["guarantee"]):
        sys.exit(f"the unchanged peerd breaks a guarantee, so no mutant can be judged: {failure}")
    for mutant in simulated:
        result = _run(mutant.id, seeds)
        yield mutant, result["guarantee"] and f"{result['guarantee']}, seed {result['seed']}"


def _run(which, seeds):
    command = [sys.executable, "-m", "tests.simulation.mutate", "--one", which, "--seeds", str(seeds)]
    done = subprocess.run(command, cwd=mutants.ROOT, capture_output=True, text=True, check=False)
    try:
        return json.loads(done.stdout.splitlines()[-1])
    except IndexError, ValueError:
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
