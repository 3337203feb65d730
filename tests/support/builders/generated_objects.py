"""Handwritten examples of generated objects, and a peerd that writes them to a fake or real API server."""

import random

import msgspec

from peerd.kube.client import KubeClient
from peerd.kube.writer import Writer
from peerd.model.changes import GeneratedChange
from peerd.model.generated import GeneratedPort, GeneratedServiceEntry, GeneratedWorkloadEntry
from peerd.model.kube.meta import ObjectKey
from peerd.publish.generated_manifests import RESOURCES
from peerd.publish.generated_objects import GeneratedObjects
from tests.support.fakes.stepping import SteppedTime

KINDS = {resource.plural: kind for kind, resource in RESOURCES.items()}
WEST, NORTH = "istio-system/west", "istio-system/north"
NOBODY = frozenset()


def entry(name="reviews", sans=("spiffe://cluster.local/ns/shop/sa/reviews",), **more):
    default = GeneratedServiceEntry(
        namespace="shop",
        name=f"autogen.shop.{name}",
        service=f"shop/{name}",
        hosts=(f"{name}.shop.mesh.internal",),
        ports=(GeneratedPort(80, "http", "HTTP", 8080),),
        selector=(("app", name),),
        subject_alt_names=tuple(sans),
    )
    return msgspec.structs.replace(default, **more)


def endpoints(gateway=WEST, name="reviews", weight=2):
    cluster = gateway.partition("/")[2]
    return GeneratedWorkloadEntry(
        namespace="shop",
        name=f"autogen.{cluster}.shop.{name}.0123abcd",
        cluster=cluster,
        gateway=gateway,
        network=f"{cluster}-net",
        labels=(("app", name),),
        weight=weight,
    )


def key_of(generated):
    kind = type(generated).__name__.removeprefix("Generated").replace("SyntheticWaypoint", "Gateway")
    return f"{kind}/{generated.namespace}/{generated.name}"


def puts(*generated):
    return [(key_of(each), each) for each in generated]


class Process:
    """One peerd process. The API server notifies it of every change, and still runs after it ends."""

    def __init__(self, api):
        self.api = api
        self.clock = SteppedTime()
        self.notices = []
        self.writer = Writer(
            KubeClient(self.api), clock=self.clock, source=random.Random(3), notify=self.notices.append
        )
        self.kept = GeneratedObjects(self.writer)
        for (plural, namespace, name), tree in sorted(self.api.objects.items()):
            self._watch(plural, namespace, name, tree)
        self.api.changed = self._watch

    def _watch(self, plural, namespace, name, tree):
        labels = (tree or {}).get("metadata", {}).get("labels", {})
        if tree is None or labels.get("peerd.io/generated"):
            self.kept.observe([GeneratedChange(KINDS[plural], ObjectKey(namespace, name), tree)])

    async def settle(self, seconds=0):
        await self.writer.work()
        for _ in range(seconds):
            await self.clock.advance(1)
            await self.writer.work()

    def names(self):
        return sorted(name for _, _, name in self.api.objects)
