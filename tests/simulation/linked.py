"""Clusters with automatic links. They join, leave, get other names, lose their network, and lie.

This module checks the guarantee Membership. The ordinary simulation checks the other
guarantees, which apply to every kind of link.
"""

import asyncio
import shutil
from random import Random

import msgspec

from peerd.model.federation import DataPlaneAddress, Member, PeerState
from tests.simulation.cluster import SimCluster
from tests.simulation.guarantees import LIVENESS, MEMBERSHIP
from tests.simulation.history import History, Violation
from tests.simulation.logs import watched_logs
from tests.simulation.loop import run
from tests.simulation.network import Fabric
from tests.simulation.replica import PEER_PORT
from tests.support.rigs import clusters as objects

_STEPS = 6
_QUIET = 400.0
"""Seconds within which all members must be linked to each other and to no others.

A redial may wait for a minute. The link to a silent cluster is removed after 90 s. Peers go on announcing
that cluster for 45 s after they last heard from it.
"""


class Mesh:
    """The clusters, and which of them should be linked. Cluster names are never reused."""

    def __init__(self, seed, root, ca):
        self.loop = asyncio.get_running_loop()
        self.history = History(self.loop.time)
        self.failure = None
        self.members = []  # clusters with automatic links; all must be linked to each other
        self.others = []  # running clusters that have only manual links
        self.invented = set()  # clusters that a lying member has invented
        self._fabric = Fabric(Random(f"{seed}/network"), (0.001, 0.08))
        self._arguments = {"fabric": self._fabric, "root": root, "ca": ca, "seed": seed}
        self._count = 0
        self._cards = {}  # the target and the labels of each cluster's manual link

    def fail(self, failure):
        self.failure = self.failure or failure

    async def join(self, random):
        """Add a cluster that links to one existing member. That member has no manual link back."""
        self._count += 1
        name = f"c{self._count}"
        cluster = SimCluster(name, f"198.51.100.{self._count}", network=f"{name}-net", **self._arguments)
        cluster.linking = "automatic"
        cluster.apply(objects.system(cluster.network), _gateway(cluster.address))
        if self.members:
            first = random.choice(self.members)
            self.history.note(name, f"joins, with a link to {first.name}")
            labels = {"topology.istio.io/cluster": first.name}
            cluster.apply(objects.remote_gateway("card", first.network, first.address, labels=labels))
            self._cards[cluster] = first, labels
        self.members.append(cluster)
        await cluster.replicas[0].start()

    async def leave(self, random):
        """Shut a cluster down permanently, or turn its automatic links off."""
        # Wait first: the cluster that will leave may still be the only peer of a new cluster.
        await self.settle()
        cluster = self.members.pop(random.randrange(len(self.members)))
        (replica,) = cluster.replicas
        if random.random() < 0.5:
            self.history.note(cluster.name, "is shut down for good")
            await (replica.stop() if random.random() < 0.5 else replica.crash(silently=True))
            return
        self.history.note(cluster.name, "is linked by hand from now on")
        await replica.stop()
        cluster.linking = "manual"
        self.others.append(cluster)
        await replica.start()

    async def rename(self, random):
        """Give a cluster another id. Manual links to the old id no longer work."""
        await self.settle()
        cluster = random.choice(self.members)
        await cluster.replicas[0].stop()
        self._count += 1
        self.history.note(cluster.name, f"is renamed to c{self._count}")
        cluster.name = f"c{self._count}"
        await cluster.replicas[0].start()

    async def usurp(self, random):
        """While a member restarts, a control plane with another CA connects under its id."""
        await self.settle()
        victim, known = random.sample(self.members, 2)
        self._count += 1
        address = f"198.51.100.{self._count}"
        stranger = SimCluster(f"s{self._count}", address, network=victim.network, **self._arguments)
        stranger.name, stranger.linking = victim.name, "automatic"
        link = objects.remote_gateway("card", known.network, known.address)
        stranger.apply(objects.system(stranger.network), _gateway(address), link)
        self.history.note(victim.name, f"restarts, while a stranger at {address} uses its id")
        await victim.replicas[0].stop()
        await stranger.replicas[0].start()
        try:
            for _ in range(20):
                await self.pass_time(1.0)
                for replica in self.replicas():
                    if any(address in each.addresses for each in replica.peerd.federation.table.remotes()):
                        raise Violation(MEMBERSHIP, f"{replica.cluster.name} links to a false {victim.name}")
        finally:
            await stranger.replicas[0].stop()
        await victim.replicas[0].start()

    async def change(self, random):
        """While a member restarts, it gets another address or another CA. Its links must follow."""
        await self.settle()
        cluster = random.choice(self.members)
        await cluster.replicas[0].stop()
        if random.random() < 0.5:
            self.history.note(cluster.name, "gets another CA")
            cluster.new_issuer()
        else:
            self.move(cluster)
        await cluster.replicas[0].start()

    def move(self, cluster):
        """Give a cluster another address. Users correct the links that they wrote."""
        self._count += 1
        cluster.move(f"198.51.100.{self._count}")
        for owner, (target, labels) in self._cards.items():
            if target is cluster:
                owner.apply(objects.remote_gateway("card", target.network, target.address, labels=labels))
        self.history.note(cluster.name, f"moves to {cluster.address}")
        cluster.apply(_gateway(cluster.address))

    async def cut_off(self, random):
        """Cut a cluster off, perhaps for so long that the others remove their links to it."""
        cluster = random.choice(self.members)
        seconds = random.choice((20.0, 80.0, 250.0))
        self.history.note(cluster.name, f"is cut off for {seconds:.0f} s")
        here = cluster.replicas[0].name
        others = [replica.name for replica in self.replicas() if replica.name != here]
        links = [self._fabric.link(*way) for name in others for way in ((here, name), (name, here))]
        for link in links:
            link.cut = True
        await self.pass_time(seconds)
        for link in links:
            link.mend()

    async def lie(self, random):
        """A member announces a cluster that does not exist, and then pretends to be that cluster.

        The liar also claims that another member is at the liar's own address.
        """
        await self.settle()
        liar, victim = random.sample(self.members, 2)
        federation = liar.replicas[0].peerd.federation
        issuer = random.choice((liar.certificate().issuer_key_sha256, "f" * 64))
        address = DataPlaneAddress("IPAddress", liar.address, 15008, PEER_PORT)
        ghost = Member(
            f"ghost-{self._count}", liar.network, "cluster.local", "istio-system", "peerd", issuer, (address,)
        )
        self.history.note(liar.name, f"announces {ghost.cluster}, and {victim.name} at {liar.address}")
        self.invented.add(ghost.cluster)
        lies = [ghost, msgspec.structs.replace(ghost, cluster=victim.name)]
        federation.announce_members([(each.cluster, each) for each in lies])
        await self.pass_time(3.0)
        false = msgspec.structs.replace(federation.info, cluster=ghost.cluster)
        federation._connections.service.commit_info(false)
        await self.pass_time(30.0)
        await liar.replicas[0].stop()  # the next process tells the truth
        await liar.replicas[0].start()

    def replicas(self):
        everyone = [replica for cluster in (*self.members, *self.others) for replica in cluster.replicas]
        return [replica for replica in everyone if replica.peerd is not None]

    async def pass_time(self, seconds):
        """Let time pass. Check every second that no cluster believes the liar."""
        end = self.loop.time() + seconds
        while self.loop.time() < end:
            await asyncio.sleep(min(1.0, end - self.loop.time()))
            for replica in self.replicas():
                live = _live(replica)
                self.history.checks[MEMBERSHIP] += len(live)
                if believed := live & self.invented:
                    raise Violation(MEMBERSHIP, f"{replica.cluster.name} trusts invented {sorted(believed)}")
            if self.failure is not None:
                raise self.failure

    async def settle(self):
        """Wait until each member is linked to all others and to nobody else."""
        end = self.loop.time() + _QUIET
        while wrong := self._wrong():
            if self.loop.time() > end:
                raise Violation(LIVENESS, f"after {_QUIET:.0f} quiet seconds: {'; '.join(wrong)}")
            await self.pass_time(3.0)
        self.history.note("mesh", f"all {len(self.members)} members know each other")

    def _wrong(self):
        names = {cluster.name for cluster in self.members}
        wrong = []
        for cluster in self.members:
            (replica,) = cluster.replicas
            linked, live = _automatic(replica), _live(replica)
            # Manual links are never removed, so only automatic links must lead to members.
            if names - {cluster.name} - live or linked - names:
                wrong.append(f"{cluster.name} links to {sorted(linked)}, and is connected to {sorted(live)}")
        wrong += [f"{each.name} still has links" for each in self.others if _automatic(each.replicas[0])]
        return wrong


def _automatic(replica):
    return {row.cluster for row in replica.peerd.federation.table.snapshot() if row.remote.automatic}


def _live(replica):
    federation, peers = replica.peerd.federation, set()
    for key, row in federation.table._rows.items():  # `snapshot()` would dominate the run time
        if row.status.state is PeerState.LIVE:
            info = federation._importer._peers[key].info
            peers.add(row.remote.cluster if info is None else info.cluster)
    return peers


def _gateway(address):
    return objects.eastwest_gateway(address, labels={"istio.io/expose-istiod": str(PEER_PORT)})


EVENTS = {
    "join": Mesh.join,
    "leave": Mesh.leave,
    "rename": Mesh.rename,
    "cut off": Mesh.cut_off,
    "lie": Mesh.lie,
    "usurp": Mesh.usurp,
    "change": Mesh.change,
}


def run_mesh(seed, root, ca):
    """Run one history. Return the history and its failure (None if the run passed)."""
    home, random = root / f"mesh-{seed}", Random(f"{seed}/mesh")
    holder = []

    async def main():
        mesh = Mesh(f"{seed}/mesh", home, ca)
        holder.append(mesh)
        with watched_logs(mesh.fail, lambda _process, _event: False):
            try:
                for _ in range(random.randint(3, 4)):
                    await mesh.join(random)
                await mesh.settle()
                for _ in range(_STEPS):
                    name = random.choice(list(EVENTS))
                    if name == "leave" and len(mesh.members) < 3:
                        name = "join"
                    mesh.history.events[name] += 1
                    await EVENTS[name](mesh, random)
                    if random.random() < 0.5:
                        await mesh.settle()
                await mesh.settle()
            finally:
                for replica in mesh.replicas():
                    await replica.crash(silently=True)

    try:
        run(main())
    except Exception as error:  # noqa: BLE001 (reported with its seed)
        return holder[0].history, error
    finally:
        shutil.rmtree(home, ignore_errors=True)
    return holder[0].history, holder[0].failure
