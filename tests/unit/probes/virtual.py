"""A prober in virtual time, with peers that answer as a test says."""

import asyncio
import functools
from collections import defaultdict
from random import Random
from types import SimpleNamespace

from peerd.model.address import (
    GatewayAddress,
    NetworkAddress,
    ServicePorts,
    Workload,
    parse_ip,
)
from peerd.model.federation import NetworkGateway
from peerd.model.kube.meta import ObjectKey
from peerd.model.routing import ProbedService
from peerd.peering.targets import resolver_of_announced
from peerd.probes.base import GatewayError, ProbeError
from peerd.probes.prober import Prober
from tests.simulation.loop import SimClock, run
from tests.support.waiting import until

WEST = ObjectKey("istio-eastwest", "west")
OWN = defaultdict(str, {b"\x0a\x00\x00\x01": "a Pod", parse_ip("::ffff:127.0.0.1"): "a Pod"})
IDENTITY = "spiffe://cluster.local/ns/istio-eastwest/sa/eastwest"
A, B = "192.0.2.1", "192.0.2.2"
VANISH, REFUSE = "vanish", "connection refused"


def path(value=A, *, account="eastwest", name="west", domain="", announced=False, spare=False):
    gateway = NetworkGateway(
        network="west-net",
        address=GatewayAddress(NetworkAddress("west-net", b"\xc0\x00\x02\x01"), 15008),
        namespace="istio-eastwest",
        service_account=account,
        trust_domain=domain,
        gateway=ObjectKey("istio-eastwest", name),
        value=value,
        address_from_peer=announced,
        spare=spare,
    )
    return ("istio-eastwest", name, f"{value}:15008"), gateway


def identity_of(service):
    return f"spiffe://cluster.local/ns/{service.partition('/')[0]}/sa/default"


class Rig:
    def __init__(self, **options):
        self.asked = []
        self.handshakes = 0
        self.issuers = {}  # that the last handshake with each IP address demanded
        self.changed = []
        self.answers = {}  # for each IP address: the URIs in its certificate, or how it fails
        self.names = {}
        self.workloads = {}  # the same for each Pod of a service behind a gateway; None is a good Pod
        self.keeps_connections = True
        self.tunnel_fault = ()  # how connections for tunnels fail, while the gateway passes its own checks
        self.tunnels = []
        self.faults = {}  # as last reported
        self.ever_faulty = set()
        self.delay = lambda: 0.01
        self.round_trip = lambda: 0.005
        self._random = Random(3)
        self.now = asyncio.get_running_loop().time
        self.prober = Prober(
            clock=SimClock(asyncio.get_running_loop()),
            resolve=self._resolve,
            resolve_announced=resolver_of_announced(self._resolve, OWN.__getitem__),
            changed=self._changed,
            **options,
        )

    def _changed(self, key):
        self.changed.append(key)
        probed = self.results.probed()
        self.faults = {} if probed is None else probed.services
        self.ever_faulty.update(self.faults)

    async def _resolve(self, host):
        if self.names.get(host) == []:
            raise OSError("no such name")
        return self.names.get(host, [host])

    async def handshake(self, host, port, issuers=(), **_):
        self.handshakes += 1
        self.issuers[host] = issuers
        return await self.partial_handshake(host, port)

    async def partial_handshake(self, host, _port):
        self.asked.append(host)
        return await self._answer(self.answers.get(host, (IDENTITY,)))

    async def knock(self, host, _port):
        await asyncio.sleep(100 if self.answers.get(host) == VANISH else self.round_trip())

    async def enter(self, ip, _port, _identity, *, new):
        try:
            if new or ip in self.answers or self.tunnel_fault or not self.keeps_connections:
                await self._answer(self.answers.get(ip, self.tunnel_fault))
        except ProbeError as error:
            raise GatewayError(str(error)) from None
        return SimpleNamespace(is_new=new, handshake=self._tunnel)

    async def _tunnel(self, authority):
        self.tunnels.append(authority)
        name, _, port = authority.partition(":")
        pod = self._random.choice(self.workloads.get(name, [None])) if port == "80" else REFUSE
        return await self._answer(pod or (identity_of(name),))

    def close(self):
        pass

    async def _answer(self, answer):
        await asyncio.sleep(100 if answer == VANISH else self.delay())
        if isinstance(answer, str):
            raise ProbeError(answer)
        return answer

    async def watch(self, *paths):
        self.prober.gateways(paths)
        await asyncio.sleep(1)

    async def seconds_until(self, holds):
        began = self.now()
        await until(holds, seconds=300, pause=0.05)
        return self.now() - began

    def add_services(self, *names, link=str(WEST), is_shared=True, ports=(80,), **more):
        services = (ProbedService(is_shared, name, ports, (identity_of(name),), **more) for name in names)
        self.prober.workloads([((link, each.host), each) for each in services], ())

    def add_pod(self, number, service, answer=None, kind="Pod", ip=""):
        """Add an endpoint on our own network, and return its address."""
        ip, namespace = ip or f"10.5.0.{number}", service.partition("/")[0]
        uid, entry = (
            f"west//{kind}/{namespace}/{number}",
            ServicePorts(f"{service}.{namespace}.mesh.internal", ()),
        )
        pod = Workload(uid=uid, name=ip, namespace=namespace, addresses=(parse_ip(ip),), services=(entry,))
        self.answers[ip] = answer or (identity_of(service),)
        self.prober.workloads(
            [((str(WEST), service), ProbedService(is_shared=True))], [((str(WEST), uid), pod)]
        )
        return ip

    @property
    def results(self):
        return self.prober.results(WEST)

    @property
    def path(self):
        return self.results.gateway_facts().path


def with_rig(test, new_rig=Rig):
    """Run a test in virtual time, with a running prober."""

    @functools.wraps(test)
    def virtual(**arguments):
        async def main():
            rig = new_rig()
            running = asyncio.ensure_future(rig.prober.run(rig))
            try:
                await test(**{**arguments, "rig": rig})
                assert not running.done()
            finally:
                running.cancel()
                await asyncio.wait([running])

        run(main())

    return virtual
