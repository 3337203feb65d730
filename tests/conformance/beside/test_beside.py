"""Gives peerd's generated objects to istiod, and compares istiod's output with that of a standalone peerd.

The scenarios are in tests/conformance/scenarios. istiod is simulated by tests/support/oracles/istiod_model.
"""

from pathlib import Path

import msgspec
import pytest
import yaml

from peerd.model.address import Service, Workload
from peerd.model.kube.core import Service as KubeService
from tests.conformance.beside.exceptions import EXCEPTIONS
from tests.support.oracles.beside import SCENARIOS, UNSAFE, Beside, Seen, as_istiod_knows, manifests, shape
from tests.support.oracles.istiod_model import Flags
from tests.support.oracles.istiod_webhook import refusals
from tests.support.rigs.scenarios import Scenario

HERE = Path(__file__).parent
NAMES = sorted(path.stem for path in SCENARIOS.glob("*.yaml"))
DEFAULTS = Flags(services_select_entries=True)
# These scenarios cover each shape of generated object, and each way in which objects are created and deleted.
REVIEWED = [
    "endpoints-by-zone", "endpoints-named-target-port", "failover-and-back",
    "names-same-in-two-namespaces", "network-flat", "network-flat-and-separate", "network-flat-takeover",
    "partition-stale-keeps-calls", "remote-only-service", "routing-prefer-close", "scope-one-side-only",
    "segment-aliases", "segment-between-tenants", "segment-own-domain", "takeover-allowed-by-gateway",
    "takeover-only-here", "takeover-outlives-service", "takeover-without-service", "topology-full-mesh",
    "topology-unlinked", "waypoint-local",
]  # fmt: skip


def _differences(standalone, beside):
    for name, cluster in standalone.clusters.items():
        expected = shape(cluster.addresses.values(), cluster=name)
        actual = shape(beside.received(name).values(), cluster=name)
        for host in sorted(expected.keys() | actual.keys()):
            mine, theirs = expected.get(host), actual.get(host)
            if not isinstance(mine, dict) or not isinstance(theirs, dict):
                if mine != theirs:
                    yield host
                continue
            mine = {**mine, "prefers": as_istiod_knows(host, mine["prefers"])}
            yield from (f"{host}: {field}" for field in mine if mine[field] != theirs[field])


def _exports(cluster):
    """Return the cluster's exports. If a service has a waypoint, its capacity is left out.

    Beside istiod, a waypoint accepts no calls from other clusters.
    """
    return {
        name: msgspec.structs.replace(export, capacity=(), pods_unready=False) if export.waypoint else export
        for name, export in cluster.exports.items()
    }


@pytest.mark.parametrize("name", NAMES)
def test_istiod_serves_what_standalone_peerd_would(name):
    """EXCEPTIONS must list exactly the differences that occur."""
    standalone, beside = Scenario(SCENARIOS / f"{name}.yaml"), Beside(name)
    differing, misled = set(), set()
    for step, _ in zip(beside.play(), standalone.play(), strict=True):
        assert refused(beside) == {}, step["step"]
        differing |= set(_differences(standalone, beside))
        seen = {each: Seen(cluster, beside.received(each)) for each, cluster in beside.clusters.items()}
        misled |= {answer.partition(": ")[0] for answer in beside.wrong(step.get("ask") or {}, seen)}
        for cluster, played in standalone.clusters.items():
            assert _exports(beside.clusters[cluster]) == _exports(played), "only waypoints depend on the mode"
    expected = EXCEPTIONS.get(name)
    assert (differing, misled) == ((expected.parts, expected.asks) if expected else (set(), set()))


def refused(beside):
    """Return the message of istiod's webhook for each object that it refuses."""
    trees = [item for cluster in beside.clusters.values() for item in manifests(cluster.generated).items()]
    return {key: reasons for key, tree in trees if (reasons := refusals(key.partition("/")[0], tree))}


@pytest.mark.parametrize("name", REVIEWED)
def test_objects_are_as_reviewed(name, request):
    written = _written(Beside(name))
    assert written == _reviewed(name, written, request)


@pytest.mark.parametrize("name", ["failover-and-back", "takeover-without-service"])
def test_objects_without_the_flags_are_as_reviewed(name, request):
    """The objects are in the system namespace and have a private label. Each Service reports the problem."""
    written = _written(Beside(name, UNSAFE))
    assert written == _reviewed(f"{name}-unsafe", written, request)


def _written(beside):
    before, written = {}, {}
    for step in beside.play():
        now = {name: manifests(cluster.generated) for name, cluster in beside.clusters.items()}
        written[step["step"]] = {
            name: {
                key: objects.get(key)
                for key in sorted(objects.keys() | before.get(name, {}).keys())
                if objects.get(key) != before.get(name, {}).get(key)
            }
            for name, objects in now.items()
        }
        before = now
    return written


def _reviewed(name, written, request):
    path = HERE / "objects" / f"{name}.yaml"
    if request.config.getoption("--refresh-objects"):
        path.parent.mkdir(exist_ok=True)
        path.write_text(yaml.safe_dump(written, sort_keys=False, width=110, allow_unicode=True), "utf-8")
    return yaml.safe_load(path.read_text("utf-8"))


@pytest.mark.parametrize("read", [None, UNSAFE], ids=["unknown", "wrong"])
@pytest.mark.parametrize("name", NAMES)
def test_no_ordinary_service_gains_an_endpoint(name, read):
    """If istiod's flags are unknown or wrong, no ordinary Service gets an endpoint because of peerd."""
    beside = Beside(name, read)
    for step in beside.play():
        assert refused(beside) == {}, step["step"]
        for cluster, played in beside.clusters.items():
            if not played.generated:
                continue  # without generated objects, peerd cannot affect istiod
            objects = beside.objects(cluster)
            for running in (DEFAULTS, Flags(services_select_entries=True, multi_network=True), Flags()):
                without = _ordinary(beside.received(cluster, running, without=True), objects)
                assert _ordinary(beside.received(cluster, running), objects) == without, (
                    step["step"],
                    running,
                )


def test_wrong_flags_would_be_noticed():
    """If peerd assumes the right flags but istiod has the defaults, generated objects change a Service."""
    beside = Beside("failover-and-back")
    next(beside.play())
    objects = beside.objects("east")
    without = _ordinary(beside.received("east", without=True), objects)
    assert _ordinary(beside.received("east", DEFAULTS), objects) != without
    assert _ordinary(beside.received("east"), objects) == without


def _ordinary(records, objects):
    """Return the cluster's own Services and their endpoints."""
    own = {obj.key for obj in objects if isinstance(obj, KubeService)}
    services = {
        record.resource_name: record
        for record in records.values()
        if isinstance(record, Service)
        and any((key.namespace, key.name) == (record.namespace, record.name) for key in own)
        and ".svc." in record.hostname
    }
    members = {name: (record, []) for name, record in services.items()}
    for record in records.values():
        if isinstance(record, Workload):
            for entry in record.services:
                if entry.service in members:
                    members[entry.service][1].append((record.uid, entry))
    return members
