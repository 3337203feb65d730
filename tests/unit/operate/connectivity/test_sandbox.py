"""The test's namespace, when the API server or Kubernetes does not do its part."""

import pytest

from peerd.kube.base import ApiUnreachableError
from peerd.operate.connectivity.sandbox import Sandbox
from peerd.operate.errors import NotDoneError
from tests.support.builders.kube_objects import condition
from tests.support.rigs.virtual import virtual
from tests.support.wording import raises_saying
from tests.unit.operate.connectivity.members import member


class Api:
    """Holds one namespace, which a deletion does not remove. The next `outages` requests get no answer."""

    def __init__(self):
        self.namespace, self.pods, self.deleted, self.outages = None, [], [], 0

    def _answer(self, value):
        if self.outages:
            self.outages -= 1
            raise ApiUnreachableError("no route to host")
        return value

    async def create(self, _resource, manifest, **_):
        self.namespace = {"metadata": manifest["metadata"] | {"uid": "ours"}}
        return self._answer(self.namespace)

    async def get(self, *_):
        return self._answer(self.namespace)

    async def list(self, resource, _namespace):
        return self.pods if resource.kind == "Pod" else []

    async def delete(self, *_, uid):
        self.deleted.append(uid)


def sandbox():
    east = member("east")
    east.side.cluster.client = api = Api()
    return Sandbox(east, "probe"), api


@virtual
async def test_a_namespace_is_deleted_even_if_the_answer_to_its_creation_was_lost():
    box, api = sandbox()
    api.outages = 3
    with pytest.raises(ApiUnreachableError):
        await box.create({})
    await box.delete()
    assert api.deleted == ["ours"]


@virtual
async def test_a_namespace_that_somebody_made_anew_is_not_deleted():
    box, api = sandbox()
    await box.create({})
    api.namespace = {"metadata": {"name": "probe", "uid": "theirs"}}
    await box.delete()
    await box.wait_until_gone(120)
    assert api.deleted == []


@virtual
async def test_what_is_left_behind_is_said():
    box, api = sandbox()
    await box.create({})
    run = api.namespace["metadata"]["labels"]["peerd.io/test"]
    api.outages = 3
    with pytest.raises(NotDoneError, match=f"kubectl --context east delete namespace -l peerd.io/test={run}"):
        await box.delete()
    api.namespace["status"] = {
        "conditions": [condition("NamespaceContentRemaining", message="1 Pod remains")]
    }
    with raises_saying(NotDoneError, "test.not-removed", 120, "1 Pod remains"):
        await box.wait_until_gone(120)


@virtual
async def test_an_image_that_cannot_be_pulled_is_named():
    box, api = sandbox()
    state = {"waiting": {"reason": "ImagePullBackOff", "message": "access denied"}}
    status = {"containerStatuses": [{"image": "peerd:1", "state": state}]}
    api.pods = [{"metadata": {"name": name}, "status": status} for name in ("client", "server", "neighbour")]
    with raises_saying(NotDoneError, "test.cannot-pull", 60, "peerd:1", "access denied"):
        await box.wait_for_pods(60)
