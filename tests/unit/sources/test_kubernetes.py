"""Objects from an API server: their order, generated objects, failures, and batches."""

import asyncio
import json
from random import Random

import pytest

from peerd.model.changes import GeneratedChange
from peerd.model.diagnostic import Diagnostic
from peerd.model.generated import FIELD_MANAGER, GENERATED_VALUE
from peerd.model.keys import GENERATED_LABEL
from peerd.model.kube.attached import ALL_UNREADABLE
from peerd.model.kube.core import Namespace
from peerd.model.kube.meta import ObjectKey
from peerd.sources.kubernetes import Batcher, KubernetesSource
from tests.support.builders.attached import attached
from tests.support.builders.kube_objects import kube_object
from tests.support.fakes import recorded_sink
from tests.support.fakes.fake_apiserver import Scripted, kinds
from tests.support.fakes.recorded_sink import RecordedSink
from tests.support.reported import Reported
from tests.support.rigs.virtual import virtual

AUTOGEN = ("ServiceEntry", ObjectKey("shop", "autogen"))


def running(server, faults=None, *, synced=True, **options):
    transport = server.transport(faults)
    source = KubernetesSource(transport, system_namespace="istio-system", random=Random(1), **options)
    return recorded_sink.running(source, 1000 if synced else 0)


def put_generated(server, *, labelled=True):
    labels = {GENERATED_LABEL: GENERATED_VALUE} if labelled else {}
    server.put(kinds.service_entry("autogen", "b.mesh.internal", **labels), manager=FIELD_MANAGER)


@virtual
async def test_of_all_config_maps_only_the_mesh_configuration_is_read():
    """peerd asks for its ConfigMaps by name or label, so the server does not send thousands of others."""
    server = kinds.cluster()
    places = [("istio-system", name) for name in ("istio", "istio-canary", "istio-ca-crl", "other")]
    for namespace, name in [*places, ("shop", "istio")]:
        server.put(kube_object("ConfigMap", name, namespace, data={"mesh": "trustDomain: td"}))
    async with running(server) as sink:
        assert {key for kind, key in sink.objects if kind == "ConfigMap"} == {
            ObjectKey("istio-system", name) for name in ("istio", "istio-ca-crl")
        }
    async with running(server, revision="canary") as sink:
        assert sink.names("ConfigMap") == {"istio", "istio-canary", "istio-ca-crl"}
    requests = {(path, query) for _, path, query in server.requests if path.endswith("configmaps")}
    assert {path for path, _ in requests} == {"/api/v1/namespaces/istio-system/configmaps"}
    queries = [json.loads(query) for _, query in requests]
    assert {each.get("fieldSelector") or each["labelSelector"] for each in queries} == {
        "peerd.io/trusted-domain=true",
        *(f"metadata.name={name}" for name in ("istio", "istio-canary", "istio-ca-crl", "peerd-issuers")),
    }


@virtual
async def test_pods_come_after_all_other_kinds():
    """Pods are read last so that each of perhaps 50,000 Pods is derived only once."""
    server, faults = kinds.cluster(), Scripted()
    server.put(kinds.pod("web-1"))
    server.put(kinds.service("web"))
    faults.answer("/api/v1/services", 20.0)
    async with running(server, faults) as sink:
        order = [each.kind for batch in sink.batches for each in batch]
        assert order.index("Pod") > order.index("Service")


@pytest.mark.provokes("WatchFails")
@virtual
async def test_the_source_is_synced_only_after_every_kind():
    server = kinds.cluster()
    server.forbidden = {("watch", "endpointslices"), ("list", "endpointslices")}
    async with running(server, synced=False) as sink:
        await asyncio.sleep(1000)
        assert sink.at_sync is None
        ((problem,),) = sink.problems.values()
        assert problem == Reported("WatchFails", "endpointslices.discovery.k8s.io is forbidden")
        server.forbidden = set()
        await sink.until_synced()
        await sink.until(lambda: not sink.problems)


@virtual
async def test_the_source_starts_without_the_right_to_read_an_optional_kind():
    """The right can be missing if peerd is upgraded without its roles."""
    server = kinds.cluster()
    optional = ("serviceexports", "serviceimports", "networkpolicies")
    server.forbidden = {(verb, kind) for verb in ("watch", "list") for kind in optional}
    export = {"apiVersion": "multicluster.x-k8s.io/v1alpha1", "kind": "ServiceExport"}
    server.put({**export, "metadata": {"namespace": "shop", "name": "web"}})
    async with running(server) as sink:
        assert "serviceexports.multicluster.x-k8s.io is forbidden" in str(sink.problems)
        assert sink.names("ServiceExport") == set()
        server.forbidden = set()
        await sink.until(lambda: sink.names("ServiceExport") == {"web"}, 200)


@virtual
async def test_the_source_knows_which_kinds_the_server_has():
    server = kinds.cluster()
    server.undefine("serviceimports", "multicluster.x-k8s.io")
    installed = set()
    async with running(server, installed=installed):
        assert "ServiceExport" in installed
        assert "ServiceImport" not in installed
        server.define(next(each for each in kinds.DEFINED if each.kind == "ServiceImport"))
        await asyncio.sleep(30)
        assert "ServiceImport" in installed


@virtual
async def test_generated_objects_are_sent_separately():
    """peerd recognises generated objects by their label and field manager."""
    server = kinds.cluster()
    server.put(kinds.service_entry("users", "a.example"))
    put_generated(server)
    async with running(server) as sink:
        assert sink.names("ServiceEntry") == {"users"}
        ((key, tree),) = sink.owned.items()
        assert key == AUTOGEN
        assert tree["spec"]["hosts"] == ["b.mesh.internal"]
        assert "managedFields" not in tree["metadata"]
        # If this counted as a user's object, it would claim its hosts a second time.
        put_generated(server, labelled=False)
        await sink.until(lambda: "generated" not in str(sink.owned[AUTOGEN]))
        assert sink.names("ServiceEntry") == {"users"}
        server.delete("ServiceEntry", "shop", "autogen")
        await sink.until(lambda: not sink.owned)
        assert sink.deletions == []


@virtual
async def test_copies_of_generated_objects_and_generated_services_are_ordinary_objects():
    """`kubectl get -o yaml | kubectl apply` copies the label too, so the label alone proves nothing.

    A gateway's generated Service is ordinary because derivation needs to read it.
    """
    server = kinds.cluster()
    labels = {GENERATED_LABEL: GENERATED_VALUE}
    server.put(kinds.service_entry("copy", "b.mesh.internal", **labels), manager="kubectl")
    server.put(kinds.service("eastwest", "istio-system", **labels), manager=FIELD_MANAGER)
    async with running(server) as sink:
        assert sink.names("ServiceEntry") == {"copy"}
        assert sink.names("Service") == {"eastwest"}
        assert sink.owned == {}


@virtual
async def test_an_object_can_become_generated_and_back():
    """For derivation, the user's object is first deleted and later created again."""
    server = kinds.cluster()
    server.put(kinds.service_entry("autogen", "a.example"))
    async with running(server) as sink:
        put_generated(server)
        await sink.until(lambda: AUTOGEN in sink.owned)
        assert sink.names("ServiceEntry") == set()
        server.put(kinds.service_entry("autogen", "c.example"))
        await sink.until(lambda: sink.names("ServiceEntry") == {"autogen"})
        assert sink.owned == {}


@virtual
async def test_an_unreachable_server_is_one_problem():
    server = kinds.cluster()
    server.put(kinds.pod("web-1"))
    async with running(server) as sink:
        server.stop()
        await sink.until(lambda: bool(sink.problems), 200)
        await asyncio.sleep(100)
        ((problem,),) = sink.problems.values()
        assert problem.object == "(API server)"
        assert problem == Reported("WatchFails", "connection refused")
        server.start()
        await sink.until(lambda: not sink.problems, 200)
        assert sink.names("Pod") == {"web-1"}


@virtual
async def test_null_fields_are_ignored():
    """API servers send null fields in lists and in events."""
    server = kinds.cluster()
    broken = kinds.service_entry("nulls", "a.example")
    broken["spec"] |= {"addresses": None, "workloadSelector": None, "location": None}
    server.put(broken)
    async with running(server) as sink:
        assert sink.names("ServiceEntry") == {"nulls"}
        server.put({**broken, "spec": {**broken["spec"], "hosts": ["b.example"]}})
        await sink.until(lambda: sink.get("ServiceEntry", "shop", "nulls").spec.hosts == ("b.example",))
        assert sink.problems == {}


A, B = ObjectKey("", "a"), ObjectKey("", "b")


async def test_changes_of_one_turn_of_the_loop_are_one_batch():
    sink = RecordedSink()
    batcher = Batcher(sink)
    task = asyncio.ensure_future(batcher.run())
    for key, namespace in ((A, Namespace()), (B, Namespace()), (A, None)):
        batcher.put("Namespace", key, namespace)
    await sink.until(lambda: bool(sink.batches))
    batcher.put("Namespace", B, None)
    await sink.until(lambda: len(sink.batches) == 2)
    task.cancel()
    assert [[each.key for each in batch] for batch in sink.batches] == [[A, B], [B]]
    assert sink.objects == {}


@virtual
async def test_batches_are_larger_until_the_source_is_synced():
    sink = RecordedSink()
    batcher = Batcher(sink)
    task = asyncio.ensure_future(batcher.run())
    for number in range(100):
        batcher.put("Namespace", ObjectKey("", f"n{number}"), Namespace())
        await asyncio.sleep(0.001)
    assert 1 <= len(sink.batches) <= 2
    batcher.synced()
    assert len(sink.at_sync) == 100

    await asyncio.sleep(1)  # let a batch that was started before the sync finish
    began = asyncio.get_running_loop().time()
    for number in range(5):
        batcher.put("Namespace", ObjectKey("", f"n{number}"), None)
        await sink.until(lambda: len(sink.objects) == 99 - number)  # noqa: B023 (called at once)
    assert asyncio.get_running_loop().time() - began < 0.001
    task.cancel()


async def test_problems_are_sent_after_objects(monkeypatch):
    """When a problem disappears, the corrected object is already there."""
    order, sink = [], RecordedSink()
    for name in ("apply", "apply_generated", "report"):
        monkeypatch.setattr(sink, name, lambda *_, name=name: order.append(name))
    batcher = Batcher(sink)
    batcher.report("Namespace/a", (Diagnostic("Namespace/a", "metadata", "is wrong", "correct it"),))
    batcher.report("Namespace/a", ())
    batcher.put_generated(GeneratedChange("ServiceEntry", A, {}))
    batcher.put("Namespace", A, Namespace())
    batcher.flush()
    batcher.flush()
    assert order == ["apply", "apply_generated", "report"]


async def test_an_error_of_the_sink_ends_the_source(monkeypatch):
    sink = RecordedSink()
    monkeypatch.setattr(sink, "apply", lambda changes: 1 // 0)
    batcher = Batcher(sink)
    batcher.put("Namespace", A, Namespace())
    with pytest.raises(ZeroDivisionError):
        await asyncio.wait_for(batcher.run(), 30)


@virtual
async def test_a_kind_of_policy_that_may_not_be_read_is_marked_until_it_may():
    server = kinds.cluster()
    server.forbidden = {(verb, "requestauthentications") for verb in ("watch", "list")}
    server.put(attached("RequestAuthentication"))
    async with running(server, has_istiod=True) as sink:
        assert sink.names("RequestAuthentication") == {ALL_UNREADABLE.name}
        server.forbidden = set()
        await sink.until(lambda: sink.names("RequestAuthentication") == {"rule"}, 200)
