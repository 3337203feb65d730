"""Puts a bug into peerd, to show that the simulation finds it."""

import pytest

from peerd.peering.core.importer import Importer
from tests.simulation.guarantees import NO_PHANTOM_DELETE

BROKEN = []


def breaks(*guarantees, in_scenario=None):
    """Register a function that breaks peerd. Use *in_scenario* for a bug that few seeds would find."""

    def add(change):
        BROKEN.append(pytest.param(change, guarantees, in_scenario, id=change.__name__))
        return change

    return add


def wrap(patch, owner, name, new):
    """Replace a function by *new*, which gets the original function as its first argument."""
    real = getattr(owner, name)
    patch.setattr(owner, name, lambda *args, **options: new(real, *args, **options))


@breaks(NO_PHANTOM_DELETE)
def drops_imports_with_the_stream(patch):
    def forgetful(opened, self, key, issuer):
        closed = opened(self, key, issuer)

        def and_forget(now):
            closed(now)
            if key in self._peers:
                self._withdraw(self._peers[key])

        return and_forget

    wrap(patch, Importer, "connection_opened", forgetful)
