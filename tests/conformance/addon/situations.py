"""Random situations for test_shares.py. A seed draws the clusters, and twenty Services in them."""

import os
from dataclasses import dataclass
from random import Random

from peerd.model.changes import PortOverrideChange, ProbeChange
from peerd.model.keys import CLUSTER, REGION, ZONE
from peerd.model.kube.meta import ObjectKey
from peerd.model.mirror import PortOverride
from peerd.model.routing import Health, Probed, ProbedAddress
from tests.support.builders.drafts import BY_RULE, EAST, Draft, Site
from tests.support.builders.kube_objects import GLOBAL, HTTP, SYSTEM, kube_object
from tests.support.rigs.drafted import Drafted
from tests.support.rigs.routing import notes

SERVICES = 20
SEEDS = range(int(os.environ.get("PEERD_TEST_SITUATIONS", "200")) // SERVICES)
METRICS = {"name": "http-metrics", "port": 9090, "targetPort": "metrics"}
ADDED = {"name": "http-new", "port": 9000, "targetPort": 9000}
_HEALTHS = *[Health.GOOD] * 9, Health.RECOVERING, Health.FLAPPING, Health.LOSSY, *[Health.FAILING] * 2
_DISTRIBUTIONS = "", "", "", "Any", "Any", "PreferClose", "PreferClose", "PreferNetwork", "PreferRegion"


@dataclass
class Situation:
    """The Service `app` of one namespace. An ingress has a route to its *subset*, if that has labels."""

    draft: Draft
    subset: dict[str, str]


class RandomMesh:
    """East calls from its `zones`. A cluster's number ends its gateways' addresses."""

    def __init__(self, seed):
        self._random = random = Random(seed)
        self._of_ports = Random(f"ports {seed}")
        flat = random.choice([0, 0, 0.5, 1])
        self.peers = [
            Site(name, number, EAST.network if random.random() < flat else name, random.choice(["us", "eu"]))
            for number, name in enumerate(["west", "north", "south"], 2)
        ]
        self.zones = random.choice(["a", "abc"])
        self.health = {site: random.choice(_HEALTHS) for site in self.peers}
        self.drained = {site: random.choice([0, 0, 0, 0, 0, 0, 0, 30, 75, 99, 100]) for site in self.peers}
        self.situations = [self._situation(f"s{seed}-{number}", number) for number in range(SERVICES)]
        self.drafts = [situation.draft for situation in self.situations]

        links = {site: self._link(site) for site in self.peers}
        self.drafts[0].others[EAST] += [*links.values(), *self._nodes()]
        self.clusters = Drafted(self.peers)
        self.clusters.show(self.drafts)
        self.east = self.clusters.east
        probes = [self._probed(site, link) for site, link in links.items()]
        self.east.apply(probes)
        if random.random() < 0.3:
            self.clusters.run_hop()
        self.has_gateway = random.random() < 0.8
        self.clusters.run_gateway(ready=self.has_gateway)
        self.east.apply([PortOverrideChange(PortOverride("" if random.random() < 0.8 else "no answer"))])

    def _nodes(self):
        """With one zone, all three nodes are in it."""
        for name in sorted(set("abc") - set(self.zones)):
            yield kube_object("Node", f"east-{name}", labels={REGION: EAST.region, ZONE: "a"})

    def _link(self, site):
        more = [f"198.51.100.{tens}{site.number}" for tens in range(1, self._random.randint(1, 3))]
        wishes = {"solo.io/draining-weight": str(self.drained[site])}
        if self._random.random() < 0.2:
            wishes |= notes(local_hop="false")
        return site.link(*more, annotations=wishes)

    def _probed(self, site, link):
        health = self.health[site]
        addresses = (ProbedAddress(f"{at['value']}:{site.port}", health) for at in link["spec"]["addresses"])
        return ProbeChange(
            ObjectKey(SYSTEM, site.name), Probed(tuple(addresses), None if site.is_far else health)
        )

    def _situation(self, name, number):
        random, draft = self._random, Draft(name, number)
        sites = [EAST, *random.sample(self.peers, random.randint(1, 3))]
        guarded = random.choice([[], [], [], [EAST], sites, sites[1:2]])
        labels, steering = random.choice([BY_RULE, BY_RULE | GLOBAL]), self._steering(sites)
        distribution = random.choice(_DISTRIBUTIONS)
        wish = {"networking.istio.io/traffic-distribution": distribution} if distribution else {}
        for site in sites:
            behind = {"istio.io/use-waypoint": "waypoint"} if site in guarded else {}
            draft.service(site, labels=labels | behind, annotations=wish | (steering if site == EAST else {}))
            for _ in range(random.choice([0, 0, 1, 2, 3, 5] if site == EAST else [0, 1, 2, 3, 3, 5])):
                draft.pods(site, zone=random.choice("abc"))
            if behind:
                draft.waypoint(site)
        subset = self._subset(draft, random.choice(sites)) if random.random() < 0.3 else {}
        if not subset:
            self._vary_ports(draft, sites)
        return Situation(draft, subset)

    def _vary_ports(self, draft, sites):
        """Let the selector also match workers, which lack port 80, or add a port in one cluster."""
        random = self._of_ports
        specs = {site: draft.services[site]["app"]["spec"] for site in sites}
        if random.random() < 0.4:
            others = random.choice([{}, {"metrics": 9090}, {"metrics": 9090}])
            ports = [HTTP | {"targetPort": "http"}, *([METRICS] if others else [])]
            web, worker = random.choice([({}, {}), *[({"component": "web"}, {"component": "worker"})] * 3])
            for site in sites:
                specs[site]["ports"] = random.choice([ports, ports, ports[::-1]])
                for pod in draft.selected(site, "app"):
                    pod.ports.update(others)
                    pod.labels.update(web)
                draft.pods(
                    site, random.choice([0, 1, 4]), labels=worker, ports=others, zone=random.choice("abc")
                )
        if random.random() < 0.2:
            spec = specs[random.choice(sites)]
            spec["ports"] = [*spec["ports"], ADDED]

    def _steering(self, sites):
        random, names = self._random, [site.name for site in sites]
        weights = [1, *(random.choice([0, 1, 3, 9, 32]) for _ in sites[1:])]
        random.shuffle(weights)
        wishes = {
            "weights": ",".join(f"{name}={weight}" for name, weight in zip(names, weights, strict=True)),
            "failover": ",".join(names[1 : random.randint(2, len(names))]),
            "min_ready": str(random.randint(2, 4)),
        }
        return notes(**{name: value for name, value in wishes.items() if random.random() < 0.22})

    def _subset(self, draft, site):
        labels = self._random.choice(
            [{CLUSTER: site.name}, {CLUSTER: site.name}, {REGION: site.region}, {ZONE: "c"}]
        )
        http = [{"route": [{"destination": {"host": "app", "subset": "some"}}]}]
        draft.add(
            EAST, "DestinationRule", "app", {"host": "app", "subsets": [{"name": "some", "labels": labels}]}
        )
        draft.add(
            EAST, "VirtualService", "door", {"hosts": ["example.com"], "gateways": ["public"], "http": http}
        )
        return labels
