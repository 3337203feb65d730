"""A released Secret of the mirrors stays as it is. istiod would drop a cluster whose kubeconfig changes."""

import json
from random import Random
from types import SimpleNamespace

import msgspec
import pytest

from peerd.kube.watched_server import WatchedServer
from peerd.mirror.peer_state import PeerSyncState
from peerd.mirror.readers import IstiodReaders
from peerd.mirror.reconciler import SecretReconciler
from peerd.mirror.secret import MirrorSecret
from peerd.model.mirror_secret import MirrorsView
from tests.promises.samples import FIFTH, contains
from tests.support.builders.kube_objects import SYSTEM
from tests.support.fakes.fake_apiserver import kinds
from tests.support.waiting import background

RELEASED = json.loads((FIFTH / "mirrors.json").read_text())


@pytest.mark.parametrize("situation", RELEASED["secrets"])
async def test_the_secret_is_read_completely_and_needs_no_change(situation):
    api = kinds.cluster()
    api.put(RELEASED["secrets"][situation])
    secret = MirrorSecret(WatchedServer(api.transport(), SYSTEM, Random(1)), "peerd-mirrors", lambda: None)
    async with background(secret.run()):
        await secret.tried.wait()
    (entry,), (report,) = secret.entries.values(), secret.reports.values()
    assert (entry.name, list(report.readers)) == ("west", [entry.reader_key])
    assert (secret.links, secret.taken) == ({"istio-system/peer-west": "west"}, {"west": True})

    keeper = SecretReconciler(
        IstiodReaders("a", SYSTEM), SimpleNamespace(time=lambda: RELEASED["at"], monotonic=float)
    )
    keeper.url = RELEASED["page"]["url"]
    keeper.update(secret.entries, secret.metadata.annotations)
    assert keeper.changes({"west": PeerSyncState()}) == {}


def test_the_page_of_the_mirrors_keeps_its_fields():
    assert contains(msgspec.to_builtins(msgspec.convert(RELEASED["page"], MirrorsView)), RELEASED["page"])
