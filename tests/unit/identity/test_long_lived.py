"""After a restart, and on every replica, peerd still knows of certificates that last more than a day."""

import asyncio
from functools import partial

from peerd.identity.certificate_signer import MAX_TTL
from peerd.identity.holders import Holders
from peerd.identity.long_lived import InCluster, OnDisk
from peerd.kube.base import ApiUnreachableError
from peerd.kube.client import KubeClient
from peerd.model.identity import Caller, CallerKind, SpiffeId
from peerd.state import keyed_log
from peerd.state.journal import StateError
from peerd.state.keyed_log import Table
from tests.support.builders.cas import DAY, NOW
from tests.support.fakes.fake_objects import FakeObjects
from tests.support.rigs.virtual import virtual
from tests.support.waiting import until

GATEWAY = Caller(CallerKind.WORKLOAD, SpiffeId("cluster.local", "istio-system", "gateway"))


class Process:
    def __init__(self, remember):
        self.holders = Holders()
        self.running = asyncio.ensure_future(remember(self.holders).run())

    def lifetime(self, now=NOW + DAY):
        return self.holders.lifetime(now)

    async def end(self):
        self.running.cancel()
        await asyncio.wait([self.running])


async def test_the_longest_lifetime_is_saved_on_disk(tmp_path):
    for expected in (DAY, 30 * DAY):
        table = Table(tmp_path / "certificates")
        process = Process(partial(OnDisk, table=table))
        assert process.lifetime() == expected
        process.holders.note(GATEWAY, "gateway", NOW, 30 * DAY)
        await until(lambda p=process, t=table: not (p.holders.extended.is_set() or t.dirty))
        await process.end()
        table.close()
    assert process.lifetime(NOW + 31 * DAY) == DAY


async def test_a_full_disk_is_tried_again(tmp_path, monkeypatch):
    monkeypatch.setattr(keyed_log, "_RETRY_SECONDS", 0.01)
    table = Table(tmp_path / "certificates")
    flush, failures = table.flush, [StateError(tmp_path, "no space left", "make room")] * 2

    def fail_first(**options):
        if failures:
            raise failures.pop()
        flush(**options)

    monkeypatch.setattr(table, "flush", fail_first)
    process = Process(partial(OnDisk, table=table))
    process.holders.note(GATEWAY, "gateway", NOW, 30 * DAY)
    await until(lambda: not failures and not table.dirty)
    await process.end()
    table.close()


def test_an_expired_certificate_does_not_extend_the_longest_lifetime():
    holders = Holders()
    holders.note(GATEWAY, "gateway", NOW, 90 * DAY)
    old = holders.longest
    holders.note(GATEWAY, "gateway", NOW + 200 * DAY, 2 * DAY)
    holders.extend(old)  # the Lease still has the old value
    assert holders.lifetime(NOW + 201 * DAY) == 2 * DAY


@virtual
async def test_the_longest_lifetime_is_saved_in_the_cluster():
    api = FakeObjects()
    remember = partial(InCluster, client=KubeClient(api), namespace="istio-system")
    first, other = Process(remember), Process(remember)
    assert first.lifetime() == MAX_TTL, "unknown"
    await asyncio.sleep(1)
    assert first.lifetime() == DAY
    assert api.writes == []
    first.holders.note(GATEWAY, "gateway", NOW, 30 * DAY)
    first.holders.note(GATEWAY, "gateway", NOW + 60, 30 * DAY)
    await asyncio.sleep(61)
    assert len(api.writes) == 1
    assert other.lifetime() == 30 * DAY
    other.holders.note(GATEWAY, "gateway", NOW + DAY, 60 * DAY)
    await asyncio.sleep(1)
    await first.end()
    await other.end()

    api.fail = [ApiUnreachableError("no answer")] * 2
    later = Process(remember)
    await asyncio.sleep(61)
    assert later.lifetime() == MAX_TTL
    await asyncio.sleep(61)
    assert later.lifetime() == 60 * DAY
    assert later.lifetime(NOW + 62 * DAY) == DAY
    await later.end()
