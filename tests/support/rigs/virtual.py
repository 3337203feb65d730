"""Tests in virtual time: `@virtual` on an asynchronous test runs it on the simulation's event loop."""

from functools import wraps

from tests.simulation.loop import run


def virtual(test):
    @wraps(test)
    def wrapped(*arguments, **named):
        return run(test(*arguments, **named))

    return wrapped
