"""A test setup for the writer: an in-memory API server, a watch that can lag, and a controlled clock."""

import random

from peerd.kube.client import KubeClient
from peerd.kube.objects import LiveObject, Ref
from peerd.kube.resources import Resource
from peerd.kube.writer import Writer
from tests.support.fakes.fake_objects import FakeObjects
from tests.support.fakes.stepping import SteppedTime

ENTRIES = Resource("networking.istio.io", "v1", "serviceentries", "ServiceEntry")
GATEWAYS = Resource("gateway.networking.k8s.io", "v1", "gateways", "Gateway")
REF = Ref(ENTRIES, "shop", "autogen.shop.web")
STATUS = Ref(GATEWAYS, "istio-eastwest", "west", "status")


def entry(name="autogen.shop.web", hosts=("web.shop.mesh.internal",), **spec):
    return {
        "metadata": {"namespace": "shop", "name": name, "labels": {"peerd.io/generated": "true"}},
        "spec": {"hosts": list(hosts), **spec},
    }


def condition(status_, type_="Accepted", reason="Known"):
    return {"type": type_, "status": status_, "reason": reason, "message": "", "observedGeneration": 1}


def conditions(*listed):
    return {
        "metadata": {"namespace": "istio-eastwest", "name": "west"},
        "status": {"conditions": list(listed)},
    }


class WriterRig:
    """A writer, its API server, and a watch that reports every change, at once or on demand."""

    def __init__(self, server=None, *, watch=True, ref=REF):
        self.ref = ref
        self.api = server or FakeObjects()
        self.clock = SteppedTime()
        self.permitted = float("inf")
        self.notices = []
        self.transitions = []
        self.late = []
        self.lagging = False
        self.writer = Writer(
            KubeClient(self.api),
            clock=self.clock,
            source=random.Random(7),
            permit=self,
            notify=self.notices.append,
            transitioned=self.transitions.append,
        )
        if watch:
            self.api.changed = self._watch

    def remaining(self):
        return self.permitted

    def _watch(self, plural, namespace, name, tree):
        resource = {"serviceentries": ENTRIES, "gateways": GATEWAYS}[plural]
        ref = Ref(resource, namespace, name, "status" if resource is GATEWAYS else "")
        meta = {} if tree is None else tree["metadata"]
        seen = None if tree is None else LiveObject(meta["uid"], meta["resourceVersion"], tree)
        if self.lagging:
            self.late.append((ref, seen))
        else:
            self.writer.observe(ref, seen)

    def catch_up(self):
        late, self.late, self.lagging = self.late, [], False
        for each in late:
            self.writer.observe(*each)

    async def work(self, seconds=0.0):
        """Do everything that is due within *seconds*."""
        await self.clock.drive(self.writer.work, seconds)

    async def ensure(self, tree, seconds=0.0):
        self.writer.ensure(self.ref, tree)
        await self.work(seconds)

    def spec(self, name="autogen.shop.web"):
        tree = self.api.get("serviceentries", "shop", name)
        return None if tree is None else tree["spec"]

    @property
    def reported(self):
        return [(each.kind, str(each.ref)) for each in self.notices]
