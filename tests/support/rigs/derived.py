"""Runs the derivation on a few objects written in YAML, so that tests can check the resulting records."""

import textwrap

from peerd.model.address import Service, Workload
from tests.support.oracles.golden import changes
from tests.support.rigs.worlds import from_scratch


def derive(text, *more, settings=None):
    return from_scratch([*changes(textwrap.dedent(text).encode()), *more], settings)


def workload(seen, name):
    matching = [r for r in seen.parts["addresses"].values() if isinstance(r, Workload) and r.name == name]
    assert len(matching) == 1, [record.uid for record in matching]
    return matching[0]


def service(seen, name):
    record = seen.parts["addresses"][name]
    assert isinstance(record, Service)
    return record


def diagnostics(seen):
    return sorted(seen.parts["diagnostics"].values())
