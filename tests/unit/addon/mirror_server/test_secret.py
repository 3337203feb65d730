"""Writes of the mirrors' Secret, while other replicas write it too."""

from random import Random

from peerd.addon.mirror_server.secret import LABELS, MirrorSecret
from peerd.kube.watched_server import WatchedServer
from tests.support.builders.kube_objects import SYSTEM
from tests.support.fakes.fake_apiserver import kinds
from tests.support.waiting import background, until

NAME = "peerd-mirrors"


def stored(**annotations):
    metadata = {"name": NAME, "namespace": SYSTEM, "labels": LABELS, "annotations": annotations}
    return {"apiVersion": "v1", "kind": "Secret", "metadata": metadata}


async def test_a_refused_version_is_not_sent_again_until_the_watch_is_back():
    def patches():
        return sum(method == "PATCH" for method, *_ in api.requests)

    api = kinds.cluster()
    api.put(stored())
    secret = MirrorSecret(WatchedServer(api.transport(), SYSTEM, Random(1)), NAME, lambda: None)
    async with background(secret.run()):
        await secret.tried.wait()
    secret.trouble("connection refused")
    api.put(stored(theirs="yes"))
    for _ in range(5):
        assert await secret.write({"ours": "yes"}, {})
    assert patches() == 1

    async with background(secret.run()):
        await until(lambda: "theirs" in secret.metadata.annotations)
        assert await secret.write({"ours": "yes"}, {})
        await until(lambda: secret.metadata.annotations.keys() == {"ours", "theirs"})
