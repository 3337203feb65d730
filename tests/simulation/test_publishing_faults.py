"""With a faulty API server, peerd deletes nothing wrongly, writes little, and ends in the correct state.

Two replicas run in virtual time. Requests and watches fail in every way, and answers to writes are lost. The
API server restarts, is restored from a backup, or loses its etcd data. Processes are killed. People change
Services, and they edit or delete generated objects. They also remove peerd's RBAC rights for a while. West's
exports come and go, but the link to west never fails.
"""

import asyncio
import functools
from random import Random

import pytest

from peerd.limits import OBJECT_WRITES
from peerd.model.address import ip_text
from tests.simulation.loop import run
from tests.simulation.publishing import EVENT, GLOBAL, KEPT, LATEST, Rig, host
from tests.simulation.seeds import make_ca
from tests.support.fakes.fake_apiserver import Chaos, kinds
from tests.support.oracles import rbac

_SEEDS = range(4)
_TALK = 1500.0
_CALM = LATEST
_QUIET = 600.0
_NAMES = ("a", "b", "c", "d")
_RIGHTS = sorted({(each.verb, each.resource) for each in rbac.granted()})
_LOST = {"PeerLost", "PeerStale", "PeerExpired", "PeerRefused", "PeerUnreachable", "GatewayInvalid"}


class Changes:
    def __init__(self, rig, random):
        self._rig = rig
        self._server = rig.server
        self._random = random
        self._backup = None
        self._settled = 0.0
        self.done = set()

    # -- people ------------------------------------------------------------------------------------------

    async def service(self):
        name, what = self._random.choice(_NAMES), self._random.randrange(3)
        if what == 0:
            self._server.delete("Service", "shop", name)
        else:
            self._server.put(kinds.service(name, **(GLOBAL if what == 2 else {})))

    async def export(self):
        name = self._random.choice((*_NAMES, KEPT))
        self._rig.export(name, self._random.randrange(int(name == KEPT), 5))

    async def edit(self):
        entries = sorted(self._rig.entries().items())
        if not entries:
            return
        _, tree = self._random.choice(entries)
        tree = {"apiVersion": "networking.istio.io/v1", "kind": "ServiceEntry", **tree}
        if self._random.random() < 0.5:
            self._server.delete("ServiceEntry", "shop", tree["metadata"]["name"])
        else:
            self._server.put({**tree, "spec": {**tree["spec"], "hosts": ["evil.example"]}})

    async def erase(self):
        """Overwrite the status of the Gateway, as another controller would."""
        tree = self._server.objects("Gateway")["istio-system", "west"]
        self._server.put({**tree, "status": {"conditions": []}})

    async def namespace(self):
        """Create a Namespace. peerd must then write the ConfigMap with the root certificates into it."""
        self._server.put(kinds.namespace(f"n{self._random.randrange(5)}"))

    # -- the server --------------------------------------------------------------------------------------

    async def compact(self):
        self._server.compact()

    async def restart(self):
        self._server.stop()
        await asyncio.sleep(self._random.uniform(0, 60))
        self._server.start()

    async def backup(self):
        """Take a backup. Then advance the version counter, so that no resource version is used twice."""
        if self._now >= self._settled:
            self._backup = self._server.storage.snapshot()
            self._server.storage.version += 1_000_000

    async def restore(self):
        """Restore the last backup, including the generated objects and the Lease."""
        if self._backup is None:
            return
        self._server.stop()
        await asyncio.sleep(self._random.uniform(0, 20))
        self._server.storage.restore(self._backup)
        self._restored()
        self._server.start()

    async def lose_etcd(self):
        """Empty etcd for a while. Then restore a backup, or apply the manifests again."""
        if self._now < self._settled:
            return
        backup = self._server.storage.snapshot()
        self._server.stop()
        self._server.lose_etcd()
        await asyncio.sleep(self._random.uniform(0, 20))
        self._server.start()
        await asyncio.sleep(self._random.uniform(0, 60))
        restores = self._random.random() < 0.5
        if restores:
            self._server.restart()
            self._server.storage.restore(backup)
        for each in kinds.DEFINED:
            self._server.define(each)
        # The system Namespace comes last: once peerd sees it, peerd assumes that all other objects exist.
        for each in () if restores else self._rig.manifests():
            self._server.put(each)
        self._restored()

    def _restored(self):
        self._backup, self._settled = None, self._now + 400
        self._rig.unsettled = self._now + 60

    async def deny(self):
        verb, resource = self._random.choice(_RIGHTS)
        self._server.deny(verb, resource, self._random.uniform(5, 200))

    # -- peerd -------------------------------------------------------------------------------------------

    async def kill(self):
        replica = self._random.choice(self._rig.replicas)
        await replica.end()
        await asyncio.sleep(self._random.uniform(0, 30))
        replica.begin()

    async def go_on(self, until):
        often = [self.service] * 4 + [self.export] * 4 + [self.edit] * 3 + [self.erase, self.namespace]
        seldom = [
            self.compact, self.restart, self.backup, self.backup, self.restore, self.lose_etcd,
            self.kill, self.kill, self.deny, self.deny, self.deny,
        ]  # fmt: skip
        while self._now < until:
            change = self._random.choice(often if self._random.random() < 0.85 else seldom)
            self.done.add(change.__name__)
            await change()
            self._rig.look()
            await asyncio.sleep(self._random.expovariate(1 / 8))
            assert self._rig.violations == []
            if (failure := self._rig.failure()) is not None:
                raise failure

    @property
    def _now(self):
        return asyncio.get_running_loop().time()


async def _history(seed, root, ca):
    """Run one seed. Return the kinds of faults and changes that happened."""
    rig = Rig(seed, root / str(seed), ca)
    await rig.start()
    try:
        changes = Changes(rig, Random(seed + 1))
        await changes.go_on(_TALK)
        rig.calm = True
        rig.server.forbidden.clear()
        for each in rig.chaoses:
            each.calm = True
        await asyncio.sleep(_CALM)
        assert rig.failure() is None, rig.failure()
        _check_objects(rig)
        before = rig.writes.copy()
        await asyncio.sleep(_QUIET)
        assert rig.writes - before == {}, "objects were written again although nothing changed"
        _check_writes(rig)
        assert rig.violations == []
        return {fault for each in rig.chaoses for fault in each.done}, changes.done
    finally:
        await rig.close()


def _check_objects(rig):
    here, there, entries = rig.shared_here(), rig.shared_there(), rig.entries()
    assert entries.keys() == here | there
    recorded = {
        name: sorted(each["value"] for each in tree["status"]["addresses"]) for name, tree in entries.items()
    }
    assert all(recorded.values()), recorded
    everything = [address for each in recorded.values() for address in each]
    assert len(set(everything)) == len(everything), "an address was allocated twice"
    for replica in rig.replicas:
        served = {
            name: sorted(ip_text(each.address) for each in service.addresses)
            for name, service in rig.served(replica).items()
        }
        assert served == {host(name): addresses for name, addresses in recorded.items()}

    gateway = rig.conditions("Gateway", "istio-system", "west")
    assert gateway["Accepted"] == "True, Accepted"
    assert gateway["gloo.solo.io/PeerConnected"] == "True, Connected"
    assert gateway["gloo.solo.io/PeeringSucceeded"] == "True, Synced"
    assert gateway["gloo.solo.io/PeerDataPlaneProgrammed"] == "True, Reached"
    federated = {
        (True, True): "True, Exported",
        (True, False): "True, OnlyHere",
        (False, True): "False, NotExported",
        (False, False): None,
    }
    for namespace, name in rig.server.objects("Service"):
        condition = rig.conditions("Service", namespace, name).get("peering.peerd.io/Federated")
        assert condition == federated[name in here, name in there], name
    roots = {namespace for namespace, name in rig.server.objects("ConfigMap") if name == "istio-ca-root-cert"}
    assert roots >= {name for _, name in rig.server.objects("Namespace")}  # old ConfigMaps may remain
    theirs = {
        key: tree for key, tree in rig.server.objects("ServiceEntry").items() if "autogen." not in key[1]
    }
    assert theirs.keys() == {("shop", "theirs")}
    assert theirs["shop", "theirs"]["spec"] == kinds.service_entry("theirs", "db.example.org")["spec"]
    writers = [
        each for each in rig.replicas if each.peerd and each.peerd.own_cluster.publishing.view().writes
    ]
    assert len(writers) == 1
    events = {tree["reason"] for _, tree in rig.server.storage.items(EVENT.name)}
    assert not events & _LOST, events


def _check_writes(rig):
    """The write limit per object allows a small burst, and then one write every ten seconds."""
    most = OBJECT_WRITES.value + (_TALK + _CALM) / 10
    for (process, path), count in rig.writes.items():
        if "/events" not in path:
            assert count <= most, f"{process} wrote {path} {count} times"


@pytest.fixture(scope="module")
def play(tmp_path_factory):
    """Return a function that runs a seed and returns its faults and changes. Each seed runs only once."""
    root = tmp_path_factory.mktemp("seeds")
    ca = make_ca(root)
    return functools.cache(lambda seed: run(_history(seed, root, ca)))


@pytest.mark.parametrize("seed", _SEEDS)
def test_faults_cause_no_wrong_deletion_and_publishing_recovers(seed, play):
    play(seed)


def test_the_seeds_reach_every_fault(play):
    """The previous test would prove little if these faults never happened."""
    faults, changes = (set().union(*each) for each in zip(*map(play, _SEEDS), strict=True))
    assert faults >= {*Chaos.requests, "409", "answer lost", "answer torn"}
    assert faults >= {"line cut", "line garbage", "line silence", "line twice", "line swapped", "line 410"}
    assert changes >= {
        "service", "export", "edit", "erase", "namespace",
        "compact", "restart", "backup", "restore", "lose_etcd", "kill", "deny",
    }  # fmt: skip
