"""One simulated cluster: its objects, its address, and its replicas of peerd."""

import asyncio
import shutil
import uuid
from hashlib import sha256

from peerd.transport.base import PeerCertificate
from tests.simulation.loop import EPOCH
from tests.simulation.replica import Replica

IDENTITY = "spiffe://cluster.local/ns/istio-system/sa/peerd"


class SimCluster:
    """A cluster with *replicas* peerds behind a gateway. Peers dial that gateway at *address*.

    State directories are below *root*. All clusters can share the CA directory *ca*, because the simulation
    has no TLS. *prepare* is called with each new Peerd before it starts.
    """

    new_replica = Replica
    global_names = "on"

    def __init__(self, name, address, *, network, fabric, root, ca, seed, replicas=1, prepare=None):
        self.name = name
        self.address = address
        self.network = network
        self.objects = {}  # by kind and key
        self.changes = 0  # how many times its objects have changed
        self.placed_at = 0.0  # when its network or segment last changed; peers then open their streams again
        self.gateway = False  # whether its peerds configure an east-west gateway
        self.linking = "manual"  # the `linking` setting of its peerds
        self.older = False  # whether it runs the first version of peerd, which knows fewer resource types
        self.identity = IDENTITY
        self._seed = seed
        self._fabric = fabric
        self._issuers = 0
        self._ca_name = name  # stays the same when the cluster is renamed
        self.replicas = [
            self.new_replica(
                name if number == 1 else f"{name}-{number}",
                self,
                fabric=fabric,
                state=root / f"{name}-{number}",
                ca=ca,
                seed=seed,
                prepare=prepare,
            )
            for number in range(1, replicas + 1)
        ]
        fabric.names[address] = fabric.names[self.local] = [each.name for each in self.replicas]
        self.new_lineage()

    @property
    def local(self):
        """The address that ztunnels dial."""
        return f"peerd.{self.name}"

    def apply(self, *changes):
        self.changes += 1
        for change in changes:
            if change.object is None:
                self.objects.pop((change.kind, change.key), None)
            else:
                self.objects[change.kind, change.key] = change
        for replica in self.replicas:
            if replica.source is not None:
                replica.source.changed(changes)

    def move(self, address):
        """Give the gateway's load balancer another address. The old one becomes unreachable."""
        self._fabric.names[address] = self._fabric.names.pop(self.address)
        self.address = address

    def inherit(self, address):
        """Give the gateway's load balancer an additional address."""
        self._fabric.names[address] = self._fabric.names[self.address]

    def new_lineage(self):
        """Replace the state directories by empty ones with a new lineage."""
        self._issuers += 1
        lineage = uuid.UUID(bytes=sha256(f"{self._seed}/{self.name}/{self._issuers}".encode()).digest()[:16])
        for number, replica in enumerate(self.replicas):
            shutil.rmtree(replica.state, ignore_errors=True)
            replica.disk.replace()
            replica.state.mkdir(parents=True)
            (replica.state / "lineage").write_text(f"{lineage}\n")
            (replica.state / "replica").write_text(f"{uuid.UUID(int=lineage.int ^ (number + 1 << 96))}\n")
            replica.forgot.append(asyncio.get_running_loop().time())

    def new_issuer(self):
        """Replace the CA that issues the control plane's certificate."""
        self._issuers += 1
        self.show(self.identity)

    def show(self, identity):
        """Give the control plane a certificate with *identity*."""
        self.identity = identity
        for replica in self.replicas:
            replica.show(self.certificate())

    def certificate(self):
        key = sha256(f"{self._ca_name}/{self._issuers}".encode()).hexdigest()
        return PeerCertificate((self.identity,), key, EPOCH + 1e9)
