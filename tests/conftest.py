"""Fixtures for all suites: real API servers (tests/support/apiserver) and cluster certificates."""

import gc
import logging
import os
import shutil
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import AsyncExitStack, ExitStack
from pathlib import Path

import pytest
import structlog
import yaml
from hypothesis import HealthCheck, settings
from structlog.testing import capture_logs

from peerd.app.collector import freeze_objects
from peerd.identity import ca_create
from tests.support.apiserver import ApiServer, MissingError, find
from tests.support.apiserver.binaries import Binaries
from tests.support.builders.mesh_certs import Authority
from tests.support.skips import cannot_run

pytest_plugins = ["tests.support.problems", "tests.support.skips"]
collect_ignore = ["real"]  # only `make test-real` runs these

# Use the same examples each time, even on a slow machine, so that only code changes affect the result.
# `pytest --hypothesis-profile=search` tries new examples.
settings.register_profile(
    "repeated", deadline=None, derandomize=True, suppress_health_check=[HealthCheck.too_slow]
)
settings.register_profile("search", settings.get_profile("repeated"), derandomize=False, max_examples=1_000)
settings.load_profile("repeated")

# With one thread, the API server needs a third less processor time. One thread is enough, because the tests
# send few requests at once.
os.environ.setdefault("GOMAXPROCS", "1")

# libyaml parses the tests' YAML ten times faster.
yaml.SafeLoader = yaml.CSafeLoader  # type: ignore[misc, assignment]


def pytest_configure() -> None:
    """Turn garbage collection off during imports, because imported modules are never freed."""
    gc.disable()


def pytest_collection_finish() -> None:
    """Collect garbage as peerd does, without scanning thousands of loaded tests each time."""
    freeze_objects()


@pytest.fixture
def log_restored() -> Iterator[None]:
    """Restore the logging configuration, which commands change for the whole process."""
    root = logging.getLogger()
    handlers, level = root.handlers[:], root.level
    yield
    structlog.reset_defaults()
    root.handlers[:] = handlers
    root.setLevel(level)


@pytest.fixture(scope="session")
def api_binaries() -> Binaries:
    """The API server's programs. If they are missing, skip or fail the test, and say why."""
    try:
        return find()
    except MissingError as error:
        cannot_run(f"no API server: {error}")


@pytest.fixture(scope="session")
def _running(api_binaries: Binaries) -> Iterator[Callable[[], ApiServer]]:
    with ExitStack() as stack:
        yield lambda: _start(stack, api_binaries)


@pytest.fixture(scope="session")
def _first(_running: Callable[[], ApiServer]) -> ApiServer:
    return _running()


@pytest.fixture(scope="session")
def _second(_running: Callable[[], ApiServer]) -> ApiServer:
    return _running()


@pytest.fixture
def api_server(_first: ApiServer) -> Iterator[ApiServer]:
    """A running API server with only its built-in objects."""
    with _first.used():
        yield _first


@pytest.fixture
def two_api_servers(_first: ApiServer, _second: ApiServer) -> Iterator[tuple[ApiServer, ApiServer]]:
    with _first.used(), _second.used():
        yield _first, _second


@pytest.fixture(scope="module")
def module_api_servers(_first: ApiServer, _second: ApiServer) -> Iterator[tuple[ApiServer, ApiServer]]:
    """Two clusters that all tests of a module share."""
    with _first.used(), _second.used():
        yield _first, _second


@pytest.fixture
def new_api_server(api_binaries: Binaries) -> Iterator[Callable[..., ApiServer]]:
    """A function that starts an API server for this test only. It takes `flags` and `with_crds`."""
    with ExitStack() as stack:
        yield lambda **options: _start(stack, api_binaries, **options)


def _start(stack: ExitStack, binaries: Binaries, **options: object) -> ApiServer:
    # Do not use pytest's directories: they are too deep, and a socket path has at most 108 characters.
    root = Path(tempfile.mkdtemp(prefix="apiserver-"))
    stack.callback(shutil.rmtree, root, ignore_errors=True)
    server = ApiServer(root, binaries, **options)  # type: ignore[arg-type]
    stack.callback(server.stop)
    server.start()
    return server


@pytest.fixture(scope="session")
def certificates(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A root and the CAs of three clusters, as `peerd certs` makes them. Tests must not change them."""
    directory = tmp_path_factory.mktemp("certs")
    root = ca_create.make_root("test", time.time())
    ca_create.write_new(directory, ca_create.root_files(root))
    for name in ("east", "west", "north"):
        ca_create.write_new(directory / name, ca_create.make_cluster_ca(root, name, time.time()))
    return directory


@pytest.fixture
async def new_peerd(tmp_path, certificates):
    """A function that makes a cluster with a whole peerd in this process. It is closed after the test."""
    from tests.support.rigs.peerds import Cluster  # most tests need not load all of peerd

    def make(name, kind=Cluster, certificates=certificates, **settings):
        cluster = kind(name, Path(tempfile.mkdtemp(prefix=name, dir=tmp_path)), certificates, **settings)
        stack.push_async_callback(cluster.close)
        return cluster

    async with AsyncExitStack() as stack:
        yield make


@pytest.fixture
def root():
    """The root CA of `new_peer`."""
    return Authority("root")


@pytest.fixture
async def new_peer(root):
    """Like `new_peerd`, but the cluster has only peerd's peering."""
    from tests.support.rigs.peering import PeeringCluster

    def make(name, authority=None, **options):
        cluster = PeeringCluster(name, authority or Authority(name, root), **options)
        stack.push_async_callback(cluster.stop)
        return cluster

    async with AsyncExitStack() as stack:
        yield make


@pytest.fixture
def logs():
    """The events that peerd logs during the test."""
    with capture_logs() as events:
        yield events
