"""A released Secret of the mirrors stays as it is. istiod would drop a cluster whose kubeconfig changes."""

import json
from random import Random
from types import SimpleNamespace

import msgspec
import pytest

from peerd.kube.watched_server import WatchedServer
from peerd.mirror.kubeconfigs import IDENTITY_MIRROR
from peerd.mirror.peer_state import PeerSyncState
from peerd.mirror.readers import IstiodReaders
from peerd.mirror.reconciler import SecretReconciler
from peerd.mirror.secret import MirrorSecret
from peerd.model.mirror_secret import MirrorsView
from tests.promises.samples import FIFTH, SEVENTH, contains
from tests.support.builders.kube_objects import SYSTEM
from tests.support.fakes.fake_apiserver import kinds
from tests.support.waiting import background

RELEASED = json.loads((FIFTH / "mirrors.json").read_text())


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


@pytest.mark.parametrize("situation", RELEASED["secrets"])
async def test_the_secret_is_read_completely_and_needs_no_change(situation):
    secret = await read(RELEASED["secrets"][situation])
    (entry,), (report,) = secret.entries.values(), secret.reports.values()
    assert (entry.name, list(report.readers)) == ("west", [entry.reader_key])
    assert (secret.links, secret.taken) == ({"istio-system/peer-west": "west"}, {"west": True})
    assert changes(secret, ["west"], RELEASED["page"]["url"], RELEASED["at"]) == {}


async def test_the_mirror_of_identities_stays_and_the_probes_of_released_replicas_are_read():
    released = json.loads((SEVENTH / "mirrors.json").read_text())
    secret = await read(released["secret"])
    assert contains(msgspec.to_builtins(secret.probes), released["probes"])
    assert changes(secret, ["west", IDENTITY_MIRROR], released["url"], released["at"]) == {}


def test_the_page_of_the_mirrors_keeps_its_fields():
    assert contains(msgspec.to_builtins(msgspec.convert(RELEASED["page"], MirrorsView)), RELEASED["page"])
