"""`peerd serve` processes are killed or paused, and no client receives a wrong removal."""

import asyncio
import contextlib
import os
import signal
import sys
from functools import partial
from pathlib import Path

import pytest

from peerd.demo.cluster import last_words
from peerd.demo.show import DemoError
from tests.support.builders import manifests
from tests.support.rigs.forked_cluster import ForkedCluster
from tests.support.rigs.namespaces import ON_A_DISK_OF_ITS_OWN, can_mount
from tests.support.waiting import until

SERVE = [sys.executable, "-m", "peerd.cli.main", "serve"]
HEARTBEAT = 2  # seconds; with the default of 15, a test would take minutes
STALE_AFTER = 3.0 * HEARTBEAT
DISK = 256  # KiB
NAME = "shop/web.shop.mesh.internal"
SYSTEM = """\
apiVersion: v1
kind: Namespace
metadata: {name: istio-system, labels: {topology.istio.io/network: %s-net}}
"""


class Pair:
    """East and west, each with a process, and a client of east."""

    def __init__(self, root, certificates, *, small_disk=False):
        command = on_small_disk(root / "east" / "state") if small_disk else ()
        self.east = ForkedCluster("east", root / "east", certificates / "east", command)
        self.west = ForkedCluster("west", root / "west", certificates / "west")
        for cluster, other in ((self.east, self.west), (self.west, self.east)):
            objects = [SYSTEM % cluster.name, manifests.service("web", 1, everywhere=True)]
            # Only west has a Pod. No gateway runs here, so a Pod in east would take west's calls.
            objects += [manifests.pod("web", 0, "10.0.0.1")] if cluster is self.west else []
            objects += [manifests.remote_gateway(other.name, ["127.0.0.1"], other.ports["peer"])]
            (cluster.manifests / "objects.yaml").write_text("---\n".join(objects))
        self.client = self.east.ztunnel()

    async def live(self):
        await asyncio.gather(self.east.serve(), self.west.serve())
        await self.peer_is("live")
        await self.connect()
        await self.client.until(lambda: len(self.client.remote(NAME)) == 1, 60, "west's endpoints")
        self.nothing_was_removed()

    async def close(self):
        await self.client.close()
        for cluster in (self.east, self.west):
            await cluster.stop()

    async def peer_is(self, state, seconds=60.0):
        peers = partial(self.east.debug, "peers")
        await until(peers, lambda rows: rows and rows[0]["state"] == state, seconds=seconds, pause=0.1)

    async def connect(self):
        """Connect as ztunnel does: retry until it works, and report all resources that the client has."""
        await until(lambda: self.client.connect(30), lambda _: True, pause=0.1, retry=DemoError)

    def nothing_was_removed(self):
        assert [message for message in self.client.messages if message.removed] == []
        assert len(self.client.remote(NAME)) == len(self.client.endpoints(NAME)) == 1


def on_small_disk(state):
    """Run `SERVE` with a private tmpfs of `DISK` KiB as its state directory."""
    state.mkdir(mode=0o700, parents=True)
    script = f'mount -t tmpfs -o mode=0700,size={DISK}k tmpfs {state} && exec "$0" "$@"'
    return [*ON_A_DISK_OF_ITS_OWN, script, *SERVE]


@pytest.fixture
async def pair(tmp_path, certificates, monkeypatch):
    monkeypatch.setenv("PEERD_HEARTBEAT_SECONDS", str(HEARTBEAT))
    pair = Pair(tmp_path, certificates)
    try:
        await pair.live()
        yield pair
    finally:
        await pair.close()


async def test_clients_lose_nothing_when_peerd_is_killed_while_the_peer_is_down(pair):
    """The client connects again and gets no removal, because imports were kept (D13, D22)."""
    kept = pair.east.root / "state" / "imports"
    await wait_for(pair.east, "imports", lambda: b"shop/web" in kept.read_bytes())
    await pair.west.kill()
    await pair.peer_is("connecting")
    pair.nothing_was_removed()
    await pair.east.kill()
    await pair.east.serve()
    await pair.connect()
    pair.nothing_was_removed()
    await pair.west.start()
    await pair.peer_is("live", seconds=60)
    pair.nothing_was_removed()


async def test_a_peer_that_is_paused_longer_than_the_heartbeat_grows_stale_and_recovers(pair):
    """After SIGSTOP, the peer's connections stay open but carry no data."""
    os.killpg(pair.west.pid, signal.SIGSTOP)
    try:
        await pair.peer_is("stale", seconds=STALE_AFTER + 30)
        pair.nothing_was_removed()
    finally:
        os.killpg(pair.west.pid, signal.SIGCONT)
    await pair.peer_is("live", seconds=60)
    pair.nothing_was_removed()


async def test_our_own_pause_longer_than_the_heartbeat_removes_nothing(pair):
    os.killpg(pair.east.pid, signal.SIGSTOP)
    try:
        await asyncio.sleep(STALE_AFTER + HEARTBEAT)  # this tests real time
    finally:
        os.killpg(pair.east.pid, signal.SIGCONT)
    await pair.peer_is("live", seconds=60)
    if pair.client.ended:
        await pair.connect()
    pair.nothing_was_removed()


@pytest.mark.skipif(not can_mount(), reason="a disk of its own takes a mount namespace")
async def test_a_full_disk_affects_only_the_saved_state(tmp_path, certificates, monkeypatch):
    """peerd keeps importing into memory. It reports the full disk once, and saves everything later."""
    monkeypatch.setenv("PEERD_HEARTBEAT_SECONDS", str(HEARTBEAT))
    pair = Pair(tmp_path, certificates, small_disk=True)
    east, west = pair.east, pair.west
    try:
        await pair.live()
        state = Path(f"/proc/{east.pid}/root{east.root}/state")
        await wait_for(east, "imports", lambda: b"shop/web" in (state / "imports").read_bytes())
        fill(state / "filler")
        objects = west.manifests / "objects.yaml"
        # The summary of these Pods does not fit into the last block of the journal's file.
        pods = [manifests.pod("web", number, f"10.0.1.{number}") for number in range(1, 51)]
        more = [pod.replace("Name: web", f"Name: {'x' * 100}-{n}") for n, pod in enumerate(pods)]
        objects.write_text("---\n".join([objects.read_text(), *more]))
        identity = f"spiffe://cluster.local/ns/shop/sa/{'x' * 100}-49"
        await pair.client.until(
            lambda: identity in identities(pair), 60, "what changed while the disk was full"
        )
        await wait_for(east, "the full disk", lambda: "imports_not_kept" in east.log.read_text())
        pair.nothing_was_removed()
        assert identity.encode() not in (state / "imports").read_bytes()
        (state / "filler").unlink()
        await wait_for(east, "the room", lambda: identity.encode() in (state / "imports").read_bytes())
        await wait_for(east, "that it says so", lambda: "imports_kept_again" in east.log.read_text())
        log = east.log.read_text()
        assert (log.count("imports_not_kept"), log.count("imports_kept_again")) == (1, 1)
        assert "No space left on device" in log
        assert "Traceback" not in log
        await pair.peer_is("live")
        pair.nothing_was_removed()
    finally:
        await pair.close()


def fill(path):
    with path.open("wb", buffering=0) as filler:
        for size in (4096, 1):
            with contextlib.suppress(OSError):
                while filler.write(b"\0" * size):
                    pass


def identities(pair):
    return pair.client.services[NAME].subject_alt_names


async def wait_for(cluster, what, happened):
    """Wait for a condition that can be seen only in files."""
    await until(lambda: happened() or cluster.check_running(), what=lambda: what + last_words(cluster.log))
