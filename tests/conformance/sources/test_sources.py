"""The contract of sources (peerd/sources/base.py), tested with every kind of cluster."""

import pytest

from peerd.kube import reflector
from peerd.model.kube.istio import ServiceEntry
from peerd.model.kube.meta import ObjectKey
from tests.support.builders.kube_objects import kube_object
from tests.support.fakes.fake_apiserver.kinds import namespace, pod, service, service_entry
from tests.support.fakes.recorded_sink import running


async def test_all_existing_objects_are_reported_before_synced(rig):
    await rig.put(pod("web-1", "10.1.0.1"), service("web"), service_entry("ext", "ext.example"))
    async with running(await rig.source()) as sink:
        assert sink.at_sync is not None
        reported = {(kind, key) for kind, key in sink.at_sync if key.namespace in {"", "shop"}}
        assert reported >= {
            ("Namespace", ObjectKey("", "istio-system")),
            ("Namespace", ObjectKey("", "shop")),
            ("Pod", ObjectKey("shop", "web-1")),
            ("Service", ObjectKey("shop", "web")),
            ("ServiceEntry", ObjectKey("shop", "ext")),
        }
        received = sink.get("Pod", "shop", "web-1")
        assert (received.key, received.status.pod_ip) == (ObjectKey("shop", "web-1"), "10.1.0.1")
        assert received.metadata.uid
        assert received.metadata.creation_timestamp.endswith("Z")


async def test_an_empty_cluster_syncs_too(rig):
    async with running(await rig.source()) as sink:
        assert sink.names("Pod") == set()
        assert sink.problems == {}


async def test_changes_are_reported(rig):
    await rig.put(pod("web-1", "10.1.0.1"))
    async with running(await rig.source()) as sink:
        await rig.put(pod("web-2", "10.1.0.2"))
        await sink.until(lambda: sink.names("Pod") == {"web-1", "web-2"})
        await rig.put(pod("web-1", "10.1.0.9"))
        await sink.until(lambda: sink.get("Pod", "shop", "web-1").status.pod_ip == "10.1.0.9")
        await rig.delete(pod("web-2"))
        await sink.until(lambda: sink.names("Pod") == {"web-1"})
        assert sink.deletions == [("Pod", ObjectKey("shop", "web-2"))]


async def test_an_object_made_again_under_its_name_is_the_new_one(rig):
    await rig.put(service_entry("ext", "old.example"))
    async with running(await rig.source()) as sink:
        await rig.delete(service_entry("ext", ""))
        await rig.put(service_entry("ext", "new.example"))

        def is_new():
            entry = sink.get("ServiceEntry", "shop", "ext")
            return isinstance(entry, ServiceEntry) and entry.spec.hosts == ("new.example",)

        await sink.until(is_new)


async def test_objects_of_one_name_in_two_namespaces_are_two(rig):
    await rig.put(namespace("other"), service("web"), service("web", "other"))
    async with running(await rig.source()) as sink:
        await rig.delete(service("web", "other"))
        await sink.until(lambda: sink.get("Service", "other", "web") is None)
        assert sink.get("Service", "shop", "web") is not None


async def test_objects_beyond_one_page_of_a_list_are_reported(rig, monkeypatch):
    monkeypatch.setattr(reflector, "LIST_PAGE_OBJECTS", reflector.LIST_PAGE_OBJECTS._replace(value=5))
    await rig.put(*(service_entry(f"e{number}", f"h{number}.example") for number in range(12)))
    async with running(await rig.source()) as sink:
        assert sink.names("ServiceEntry") == {f"e{number}" for number in range(12)}
        assert sink.times_sent("ServiceEntry", "e7") == 1


async def test_a_second_run_sees_what_changed_meanwhile(rig):
    await rig.put(service("one"))
    async with running(await rig.source()) as sink:
        assert sink.names("Service") >= {"one"}
    await rig.delete(service("one"))
    await rig.put(service("two"))
    async with running(await rig.source()) as sink:
        assert "two" in sink.names("Service")
        assert "one" not in sink.names("Service")


async def test_kinds_that_peerd_does_not_read_are_not_reported(rig):
    await rig.put(kube_object("Secret", "s", "shop"))
    async with running(await rig.source()) as sink:
        assert {kind for kind, _ in sink.objects} <= {"Namespace", "Service", "EndpointSlice", "ConfigMap"}


async def test_a_malformed_object_is_reported_and_keeps_its_last_good_state(rig):
    """The problem is reported until the object is correct or deleted."""
    if rig.validates:
        pytest.skip("this API server refuses such objects itself")
    await rig.put(service_entry("ext", "good.example"), service_entry("other", "other.example"))
    async with running(await rig.source()) as sink:
        broken = service_entry("ext", "good.example")
        broken["spec"]["hosts"] = [7]
        await rig.put(broken)
        await sink.until(lambda: bool(sink.problems))
        ((problem,),) = sink.problems.values()
        assert (problem.object, problem.field) == ("ServiceEntry/shop/ext", "spec.hosts[0]")
        assert sink.get("ServiceEntry", "shop", "ext").spec.hosts == ("good.example",)
        await rig.put(service_entry("ext", "mended.example"))
        await sink.until(lambda: not sink.problems)
        assert sink.get("ServiceEntry", "shop", "ext").spec.hosts == ("mended.example",)
        await rig.put(broken)
        await sink.until(lambda: bool(sink.problems))
        await rig.delete(broken)
        await sink.until(lambda: sink.names("ServiceEntry") == {"other"})
        assert sink.problems == {}
