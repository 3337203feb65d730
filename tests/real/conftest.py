"""Three real clusters with the sample application. README.md says what they need."""

import os
from typing import NamedTuple

import pytest

from tests.real import sample
from tests.real.clusters import Cluster, at_once, offered
from tests.real.empty import empty_clusters
from tests.real.failure_report import CoreUse, report


class Mesh(NamedTuple):
    """The clusters by their roles, in the order of CONTEXTS."""

    east: Cluster
    west: Cluster
    north: Cluster


_CORES = pytest.StashKey[CoreUse]()


def pytest_configure(config):
    config.stash[_CORES] = cores = CoreUse()
    config.add_cleanup(cores.close)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item):
    """Show a failure at once, because the end of the run may be an hour away. The report comes first."""
    result = yield
    if result.failed:
        named = (os.environ.get(f"PEERD_TEST_{name}", "") for name in ("CONTEXTS", "EMPTY", "ISTIOD", "JOIN"))
        contexts = dict.fromkeys(filter(None, ",".join(named).split(",")))
        lines = report(item.config.stash[_CORES], map(Cluster, contexts), result.start)
        print("", *lines, result.longreprtext, sep="\n", flush=True)
    return result


@pytest.fixture
def empty():
    with empty_clusters() as clusters:
        yield clusters


@pytest.fixture(scope="session")
def mesh():
    contexts = os.environ.get("PEERD_TEST_CONTEXTS", "").split(",")
    if contexts == [""] and any(os.environ.get(f"PEERD_TEST_{name}") for name in ("EMPTY", "ISTIOD", "JOIN")):
        pytest.skip("needs three clusters with peerd: CONTEXTS=east,west,north")
    if not len(contexts) == len(set(filter(None, contexts))) == 3:
        pytest.exit("name three contexts of kubectl: make test-real CONTEXTS=east,west,north", 2)
    east, west, north = clusters = Mesh(*map(offered, contexts))
    for other in (west, north):
        east.link_to(other)
    at_once(sample.remove, clusters)
    try:
        plans = [
            (east, 0, [sample.SHARED]),
            (west, 2, [sample.SHARED, sample.ONLY_WEST]),
            (north, 2, [sample.SHARED]),
        ]
        at_once(lambda plan: sample.install(*plan), plans)
        yield clusters
    finally:
        at_once(sample.remove, clusters)
