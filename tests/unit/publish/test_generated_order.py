"""Writes go in the order of harm, peers and namespaces take turns, and each peer causes a limited number."""

import msgspec
import pytest

from peerd.derive.commit import Commit
from peerd.limits import PEER_OBJECTS
from peerd.model.federation import FederatedName
from peerd.model.mirror import Mirror
from tests.support.builders.generated_objects import NORTH, WEST, endpoints, entry, key_of, puts
from tests.support.reported import Reported
from tests.support.rigs.generated_writes import Replica


def many(link, namespaces=("shop",), count=150):
    return puts(
        *(
            msgspec.structs.replace(endpoints(link, f"s{n}"), namespace=namespaces[n % len(namespaces)])
            for n in range(count)
        )
    )


async def first_writes(*commits):
    """Return the names that are written after *commits*, if west served `reviews` before."""
    replica = Replica()
    replica.entries.committed(Commit(1, generated=puts(entry(), endpoints())))
    await replica.work()
    replica.api.requests.clear()
    for generated in commits:
        replica.entries.committed(Commit(2, generated=generated))
    await replica.work(1)
    return [write[3] for write in replica.api.writes]


@pytest.mark.parametrize(
    ("changed", "wanted"),
    [
        (endpoints(), None),
        (entry(), None),
        (entry(), entry(ports=())),
        (entry(), entry(selector=(("a", "b"),))),
    ],
    ids=["dead endpoint", "withdrawn name", "closed name", "other endpoints"],
)
async def test_what_does_harm_does_not_wait_for_new_services(changed, wanted):
    new = [*many(NORTH), *many(WEST), *puts(*(entry(f"s{n}") for n in range(150)))]
    assert (await first_writes(new, [(key_of(changed), wanted)]))[0] == changed.name


async def test_an_endpoint_goes_right_after_its_replacement_and_the_new_identity():
    successor = puts(endpoints(NORTH), entry(sans=("spiffe://north/ns/shop/sa/a",)))
    names = await first_writes(many(NORTH), successor, [(key_of(endpoints()), None)])
    assert names[:3] == [entry().name, endpoints(NORTH).name, endpoints().name]


@pytest.mark.parametrize(
    ("link", "namespaces"), [(NORTH, ["shop"]), (NORTH, [f"n{n}" for n in range(150)]), (WEST, ["batch"])]
)
async def test_a_new_endpoint_does_not_wait_for_another_peer_or_namespace(link, namespaces):
    late = endpoints(WEST, "web")
    assert late.name in (await first_writes(many(link, namespaces), puts(late)))[:2]


@pytest.mark.provokes("PeerCausesTooManyObjects")
async def test_a_peer_causes_a_limited_number_of_objects(monkeypatch):
    monkeypatch.setattr("peerd.publish.generated_quota.PEER_OBJECTS", PEER_OBJECTS._replace(value=3))
    replica, theirs = Replica(), entry("theirs")
    name = FederatedName(theirs.service, theirs.hosts[0], False, ("north",), 1)
    await replica.work()
    generated = [*puts(theirs), *many(NORTH, count=2), *puts(entry(), endpoints(NORTH), endpoints(WEST))]
    replica.entries.committed(
        Commit(
            1, generated=generated, federation=[(theirs.name_key, name)], mirrors=[(NORTH, Mirror("north"))]
        )
    )
    await replica.work()
    assert dict(generated).keys() - replica.objects.keys() == {key_of(endpoints(NORTH))}
    assert {problem.object: problem for problem in replica.entries.problems} == {
        f"Gateway/{NORTH}": Reported("PeerCausesTooManyObjects", "north"),
        "Service/shop/reviews": Reported("GlobalNameNotWritten"),
    }
    replica.entries.committed(Commit(2, generated=[(key_of(theirs), None)]))
    await replica.work()
    assert key_of(endpoints(NORTH)) in replica.objects
    assert replica.entries.problems == ()
