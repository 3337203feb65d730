"""Three of a peer's 500 nodes serve its node port. Calls and the link's connection find them."""

import pytest

from peerd.derive.imports.candidates import select_addresses
from peerd.limits import TOLD_GATEWAYS, TOLD_NODES
from peerd.model.federation import PeerState
from tests.simulation.addon.oracle import sent_by
from tests.simulation.addon.world import AddonWorld
from tests.simulation.logs import watched_logs
from tests.simulation.loop import run
from tests.simulation.replica import PEER_PORT, gateway_key
from tests.simulation.scenarios import until, ztunnel
from tests.simulation.simulate import scratch
from tests.simulation.truth import TAKEOVER
from tests.simulation.world import World
from tests.support.builders import kube_objects
from tests.support.oracles.ztunnel_choice import Client, RefusedError, Ztunnel
from tests.support.rigs import clusters as objects

NODE_PORT = 31008
NODES = [f"198.18.{number // 250}.{number % 250 + 1}" for number in range(500)]
INTERNAL = {node: node.replace("198.18.", "172.20.") for node in NODES}
FARGATE = {"eks.amazonaws.com/compute-type": "fargate"}

pytestmark = pytest.mark.parametrize("mode", ["standalone", "addon"])


class Nodes:
    """East calls a Service whose Pods are all in west. Packets to west vanish, except at open addresses."""

    def __init__(self, world):
        self.world, self.fabric, self.east = world, world.fabric, world.replicas["east"]
        self.fabric.silent.update(NODES, INTERNAL.values())
        for name, pods in ("east", 0), ("west", 8):
            world.put_service(name, "web", TAKEOVER)
            world.scale(name, "web", pods)

    async def expose(self, *, ordinary=NODES, has_two_addresses=False):
        """Give west its gateway and its nodes. Those that are not *ordinary* are of Fargate."""
        own = {"gateway.networking.k8s.io/gateway-name": "eastwest"}
        ports = [{"port": 15008, "nodePort": NODE_PORT}, {"port": PEER_PORT, "nodePort": PEER_PORT}]
        listeners = [{"name": "mesh", "port": 15008, "protocol": "HBONE"}]
        gateway = kube_objects.kube_object(
            "Gateway",
            "eastwest",
            "istio-system",
            labels={"istio.io/expose-istiod": str(PEER_PORT)},
            annotations={"peering.solo.io/data-plane-service-type": "nodeport"},
            spec={"gatewayClassName": "istio-eastwest", "listeners": listeners},
        )
        spec = {"type": "NodePort", "selector": own, "ports": ports}
        service = kube_objects.kube_object("Service", "eastwest", "istio-system", labels=own, spec=spec)
        nodes = (_node(each, {} if each in ordinary else FARGATE, has_two_addresses) for each in NODES)
        self.world.clusters["west"].apply(*objects.put_all(gateway, service, *nodes))
        await self.world.pass_time(2)

    def open(self, *addresses):
        self.fabric.silent.difference_update(addresses)
        self.fabric.names.update(dict.fromkeys(addresses, ("west",)))

    def close(self, *addresses):
        self.fabric.silent.update(addresses)
        for address in addresses:
            del self.fabric.names[address]
        for connection in self.fabric.between("east", "west"):
            connection.drop()

    def link(self, *addresses):
        self.world.truth.links["east"].add("west")
        self.world.clusters["east"].apply(
            objects.remote_gateway(
                gateway_key("west").name,
                "west-net",
                *addresses,
                data=NODE_PORT,
                labels={"topology.istio.io/cluster": "west"},
                annotations={"peering.solo.io/preferred-data-plane-service-type": "nodeport"},
            )
        )

    @property
    def announced(self):
        info = self.east.peerd.federation.table.row(gateway_key("west")).counts.info
        return [address.value for address in info.addresses]

    @property
    def dialled(self):
        """The addresses at which east's ztunnels enter west."""
        if isinstance(self.world, AddonWorld):
            records, _ = sent_by(self.world, self.world.istiods["istiod-east-1"])
        else:
            records = ztunnel(self.world, "zt-east").addresses
        proxy, client = Ztunnel(records.values()), Client("east-net", cluster="east")
        try:
            targets = proxy.request(client, "web.shop.svc.cluster.local", 80)
        except RefusedError:
            return set()
        places = {place for target in targets for place in proxy.gateway_addresses(client, target.workload)}
        return {host for host, port in places if port == NODE_PORT}

    async def expect(self, addresses, *, within=60):
        began = self.world.loop.time()
        await until(
            self.world, lambda: self.dialled == set(addresses), within, f"calls go to {addresses}", step=2
        )
        print(f"calls use {len(addresses)} addresses after {self.world.loop.time() - began:.0f} s")

    async def expect_connection(self, *, within):
        await until(
            self.world, lambda: self.east.peer_state("west") is PeerState.LIVE, within, "east connects"
        )

    async def expect_no_move(self, seconds):
        before = self.dialled
        for _ in range(seconds):
            await self.world.pass_time(1)
            assert self.dialled == before


def _node(address, labels, has_two_addresses):
    kinds = (
        {"ExternalIP": address, "InternalIP": INTERNAL[address]}
        if has_two_addresses
        else {"InternalIP": address}
    )
    status = {"addresses": [{"type": kind, "address": each} for kind, each in kinds.items()]}
    return kube_objects.kube_object("Node", f"node-{address}", labels=labels, status=status)


def play(mode, act):
    async def main(root, ca):
        common = "nodes", root / "world", ca, {"east": 1, "west": 1}
        world = AddonWorld(*common, {"east": 1}, networks={}) if mode == "addon" else World(*common)
        world.guard = lambda *_check: None  # the general checks know only load balancers
        world.validators.look = lambda *_now: None
        with watched_logs(world.fail, world.expects_error):
            try:
                await world.start()
                await act(Nodes(world))
            finally:
                await world.close()
        assert world.failure is None

    with scratch() as place:
        run(main(*place))


def test_calls_use_the_three_nodes_of_the_link_and_stay_there(mode):
    """Nothing tells west which nodes work. The link's first five are dead too."""

    async def act(nodes):
        working = NODES[5:8]
        await nodes.expose()
        nodes.open(*working)
        nodes.link(*NODES[:8])
        await nodes.expect(working)
        assert not set(working) <= set(nodes.announced)

        gone = [each for each in nodes.announced if each not in working]
        nodes.world.clusters["west"].apply(*(objects.gone("Node", "", f"node-{each}") for each in gone))
        await nodes.expect_no_move(10)
        await nodes.east.crash()
        await nodes.east.start()
        await nodes.expect(working, within=15)
        await nodes.expect_no_move(5)

    play(mode, act)


def test_nodes_of_fargate_cost_no_time(mode):
    async def act(nodes):
        working = NODES[100:103]
        await nodes.expose(ordinary=working)
        nodes.open(*working)
        nodes.link(working[0])
        await nodes.expect(working, within=10)
        assert nodes.announced == working

    play(mode, act)


def test_internal_addresses_replace_the_links_only_node_when_it_dies(mode):
    """All external addresses are closed, and two more nodes work. The link must connect to them too."""

    async def act(nodes):
        await nodes.expose(has_two_addresses=True)
        announced = select_addresses(sorted(NODES), TOLD_NODES.value)
        first, others = INTERNAL[NODES[0]], [INTERNAL[each] for each in announced[-2:]]
        nodes.open(first, *others)
        nodes.link(first)
        await nodes.expect([first, *others])
        nodes.close(first)
        await nodes.expect(others, within=6)
        await nodes.expect_connection(within=15)

    play(mode, act)


@pytest.mark.parametrize("answering", ["internal", "both"])
def test_new_nodes_inherit_the_kind_of_address_that_works(mode, answering):
    """All nodes are replaced at once, as those of a gateway with `externalTrafficPolicy: Local` can be."""

    async def act(nodes):
        west, (old, new) = nodes.world.clusters["west"], (NODES[:2], NODES[2:4])
        used = INTERNAL if answering == "internal" else {each: each for each in NODES}
        await nodes.expose(has_two_addresses=True)
        west.apply(*(objects.gone("Node", "", f"node-{each}") for each in NODES[2:]))
        nodes.open(*{*INTERNAL.values(), *used.values()})
        nodes.link(used[NODES[4]])
        await nodes.world.pass_time(30)
        nodes.close(used[NODES[4]])  # the link's own node has long gone
        await nodes.world.pass_time(60)
        west.apply(*objects.put_all(*(_node(each, {}, True) for each in new)))
        west.apply(*(objects.gone("Node", "", f"node-{each}") for each in old))
        await nodes.world.pass_time(1)
        assert {used[each] for each in new} == nodes.dialled
        await nodes.expect_no_move(20)

    play(mode, act)


def test_no_reserve_is_probed_while_the_usual_nodes_answer(mode):
    async def act(nodes):
        await nodes.expose(has_two_addresses=True)
        nodes.open(*NODES, *INTERNAL.values())
        nodes.link(NODES[0])
        await nodes.world.pass_time(10)
        usual, results = nodes.dialled, nodes.east.peerd.paths._prober.results(gateway_key("west"))
        assert len(usual) == len(results.addresses) == TOLD_GATEWAYS.value
        assert not results.tried_at

        nodes.close(dead := min(usual))
        await nodes.world.pass_time(20)
        (new,) = nodes.dialled - usual
        assert (usual - nodes.dialled, new in nodes.announced) == ({dead}, True)
        nodes.open(dead)
        await nodes.expect(usual)
        await nodes.world.pass_time(3)
        assert len(results.addresses) == TOLD_GATEWAYS.value

    play(mode, act)
