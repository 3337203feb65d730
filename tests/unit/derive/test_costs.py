"""What one more Pod, Service or imported Service costs derivation, counted without a clock.

A start and a first sync take as long as these counts say, times 50,000 Pods or 200,000 imports. If your
change raises one, first try to spare the objects that do not use your feature: with `engine.filter`,
`engine.while_any`, or a small table as the source and the large ones as `joined`. Or else edit the number.
"""

from collections import Counter

import pytest

from peerd.derive.incremental.graph import View
from peerd.derive.workloads.endpoints import by_service
from peerd.model.address import ServicePorts, Workload
from peerd.model.changes import ImportChange
from peerd.model.kube.meta import ObjectKey
from peerd.model.mode import RunMode
from tests.support.builders.attached import attached
from tests.support.builders.kube_objects import GLOBAL
from tests.support.builders.network_policies import network_policy
from tests.support.rigs.addon import BY_RULE, IN_MESH, Addon
from tests.support.rigs.clusters import namespace, node, pod, put, service
from tests.support.rigs.routing import Mesh

COSTS = {  # keys that the engine runs, and records that it stores
    ("standalone", "Pod"): (4, 5),
    ("standalone", "Pod of a shared Service"): (8, 9),
    ("standalone", "Service"): (18, 17),
    ("standalone", "shared Service"): (76, 61),
    ("standalone", "import with a new name"): (28, 30),
    ("standalone", "import of a known name"): (17, 11),
    ("addon", "Pod"): (4, 5),
    ("addon", "Pod of a shared Service"): (8, 9),
    ("addon", "Service"): (20, 17),
    ("addon", "shared Service"): (99, 66),
    ("addon", "import with a new name"): (117, 59),
    ("addon", "import of a known name"): (76, 24),
}
FEW = 5  # objects of each kind exist already, so that nothing is the first of its kind
MORE = 20


def _standalone(*own, objects):
    return Mesh([namespace("shop", IN_MESH), *own], mode=RunMode.STANDALONE, objects=objects)


class Growing:
    """East has local Services and shared ones. West and north have more Services than they have sent."""

    def __init__(self, mode):
        self.labels = GLOBAL if mode == "standalone" else BY_RULE
        own = [node("n", "east", "east-a"), service("local"), service("shared", self.labels)]
        build = Addon if mode == "addon" else _standalone
        self.mesh = build(*own, objects=self._of_peer)
        self.east = self.mesh.east
        self.east.apply(self.imports("north", range(FEW + MORE), gone=True))

    def _of_peer(self, _cluster):
        for number in range(FEW + MORE):
            yield service(f"s{number}", self.labels, clusterIP=f"10.97.0.{number + 1}")
            yield pod(f"s{number}", f"s{number}", f"10.2.0.{number + 1}")

    def imports(self, peer, numbers, *, gone=False):
        exports, key = self.mesh.peers[peer].exports, ObjectKey("istio-system", peer)
        return [ImportChange(key, f"shop/s{n}", None if gone else exports[f"shop/s{n}"]) for n in numbers]

    def prepare(self, what):
        if what == "import with a new name":
            self.east.apply(self.imports("west", range(FEW + MORE), gone=True))
        if what.startswith("import") and self.labels is BY_RULE:  # without a Service, a name has no endpoints
            ours = (service(f"s{n}", BY_RULE, clusterIP=f"10.97.0.{n + 1}") for n in range(FEW + MORE))
            self.east.apply(ours)

    def changes(self, what, numbers):
        if what.startswith("import"):
            return self.imports("north", numbers)
        if what.startswith("Pod"):
            app = "local" if what == "Pod" else "shared"
            return [pod(f"p{n}", app, f"10.1.0.{n + 1}", node="n") for n in numbers]
        labels = None if what == "Service" else self.labels
        return [service(f"own{n}", labels, clusterIP=f"10.97.0.{n + 1}") for n in numbers]


def stored(engine):
    """Return the number of records by collection. A view has none of its own."""
    records = Counter()
    for each in engine._collections:
        records[each.name] += 0 if isinstance(each, View) else len(each.values)
    return records


def count_runs(engine):
    """Return a counter that receives the keys that each collection runs from now on."""
    runs = Counter()

    def counted(name, run):
        return lambda key: (runs.update([name]), run(key))

    for each in engine._collections:
        each.run = counted(each.name, each.run)
    return runs


def for_each(counts):
    """Leave out what a batch costs once, however many objects it has."""
    return {name: round(count / MORE) for name, count in counts.items() if round(count / MORE)}


@pytest.mark.parametrize(("mode", "what"), COSTS)
def test_one_more_object_costs_what_it_did(mode, what):
    growing = Growing(mode)
    growing.prepare(what)
    east, engine = growing.east, growing.east.world.engine
    east.apply(growing.changes(what, range(FEW)))
    before, runs = stored(engine), count_runs(engine)
    east.apply(growing.changes(what, range(FEW, FEW + MORE)))
    runs, records = for_each(runs), for_each(stored(engine) - before)
    assert (sum(runs.values()), sum(records.values())) == COSTS[mode, what], f"{runs=}\n{records=}"


def _policy(kind, labels):
    if kind == "NetworkPolicy":
        spec = {"podSelector": {"matchLabels": labels}, "policyTypes": ["Ingress"]}
        return put(kind, network_policy("new") | {"spec": spec})
    rule = {"mtls": {"mode": "STRICT"}} if kind == "PeerAuthentication" else {"rules": [{}]}
    return put(kind, attached(kind, "new", "shop", selector={"matchLabels": labels}, **rule))


@pytest.mark.parametrize("mode", ["standalone", "addon"])
@pytest.mark.parametrize("kind", ["AuthorizationPolicy", "PeerAuthentication", "NetworkPolicy"])
@pytest.mark.parametrize("labels", [{"app": "own0"}, {"app": "own0", "version": "v1"}])
def test_the_first_policy_of_a_namespace_costs_only_what_it_selects(mode, kind, labels):
    def cost(services):
        growing = Growing(mode)
        east, elsewhere = growing.east, put("NetworkPolicy", network_policy("other", "other", ingress=[]))
        pods = [pod(f"own{n}", f"own{n}", f"10.1.0.{n + 1}", node="n") for n in range(services)]
        east.apply([elsewhere, *growing.changes("shared Service", range(services)), *pods])
        runs = count_runs(east.world.engine)
        east.apply([_policy(kind, labels)])
        return runs

    assert cost(MORE) == cost(FEW)


def test_the_pods_of_a_service_share_the_ports_that_they_export():
    growing = Growing("addon")
    growing.east.apply(growing.changes("Pod of a shared Service", range(MORE)))
    exported = growing.east.flat_exports.values()
    assert (len(exported), len({id(each.services) for each in exported})) == (MORE, 1)


def test_an_index_by_service_does_not_copy_the_workload_of_one_service():
    workload = Workload("uid", "name", "shop", services=(ServicePorts("shop/reviews", ()),))
    assert by_service(workload)["shop/reviews"] is workload
