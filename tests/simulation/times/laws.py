"""Judge seeds by the laws of time: `python -m tests.simulation.times.laws --seeds 10 --services 500`.

A seed's scene is played with few and with many Services, each with and without a bystander's trouble. No law
needs to know the right answer, because the other run gives it.
"""

import argparse
import sys
import time
from random import Random

from tests.simulation.loop import run
from tests.simulation.times.runs import play
from tests.simulation.times.scenes import FEW, scene_of

GREEN_SECONDS = 160
"""The bound of docs/reference/status.md."""
_CHANCE_SECONDS = 5  # a fault hits two runs at different moments between their probes


def bystander_delays_nothing(troubled, calm):
    """A bystander's trouble does not delay leaving a dead or drained path."""
    if stayed := calm.left.keys() - troubled.left.keys():
        yield f"{len(stayed)} of them leave north only without the trouble"
    elif _last(troubled.left) > _last(calm.left) + _CHANCE_SECONDS:
        yield f"the trouble makes calls leave north after {_last(troubled.left)} s, not {_last(calm.left)} s"


def more_services_end_alike(many, few):
    """More Services change when calls move, but not where they end up. *few* is spread over as many."""
    for phase, ours in many.ends.items():
        theirs = few.ends[phase]
        if wrong := [to for to in sorted({*ours, *theirs}) if ours.get(to) != theirs.get(to)]:
            calls = (dict(ends.get(wrong[0], {})) for ends in (ours, theirs))
            yield "{}, s{} calls {}, but {} among few Services".format(phase, wrong[0], *calls)


def no_fault_stays_green(scene, many, few):
    """What turns False among few Services does so among many, and in both within the manual's bound."""
    if green := few.red.keys() - many.red.keys():
        yield f"{len(green)} conditions stay green, but are False among few Services"
    elif (seconds := max(_last(few.red), _last(many.red))) > GREEN_SECONDS:
        yield f"a fault stays green for {seconds} s"
    for number, (east, west, _) in enumerate(scene.shapes if "drained" not in scene.fault else ()):
        if not east and (not west or "both" in scene.fault) and (number, "Routed") not in few.red:
            yield f"s{number} has no path, and Routed stays True"


def _last(times):
    return max(times.values(), default=0)


def judge(scene, count):
    """Return the broken laws, and the two runs with the trouble: with few Services, and with *count*."""
    calm_few = run(play(scene, FEW, is_troubled=False))
    few = run(play(scene, FEW, is_troubled=True, like=calm_few))
    like = few.spread(len(scene.shapes), count)
    calm_like = calm_few.spread(len(scene.shapes), count)
    calm_many = run(play(scene, count, is_troubled=False, like=calm_like, only_leaves=True))
    many = run(play(scene, count, is_troubled=True, like=like))
    broken = [
        *(f"with {FEW} Services, {text}" for text in bystander_delays_nothing(few, calm_few)),
        *(f"with {count} Services, {text}" for text in bystander_delays_nothing(many, calm_many)),
        *more_services_end_alike(many, like),
        *no_fault_stays_green(scene, many, like),
    ]
    return broken, (few, many)


def main(arguments=None):
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", type=int, default=4)
    parser.add_argument("--from", dest="first", type=int, default=0, help="the first seed; 0 picks one")
    parser.add_argument("--services", type=int, default=500)
    chosen = parser.parse_args(arguments)
    first, failed = chosen.first or Random().randrange(1, 1_000_000), 0
    for seed in range(first, first + chosen.seeds):
        scene, began = scene_of(seed), time.process_time()
        broken, (few, many) = judge(scene, chosen.services)
        print(scene, *(f"FAILED: {text}" for text in broken), sep="\n  ")
        print(
            f"  calls left after {_last(few.left)} and {_last(many.left)} s, the last condition became False"
            f" after {_last(few.red)} and {_last(many.red)} s; CPU time: {time.process_time() - began:.0f} s",
            flush=True,
        )
        failed += bool(broken)
    print(f"{chosen.seeds} seeds, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
