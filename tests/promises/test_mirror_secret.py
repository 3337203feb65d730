"""A released Secret of the mirrors stays as it is. istiod would drop a cluster whose kubeconfig changes."""

import json
from random import Random
from types import SimpleNamespace

import msgspec
import pytest

from peerd.addon.mirror_server.kubeconfigs import IDENTITY_MIRROR
from peerd.addon.mirror_server.peer_state import PeerSyncState
from peerd.addon.mirror_server.readers import IstiodReaders
from peerd.addon.mirror_server.reconciler import SecretReconciler
from peerd.addon.mirror_server.secret import MirrorSecret
from peerd.kube.watched_server import WatchedServer
from peerd.model.mirror_secret import MirrorsView
from tests.promises.samples import V0_5, V0_7, V0_12, contains
from tests.support.builders.kube_objects import SYSTEM
from tests.support.fakes.fake_apiserver import kinds
from tests.support.waiting import background

RELEASES = {folder.name: json.loads((folder / "mirrors.json").read_text()) for folder in (V0_5, V0_12)}


async def read(tree):
    api = kinds.cluster()
    api.put(tree)
    secret = MirrorSecret(WatchedServer(api.transport(), SYSTEM, Random(1)), "peerd-mirrors", lambda: None)
    async with background(secret.run()):
        await secret.tried.wait()
    return secret


def changes(secret, mirrors, url, now):
    keeper = SecretReconciler(IstiodReaders("a", SYSTEM), SimpleNamespace(time=lambda: now, monotonic=float))
    keeper.url = url
    keeper.update(secret.entries, secret.metadata.annotations)
    return keeper.changes({name: PeerSyncState() for name in mirrors})


@pytest.mark.parametrize(
    ("release", "situation"),
    [(name, each) for name, sample in RELEASES.items() for each in sample["secrets"]],
)
async def test_the_secret_is_read_completely_and_needs_no_change(release, situation):
    released = RELEASES[release]
    secret = await read(released["secrets"][situation])
    entries, (report,) = secret.entries.values(), secret.reports.values()
    mirrors = sorted(entry.name for entry in entries)
    assert mirrors == (["west"] if release == V0_5.name else [IDENTITY_MIRROR, "west"])
    assert set(report.readers) == {entry.reader_key for entry in entries}
    assert (secret.links, secret.taken["west"]) == ({"istio-system/peer-west": "west"}, True)
    assert changes(secret, mirrors, released["page"]["url"], released["at"]) == {}


async def test_the_mirror_of_identities_stays_and_the_probes_of_released_replicas_are_read():
    released = json.loads((V0_7 / "mirrors.json").read_text())
    secret = await read(released["secret"])
    assert contains(msgspec.to_builtins(secret.probes), released["probes"])
    assert changes(secret, ["west", IDENTITY_MIRROR], released["url"], released["at"]) == {}


@pytest.mark.parametrize("release", RELEASES)
def test_the_page_of_the_mirrors_keeps_its_fields(release):
    page = RELEASES[release]["page"]
    assert contains(msgspec.to_builtins(msgspec.convert(page, MirrorsView)), page)
