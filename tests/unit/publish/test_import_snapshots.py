"""Imports outlive the Pod: what a new replica gets from the snapshot, and when the snapshot is written."""

import asyncio
import base64
import shutil
import zlib
from random import Random

import pytest
from msgspec import msgpack
from msgspec.structs import replace

from peerd.kube.base import ApiUnreachableError
from peerd.kube.client import KubeClient
from peerd.limits import PEER_RESOURCE_BYTES, SNAPSHOT_BYTES, SNAPSHOT_FILE_BYTES, SNAPSHOT_PAUSE_S, hits
from peerd.model.changes import ImportChange, ImportedWorkloadChange
from peerd.model.differences import Digest, PolicyDigests
from peerd.model.federation import Freshness
from peerd.model.kube.meta import ObjectKey
from peerd.model.protection import Protection
from peerd.model.resource import ADDRESS, FEDERATED_SERVICE, PEER_INFO
from peerd.peering.core import snapshot
from peerd.peering.core.importer import Importer
from peerd.peering.core.resources import (
    encode_federated_service,
    encode_peer_info,
    peer_info_payload,
    service_payload,
)
from peerd.peering.core.snapshot import decode_snapshot, encode_snapshot
from peerd.peering.persistence import ImportJournal
from peerd.publish.import_snapshots import ImportSnapshots
from peerd.publish.snapshot_stores import InConfigMap, InDirectory
from peerd.xds.core.address import encode_address
from tests.simulation.publishing import KEPT, Rig, host
from tests.simulation.seeds import make_ca
from tests.support.fakes.fake_objects import FakeObjects, status
from tests.support.reported import Reported
from tests.support.rigs.peering import service, workload
from tests.support.rigs.virtual import virtual
from tests.unit.peering.west import EAST, INFO, KEY, REMOTE, received

ISSUER = "a" * 64
HOUR, DAY = 3600, 86_400
NORTH = replace(REMOTE, key=ObjectKey("istio-system", "north"), cluster="north")
PLACE = ("configmaps", "istio-system", "peerd-imports")


class Clock:
    def monotonic(self):
        return asyncio.get_running_loop().time()

    def time(self):
        return 1e9 + self.monotonic()


CLOCK = Clock()


class Pod:
    """The imports of one replica. It holds the Lease while `leads` is true."""

    def __init__(self, api, *, leads=True, store=None, journal=None):
        self.leads = leads
        self.imports = {}  # what derivation has
        self.problems = []
        self.journal = journal
        self.importer = Importer(replace(EAST, network="west-net"), self._derive, journal)
        self.snapshots = ImportSnapshots(
            store or InConfigMap(KubeClient(api), "istio-system"),
            self.importer,
            permit=self,
            clock=CLOCK,
            about="ConfigMap/istio-system/peerd-imports",
            report=lambda problems: setattr(self, "problems", list(problems)),
        )

    def remaining(self):
        return 60.0 if self.leads else 0.0

    def _derive(self, changes):
        for change in changes:
            if isinstance(change, ImportChange):
                self.imports[change.name] = change.service
            elif isinstance(change, ImportedWorkloadChange):
                self.imports[change.uid] = change.workload
        self.imports = {name: record for name, record in self.imports.items() if record is not None}

    async def start(self, *links):
        links = {link.key: link for link in links or (REMOTE,)}
        if self.journal is not None:
            self.importer.restore(self.journal.load())
            self._derive(self.importer.restored_changes(CLOCK.time()))
        await self.snapshots.restore(links)
        for key, link in links.items():
            self.importer.configure(key, link, CLOCK.time())
        self.importer.withdraw_unlinked()
        self._running = asyncio.ensure_future(self.snapshots.run())
        return self

    def sync(self, *services, link=REMOTE, finish=True):
        self._closed = self.importer.connection_opened(link.key, ISSUER)
        info = replace(INFO, cluster=link.cluster)
        self.importer.put(link.key, PEER_INFO, [received(encode_peer_info(info))])
        self.importer.check_peer(link.key)
        self.importer.heartbeat(link.key, CLOCK.time())
        self.put(*services, link=link)
        if finish:
            self.importer.mark_synced(link.key)

    def put(self, *services, link=REMOTE):
        puts = [received(encode_federated_service(each)) for each in services]
        assert not self.importer.put(link.key, FEDERATED_SERVICE, puts)

    def lose(self):
        self._closed(CLOCK.time())

    async def heartbeats(self, seconds):
        for _ in range(seconds // 15):
            await asyncio.sleep(15)
            self.importer.heartbeat(KEY, CLOCK.time())

    def kill(self):
        self._running.cancel()
        if self.journal is not None:
            self.journal.close()


async def saved(*services):
    """Return an API server with a snapshot of west. The replica that wrote it was killed."""
    api = FakeObjects()
    pod = await Pod(api).start()
    pod.sync(*services)
    await asyncio.sleep(5)
    pod.kill()
    return api


async def new_pod(api, *links, **options):
    pod = await Pod(api, leads=False, **options).start(*links)
    pod.kill()
    return pod


def stored(api):
    return base64.b64decode(api.objects[PLACE]["binaryData"]["snapshot"])


def store(api, raw):
    api.objects[PLACE]["binaryData"]["snapshot"] = base64.b64encode(raw).decode()


def forge(api, **changes):
    store(api, encode_snapshot({KEY: replace(decode_snapshot(stored(api))[KEY], **changes)}))


def noise(count, seed):
    """Return services that cannot be compressed to less than 1 KB each."""
    random = Random(seed)

    def protection():
        return Protection(closed=tuple(sorted(random.randbytes(125).hex() for _ in range(8))))

    return [service(f"{seed}-{number}", protection=protection()) for number in range(count)]


@virtual
async def test_a_new_pod_has_the_services_and_workloads_of_a_peer_that_is_away():
    api = FakeObjects()
    old = await Pod(api).start()
    old.sync(service("a", 3, aliases=("a.example.org",)), service("b"))
    old.importer.put(KEY, ADDRESS, [received(encode_address(workload("west", 1, "a")))])
    await asyncio.sleep(5)
    old.kill()
    new = await new_pod(api)
    assert len(new.imports) == 3
    assert new.imports == old.imports
    assert new.importer.counts(KEY).info == INFO


@virtual
async def test_the_peer_must_confirm_everything_that_came_from_a_snapshot():
    new = await new_pod(await saved(service("a")))
    versions = new.importer.resume_state(KEY).versions
    assert {url: dict(each) for url, each in versions.items()} == {
        PEER_INFO: {"self": ""},
        FEDERATED_SERVICE: {"shop/a": ""},
    }


@pytest.mark.parametrize(
    ("change", "restored"),
    [
        ({"issuer": ISSUER}, True),
        ({"addresses": ("192.0.2.9",)}, True),
        ({"issuer": "b" * 64}, False),
        ({"service_account": "other"}, False),
        ({"namespace": "other"}, False),
        ({"trust_domain": "other.example"}, False),
        ({"cluster": "south"}, False),
        ({"network": "south-net"}, False),
        ({"domains": frozenset({"other.example"})}, False),
    ],
    ids=str,
)
@pytest.mark.parametrize("source", ["snapshot", "state directory"])
@virtual
async def test_imports_are_restored_only_if_the_link_would_accept_their_sender(
    source, change, restored, tmp_path
):
    api = FakeObjects()
    old = await Pod(api, leads=source == "snapshot", journal=ImportJournal(tmp_path / "old")).start()
    old.sync(service("a"))
    await asyncio.sleep(5)
    old.kill()
    journal = ImportJournal(tmp_path / ("new" if source == "snapshot" else "old"))
    assert bool((await new_pod(api, replace(REMOTE, **change), journal=journal)).imports) is restored


@virtual
async def test_a_link_that_was_created_again_starts_without_imports():
    api = await saved(service("a"))
    assert not (await new_pod(api, replace(REMOTE, created="2027-01-01T00:00:00Z"))).imports


@virtual
async def test_forged_resources_get_the_checks_and_quotas_of_fresh_ones():
    api = await saved(service("a"))
    forged = [
        service("good"),
        service("istiod", namespace="istio-system"),
        service("thief", identities=("spiffe://other.example/ns/shop/sa/x",)),
        service("huge", waypoint="x" * PEER_RESOURCE_BYTES.value),
    ]
    resources = [(1, each.resource_name, service_payload(each)) for each in forged]
    resources += [(0, "self", peer_info_payload(INFO)), (1, "shop/garbage", b"\xff"), (2, "x", b"\xff")]
    forge(api, resources=zlib.compress(msgpack.encode(resources)))
    assert list((await new_pod(api)).imports) == ["shop/good"]


DAMAGES = {
    "cut off": lambda api: store(api, stored(api)[:-9]),
    "one bit": lambda api: store(api, stored(api).replace(b"west", b"wesu")),
    "empty": lambda api: store(api, b""),
    "a later format": lambda api: store(api, stored(api).replace(b"imports 1", b"imports 2")),
    "no data": lambda api: api.objects[PLACE].pop("binaryData"),
    "deleted": lambda api: api.drop(*PLACE),
    "not zlib": lambda api: forge(api, resources=b"junk"),
    "an unknown type": lambda api: forge(api, resources=zlib.compress(msgpack.encode([(7, "a", b"")]))),
    "no origin": lambda api: forge(api, origin=None),
    "no time": lambda api: forge(api, last_heartbeat=float("nan")),
}


@pytest.mark.parametrize("damage", DAMAGES)
@virtual
async def test_a_damaged_snapshot_is_ignored_and_then_repaired(damage):
    api = FakeObjects()
    leader = await Pod(api).start()
    leader.sync(service("a"))
    await asyncio.sleep(5)
    leader.lose()
    await asyncio.sleep(5)
    DAMAGES[damage](api)
    assert not (await new_pod(api)).imports
    await asyncio.sleep(65)
    leader.kill()
    assert list((await new_pod(api)).imports) == ["shop/a"]


@virtual
async def test_the_expiry_counts_from_the_last_heartbeat_through_any_number_of_pods():
    api = FakeObjects()
    link = replace(REMOTE, expire_after=HOUR)
    pod = await Pod(api).start(link)
    pod.sync(service("a"))
    await pod.heartbeats(600)
    pod.lose()
    last = CLOCK.time()
    for _ in range(5):
        await asyncio.sleep(700)
        pod.kill()
        pod = await Pod(api).start(link)
        assert pod.imports
    assert pod.importer.update_freshness(KEY, last + HOUR - 1) is Freshness.STALE
    await asyncio.sleep(200)
    assert not (await new_pod(api, link)).imports
    assert decode_snapshot(stored(api)) == {}
    pod.kill()


@virtual
async def test_a_save_encodes_only_the_services_that_have_changed(monkeypatch):
    api, encoded, encode = FakeObjects(), [], snapshot.service_payload
    old = await Pod(api).start()
    old.sync(service("a"), service("b"), service("c"))
    await asyncio.sleep(10)
    monkeypatch.setattr(snapshot, "service_payload", lambda each: encoded.append(each.name) or encode(each))
    old.put(service("b", 7), service("d"))
    await asyncio.sleep(40)
    old.kill()
    assert encoded == ["b", "d"]
    assert (await new_pod(api)).imports == old.imports


@virtual
async def test_a_peers_policy_causes_no_write():
    api = FakeObjects()
    pod = await Pod(api).start()
    pod.sync(replace(service("reviews"), policies=PolicyDigests()))
    await asyncio.sleep(10)
    before = stored(api)
    pod.put(replace(service("reviews"), policies=PolicyDigests(Digest(1, 2))))
    await asyncio.sleep(40)
    assert pod.imports["shop/reviews"].policies.authorization == (1, 2)
    assert stored(api) == before


@virtual
async def test_heartbeats_cause_one_write_an_hour_and_a_crash_loses_no_more_than_that():
    api = FakeObjects()
    pod = await Pod(api).start()
    pod.sync(service("a"))
    await pod.heartbeats(2 * HOUR + 1800)
    pod.kill()
    assert len(api.writes) == 3
    assert 0 < CLOCK.time() - (await new_pod(api)).importer.counts(KEY).last_heartbeat < HOUR


@virtual
async def test_an_expired_entry_leaves_the_peer_unknown_so_that_ztunnels_keep_its_names():
    """The snapshot may be old only because peerd could not write it."""
    api = await saved(service("a"))
    await asyncio.sleep(DAY)
    assert (await new_pod(api)).importer.unsynced() == (KEY,)


@virtual
async def test_a_heartbeat_in_the_future_expires_too():
    api = await saved(service("a"))
    forge(api, last_heartbeat=CLOCK.time() + 1000 * DAY)
    pod = await Pod(api).start()
    await asyncio.sleep(5)
    pod.kill()
    await asyncio.sleep(DAY)
    assert not (await new_pod(api)).imports


@virtual
async def test_constant_changes_cause_two_writes_a_minute_and_the_loss_of_the_peer_one_at_once():
    api, delayed = FakeObjects(), hits(SNAPSHOT_PAUSE_S)
    pod = await Pod(api).start()
    pod.sync(service("a"), service("withdrawn"))
    for healthy in range(1, 600):
        pod.put(service("a", healthy))
        await asyncio.sleep(1)
    assert 20 <= len(api.writes) <= 24
    assert hits(SNAPSHOT_PAUSE_S) > delayed
    await asyncio.sleep(10)
    pod.importer.remove(KEY, FEDERATED_SERVICE, ["shop/withdrawn"])
    pod.lose()
    await asyncio.sleep(2.1)
    pod.kill()
    assert (await new_pod(api)).imports == {"shop/a": service("a", 599)}


@virtual
async def test_a_replica_saves_its_last_changes_when_it_stops():
    api = FakeObjects()
    pod = await Pod(api).start()
    pod.sync(service("a"))
    await asyncio.sleep(5)
    pod.put(service("b"))
    await pod.snapshots.save_last()
    pod.kill()
    assert list((await new_pod(api)).imports) == ["shop/a", "shop/b"]


@virtual
async def test_a_silent_api_server_delays_the_stop_by_two_seconds():
    api = FakeObjects()
    pod = await Pod(api).start()
    await asyncio.sleep(0)
    api.before = asyncio.Event().wait
    began = CLOCK.monotonic()
    await pod.snapshots.save_last()
    pod.kill()
    assert CLOCK.monotonic() - began == pytest.approx(2, abs=0.1)


@pytest.mark.parametrize("knows", ["nothing", "an older sync", "an older snapshot", "half a sync"])
@virtual
async def test_a_replica_that_knows_less_does_not_overwrite_the_snapshot(knows):
    api = FakeObjects()
    first, second = await Pod(api).start(), await Pod(api, leads=False).start()
    if knows == "an older sync":
        second.sync(service("withdrawn"))
        second.lose()
    await asyncio.sleep(20)
    first.sync(service("a"), service("withdrawn"))
    await asyncio.sleep(5)
    if knows == "an older snapshot":
        second.kill()
        second = await Pod(api, leads=False).start()
    first.importer.remove(KEY, FEDERATED_SERVICE, ["shop/withdrawn"])
    await asyncio.sleep(5)
    first.kill()
    if knows == "half a sync":
        second.sync(finish=False)
    second.leads = True
    await asyncio.sleep(100)
    await second.snapshots.save_last()
    second.kill()
    assert list((await new_pod(api)).imports) == ["shop/a"]


@virtual
async def test_only_the_holder_of_the_lease_writes():
    api = FakeObjects()
    pod = await Pod(api, leads=False).start()
    pod.sync(service("a"))
    await asyncio.sleep(100)
    await pod.snapshots.save_last()
    assert api.writes == []
    pod.leads = True
    await asyncio.sleep(3)
    pod.kill()
    assert (await new_pod(api)).imports


@pytest.mark.parametrize("newer", ["snapshot", "state directory"])
@virtual
async def test_the_newer_of_snapshot_and_state_directory_wins_as_a_whole(newer, tmp_path):
    api = FakeObjects()
    pods = {
        "snapshot": await Pod(api).start(),
        "state directory": await Pod(api, leads=False, journal=ImportJournal(tmp_path / "own")).start(),
    }
    new = pods.pop(newer)
    (old,) = pods.values()
    for pod, name in ((old, "withdrawn"), (new, "added")):
        pod.sync(service("a"), service(name))
        await asyncio.sleep(20)
        pod.kill()
    for server in (api, FakeObjects()):  # the second start has only the state directory
        restarted = await new_pod(server, journal=ImportJournal(tmp_path / "own"))
        assert sorted(restarted.imports) == ["shop/a", "shop/added"]


@virtual
async def test_a_deleted_link_leaves_the_snapshot():
    api = await saved(service("a"))
    pod = await Pod(api).start()
    pod.importer.configure(KEY, None, CLOCK.time())
    await asyncio.sleep(5)
    pod.kill()
    assert decode_snapshot(stored(api)) == {}


@pytest.mark.provokes("SnapshotTooLarge")
@virtual
async def test_a_peer_that_outgrows_the_config_map_is_left_out_and_its_link_names_the_volume():
    api, before = FakeObjects(), hits(SNAPSHOT_BYTES)
    pod = await Pod(api).start(REMOTE, NORTH)
    pod.sync(*noise(300, "west"))
    pod.sync(*noise(100, "north"), link=NORTH)
    await asyncio.sleep(5)
    assert pod.problems == []
    pod.put(*noise(700, "more"), link=NORTH)
    await asyncio.sleep(5)
    assert list(decode_snapshot(stored(api))) == [KEY]
    (problem,) = pod.problems
    assert problem.object == "Gateway/istio-system/north"
    assert problem == Reported("SnapshotTooLarge", "1,000", "imports.existingClaim")
    assert hits(SNAPSHOT_BYTES) > before

    pod.importer.remove(NORTH.key, FEDERATED_SERVICE, [f"shop/more-{number}" for number in range(700)])
    await asyncio.sleep(5)
    pod.kill()
    assert pod.problems == []
    assert len((await new_pod(api, REMOTE, NORTH)).imports) == 400


@virtual
async def test_a_volume_starts_from_the_config_map_and_holds_more(tmp_path):
    api = await saved(service("a"))

    def volume():
        return InDirectory(tmp_path, before=InConfigMap(KubeClient(api), "istio-system"))

    pod = await Pod(api, store=volume()).start()
    assert list(pod.imports) == ["shop/a"]
    pod.sync(*noise(1100, "west"))
    await asyncio.sleep(5)
    pod.kill()
    assert pod.problems == []
    assert [file.name for file in tmp_path.iterdir()] == ["snapshot"]
    assert len((await new_pod(api, store=volume())).imports) == 1101


@pytest.mark.parametrize("fault", ["missing directory", "too large"])
@virtual
async def test_a_volume_that_cannot_hold_the_snapshot_is_reported(fault, tmp_path):
    volume = InDirectory(tmp_path / "missing" if fault == "missing directory" else tmp_path)
    volume.limit = SNAPSHOT_FILE_BYTES._replace(value=2048)
    pod = await Pod(None, store=volume).start()
    pod.sync(*noise(1 if fault == "missing directory" else 3, "west"))
    await asyncio.sleep(5)
    pod.kill()
    (problem,) = pod.problems
    assert ("directory exists" if fault == "missing directory" else "fewer services") in problem.fix


@pytest.mark.provokes("SnapshotNotSaved")
@virtual
async def test_a_new_pod_waits_for_the_api_server_but_not_for_a_missing_right():
    api = await saved(service("a"))
    api.fail = [ApiUnreachableError("reset"), status(503, "Unavailable"), status(429, "TooManyRequests")]
    assert (await new_pod(api)).imports
    api.fail = [status(403, "Forbidden")] * 2
    pod = await Pod(api).start()
    await asyncio.sleep(3)
    assert pod.problems == [Reported("SnapshotNotSaved", "403 Forbidden")]
    await asyncio.sleep(3)
    pod.kill()
    assert pod.problems == []


@virtual
async def test_a_config_map_of_a_user_is_not_changed():
    api = FakeObjects()
    api.put("configmaps", {"metadata": {"namespace": "istio-system", "name": "peerd-imports"}})
    pod = await Pod(api).start()
    pod.sync(service("a"))
    await asyncio.sleep(5)
    pod.kill()
    assert api.writes == []
    assert pod.problems == [Reported("SnapshotNotSaved", "another name")]


@virtual
async def test_a_whole_peerd_with_an_empty_state_directory_serves_an_absent_peer_as_soon_as_it_is_ready(
    tmp_path,
):
    rig = Rig(0, tmp_path, make_ca(tmp_path / "ca"))
    rig.calm = True
    await rig.start()
    rig.export("a", 2)
    await asyncio.sleep(60)
    first = rig.replicas[0]
    before = rig.served(first), first.versions()[ADDRESS].keys()
    assert before[0].keys() == {host("a"), host(KEPT)}
    await rig.west.replicas[0].stop()
    for replica in rig.replicas:
        await replica.end()
        shutil.rmtree(replica.state)
    first.begin()
    await first._starting
    assert (rig.served(first), first.versions()[ADDRESS].keys()) == before
    await rig.close()
