"""When a peer with many imports is removed, its imports are withdrawn first.

Derivation learns only afterwards that the peer's Gateway was deleted. Any later changes of that Gateway are
delayed too.
"""

import asyncio

import pytest

from peerd.model.changes import ObjectChange
from peerd.model.kube.core import Namespace
from peerd.model.kube.gateway import Gateway, GatewaySpec
from peerd.model.kube.meta import AnnotatedMeta, ObjectKey, ObjectMeta
from peerd.peering.removed_peers import RemovedPeers
from tests.support.waiting import background, until

WEST = ObjectKey("istio-system", "west")


def gateway(version="", *, of_class="istio-remote"):
    meta = ObjectMeta(name="west", namespace="istio-system", uid=version)
    return ObjectChange("Gateway", WEST, Gateway(meta, GatewaySpec(gateway_class_name=of_class)))


GONE = ObjectChange("Gateway", WEST, None)
OTHER = ObjectChange("Namespace", ObjectKey("", "shop"), Namespace(AnnotatedMeta(name="shop")))


class Stage:
    """Records the changes of each batch in `calls`, and adds "left" when the peer has left."""

    def __init__(self, *, many=True):
        self.calls = []
        self.may_leave, self.may_derive = asyncio.Event(), asyncio.Event()
        self.waits = asyncio.Event()
        self.removed_peers = RemovedPeers(
            lambda changes: self.calls.append(list(changes)),
            derived=self._derived,
            has_many_imports=lambda _key: many,
            withdraw=self._withdraw,
        )

    async def _withdraw(self, key):
        assert key == WEST
        self.waits.set()
        await self.may_leave.wait()
        self.calls.append("left")

    async def _derived(self):
        self.waits.set()
        await self.may_derive.wait()

    async def until_it_waits(self):
        async with asyncio.timeout(10):
            await self.waits.wait()
        self.waits.clear()

    def running(self):
        return background(self.removed_peers.run())


async def test_a_deleted_gateway_is_reported_after_its_imports_are_withdrawn():
    stage = Stage()
    async with stage.running():
        stage.removed_peers([GONE, OTHER])
        assert stage.calls == [[OTHER]]
        await stage.until_it_waits()
        stage.removed_peers([OTHER])
        assert stage.calls == [[OTHER], [OTHER]]
        stage.may_leave.set()
        stage.may_derive.set()
        await stage.until_it_waits()
    assert stage.calls == [[OTHER], [OTHER], "left", [GONE]]


async def test_a_gateway_that_is_created_again_is_reported_after_its_deletion():
    """In one batch, deletion and creation would look like an edit, and the old peer would stay."""
    stage = Stage()
    async with stage.running():
        stage.removed_peers([GONE])
        await stage.until_it_waits()
        stage.removed_peers([gateway("first")])
        stage.may_leave.set()
        await stage.until_it_waits()
        assert stage.calls == ["left", [GONE]]
        stage.removed_peers([GONE])
        stage.removed_peers([gateway("second")])
        assert stage.calls == ["left", [GONE]]
        stage.may_derive.set()
        await asyncio.sleep(0)
        await asyncio.sleep(0)
    assert stage.calls == ["left", [GONE], [gateway("second")]]


async def test_a_gateway_can_be_deleted_twice():
    stage = Stage()
    stage.may_leave.set()
    stage.may_derive.set()
    async with stage.running():
        for _ in range(2):
            stage.removed_peers([GONE])
            await until(lambda: not stage.removed_peers._delayed, pause=0)
            stage.removed_peers([gateway()])
    assert stage.calls == ["left", [GONE], [gateway()]] * 2


async def test_a_gateway_with_another_class_counts_as_deleted():
    stage = Stage()
    async with stage.running():
        edited = gateway(of_class="istio-waypoint")
        stage.removed_peers([edited])
        await stage.until_it_waits()
        stage.may_leave.set()
        await stage.until_it_waits()
    assert stage.calls == ["left", [edited]]


@pytest.mark.parametrize("change", [gateway(), OTHER, ObjectChange("Service", WEST, None)])
async def test_other_changes_are_passed_on_at_once(change):
    stage = Stage()
    stage.removed_peers([change])
    assert stage.calls == [[change]]


async def test_a_peer_with_few_imports_is_removed_at_once():
    stage = Stage(many=False)
    stage.removed_peers([GONE])
    assert stage.calls == [[GONE]]
