"""A global name closes although the API server refuses one kind of write. Otherwise its Service says so."""

import pytest

from peerd.kube.base import Response
from peerd.model.mode import RunMode
from peerd.status.service_conditions import service_conditions
from tests.support.builders.attached import HOST, SERVER, TO_SERVICE, policy, reviews, waypoint
from tests.support.builders.kube_objects import namespace
from tests.support.reported import Reported
from tests.support.rigs.clusters import gone, put
from tests.support.rigs.explained import Mesh
from tests.support.rigs.generated_writes import Replica

ENTRY = "ServiceEntry/shop/autogen.shop.reviews"
DENY = put("AuthorizationPolicy", policy(TO_SERVICE))
CAUSES = {
    "a policy": ("wp", DENY),
    "a waypoint": ("none", put("Service", reviews())),
    "no longer shared": ("wp", put("Service", reviews("cluster"))),
}
REFUSALS = {
    "admission": Response(422, b'{"message":"the label owner is required"}'),
    "a webhook is down": Response(500, b'{"message":"failed calling webhook"}'),
}


class Refusing(Replica):
    def __init__(self, behind="wp", answer=REFUSALS["admission"]):
        shop = namespace("shop", {"istio.io/dataplane-mode": "ambient"})
        objects = [shop, *waypoint(), reviews(behind=behind), SERVER]
        self.east = Mesh(mode=RunMode.ADDON, east=objects).clusters["east"]
        super().__init__(self.east)
        self.methods, self.answer = (), answer

    async def _admit(self):
        if self.api.requests[-1][0] in self.methods:
            self.api.fail = [self.answer]

    async def change(self, change, *refused):
        await self.work()
        assert self.way() is not None
        self.methods = refused
        self.east.apply([change])
        await self.work(10)

    def way(self):
        """Return the waypoint of calls to the global name, or None if it takes no calls."""
        tree = self.objects.get(ENTRY)
        return (
            tree["metadata"]["labels"]["istio.io/use-waypoint"]
            if tree and tree["spec"].get("ports")
            else None
        )

    def errors(self):
        return [
            p
            for p in self.entries.problems
            if (p.object, p.severity.value) == ("Service/shop/reviews", "error")
        ]


@pytest.mark.parametrize("refusal", REFUSALS)
@pytest.mark.parametrize("method", ["PATCH", "DELETE"])
@pytest.mark.parametrize("cause", CAUSES)
async def test_a_name_closes_in_the_way_that_is_left(cause, method, refusal):
    behind, change = CAUSES[cause]
    replica = Refusing(behind, REFUSALS[refusal])
    await replica.change(change, method)
    assert replica.way() == ("wp" if (cause, method) == ("a waypoint", "DELETE") else None)
    assert replica.errors() == []


@pytest.mark.provokes("NameStillOpen")
@pytest.mark.parametrize("cause", CAUSES)
async def test_a_name_that_cannot_be_closed_is_an_error_of_its_service(cause):
    behind, change = CAUSES[cause]
    replica = Refusing(behind)
    await replica.change(change, "PATCH", "DELETE")
    assert replica.errors() == [Reported("NameStillOpen", HOST)]
    problems = [*replica.errors(), *replica.east.diagnostics.values()]
    status = str(service_conditions("east", list(replica.east.federation.values()), problems))
    assert "still takes calls" in status
    assert "is closed" not in status
    replica.methods = ()
    await replica.work(60)
    assert replica.errors() == []


async def test_a_deleted_name_comes_back():
    replica = Refusing()
    await replica.change(DENY, "PATCH")
    replica.methods = ()
    replica.east.apply([gone("AuthorizationPolicy", "shop", "rule")])
    await replica.work(60)
    assert (replica.way(), replica.entries.problems) == ("wp", ())


async def test_a_refused_change_that_closes_nothing_deletes_nothing():
    replica = Refusing()
    await replica.change(put("Service", reviews(behind="none")), "PATCH")
    assert (replica.way(), replica.errors()) == ("wp", [])
