"""Pods from a real API server decode to the same objects, whether they are sent as protobuf or JSON."""

from contextlib import aclosing

import pytest

from peerd.kube.base import ApiError
from peerd.kube.messages import Event, MalformedResponseError
from peerd.kube.pod_events import read_pod_event, read_pod_page
from peerd.model.kube.kinds import POD
from peerd.sources.decode import decode_tree
from tests.support.apiserver import ApiServer
from tests.support.builders.kube_objects import kube_object
from tests.support.rigs.kube_read import connect

LIST = {"watch": "true", "sendInitialEvents": "true", "resourceVersionMatch": "NotOlderThan"}
LIST["allowWatchBookmarks"] = "true"
PORT = {"containerPort": 8080, "name": "http"}
RICH = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {
        "generateName": "web-7d9c-",
        "name": "web-7d9c-x2",
        "namespace": "default",
        "labels": {"app": "web", "empty": ""},
        "annotations": {"ambient.istio.io/redirection": "enabled", "a/" + "b" * 63: "é" * 300},
        "finalizers": ["example.com/stays"],
        "ownerReferences": [
            {
                "apiVersion": "apps/v1",
                "kind": "ReplicaSet",
                "name": "web-7d9c",
                "uid": "u",
                "controller": True,
            }
        ],
    },
    "spec": {
        "nodeName": "node-1",
        "serviceAccountName": "web",
        "hostNetwork": True,
        "containers": [
            {"name": "web", "image": "web", "ports": [{**PORT, "hostPort": 8080}]},
            {"name": "a", "image": "a", "lifecycle": {"preStop": {"sleep": {"seconds": 9}}}},
            {"name": "b", "image": "b", "lifecycle": {"preStop": {"exec": {"command": ["sleep", "5"]}}}},
            {"name": "c", "image": "c", "lifecycle": {"preStop": {"httpGet": {"port": 80}}}},
            {
                "name": "dns",
                "image": "dns",
                "ports": [{"containerPort": 53, "protocol": "UDP", "hostPort": 53}],
            },
        ],
        "initContainers": [{"name": "proxy", "image": "proxy", "restartPolicy": "Always"}],
    },
    "status": {
        "phase": "Running",
        "podIP": "10.0.0.1",
        "podIPs": [{"ip": "10.0.0.1"}, {"ip": "fd00::1"}],
        "conditions": [{"type": "Ready", "status": "True"}, {"type": "Other", "status": "Unknown"}],
    },
}
PLAIN = kube_object("Pod", "plain", "default", spec={"containers": [{"name": "web", "image": "web"}]})


async def _events(server: ApiServer, query: dict[str, str], last_version: str = "") -> list[Event]:
    """Watch until an error, the end of a list, or the event with *last_version*."""
    transport, decoded = await connect(server.kubeconfig()), []
    try:
        async with aclosing(transport.stream("/api/v1/pods", query=query)) as events:
            async for messages in events:
                decoded += map(read_pod_event, messages)
                if any(each.error or each.ends_list or each.head.version == last_version for each in decoded):
                    break
    finally:
        await transport.close()
    return decoded


async def test_a_pod_as_protobuf_is_the_pod_as_json(api_server, request):
    since = api_server.admin.request("GET", "/api/v1/pods")["metadata"]["resourceVersion"]
    for pod in (PLAIN, RICH):
        api_server.admin.create(pod)
    api_server.admin.delete(RICH)  # the Pod has a finalizer, so it stays and gets a deletionTimestamp
    request.addfinalizer(lambda: api_server.admin.patch(RICH, {"metadata": {"finalizers": None}}))
    last = api_server.admin.get(RICH)["metadata"]["resourceVersion"]
    events = await _events(api_server, {"watch": "true", "resourceVersion": since}, last)
    latest = {event.head.key.name: event for event in events}
    for pod in (PLAIN, RICH):
        event, tree = latest[pod["metadata"]["name"]], api_server.admin.get(pod)
        assert tree is not None
        assert event.object == decode_tree(POD, tree)
        assert event.head.version == tree["metadata"]["resourceVersion"]
        assert event.head.uid == tree["metadata"]["uid"]


async def _list(server, **query):
    transport = await connect(server.kubeconfig())
    try:
        return await transport.request("GET", "/api/v1/pods", query=query, protobuf=True)
    finally:
        await transport.close()


async def test_pages_as_protobuf_have_the_pods_of_the_list_as_json(api_server):
    for pod in (PLAIN, RICH | {"metadata": RICH["metadata"] | {"finalizers": []}}):
        api_server.admin.create(pod)
    listed = api_server.admin.request("GET", "/api/v1/pods")["items"]
    version, token, first = read_pod_page((await _list(api_server, limit="1")).body)
    same, no_token, rest = read_pod_page((await _list(api_server, **{"continue": token})).body)
    assert (same, no_token) == (version, "")
    assert [(each.head.version, each.object) for each in (*first, *rest)] == [
        (tree["metadata"]["resourceVersion"], decode_tree(POD, tree)) for tree in listed
    ]


async def test_the_refusal_of_a_page_is_readable(api_server):
    refusal = ApiError("list", await _list(api_server, **{"continue": "nonsense"}))
    assert refusal.reason == "BadRequest"
    assert "continue" in str(refusal)


async def test_a_refusal_is_readable(api_server: ApiServer) -> None:
    with pytest.raises(ApiError, match="Invalid") as refused:
        await _events(api_server, {**LIST, "resourceVersionMatch": "Exact"})
    assert refused.value.status == 422


async def test_a_streamed_list_ends_with_a_bookmark(api_server: ApiServer) -> None:
    api_server.admin.create(PLAIN)
    events = await _events(api_server, LIST)
    if events[0].error and b"RequestWatchProgress" in events[0].error.body:
        pytest.skip("with this old etcd, the API server cannot stream a list")
    pods = api_server.admin.request("GET", "/api/v1/pods")["items"]
    expected = [*(("ADDED", False) for _ in pods), ("BOOKMARK", True)]
    assert [(each.type, each.ends_list) for each in events] == expected
    assert events[-1].head.version


@pytest.mark.parametrize("event", [b"\n\x05ADDED", b"\n\x05ADDED\x12\x01\x00", b"\xff"])
def test_invalid_pod_events_are_refused(event: bytes) -> None:
    with pytest.raises(MalformedResponseError):
        read_pod_event(event)
