"""A real API server accepts, stores and deletes the objects that peerd generates next to istiod."""

import random
from typing import Any

import pytest

from peerd.app.parts import SystemClock
from peerd.kube.client import KubeClient
from peerd.kube.writer import Writer
from peerd.model.changes import GeneratedChange
from peerd.model.kube.meta import ObjectKey
from peerd.publish.generated_manifests import RESOURCES
from peerd.publish.generated_objects import GeneratedObjects
from tests.support.builders.kube_objects import kube_object
from tests.support.fakes.stepping import SteppedTime
from tests.support.oracles.through_istiod import SCENARIOS, manifests
from tests.support.rigs.addon_scenarios import AddonScenario
from tests.support.rigs.kube_read import connect

CORPUS = sorted(path.stem for path in SCENARIOS.glob("*.yaml"))


def stored(server, kind):
    """Leave out the API server's own Service."""
    trees = server.admin.items(RESOURCES[kind].api_version, kind)
    return [tree for tree in trees if tree["metadata"]["name"] != "kubernetes"]


class Written:
    """Writes the generated objects of one cluster in a scenario, using peerd's own writer."""

    def __init__(self, server, transport):
        self._server = server
        self._time = SteppedTime()
        self._writer = Writer(KubeClient(transport), clock=self._time, source=random.Random(1))
        self.objects = GeneratedObjects(self._writer)
        self.objects.start(frozenset())
        self._before: dict[str, Any] = {}

    async def bring(self, generated):
        """Write the objects that changed since the last call, and delete those that are gone."""
        changed = [key for key, obj in generated.items() if self._before.get(key) != obj]
        gone = self._before.keys() - generated.keys()
        self.objects.update(
            [*((key, generated[key]) for key in changed), *((key, None) for key in sorted(gone))]
        )
        self._before = dict(generated)
        while self._writer.pending:  # there is no watch, so the writer checks its writes again later
            wait = await self._writer.work()
            if self._writer.pending:
                assert wait is not None, self._writer.problems()
                assert wait < 60, self._writer.problems()
                await self._time.advance(wait)
        assert self._writer.problems() == {}

    def there(self):
        """Return the stored objects by `<Kind>/<namespace>/<name>`, with only the fields that peerd sets."""
        trees = {}
        for kind in RESOURCES:
            for tree in stored(self._server, kind):
                meta = tree["metadata"]
                kept = {
                    part: meta[part]
                    for part in ("namespace", "name", "labels", "annotations")
                    if part in meta
                }
                trees[f"{kind}/{meta['namespace']}/{meta['name']}"] = {"metadata": kept, "spec": tree["spec"]}
        return trees


@pytest.fixture
async def transport(api_server):
    connection = await connect(api_server.kubeconfig())
    yield connection
    await connection.close()


def _namespaces(server, generated):
    for name in sorted({key.split("/")[1] for key in generated}):
        manifest = kube_object("Namespace", name)
        if server.admin.get(manifest) is None:
            server.admin.create(manifest)


async def test_api_server_holds_what_was_generated(api_server, transport):
    """tests/conformance/scenarios tests how istiod reads these objects."""
    versions = {}  # the distinct versions of each object, from all scenarios
    for name in CORPUS:
        scenario = AddonScenario(SCENARIOS / f"{name}.yaml")
        for _ in scenario.play():
            for cluster in scenario.clusters.values():
                for key, generated in cluster.generated.items():
                    if generated not in versions.setdefault(key, []):
                        versions[key].append(generated)
    _namespaces(api_server, versions)
    written = Written(api_server, transport)
    for turn in range(max(map(len, versions.values()))):
        generated = {key: known[turn] for key, known in versions.items() if turn < len(known)}
        await written.bring(generated)
        there, wanted = written.there(), manifests(generated)
        assert there.keys() == wanted.keys()
        for key, tree in wanted.items():
            assert there[key]["metadata"] == {part: each for part, each in tree["metadata"].items() if each}
            # A Gateway gets defaults. An entry gets another address if one of another scenario has it.
            stored_spec, spec = ({**each["spec"], "addresses": None} for each in (there[key], tree))
            assert key.startswith("Gateway/") or stored_spec == spec
    await written.bring({})
    assert written.there() == {}


async def test_restart_finds_its_objects_and_writes_nothing(api_server, transport):
    scenario = AddonScenario(SCENARIOS / "topology-full-mesh.yaml")
    next(scenario.play())
    generated = scenario.clusters["east"].generated
    _namespaces(api_server, generated)
    await Written(api_server, transport).bring(generated)
    writer = Writer(KubeClient(transport), clock=SystemClock(), source=random.Random(1))
    objects = GeneratedObjects(writer)
    for kind in RESOURCES:
        for tree in stored(api_server, kind):
            meta = tree["metadata"]
            objects.observe([GeneratedChange(kind, ObjectKey(meta["namespace"], meta["name"]), tree)])
    objects.update(generated.items())
    objects.start(frozenset())
    await writer.work()
    assert not writer.counts
