"""The client reads and writes single objects: paths, conflicts, and invalid answers."""

import pytest

from peerd.kube.base import ApiError, ApiUnreachableError, Response
from peerd.kube.client import KubeClient
from peerd.kube.resources import Resource
from tests.support.builders.kube_objects import kube_object
from tests.support.fakes.fake_apiserver import Scripted, kinds
from tests.support.rigs.virtual import virtual

PODS = Resource("", "v1", "pods", "Pod")
ENTRIES = Resource("networking.istio.io", "v1", "serviceentries", "ServiceEntry")
GATEWAYS = Resource("gateway.networking.k8s.io", "v1", "gateways", "Gateway")
LEASES = Resource("coordination.k8s.io", "v1", "leases", "Lease")
NODES = Resource("", "v1", "nodes", "Node", namespaced=False)


class Client(KubeClient):
    def __init__(self):
        self.server, self.faults = kinds.cluster(), Scripted()
        self.pod = self.server.put(kinds.pod("web"))
        super().__init__(self.server.transport(self.faults))


def test_paths_are_those_of_the_api():
    assert PODS.path() == "/api/v1/pods"
    assert PODS.path("shop", "web") == "/api/v1/namespaces/shop/pods/web"
    assert ENTRIES.path("shop") == "/apis/networking.istio.io/v1/namespaces/shop/serviceentries"
    assert ENTRIES.path("shop", "e", "status").endswith("/serviceentries/e/status")
    assert NODES.path("ignored", "n") == "/api/v1/nodes/n"


@virtual
async def test_a_missing_object_is_none():
    client = Client()
    assert (await client.get(PODS, "shop", "web"))["status"]["podIP"] == "10.0.0.1"
    assert await client.get(PODS, "shop", "other") is None
    assert await client.delete(PODS, "shop", "other") is False


@virtual
async def test_a_404_without_a_status_of_the_api_server_is_an_error():
    """Such a 404 may come from a proxy, or from an API server that is starting.

    If peerd trusted this answer, it could create a new root CA.
    """
    client = Client()
    for body in (b"404 page not found\n", b"<html>", b"{}", b""):
        client.faults.answer("/pods/web", Response(404, body), times=2)
        with pytest.raises(ApiError):
            await client.get(PODS, "shop", "web")
        with pytest.raises(ApiError):
            await client.delete(PODS, "shop", "web")


@virtual
async def test_an_answer_that_is_no_object_is_an_error():
    client = Client()
    for body in (b"<html>", b"[]", b'{"metadata":{"na', b"\xff"):
        client.faults.answer("/pods/web", Response(200, body))
        with pytest.raises(ApiUnreachableError, match="get Pod web: the response is not an object"):
            await client.get(PODS, "shop", "web")


@virtual
async def test_objects_are_created_once_and_replaced_only_if_they_have_not_changed():
    client = Client()
    lease = {"metadata": {"namespace": "istio-system", "name": "peerd"}, "spec": {"holderIdentity": "a"}}
    seen = await client.create(LEASES, lease)
    with pytest.raises(ApiError) as raised:
        await client.create(LEASES, lease)
    assert (raised.value.status, raised.value.reason) == (409, "AlreadyExists")
    await client.replace(LEASES, {**seen, "spec": {"holderIdentity": "b"}})
    with pytest.raises(ApiError, match="409 Conflict"):
        await client.replace(LEASES, {**seen, "spec": {"holderIdentity": "c"}})


@virtual
async def test_apply_removes_fields_that_are_no_longer_applied():
    client = Client()

    def entry(host, **metadata):
        return {"metadata": {"namespace": "shop", "name": "e", **metadata}, "spec": {"hosts": [host]}}

    stored = await client.apply(ENTRIES, entry("a", labels={"ours": "1"}), manager="peerd")
    labels = {"ours": "1", "theirs": "2"}
    client.server.put({**stored, "metadata": {**stored["metadata"], "labels": labels}}, manager="kubectl")
    same = [await client.apply(ENTRIES, entry("a", labels={"ours": "1"}), manager="peerd") for _ in range(2)]
    assert same[0]["metadata"]["resourceVersion"] == same[1]["metadata"]["resourceVersion"]
    after = await client.apply(ENTRIES, entry("b"), manager="peerd")
    assert after["metadata"]["labels"] == {"theirs": "2"}
    assert after["spec"] == {"hosts": ["b"]}


@virtual
async def test_conditions_of_other_writers_stay():
    client = Client()
    gateway = kube_object("Gateway", "peer", "istio-system")
    client.server.put({**gateway, "spec": {}})

    async def apply(manager, **conditions):
        listed = [{"type": type_, "status": value} for type_, value in conditions.items()]
        tree = {**gateway, "status": {"conditions": listed}}
        stored = await client.apply(GATEWAYS, tree, manager=manager, subresource="status")
        return {each["type"]: each["status"] for each in stored["status"]["conditions"]}

    await apply("istiod", Accepted="True")
    await apply("peerd", PeerConnected="True", Programmed="False")
    assert await apply("peerd", PeerConnected="False") == {"Accepted": "True", "PeerConnected": "False"}


@virtual
async def test_an_object_that_was_created_again_is_not_deleted():
    client = Client()
    client.server.delete("Pod", "shop", "web")
    client.server.put(kinds.pod("web"))
    with pytest.raises(ApiError, match="409"):
        await client.delete(PODS, "shop", "web", uid=client.pod["metadata"]["uid"])
    assert await client.delete(PODS, "shop", "web")
    assert client.server.objects("Pod") == {}
