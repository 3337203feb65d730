"""Missing rights: how they are recognised, how long they are shown, and which refusals do not count."""

import pytest

from peerd.kube.base import ApiError, Response
from peerd.kube.client import KubeClient
from peerd.kube.permissions import MissingRight, Permissions, PermissionsTransport, Right, refused_right
from peerd.kube.resources import GATEWAY, LEASE, POD, SERVICE_ENTRY
from tests.support.fakes.fake_apiserver import kinds
from tests.support.fakes.fake_apiserver.faults import refused, status
from tests.support.fakes.stepping import SteppedTime

ENTRY = {"metadata": {"namespace": "shop", "name": "e"}, "spec": {"hosts": ["a.example"]}}


class Rig:
    def __init__(self):
        self.server = kinds.cluster()
        self.clock = SteppedTime()
        self.rights = Permissions(self.clock)
        self.transport = PermissionsTransport(self.server.transport(), self.rights)
        self.objects = KubeClient(self.transport)

    @property
    def missing(self):
        return [f"{each.right} {each.namespace}".strip() for each in self.rights.missing()]

    async def apply(self, namespace="shop"):
        metadata = {"namespace": namespace, "name": "e"}
        try:
            await self.objects.apply(SERVICE_ENTRY, {**ENTRY, "metadata": metadata}, manager="peerd")
        except ApiError as error:
            assert error.status == 403  # noqa: PT017 (another status would be a bug in this test)


@pytest.fixture
def rig():
    return Rig()


@pytest.mark.parametrize(
    ("resource", "group", "namespace", "expected"),
    [
        ("pods", "", "", "list pods"),
        ("services/status", "", "shop", "list services/status"),
        (
            "gateways/status",
            "gateway.networking.k8s.io",
            "",
            "list gateways.gateway.networking.k8s.io/status",
        ),
    ],
)
def test_the_missing_right_is_read_from_the_refusal(resource, group, namespace, expected):
    """The right is written as for `kubectl auth can-i`."""
    error = ApiError("list", Response(403, refused("list", resource, group, namespace)))
    refusal = refused_right(str(error))
    assert (str(refusal.right), refusal.namespace) == (expected, namespace)


@pytest.mark.parametrize(
    "message",
    [
        'admission webhook "policy.example" denied the request: no such hosts',
        'pods "x" is forbidden: exceeded quota: small, requested: pods=1, used: pods=1, limited: pods=1',
        "unable to create new content in namespace shop because it is being terminated",
    ],
)
def test_other_refusals_are_not_missing_rights(message):
    rights = Permissions(SteppedTime())
    rights.refused(ApiError("apply", Response(403, status(403, "Forbidden", message))))
    assert rights.missing() == ()


async def test_a_right_is_missing_until_a_request_that_needs_it_succeeds(rig):
    rig.server.forbidden = {("create", "serviceentries"), ("patch", "serviceentries")}
    await rig.apply()
    assert rig.rights.missing() == (
        MissingRight(Right("patch", "serviceentries.networking.istio.io"), "shop"),
    )
    rig.server.forbidden = {("create", "serviceentries")}
    await rig.apply()  # `patch` is allowed now, but the request still fails because it also needs `create`
    assert rig.missing == [
        "create serviceentries.networking.istio.io shop",
        "patch serviceentries.networking.istio.io shop",
    ]
    await rig.objects.get(SERVICE_ENTRY, "shop", "e")
    await rig.objects.list(GATEWAY)
    assert len(rig.missing) == 2
    rig.server.forbidden = set()
    await rig.apply()
    assert rig.missing == []


async def test_each_namespace_may_have_its_own_role(rig):
    rig.server.forbidden = {("patch", "serviceentries")}
    await rig.apply("a")
    await rig.apply("b")
    assert rig.missing == ["patch serviceentries.networking.istio.io a"]
    rig.server.forbidden = set()
    await rig.apply("a")
    assert rig.missing == ["patch serviceentries.networking.istio.io b"]
    await rig.apply("b")
    assert rig.missing == []


async def test_any_other_answer_than_403_proves_the_right(rig):
    """Only an allowed request gets 404 or 409. The answer of an overloaded server proves nothing."""
    rig.server.forbidden = {("get", "leases"), ("create", "leases")}
    for act in (rig.objects.get(LEASE, "istio-system", "peerd"), rig.objects.create(LEASE, _lease())):
        with pytest.raises(ApiError):
            await act
    assert rig.missing == [
        "create leases.coordination.k8s.io istio-system",
        "get leases.coordination.k8s.io istio-system",
    ]
    rig.server.forbidden = set()
    assert await rig.objects.get(LEASE, "istio-system", "peerd") is None
    assert rig.missing == ["create leases.coordination.k8s.io istio-system"]
    rig.server.put({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", **_lease()})
    with pytest.raises(ApiError, match="AlreadyExists"):
        await rig.objects.create(LEASE, _lease())
    assert rig.missing == []


async def test_the_first_event_of_a_watch_proves_the_right(rig):
    rig.server.put(kinds.pod("web-1"))
    rig.server.forbidden = {("watch", "pods")}
    query = {"sendInitialEvents": "true"}
    with pytest.raises(ApiError):
        await anext(rig.transport.stream(POD.path(), query=query))
    await rig.objects.list(POD)
    assert rig.missing == ["watch pods"]
    rig.server.forbidden = set()
    stream = rig.transport.stream(POD.path(), query=query)
    assert b"web-1" in (await anext(stream))[0]
    await stream.aclose()
    assert rig.missing == []


async def test_a_missing_right_is_forgotten_once_no_write_needs_it(rig):
    rig.server.forbidden = {("patch", "serviceentries")}
    await rig.apply()
    await rig.clock.advance(600)
    await rig.apply()
    await rig.clock.advance(600)
    assert rig.missing
    await rig.clock.advance(301)
    assert rig.missing == []


async def test_requests_and_answers_are_passed_on_unchanged():
    asked = []

    class Below:
        closed = 0

        async def request(self, method, path, **more):
            asked.append((method, path, {key: str(value) for key, value in more.items()}))
            return Response(500, b"no")

        async def stream(self, path, *, query):
            try:
                yield [f"{path} {query}".encode()]
            finally:
                self.closed += 1

        async def close(self):
            self.closed += 1

    below = Below()
    transport = PermissionsTransport(below, Permissions(SteppedTime()))
    answer = await transport.request("PATCH", "/api/v1/pods", body=b"x", content_type="y", timeout=3.0)
    assert answer == Response(500, b"no")
    assert asked == [("PATCH", "/api/v1/pods", {"body": "b'x'", "content_type": "y", "timeout": "3.0"})]
    stream = transport.stream("/api/v1/pods", query={"watch": "true"})
    assert await anext(stream) == [b"/api/v1/pods {'watch': 'true'}"]
    await stream.aclose()
    assert below.closed == 1
    await transport.close()
    assert below.closed == 2


def _lease():
    return {"metadata": {"namespace": "istio-system", "name": "peerd"}, "spec": {}}
