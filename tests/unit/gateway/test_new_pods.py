"""With a named `targetPort`, the gateway takes a ready Pod only once its ztunnel can know the port."""

import asyncio

import pytest

from peerd.gateway import new_pods
from peerd.model.address import Locality
from peerd.model.gateway_config import GatewayEndpoint, GatewayEndpoints, GatewayPlace
from peerd.model.mode import RunMode
from tests.support.builders.kube_objects import GLOBAL
from tests.support.rigs.addon import BY_RULE, HTTP
from tests.support.rigs.clusters import Cluster, eastwest_gateway, service, system
from tests.support.rigs.worlds import finish


class Gateway:
    """Each letter is a Pod. Capital ones are in another group."""

    def __init__(self, pods, *, is_named=True):
        self.woken, self._is_named = asyncio.Event(), is_named
        self._pods = new_pods.NewPods(self.woken.set)
        assert self.ready(pods) == pods

    def ready(self, pods):
        members = tuple(GatewayEndpoint(pod.encode(), 15008, 1, "v2" * pod.isupper()) for pod in pods)
        places = (GatewayPlace(Locality(), members),)
        return self.changes(("web", GatewayEndpoints("web", places, has_named_port=self._is_named)))

    def changes(self, *derived):
        endpoints = dict(self._pods.changes(derived)).get("web")
        return endpoints and "".join(to.address.decode() for at in endpoints.places for to in at.endpoints)


async def test_a_further_pod_waits_and_no_other_change_prolongs_that(monkeypatch):
    now = [asyncio.get_running_loop().time() - 1]
    monkeypatch.setattr(new_pods, "_now", lambda: now[0])
    gateway = Gateway("ab")
    assert gateway.ready("abc") == "ab"
    now[0] += 0.6
    assert (gateway.changes(), gateway.ready("bcd")) == (None, "b")
    await asyncio.wait_for(gateway.woken.wait(), 10)
    now[0] += 0.5
    assert gateway.changes() == "bc"
    now[0] += 0.6
    assert (gateway.changes(), gateway.changes()) == ("bcd", None)


@pytest.mark.parametrize(
    ("steps", "taken"),
    [
        (["", "a"], "a"),
        (["a", "b"], "b"),
        (["a", "ab", "b"], "b"),
        (["a", "abC"], "aC"),
        (["ab", "a", "ab"], "a"),
    ],
    ids=["the first", "the only one", "the others leave", "the first of a subset", "ready again"],
)
async def test_a_pod_waits_only_while_another_can_take_its_calls(steps, taken):
    gateway = Gateway(steps[0])
    assert [gateway.ready(pods) for pods in steps[1:]][-1] == taken


async def test_a_withdrawn_service_does_not_come_back(monkeypatch):
    gateway = Gateway("a")
    gateway.ready("ab")
    gateway.changes(("web", None))
    monkeypatch.setattr(new_pods, "_now", lambda: float("inf"))
    assert gateway.changes() is None


async def test_with_a_numbered_port_no_pod_waits():
    assert Gateway("a", is_named=False).ready("ab") == "ab"


@pytest.mark.parametrize(("mode", "labels"), [(RunMode.ADDON, BY_RULE), (RunMode.STANDALONE, GLOBAL)])
@pytest.mark.parametrize("target", ["http", 8080])
def test_derivation_marks_the_endpoints_of_a_named_port(mode, labels, target):
    west = Cluster("west", [system("west"), eastwest_gateway()], mode=mode)
    west.world.apply([service("reviews", labels, ports=[HTTP | {"targetPort": target}])])
    [(_, endpoints)] = finish(west.world).gateway_endpoints
    assert endpoints.has_named_port == (target == "http")
