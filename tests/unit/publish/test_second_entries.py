"""The second ServiceEntry of a mixed name exists only while it is younger than the first."""

from msgspec.structs import replace

from peerd.model.changes import GeneratedChange
from peerd.model.generated import SecondServiceEntry
from peerd.model.keys import AUTO_ALLOCATE
from peerd.model.kube.meta import ObjectKey
from tests.support.builders.generated_objects import NOBODY, WEST, Process, entry, key_of, puts
from tests.support.fakes.fake_objects import FakeObjects

FIRST = entry()
OF_PEERS = replace(FIRST, selector=(("peers", "yes"),))
HIDDEN = replace(OF_PEERS, name="autogenpeers.reviews-1", labels=((AUTO_ALLOCATE, "false"),))
WANTED = [*puts(FIRST), (key_of(HIDDEN), SecondServiceEntry(HIDDEN, key_of(FIRST)))]


def set_creation(rig, generated, second):
    tree = rig.api.objects["serviceentries", "shop", generated.name]
    tree["metadata"]["creationTimestamp"] = f"2026-01-01T00:00:{second:02}Z"
    rig.kept.observe([GeneratedChange("ServiceEntry", ObjectKey("shop", generated.name), tree)])


async def exists_at(rig, now):
    rig.kept.write_postponed(now)
    await rig.settle()
    return HIDDEN.name in rig.names()


async def started(api, wanted=WANTED, silent=NOBODY):
    rig = Process(api)
    rig.kept.update(wanted)
    rig.kept.start(silent)
    await rig.settle()
    return rig


async def with_both():
    rig = await started(FakeObjects())
    set_creation(rig, FIRST, 0)
    assert [await exists_at(rig, now) for now in (10, 10.9, 11)] == [False, False, True]
    set_creation(rig, HIDDEN, 1)
    return rig


async def test_it_comes_a_second_later_and_outlasts_a_restart():
    rig = await started((await with_both()).api)
    assert await exists_at(rig, 0)


async def test_it_is_made_anew_after_a_restore_has_given_both_one_age():
    rig = await with_both()
    set_creation(rig, FIRST, 1)
    assert [await exists_at(rig, now) for now in (20, 20.5, 21)] == [False, False, True]


async def test_it_stays_until_the_first_selects_the_peers():
    rig = await with_both()
    rig.kept.update([(key_of(HIDDEN), None), *puts(OF_PEERS)])
    await rig.settle()
    assert HIDDEN.name in rig.names()
    assert not await exists_at(rig, 12)


async def test_a_silent_peer_does_not_keep_a_name_mixed():
    rig = await started((await with_both()).api, silent=frozenset({WEST}))
    rig.kept.update([(key_of(HIDDEN), None)])
    assert not await exists_at(rig, 0)
