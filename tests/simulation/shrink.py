"""Make a failing seed shorter: `make shrink SEED=n`. It drops steps as long as the same guarantee breaks."""

import argparse
import sys

from tests.simulation.seeds import plan_of, run_plan
from tests.simulation.simulate import scratch

_TRIES = 400


def shorten(plan, root, ca, tries=_TRIES):
    """Return the numbers of the steps that remain. If the seed does not fail, all steps remain."""
    everything = {step.number for step in plan.steps}
    broken = _broken(plan, root, ca, ())
    kept, size = sorted(everything), max(1, len(everything) // 2)
    while broken and tries > 0:
        before = kept
        for start in range(0, len(before), size):
            part = before[start : start + size]
            rest = [number for number in kept if number not in part]
            tries -= 1
            if tries >= 0 and _broken(plan, root, ca, everything - set(rest)) == broken:
                kept = rest
        if len(kept) == len(before):
            if size == 1:
                break
            size //= 2
        size = max(1, min(size, len(kept)))
    return set(kept)


def _broken(plan, root, ca, without):
    """Return the guarantee that breaks, or None."""
    failure = run_plan(plan, root, ca, without).failure
    return None if failure is None else getattr(failure, "guarantee", type(failure).__name__)


def main(arguments=None):
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("seed", type=int)
    parser.add_argument("--tries", type=int, default=_TRIES)
    chosen = parser.parse_args(arguments)
    plan = plan_of(chosen.seed)
    with scratch() as (root, ca):
        kept = shorten(plan, root, ca, chosen.tries)
        result = run_plan(plan, root, ca, {step.number for step in plan.steps} - kept)
    if result.failure is None:
        print(f"seed {chosen.seed} does not fail")
        return 1
    print(result.history.text(plan))
    print(f"{result.failure}\n{len(kept)} of {len(plan.steps)} steps are enough:")
    for step in plan.steps:
        if step.number in kept:
            print(f"  {step.number}: {step.name}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
