"""Long computations written as generators, which yield wherever other tasks may run."""

from collections.abc import Generator


def run_to_end[T](steps: Generator[None, None, T]) -> T:
    """Run *steps* without a pause and return the result. `peerd/transport/tasks.py` runs them with pauses."""
    while True:
        try:
            next(steps)
        except StopIteration as end:
            result: T = end.value
            return result
