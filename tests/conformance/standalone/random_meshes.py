"""Random meshes without an istiod. A seed draws the clusters, and twenty Services in them."""

from collections import Counter
from random import Random

from peerd.model.address import Locality
from peerd.model.changes import ProbeChange
from peerd.model.kube.meta import ObjectKey
from peerd.model.mode import RunMode
from peerd.model.routing import Health, Probed, ProbedAddress
from tests.support.builders.drafts import BY_RULE, EAST, Draft, Site
from tests.support.builders.kube_objects import GLOBAL, HTTP, SYSTEM
from tests.support.oracles.ztunnel_choice import Client, RefusedError
from tests.support.rigs.clusters import Cluster, put_all
from tests.support.rigs.routing import notes

SERVICES = 20
_TAKEOVER = GLOBAL | {"solo.io/service-takeover": "true"}
_DISTRIBUTIONS = "", "", "", "Any", "PreferClose", "PreferSameNode", "PreferNetwork", "PreferRegion"
_ADMIN = {"name": "admin", "port": 9090}
_BY_NAME = HTTP | {"targetPort": "http"}, _ADMIN


class RandomMesh:
    """East calls from a node in each of its `zones`."""

    def __init__(self, seed):
        self._random = random = Random(seed)
        flat = random.choice([0, 0, 0.5, 1])
        self.peers = [
            Site(name, number, EAST.network if random.random() < flat else name, random.choice(["us", "eu"]))
            for number, name in enumerate(["west", "north", "south"], 2)
        ]
        self.zones = random.choice(["a", "ab", "abc"])
        self.drafts = [self._draft(f"s{seed}-{number}", number) for number in range(SERVICES)]
        drained = (
            {"solo.io/draining-weight": str(random.choice([0, 0, 0, 0, 30, 75, 100]))} for _ in self.peers
        )
        links = [site.link(annotations=each) for site, each in zip(self.peers, drained, strict=True)]
        self.east = self._cluster(EAST, *links)
        for site in self.peers:
            self.east.pull(site.name, self._cluster(site))
        self.east.apply([self._probed(site) for site in self.peers])

    def names(self):
        """Yield the key and the Service of each name that a peer shares with east."""
        for key, status in sorted(self.east.federation.items()):
            if status.others and "." not in status.service:
                yield key, self.east.service(key)

    def callers(self):
        """Return a caller in each zone. Its node has no Pod of any Service."""
        return [
            Client(EAST.network, cluster=EAST.name, node="spare", locality=Locality(EAST.region, zone))
            for zone in self.zones
        ]

    def _cluster(self, site, *more):
        system, *nodes = site.base()
        trees = (tree for draft in self.drafts for tree in draft.trees(site))
        nodes = nodes[: len(self.zones)] if site == EAST else nodes
        return Cluster(site.name, put_all(system, *nodes, *more, *trees), mode=RunMode.STANDALONE)

    def _probed(self, site):
        health = self._random.choice([*[Health.GOOD] * 5, Health.RECOVERING, Health.FAILING])
        address = ProbedAddress(f"{site.gateway}:{site.port}", health)
        return ProbeChange(ObjectKey(SYSTEM, site.name), Probed((address,), None if site.is_far else health))

    def _draft(self, name, number):
        random, draft = self._random, Draft(name, number)
        sites = [*[EAST] * (random.random() < 0.9), *random.sample(self.peers, random.randint(1, 3))]
        labels = random.choice([GLOBAL, GLOBAL, BY_RULE, BY_RULE | GLOBAL, _TAKEOVER])
        distribution = random.choice(_DISTRIBUTIONS)
        wish = {"networking.istio.io/traffic-distribution": distribution} if distribution else {}
        has_workers = random.random() < 0.2  # they have only the second port
        for site in sites:
            ports = _BY_NAME if has_workers else (HTTP, _ADMIN) if random.random() < 0.1 else (HTTP,)
            spec = {"internalTrafficPolicy": "Local"} if random.random() < 0.03 else {}
            own = self._steering(sites) if site == EAST else {}
            draft.service(site, labels=labels, ports=ports, annotations=wish | own, **spec)
            for _ in range(random.choice([0, 0, 1, 2, 3, 5] if site == EAST else [0, 1, 2, 3, 3, 5])):
                traits = {"ports": {}} if has_workers and random.random() < 0.6 else {}
                draft.pods(site, zone=random.choice(self.zones if site == EAST else "abc"), **traits)
        return draft

    def _steering(self, sites):
        random, names = self._random, [site.name for site in sites]
        weights = [1, *(random.choice([0, 1, 3, 9, 32]) for _ in sites[1:])]
        random.shuffle(weights)
        wishes = {
            "weights": ",".join(f"{name}={weight}" for name, weight in zip(names, weights, strict=True)),
            "failover": ",".join(names[1 : random.randint(2, len(names))]),
            "min_ready": str(random.randint(2, 4)),
        }
        return notes(**{name: value for name, value in wishes.items() if random.random() < 0.15})


def shares(ztunnel, caller, service, port):
    """Return each cluster's share of a caller's connections in per cent, by the model of ztunnel."""
    found = Counter()
    try:
        for target in ztunnel.request(caller, service.hostname, port):
            found[target.workload.cluster_id] += 100 * float(target.share)
    except RefusedError:
        return {}
    return {cluster: share for cluster, share in found.items() if share > 1e-4}  # a weight of 0 is a tiny one
