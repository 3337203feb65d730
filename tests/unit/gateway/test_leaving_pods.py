"""A Pod's ztunnel must find its port for as long as a gateway may still send calls to it."""

import asyncio

import pytest

from peerd.gateway.leaving_pods import LeavingPods
from peerd.model.address import WorkloadStatus
from tests.support.builders.kube_objects import GLOBAL
from tests.support.rigs.clusters import (
    Cluster,
    eastwest_gateway,
    gone,
    pod,
    put,
    remote_gateway,
    service,
    system,
)

NAMED, NUMBERED = ({"name": "http", "port": 80, "targetPort": target} for target in ("web", 8080))


def server(number, app="reviews", **options):
    return pod(f"pod-{number}", app, f"10.0.0.{number}", ports={"web": 8080}, **options)


class West(Cluster):
    def __init__(self, port, labels=GLOBAL):
        self.woken, self._sent = asyncio.Event(), {}
        self._leaving = LeavingPods(self.woken.set, lambda: bool(self.gateways))
        reviews = service("reviews", labels, ports=[port])
        super().__init__("west", [system("west"), eastwest_gateway(), reviews, server(1), server(2)])

    def take(self, commit):
        super().take(commit)
        self._sent.update(self._leaving.addresses(commit))

    def sent(self, *changes):
        """Return what ztunnels get of our Pods: for each name whether it is ready, or None if it has gone."""
        self._sent = {}
        self.apply(changes)
        return {
            uid.rpartition("/")[2]: record and record.status is WorkloadStatus.HEALTHY
            for uid, record in self._sent.items()
            if "/Pod/" in uid
        }

    async def later(self):
        while not (sent := self.sent()):
            self.woken.clear()
            await asyncio.wait_for(self.woken.wait(), 10)
        return sent


@pytest.fixture(autouse=True)
def _long_enough(monkeypatch):
    """A busy machine may need more than the real wait between two lines of a test."""
    monkeypatch.setattr("peerd.gateway.leaving_pods._WAIT_SECONDS", 0.5)


@pytest.mark.parametrize(
    ("change", "is_ready"),
    [(server(1, ready=False), False), (server(1, "other"), True)],
    ids=["stops", "label"],
)
async def test_only_the_pod_that_leaves_waits(change, is_ready):
    west = West(NAMED)
    assert west.sent(change, server(3)) == {"pod-3": True}
    assert await west.later() == {"pod-1": is_ready}


@pytest.mark.parametrize(
    ("port", "labels"), [(NUMBERED, GLOBAL), (NAMED, {})], ids=["a number", "not shared"]
)
async def test_no_other_pod_waits(port, labels):
    assert West(port, labels).sent(server(1, ready=False)) == {"pod-1": False}


async def test_without_a_gateway_no_pod_waits():
    west = West(NAMED)
    west.sent(gone("Gateway", "istio-system", "eastwest"))
    assert west.sent(server(1, ready=False)) == {"pod-1": False}


async def test_a_number_counts_like_a_name_while_the_ports_of_the_clusters_differ():
    west = West(NUMBERED)
    east = Cluster("east", [system("east"), eastwest_gateway("192.0.2.1"), server(9)])
    east.apply([service("reviews", GLOBAL, ports=[NUMBERED | {"name": "admin", "port": 81}])])
    link = remote_gateway("east", "east", "192.0.2.1")
    west.apply([link])
    west.pull("east", east)
    assert west.sent(server(1, ready=False)) == {}
    assert await west.later() == {"pod-1": False}


async def test_a_service_for_chosen_clusters_counts_too():
    west = West(NAMED)
    west.sent(service("reviews", GLOBAL, ports=[NAMED], annotations={"peering.peerd.io/export-to": "east"}))
    assert all(name.startswith("chosen/") for name in west.gateway_endpoints)
    assert west.sent(server(1, ready=False)) == {}
    assert await west.later() == {"pod-1": False}


async def test_a_removed_pod_goes_at_once_and_does_not_come_back():
    west = West(NAMED)
    west.sent(server(1, ready=False))
    assert west.sent(gone("Pod", "shop", "pod-1")) == {"pod-1": None}
    west.sent(server(2, ready=False))
    assert await west.later() == {"pod-2": False}


async def test_a_change_of_policies_ends_the_wait():
    west = West(NAMED)
    west.sent(server(1, ready=False))
    policy = {"metadata": {"name": "deny", "namespace": "shop"}, "spec": {}}
    assert west.sent(put("AuthorizationPolicy", policy)) == {"pod-1": False}
