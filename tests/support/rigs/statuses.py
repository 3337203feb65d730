"""A status publisher that writes to a fake API server, in stepped time."""

import random

import msgspec

from peerd.kube.client import KubeClient
from peerd.kube.writer import Writer
from peerd.model.federation import FederatedName, PeerState
from peerd.model.kube.core import Service
from peerd.model.kube.gateway import Gateway, GatewayClass
from peerd.model.kube.meta import ObjectKey
from peerd.model.kube.multicluster import ServiceExport
from peerd.model.mesh import Settings
from peerd.model.mode import RunMode
from peerd.publish.status_publisher import PEERD_CONDITIONS, StatusPublisher
from peerd.status.gateway_conditions import Path, PathFacts, PeerFacts
from peerd.status.service_conditions import TIMED_BY_REASON
from tests.support.fakes.fake_objects import FakeObjects
from tests.support.fakes.stepping import SteppedTime

WEST = ObjectKey("ns", "west")
TYPES = {
    "gateways": Gateway,
    "gatewayclasses": GatewayClass,
    "services": Service,
    "serviceexports": ServiceExport,
}
NAME = FederatedName("shop/web", "web.shop.mesh.internal", True, (), 0)
KEY = "shop/web.shop.mesh.internal"


class StatusRig:
    def __init__(self, server=None, *, with_istiod=False):
        self.api = server or FakeObjects()
        self.clock = SteppedTime()
        self.peers = {WEST: PeerFacts(PeerState.LIVE, synced=True, cluster="west")}
        self.path = PathFacts(Path.REACHED, "it answers")
        self.may_be_lossy = False
        self.writer = Writer(
            KubeClient(self.api),
            clock=self.clock,
            source=random.Random(1),
            owns=PEERD_CONDITIONS.__contains__,
            timed_by_reason=TIMED_BY_REASON,
        )
        mode = RunMode.ADDON if with_istiod else RunMode.STANDALONE
        self.statuses = StatusPublisher(
            self.writer,
            clock=self.clock,
            peer=self.peers.get,
            path=lambda _key: self.path,
            may_be_lossy=lambda _key: self.may_be_lossy,
            settings=Settings(cluster_id="east", mode=mode, trusted_gateway_namespaces=("ns",)),
        )
        self.api.changed = self.seen

    def seen(self, plural, namespace, name, tree):
        type_ = TYPES[plural]
        obj = None if tree is None else msgspec.convert(tree, type_)
        self.statuses.update_object(type_.__name__, ObjectKey(namespace, name), obj)

    def restarted(self):
        again = StatusRig(self.api)
        for key, tree in list(self.api.objects.items()):
            again.seen(*key, tree)
        self.api.requests.clear()
        return again

    def gateway(self, namespace="ns", class_name="istio-remote"):
        spec = {"gatewayClassName": class_name, "addresses": [{"type": "IPAddress", "value": "192.0.2.1"}]}
        metadata = {"namespace": namespace, "name": "west", "generation": 1}
        self.api.put("gateways", {"metadata": metadata, "spec": spec})

    def service(self, name="web", namespace="shop"):
        self.api.put("services", {"metadata": {"namespace": namespace, "name": name}, "spec": {}})

    def global_service(self, name, namespace="shop"):
        self.service(name, namespace)
        key = f"{namespace}/{name}"
        self.statuses.update_names([(key, msgspec.structs.replace(NAME, service=key))])

    def peer(self, state, **facts):
        self.peers[WEST] = PeerFacts(state, **facts)
        self.statuses.update_peer(WEST)

    async def start(self, seconds=1):
        """The first status of a Service waits for a second."""
        self.statuses.start()
        await self.work(seconds)

    async def work(self, seconds=0):
        for second in range(seconds + 1):
            while self.statuses.flush():
                pass
            while await self.writer.work() == 0:
                pass
            if second < seconds:
                await self.clock.advance(1)

    def status(self, plural="gateways", namespace="ns", name="west"):
        return self.api.get(plural, namespace, name).get("status", {})

    def messages(self, *place):
        return {each["type"]: each["message"] for each in self.status(*place)["conditions"]}

    def conditions(self, *place):
        listed = self.status(*place).get("conditions", [])
        return {each["type"]: f"{each['status']}, {each['reason']}" for each in listed}

    @property
    def west(self):
        return self.conditions()

    @property
    def web(self):
        return self.conditions("services", "shop", "web")
