"""A peerd that serves no ztunnel encodes addresses only on request, and gives the same answers."""

import asyncio

from hypothesis import given, settings

from peerd.app.pipeline import Pipeline
from peerd.model.mesh import Settings
from peerd.model.resource import ADDRESS, AUTHORIZATION
from peerd.modes import new_world
from peerd.xds.core import address
from peerd.xds.core.store import ResourceStore
from tests.support.builders.random_worlds import histories
from tests.support.rigs.clusters import pod, service
from tests.support.waiting import cancel


async def stored(history, *, sends):
    store = ResourceStore((AUTHORIZATION, ADDRESS), "test", sends_addresses=sends)
    pipeline = Pipeline(new_world(Settings()), store, lambda _commit: asyncio.sleep(0, ()))
    running = asyncio.create_task(pipeline.run())
    for batch in history:
        pipeline.submit(batch)
        await pipeline.idle()
        store.close_window()
    await cancel(running)
    return store.collection(ADDRESS)


@settings(max_examples=30)
@given(histories)
async def test_every_look_up_gives_what_a_store_for_ztunnels_gives(history):
    history = [[service("web"), pod("web-1", "web", "10.0.0.1")], *history]
    sent, unsent = await stored(history, sends=True), await stored(history, sends=False)
    assert (len(unsent), set(unsent.resources())) == (len(sent), set(sent.resources()))
    assert unsent.names() == sent.names()
    aliases = [key for each in sent.resources() for key in each.alias_keys()]
    for key in (*sent.names(), *aliases, "elsewhere/10.0.0.1", "nothing"):
        assert unsent.get(key) == sent.get(key)
        assert unsent.resolve(key) == sent.resolve(key)
        assert unsent.members(f"service/{key}") == sent.members(f"service/{key}")


async def test_only_what_is_asked_for_is_encoded(monkeypatch):
    encoded = []
    monkeypatch.setattr(address, "address_payload", lambda record: encoded.append(record.name) or b"")
    addresses = await stored([[pod(f"web-{n}", "web", f"10.0.0.{n}") for n in range(1, 21)]], sends=False)
    assert (len(addresses), encoded) == (20, [])
    addresses.resolve("/10.0.0.7")
    assert encoded == ["web-7"]


async def test_the_revision_counts_the_batches_that_changed_an_address():
    history = [[pod("web-1", "web", ip)] for ip in ("10.0.0.1", "10.0.0.1", "10.0.0.2")]
    assert (await stored(history, sends=False)).revision == 2
