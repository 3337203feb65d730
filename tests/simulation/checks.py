"""The common part of all checks of a run."""

from tests.simulation.history import Violation


class Checks:
    """Compares a run with what users did (truth.py) after the last time that all clients were up to date."""

    def __init__(self, history, truth, replicas):
        self.history = history
        self.truth = truth
        self.replicas = replicas
        self.quiet_at = 0.0
        self.armed = False  # becomes true when all clients are up to date for the first time

    def check(self, guarantee, holds, problem):
        self.history.checks[guarantee] += 1
        if not holds:
            raise Violation(guarantee, problem)

    def undisturbed(self, client, since):
        """Return whether a client has stayed connected to a running peerd from the time *since* until now."""
        replica = self.replicas.get(client.at)
        return (
            replica is not None
            and replica.running
            and replica.disturbed_at < since
            and replica.ready_at <= client.connected_since < since
        )


def forget(name, *tables):
    """Remove a replica's entries from *tables*. The keys of these tables begin with the replica's name."""
    for table in tables:
        for key in [key for key in table if key[0] == name]:
            del table[key]


def watch_calls(owner, method, see):
    """Wrap a method of *owner*, so that each call first passes its arguments to *see*."""
    call = getattr(owner, method)

    def watched(*arguments, **options):
        see(*arguments, **options)
        return call(*arguments, **options)

    setattr(owner, method, watched)
