"""The transitions that a run must cover: all pairs of state and event in every transition table."""

from collections import Counter

from peerd.peering.core import session
from peerd.xds.core import subscription

TABLES = {"peer": session, "subscription": subscription}

# The xDS service and the peering service both finish comparing versions before they read the next request
# (DeltaStream._read), so no run reaches these pairs. The state machine handles them, as tested in
# test_server.py::test_a_client_can_subscribe_again_while_its_versions_are_compared.
UNREACHABLE = {("subscription", "comparing", event) for event in ("plain", "versions", "equal", "wanted")}
# Fewer than one seed in thirty reaches these transitions. They are required only in a run of many seeds.
RARE = {
    ("peer", "live", "self"),
    ("peer", "stale", "self"),
    ("peer", "expired", "self"),
    ("peer", "expired", "refused"),
}


class _Counting(dict):
    """A transition table that counts its lookups."""

    def __init__(self, name, table):
        super().__init__(table)
        self._names = {(state, event): (name, state.value, event.value) for state, event in table}
        self.counts = Counter()

    def __getitem__(self, pair):
        self.counts[self._names[pair]] += 1
        return super().__getitem__(pair)


def count(counts):
    """From now on, count every transition of this process in *counts*."""
    for name, module in TABLES.items():
        if not isinstance(module.TRANSITIONS, _Counting):
            module.TRANSITIONS = _Counting(name, module.TRANSITIONS)
        module.TRANSITIONS.counts = counts


def expected(*, rare=True):
    """Return each (table, state, event) that a run must reach. *rare* includes those in RARE."""
    pairs = [
        (name, state.value, event.value)
        for name, module in TABLES.items()
        for state, event in module.TRANSITIONS
    ]
    return [each for each in pairs if each not in UNREACHABLE and (rare or each not in RARE)]
