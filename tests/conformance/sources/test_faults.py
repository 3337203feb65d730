"""Runs the Kubernetes source against a fake API server. Each run injects many kinds of faults.

The source must report no wrong deletion, and must end in the right state.
"""

import asyncio
from collections import Counter
from functools import cache
from random import Random

import pytest

from peerd.kube.reflector import RETRY_LONGEST
from peerd.model.kube.attached import ALL_UNREADABLE
from peerd.model.kube.meta import ObjectKey
from peerd.sources.kubernetes import KubernetesSource
from tests.simulation.loop import run
from tests.support.fakes.fake_apiserver import Chaos, kinds
from tests.support.fakes.recorded_sink import RecordedSink
from tests.support.oracles import rbac
from tests.support.waiting import cancel

_RIGHTS = sorted(
    {(each.verb, each.resource) for each in rbac.granted() if each.verb in {"list", "watch"}}
    | {("get", "customresourcedefinitions")}
)
_TALK = 1500.0  # virtual seconds of faults
_CALM = 700.0  # seconds to recover after the faults; enough to notice a watch that stays silent


class _Truth:
    """The objects that were really deleted, and the Pod addresses that really existed."""

    def __init__(self):
        self.gone = Counter()
        self.addresses = set()


class _Witness(RecordedSink):
    """A sink that fails if it is told of a deletion that never happened, or of a wrong Pod address."""

    def __init__(self, truth):
        super().__init__()
        self._truth = truth
        self._believed = Counter()

    def apply(self, changes):
        for each in changes:
            key = (each.kind, each.key)
            if each.object is None and key in self.objects and each.key != ALL_UNREADABLE:
                assert self._truth.gone[key] > self._believed[key], f"{key} was never deleted"
                self._believed[key] = self._truth.gone[key]
            if each.kind == "Pod" and each.object is not None:
                address = each.object.status.pod_ip
                assert (each.key, address) in self._truth.addresses, f"{key} never had {address}"
        super().apply(changes)


class _History:
    def __init__(self, random, server, truth):
        self._random = random
        self._server = server
        self._truth = truth
        self._settled = 0.0  # until this time, a source may not have noticed the restore
        self._backup = None
        self.backup()
        self.done = set()

    def pod(self):
        name, address = f"p{self._random.randrange(12)}", f"10.0.0.{self._random.randrange(250)}"
        self._truth.addresses.add((ObjectKey("shop", name), address))
        self._server.put(kinds.pod(name, address))

    def delete(self):
        pods = list(self._server.objects("Pod"))
        if pods:
            namespace, name = self._random.choice(pods)
            self._truth.gone["Pod", ObjectKey(namespace, name)] += 1
            self._server.delete("Pod", namespace, name)

    def entry(self):
        if self._server.defined("ServiceEntry"):
            name, host = f"e{self._random.randrange(4)}", f"h{self._random.random()}"
            self._server.put(kinds.service_entry(name, host))

    def definition(self):
        if not self._server.defined("ServiceEntry"):
            self._define()
            return
        for namespace, name in list(self._server.objects("ServiceEntry")):
            self._truth.gone["ServiceEntry", ObjectKey(namespace, name)] += 1
        self._server.undefine("serviceentries", "networking.istio.io")

    def compact(self):
        self._server.compact()

    def backup(self):
        """Make a backup, then advance the resource version, as if a real cluster had made many writes.

        Otherwise a version could be reused soon after a restore, and no client could detect that.
        """
        if self._now() >= self._settled:
            self._backup = self._server.storage.snapshot()
            self._server.storage.version += 1_000_000

    async def restore(self):
        if self._backup is None:
            return
        before = self._present()
        self._server.stop()
        await asyncio.sleep(self._random.uniform(0, 20))
        self._server.storage.restore(self._backup)
        self._backup, self._settled = None, self._now() + 400
        for key in before - self._present():
            self._truth.gone[key] += 1
        self._server.start()

    async def restart(self):
        self._server.stop()
        await asyncio.sleep(self._random.uniform(0, 60))
        self._server.start()

    async def lose_etcd(self):
        """Lose everything. Later the cluster is restored, or a new one takes its place."""
        backup, present = self._server.storage.snapshot(), self._present()
        self._server.stop()
        self._server.lose_etcd()
        await asyncio.sleep(self._random.uniform(0, 20))
        self._server.start()
        await asyncio.sleep(self._random.uniform(0, 60))
        if self._random.random() < 0.5:
            self._server.restart()
            self._server.storage.restore(backup)
            self._define()
            return
        for key in present:  # from now on, this is a cluster without these objects
            self._truth.gone[key] += 1
        self._server.put(kinds.namespace("istio-system"))
        self._backup = None

    def deny(self):
        """Remove one RBAC right for a while. The source must keep its objects and watch all other kinds."""
        verb, resource = self._random.choice(_RIGHTS)
        self._server.deny(verb, resource, self._random.uniform(5, 200))

    async def live(self, until):
        loop = asyncio.get_running_loop()
        often = [self.pod] * 8 + [self.delete] * 3 + [self.entry] * 2
        seldom = [
            self.definition, self.compact, self.backup, self.restore, self.restart, self.lose_etcd,
            self.deny, self.deny,
        ]  # fmt: skip
        while loop.time() < until:
            act = self._random.choice(often if self._random.random() < 0.9 else seldom)
            self.done.add(act.__name__)
            waiting = act()
            if waiting is not None:
                await waiting
            await asyncio.sleep(self._random.expovariate(1 / 8))
        self._define()

    def _now(self):
        return asyncio.get_running_loop().time()

    def _define(self):
        for each in kinds.DEFINED:
            self._server.define(each)

    def _present(self):
        return {
            (kind, ObjectKey(*key))
            for kind in ("Pod", "ServiceEntry", "Namespace")
            if self._server.defined(kind)
            for key in self._server.objects(kind)
        }


async def _one(seed, *, streams_lists):
    random = Random(seed)
    server = kinds.cluster(streams_lists=streams_lists)
    truth, chaos = _Truth(), Chaos(Random(seed + 1))
    history = _History(random, server, truth)
    for _ in range(8):
        history.pod()
    sink = _Witness(truth)
    transport = server.transport(chaos)
    source = KubernetesSource(transport, system_namespace="istio-system", random=Random(seed + 2))
    running = asyncio.ensure_future(source.run(sink))
    living = asyncio.ensure_future(history.live(_TALK))
    await asyncio.wait({running, living}, return_when=asyncio.FIRST_COMPLETED)
    if running.done():
        running.result()
    await living
    chaos.calm = True
    server.forbidden.clear()
    await asyncio.wait({running}, timeout=_CALM + RETRY_LONGEST)
    if running.done():
        running.result()
    assert sink.at_sync is not None
    for kind in ("Pod", "ServiceEntry", "Namespace"):
        known = {key: each.metadata.uid for (name, key), each in sink.objects.items() if name == kind}
        held = {ObjectKey(*key): tree["metadata"]["uid"] for key, tree in server.objects(kind).items()}
        assert known == held, kind
    for key, tree in server.objects("Pod").items():
        assert sink.get("Pod", *key).status.pod_ip == tree["status"]["podIP"]
    assert sink.problems == {}
    await cancel(running)
    assert transport.streams == 0
    return chaos.done, history.done


@cache
def _played(seed):
    return run(_one(seed, streams_lists=seed % 2 == 0))


@pytest.mark.parametrize("seed", range(24))
def test_api_server_faults_cause_no_wrong_deletion_and_the_source_recovers(seed):
    _played(seed)


def test_the_seeds_reach_every_fault():
    """The test above would prove less if its seeds missed some of these faults."""
    played = [_played(seed) for seed in range(5)]
    faults, acts = (set().union(*(each[part] for each in played)) for part in (0, 1))
    lines = "cut", "garbage", "silence", "twice", "again", "swapped", "broken", "ended", "410", "500"
    assert faults >= {*Chaos.requests, *(f"line {each}" for each in lines)}
    assert acts == {
        "pod", "delete", "entry", "definition", "compact", "backup", "restore", "restart", "lose_etcd",
        "deny",
    }  # fmt: skip
