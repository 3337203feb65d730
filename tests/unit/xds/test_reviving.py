"""When a service accepts unhealthy endpoints, its workloads are sent again (wire-contract §3.2, §6 no. 26).

ztunnel drops an unhealthy endpoint unless the service accepts it. If the service's health policy changes
later, ztunnel does not restore the endpoint. The test's client does the same.

In these tests, a service's payload is its health policy. A Pod's payload is its status and its services.
"""

import pytest

from peerd.model.resource import ADDRESS, AUTHORIZATION
from tests.support.rigs.delta import Driver, connected, drop, names, put, ztunnel_store

HEALTHY, ALL = b"healthy only", b"all"
SERVICE = "shop/web.shop.svc.cluster.local"


def service(policy, name=SERVICE):
    return put(name, policy, resend_group=f"service/{name}" if policy == ALL else "")


def pod(name, *, status="unhealthy", services=(SERVICE,)):
    return put(
        f"c//Pod/shop/{name}",
        " ".join((status, *services)).encode(),
        groups=tuple(f"service/{each}" for each in services),
    )


class Ztunnel:
    """A model of the endpoints that a ztunnel has after it applies responses."""

    def __init__(self):
        self._policies = {}
        self._staged = {}
        self.endpoints = set()

    def take(self, responses):
        for response in responses:
            for each in response.resources:
                if "//" in each.name:
                    status, *services = each.payload.decode().split()
                    self.endpoints = {end for end in self.endpoints if end[1] != each.name}
                    for name in services:
                        self._insert(name, each.name, status)
                elif response.type_url == ADDRESS:
                    self._policies[each.name] = each.payload
                    for workload, status in self._staged.pop(each.name, ()):
                        self._insert(each.name, workload, status)
            for name in response.removed:
                self.endpoints = {end for end in self.endpoints if name not in end}

    def _insert(self, name, workload, status):
        policy = self._policies.get(name)
        if policy is None:
            self._staged.setdefault(name, []).append((workload, status))
        elif status == "healthy" or policy == ALL:
            self.endpoints.add((name, workload))


WORLD = (
    service(HEALTHY),
    pod("a"),
    pod("b", status="healthy"),
    service(HEALTHY, "shop/other"),
    pod("x", services=()),
)
BOTH = {(SERVICE, "c//Pod/shop/a"), (SERVICE, "c//Pod/shop/b")}


def begun():
    driver, ztunnel = Driver(ztunnel_store()), Ztunnel()
    driver.publish(*WORLD)
    driver.open()
    ztunnel.take(driver.settle())
    assert ztunnel.endpoints == {(SERVICE, "c//Pod/shop/b")}
    return driver, ztunnel


def test_unhealthy_endpoints_are_sent_again_when_their_service_accepts_them():
    driver, ztunnel = begun()
    driver.publish(service(ALL))
    (response,) = driver.settle()
    assert names(response) == [SERVICE, "c//Pod/shop/a", "c//Pod/shop/b"]
    ztunnel.take([response])
    assert ztunnel.endpoints == BOTH


def test_other_changes_of_a_service_do_not_resend_its_endpoints():
    driver = connected(service(ALL), pod("a"))
    driver.publish(put(SERVICE, b"all, other port", resend_group=f"service/{SERVICE}"))
    assert names(driver.step()) == [SERVICE]
    driver.publish(service(HEALTHY))
    assert names(driver.step()) == [SERVICE]


def test_endpoints_come_after_their_service():
    driver, ztunnel = begun()
    driver.publish(pod("z", services=()))
    held = driver.send()
    driver.publish(pod("new"), pod("a", status="unhealthy"), pod("b", services=()))
    driver.publish(pod("late"), service(ALL), drop("c//Pod/shop/b"))
    driver.request(driver.client.accept(held))
    (response,) = driver.settle()
    assert names(response)[0] == SERVICE
    assert response.removed == ("c//Pod/shop/b",)
    ztunnel.take([response])
    assert ztunnel.endpoints == {(SERVICE, f"c//Pod/shop/{name}") for name in ("a", "new", "late")}


@pytest.mark.parametrize("others", [0, 1_500])
def test_a_client_that_was_away_gets_them_when_it_returns(others):
    driver, ztunnel = begun()
    driver.publish(*(pod(f"n{index}", services=()) for index in range(others)))
    ztunnel.take(driver.settle())
    held = dict(driver.client.versions(ADDRESS))
    driver.publish(service(ALL))
    again = Driver(driver.store, held={ADDRESS: dict.fromkeys(held, "") if others else held})
    again.open()
    for _ in again.server.compare():
        pass
    responses = [r for r in again.settle() if r.type_url != AUTHORIZATION]
    if not others:
        assert [names(each) for each in responses] == [[SERVICE, "c//Pod/shop/a", "c//Pod/shop/b"]]
    ztunnel.take(responses)
    assert ztunnel.endpoints == BOTH


def test_clients_on_demand_get_them_for_their_own_services_only():
    driver, ztunnel = Driver(ztunnel_store(), on_demand=[ADDRESS]), Ztunnel()
    driver.publish(*WORLD)
    driver.open()
    driver.ask(SERVICE)
    ztunnel.take(driver.settle())
    assert ztunnel.endpoints == {(SERVICE, "c//Pod/shop/b")}
    driver.publish(service(ALL), service(ALL, "shop/other"))
    (response,) = driver.settle()
    assert names(response) == [SERVICE, "c//Pod/shop/a", "c//Pod/shop/b"]
    ztunnel.take([response])
    assert ztunnel.endpoints == BOTH
    driver.publish(pod("a", status="healthy"))
    assert names(driver.step()) == ["c//Pod/shop/a"], "the client still gets updates of this Pod"
