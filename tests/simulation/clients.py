"""The clients of a simulated peerd: ztunnels and east-west gateways.

Each client is its own process, so it survives a pause or exit of its peerd. A client keeps its resources when
it reconnects.
"""

import asyncio
from collections import Counter
from ipaddress import ip_address

from peerd.api.envoy import gateway_pb2 as pb
from peerd.gateway.envoy_routes import ROUTE_NAME
from peerd.model.gateway_config import ANY_IPV4, BIND_ADDRESS, GATEWAY_NAME, gateway_group
from peerd.model.resource import ADDRESS, AUTHORIZATION, CLUSTER, DELTA_METHOD, ENDPOINT, LISTENER, ROUTE
from peerd.transport.base import StreamClosed
from peerd.xds.core.address import decode_address
from peerd.xds.core.authorization import decode_policy
from peerd.xds.core.messages import Node, delta_request, parse_delta_response
from tests.simulation.loop import Process
from tests.support.fakes.delta_client import DeltaClient

EASTWEST = "eastwest"  # the name of each cluster's own gateway


class Client:
    """Subscribes to resources, and reconnects whenever its stream ends.

    *connect* returns a new channel. *world* sees each response, before and after it is applied.
    """

    longest_pause: float

    def __init__(self, name, cluster, connect, world):
        self.name = name
        self.cluster = cluster
        self.connect = connect
        self.world = world
        self.process = Process(name)
        self.at = ""  # the host of its replica
        self.born = 0.0  # in virtual seconds, like all times here
        self.opened_at = -1.0  # when its last stream was opened
        self.connected_since = -1.0  # -1 until the present stream has been answered

    async def run(self):
        now = asyncio.get_running_loop().time
        self.born = now()
        pause = 1.0
        while True:
            channel = self.connect()
            try:
                stream = await channel.open(DELTA_METHOD, {"clusterid": self.cluster})
                self.at, self.opened_at = channel.host, now()
                for request in self.first_requests():
                    await stream.send(request)
                while (message := await stream.receive()) is not None:
                    for request in self.take(message):
                        await stream.send(request)
                    pause = 1.0
            except StreamClosed:
                pass
            finally:
                self.connected_since = -1.0
                await channel.close()
            await asyncio.sleep(pause)
            pause = min(self.longest_pause, pause * 2)


class SimZtunnel(Client):
    """Subscribes to policies, and to all addresses or only those in *on_demand* with their dependencies."""

    longest_pause = 15.0  # wire-contract §1.4

    def __init__(self, name, cluster, connect, world, on_demand=()):
        super().__init__(name, cluster, connect, world)
        self.on_demand = on_demand
        node = Node(id=f"ztunnel~10.0.0.1~{name}.istio-system~x", metadata={"NODE_NAME": "node-1"})
        self._machine = DeltaClient((ADDRESS, AUTHORIZATION), node, on_demand=(ADDRESS,) if on_demand else ())
        self.addresses = {}
        self.policies = {}
        self.asked = Counter()  # names that the ztunnel requested again on this stream
        self.rests = False
        self.rested_at = -1.0  # when its last pause ended

    def fresh(self):
        return SimZtunnel(self.name, self.cluster, self.connect, self.world, self.on_demand)

    def versions(self, type_url):
        return dict(self._machine.versions(type_url))

    def expected(self, type_url, served, replica):
        """Return the resources of *replica* that this ztunnel must have.

        An on-demand ztunnel must have the requested names, their workloads, the Pods of its own node, and the
        resources that it already has (decision D12).
        """
        if not self.on_demand or type_url != ADDRESS:
            return served
        store = replica.peerd.store.collection(ADDRESS)
        names = {name for name in self.on_demand if name in served}
        waiting = [*names, *store.members("node/node-1")]
        while waiting:
            name = waiting.pop()
            names.add(name)
            waiting += [each for each in store.members(f"service/{name}") if each not in names]
        return {name: served[name] for name in (*names, *self.addresses) if name in served}

    def first_requests(self):
        self.asked.clear()
        requests = [*self._machine.start()]
        # The first requests already list the versions of the resources that the ztunnel has.
        missing = [name for name in self.on_demand if name not in self.addresses]
        return [*requests, delta_request(ADDRESS, subscribe=missing)] if missing else requests

    def take(self, message):
        """Apply a response. Return the ACK, and a new request for any on-demand names that were removed."""
        response = self._machine.receive(message)
        lost = [name for name in response.removed if name in self.on_demand and name in self.addresses]
        self.world.before(self, response)
        held, decode = self.addresses, decode_address
        if response.type_url == AUTHORIZATION:
            held, decode = self.policies, decode_policy
        held.update((each.name, decode(each.payload)) for each in response.resources)
        for name in response.removed:
            held.pop(name, None)
        answer = self._machine.accept(response)
        if self.connected_since < 0 and self._machine.ready(ADDRESS) and self._machine.ready(AUTHORIZATION):
            self.connected_since = asyncio.get_running_loop().time()
        self.world.after(self, response)
        self.asked.update(lost)
        return [answer, delta_request(ADDRESS, subscribe=lost)] if lost else [answer]


class SimGateway(Client):
    """The Envoy of an east-west gateway: it subscribes to listeners, Envoy clusters and endpoints."""

    longest_pause = 30.0

    def __init__(self, name, cluster, connect, world):
        super().__init__(name, cluster, connect, world)
        self._node = Node(
            id=f"router~10.0.0.2~{name}.istio-system~x",
            metadata={"NAMESPACE": "istio-system", GATEWAY_NAME: EASTWEST, BIND_ADDRESS: ANY_IPV4},
        )
        self.held = {each: {} for each in (CLUSTER, ENDPOINT, LISTENER, ROUTE)}
        self.clusters = {}  # Envoy cluster name (an authority) -> name of its endpoint resource
        self.endpoints = {}

    def fresh(self):
        return SimGateway(self.name, self.cluster, self.connect, self.world)

    def expected(self, type_url, served):
        """Return the resources in *served* that this gateway must have."""
        if type_url == LISTENER:
            group = gateway_group(f"istio-system/{EASTWEST}", ANY_IPV4)
            return {name: version for name, version in served.items() if name.startswith(f"{group}/")}
        return served

    def first_requests(self):
        requests = [
            delta_request(each, versions=self.held[each], node=self._node) for each in (CLUSTER, LISTENER)
        ]
        # The rules for open tunnels are left out, because they depend on what a replica has seen before.
        requests.append(delta_request(ROUTE, subscribe=[ROUTE_NAME], versions=self.held[ROUTE]))
        names = sorted(set(self.clusters.values()))
        if names:
            requests.append(delta_request(ENDPOINT, subscribe=names, versions=self.held[ENDPOINT]))
        return requests

    def take(self, message):
        """Apply a response. Return the ACK and any requests that the response makes necessary."""
        response = parse_delta_response(message)
        self.world.before(self, response)
        held = self.held[response.type_url]
        held.update((each.name, each.version) for each in response.resources)
        for name in response.removed:
            held.pop(name, None)
        answers = [delta_request(response.type_url, nonce=response.nonce)]
        if response.type_url == CLUSTER:
            answers += self._follow(response)
        elif response.type_url == ENDPOINT:
            self.endpoints.update((each.name, addresses(each.payload)) for each in response.resources)
            for name in response.removed:
                self.endpoints.pop(name, None)
        elif response.type_url == ROUTE and self.connected_since < 0:
            self.connected_since = asyncio.get_running_loop().time()
        return answers

    def _follow(self, response):
        """Subscribe to the endpoints of the current clusters, and unsubscribe from all others."""
        before = set(self.clusters.values())
        for each in response.resources:
            self.clusters[each.name] = pb.Cluster.FromString(each.payload).eds_cluster_config.service_name
        for name in response.removed:
            self.clusters.pop(name, None)
        now = set(self.clusters.values())
        for name in before - now:
            self.held[ENDPOINT].pop(name, None)
            self.endpoints.pop(name, None)
        if before == now:
            return []
        return [delta_request(ENDPOINT, subscribe=sorted(now - before), unsubscribe=sorted(before - now))]


def addresses(payload):
    return frozenset(
        str(ip_address(each.endpoint.address.socket_address.address))
        for place in pb.ClusterLoadAssignment.FromString(payload).endpoints
        for each in place.lb_endpoints
    )
