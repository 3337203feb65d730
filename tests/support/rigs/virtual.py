"""Tests in virtual time: `@virtual` on an asynchronous test runs it on the simulation's event loop."""

from tests.simulation.loop import run


def virtual(test):
    """Run *test*, which takes no arguments, in virtual time."""

    def wrapped():
        run(test())

    wrapped.__name__, wrapped.__doc__ = test.__name__, test.__doc__
    return wrapped
