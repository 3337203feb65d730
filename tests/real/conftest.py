"""Three real clusters with the sample application. README.md says what they need."""

import os
from typing import NamedTuple

import pytest

from tests.real import sample
from tests.real.clusters import Cluster, at_once, offered
from tests.real.empty import empty_clusters
from tests.real.failure_report import CoreUse, report
from tests.real.standalone import Installation


class Mesh(NamedTuple):
    """The clusters by their roles, in the order of CONTEXTS."""

    east: Cluster
    west: Cluster
    north: Cluster


_CORES = pytest.StashKey[CoreUse]()
_SETUPS = "CONTEXTS", "STANDALONE", "EMPTY", "ISTIOD", "JOIN"


def _named(*setups):
    """Return the contexts that these variables of make name."""
    text = ",".join(os.environ.get(f"PEERD_TEST_{setup}", "") for setup in setups)
    return list(dict.fromkeys(filter(None, text.split(","))))


def pytest_configure(config):
    config.stash[_CORES] = cores = CoreUse()
    config.add_cleanup(cores.close)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item):
    """Show a failure at once, because the end of the run may be an hour away. The report comes first."""
    result = yield
    if result.failed:
        lines = report(item.config.stash[_CORES], map(Cluster, _named(*_SETUPS)), result.start)
        print("", *lines, result.longreprtext, sep="\n", flush=True)
    return result


@pytest.fixture
def empty():
    with empty_clusters() as clusters:
        yield clusters


@pytest.fixture(scope="session")
def installation(tmp_path_factory):
    """The standalone mesh that the tests have installed, or None if the user brings one."""
    if not (contexts := _named("STANDALONE")):
        return None
    assert len(contexts) == 3, "STANDALONE must name three contexts"
    installed = Installation(list(map(offered, contexts)), tmp_path_factory.mktemp("standalone") / "folder")
    installed.prepare()
    return installed


@pytest.fixture(scope="session")
def mesh(installation):
    contexts = _named("STANDALONE" if installation else "CONTEXTS")
    if not contexts and _named(*_SETUPS):
        pytest.skip("needs three clusters with peerd: STANDALONE=east,west,north NEW_IMAGE=…")
    if len(contexts) != 3:
        pytest.exit("name three contexts of kubectl: make test-real CONTEXTS=east,west,north", 2)
    east, west, north = clusters = Mesh(*(installation.clusters if installation else map(offered, contexts)))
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
