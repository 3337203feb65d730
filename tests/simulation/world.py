"""Clusters, ztunnels and a network in one event loop, with continuous checks.

Faults and user actions change this world.
"""

import asyncio

from peerd.transport.base import PeerCertificate
from tests.simulation.base_world import BaseWorld
from tests.simulation.clients import EASTWEST, SimGateway, SimZtunnel
from tests.simulation.cluster import SimCluster
from tests.simulation.history import Violation
from tests.simulation.loop import EPOCH
from tests.simulation.network import Host, SimChannel
from tests.simulation.oracle import Oracle
from tests.simulation.replica import GATEWAY_PORT, XDS_PORT
from tests.simulation.validators import Validators
from tests.support.rigs import clusters as objects

_KEEPALIVE = 40.0  # seconds until a ztunnel detects, by HTTP/2 pings, that peerd's node has lost power
_ON_DEMAND = (
    "shop/web.shop.mesh.internal",
    "shop/cart.shop.mesh.internal",
    "shop/web.shop.svc.cluster.local",
)


class World(BaseWorld):
    """Everything in one run.

    Args:
        root: the parent of the replicas' state directories.
        names: the clusters, and how many replicas of peerd each has.
        on_demand: clusters that also have a ztunnel that asks for single names.
        gateways: clusters that have an east-west gateway.
        networks: the initial network of each cluster that does not start on `<name>-net`.
    """

    def __init__(self, seed, root, ca, names, on_demand=(), *, gateways=(), networks=None):
        super().__init__(seed, names)
        self.fabric.sent = self._sent
        self.validators = Validators(self.history, self.truth, self.replicas, self.fabric)
        for name, count in names.items():
            cluster = self.clusters[name] = SimCluster(
                name,
                self.new_address(name),
                network=(networks or {}).get(name, f"{name}-net"),
                replicas=count,
                fabric=self.fabric,
                root=root,
                ca=ca,
                seed=seed,
                prepare=self._prepare,
            )
            self.replicas |= {each.name: each for each in cluster.replicas}
            cluster.apply(
                objects.system(cluster.network),
                objects.namespace("shop"),
                objects.node("node-1", name, f"{name}-a"),
            )
            if name in gateways:
                cluster.gateway = True
                cluster.apply(objects.eastwest_gateway())
        self.ztunnels = [
            SimZtunnel(f"zt-{name}", name, self._connect(f"zt-{name}", name), self) for name in names
        ]
        self.ztunnels += [
            SimZtunnel(f"zo-{name}", name, self._connect(f"zo-{name}", name), self, _ON_DEMAND)
            for name in on_demand
        ]
        self.gateways = [
            SimGateway(f"gw-{name}", name, self._connect(f"gw-{name}", name, GATEWAY_PORT), self)
            for name in gateways
        ]
        self._oracle = Oracle(self.clusters, self.truth, self.fabric)

    def _connect(self, client, name, port=XDS_PORT):
        for replica in self.clusters[name].replicas:
            for source, target in ((client, replica.name), (replica.name, client)):
                self.fabric.link(source, target).latency = (0.0001, 0.002)
        self.fabric.keepalive[client] = _KEEPALIVE
        identity = f"spiffe://cluster.local/ns/istio-system/sa/{EASTWEST}"
        certificate = PeerCertificate((identity,), client, EPOCH + 1e9) if port == GATEWAY_PORT else None
        host = Host(self.fabric, client, certificate=certificate)
        return lambda: SimChannel(host, f"{self.clusters[name].local}:{port}")

    # -- life --------------------------------------------------------------------------------------------

    async def start(self):
        await asyncio.gather(*(replica.start() for replica in self.replicas.values()))
        for client in (*self.ztunnels, *self.gateways):
            self._start_client(client)
        self._tasks.append(asyncio.ensure_future(self._look_every_second()))

    async def close(self):
        await self._close((*self.ztunnels, *self.gateways))

    def _start_client(self, client):
        self.loop.spawn(client.process, client.run()).add_done_callback(self.task_ended)

    async def restart_client(self, client):
        await self.loop.kill(client.process)
        for connection in self.fabric.of(client.name):
            connection.vanish(client.name)
            connection.vanish(connection.other(client.name), after=True)
        fresh = client.fresh()
        clients = self.ztunnels if client in self.ztunnels else self.gateways
        clients[clients.index(client)] = fresh
        self._start_client(fresh)

    def _quiet(self, now):
        self.validators.quiet(now)
        self.validators.shares.look(self.ztunnels)

    def _differences(self):
        wrong = self._unsettled_replicas()
        clients = (*self.ztunnels, *self.gateways)
        wrong += [f"{client.name} is not connected" for client in clients if client.at not in self.replicas]
        if wrong:
            return wrong
        served = {name: replica.versions() for name, replica in self.replicas.items()}
        for client in self.ztunnels:
            for type_url, versions in served[client.at].items():
                expected = client.expected(type_url, versions, self.replicas[client.at])
                wrong += _compare(f"{client.name} has", expected, client.versions(type_url))
        if wrong:
            return wrong  # a new derivation is expensive, so it comes last
        expected = self._oracle.versions()
        for name in self.replicas:
            for type_url, versions in served[name].items():
                wrong += _compare(f"{name} serves", expected[name][type_url], versions)
        for gateway in self.gateways:
            for type_url, held in gateway.held.items():
                wanted = gateway.expected(type_url, expected[gateway.at][type_url])
                wrong += _compare(f"{gateway.name} has", wanted, held)
        return wrong

    # -- checks ------------------------------------------------------------------------------------------

    def before(self, client, response):
        checks = self.validators.gateways if isinstance(client, SimGateway) else self.validators
        self.guard(checks.before, client, response)

    def after(self, client, response):
        self.guard(self.validators.after, client, response)

    def expects_error(self, process, event):
        """Return whether a disk fault explains the logged error *event* (disk_checks.py)."""
        try:
            return self.validators.disks.expects_error(process, event["event"])
        except Violation as violation:
            self.fail(violation)
            return True  # report only the violation, because it says more than the logged error

    async def _look_every_second(self):
        while True:
            await asyncio.sleep(1.0)
            self.guard(self.validators.look, self.loop.time(), self.ztunnels, self.gateways)

    def _delivered(self, parcel):
        self.guard(self.validators.delivered, parcel)
        liar = self.fabric.tampered.get((parcel.source, parcel.target))
        if liar is not None:
            liar.arrived(parcel.message)

    def _sent(self, parcel):
        self.guard(self.validators.sent, parcel)

    def _prepare(self, replica, peerd):
        self.validators.watch(replica, peerd, self.guard)
        self._tasks.append(self.loop.create_task(self._watch_for_failures(replica, peerd)))


def _compare(what, expected, actual):
    if expected == actual:
        return []
    missing = sorted(expected.keys() - actual.keys())
    extra = sorted(actual.keys() - expected.keys())
    differing = sorted(name for name in expected.keys() & actual.keys() if expected[name] != actual[name])
    return [f"{what} wrong resources: missing {missing}, extra {extra}, different {differing}"]
