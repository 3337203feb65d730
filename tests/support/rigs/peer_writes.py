"""Runs the writer of generated objects in virtual time, for one cluster that has an istiod and peers."""

import random

from peerd.kube.client import KubeClient
from peerd.kube.writer import Writer
from peerd.model.changes import GeneratedChange, ImportChange, IstiodChange, PeerChange, ProbeChange
from peerd.model.federation import Freshness, PeerView
from peerd.model.generated import IstiodFlags
from peerd.model.kube.meta import ObjectKey
from peerd.model.mode import RunMode
from peerd.model.routing import Health, Probed, ProbedAddress
from peerd.peering.core.steady import SteadyExports
from peerd.publish.generated_manifests import RESOURCES
from peerd.publish.generated_objects import GeneratedObjects
from tests.support.fakes.stepping import SteppedTime
from tests.support.rigs.addon import IN_MESH, routed
from tests.support.rigs.clusters import Cluster, gone, namespace, remote_gateway, system

KINDS = {resource.plural: kind for kind, resource in RESOURCES.items()}


class Link:
    """West's exports, as east's importer passes them on."""

    def __init__(self, east, west, name, network=""):
        self._east = east
        self._west = west
        self._steady = SteadyExports()
        self.key = ObjectKey("istio-system", name)
        number = len({change.peer for change in east.inputs if isinstance(change, PeerChange)})
        self._address = f"198.51.100.{number + 1}:15008"
        east.apply([remote_gateway(name, network or name, self._address.partition(":")[0])])
        self.freshness(Freshness.FRESH)
        self.probed(Health.GOOD)

    def freshness(self, word):
        self._east.apply([PeerChange(self.key, PeerView(self.key, self._west.info, word))])

    def probed(self, health):
        self._east.apply([ProbeChange(self.key, Probed((ProbedAddress(self._address, health),)))])

    def announce(self, now):
        """Pass west's exports through the exporter's rules, and import the result into east."""
        announced = self._steady.put(sorted(self._west.exports.items()), now) + self._steady.due(now)
        self._east.apply([ImportChange(self.key, name, summary) for name, summary in announced])
        # A peer gets a WorkloadEntry only for the global names that Envoys call.
        self._east.apply([routed(summary.global_host) for _, summary in announced if summary])

    def unlink(self):
        withdrawn = [ImportChange(self.key, name, None) for name in self._west.exports]
        self._east.apply(
            [gone("Gateway", "istio-system", self.key.name), PeerChange(self.key, None), *withdrawn]
        )


class Rig:
    """Cluster east, which has an istiod, and the objects that east's peerd writes."""

    def __init__(self, api):
        self.clock = SteppedTime()
        base = [system("east"), namespace("shop", IN_MESH), IstiodChange(IstiodFlags(True))]
        self.east = Cluster("east", base, mode=RunMode.ADDON)
        self.api = api
        self.api.changed = self._watch
        self.notices = []
        self._writer = Writer(
            KubeClient(self.api), clock=self.clock, source=random.Random(5), notify=self.notices.append
        )
        self._kept = GeneratedObjects(self._writer)
        self._before = {}
        self._kept.start(frozenset())

    def _watch(self, plural, where, name, tree):
        """Report changes of generated objects, as the source would."""
        if tree is None or tree["metadata"].get("labels", {}).get("peerd.io/generated"):
            self._kept.observe([GeneratedChange(KINDS[plural], ObjectKey(where, name), tree)])

    async def work(self, seconds=0):
        now = self.east.generated
        changed = [(key, obj) for key, obj in now.items() if self._before.get(key) != obj]
        self._kept.update([*changed, *((key, None) for key in self._before if key not in now)])
        self._before = dict(now)
        await self._writer.work()
        for _ in range(seconds):
            await self.clock.advance(1)
            await self._writer.work()

    @property
    def now(self):
        return self.clock.monotonic()

    def weights(self):
        return {
            name: tree["spec"]["weight"]
            for (plural, _, name), tree in self.api.objects.items()
            if plural == "workloadentries"
        }
