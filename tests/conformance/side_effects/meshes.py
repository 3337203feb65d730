"""Random meshes with each input that can move calls. East calls `shop/app`, and `lab` is another team."""

from random import Random

from peerd.model.routing import Health
from tests.support.builders.drafts import ANY, BY_RULE, EAST, PLAIN, Draft, Site
from tests.support.builders.kube_objects import GLOBAL, HTTP, SYSTEM
from tests.support.builders.link_kinds import LINK_KINDS, PINNED, THIRDS_CA, UNPINNED
from tests.support.builders.network_policies import (
    IN_CLUSTER,
    IN_NAMESPACE,
    network_policy,
    to_namespace,
    to_ranges,
)
from tests.support.rigs.routing import notes

BOUND = {"istio.io/use-waypoint": "waypoint"}
GATEWAY_NAME = "gateway.networking.k8s.io/gateway-name"
TO_APP = [{"backendRefs": [{"name": "app", "namespace": "shop", "port": 80}]}]
POLICIES = (
    {"action": "DENY", "rules": [{"to": [{"operation": {"paths": ["/admin"]}}]}]},
    {"action": "ALLOW", "rules": [{"from": [{"source": {"namespaces": ["shop"]}}]}]},
    {"action": "DENY", "rules": [{"to": [{"operation": {"ports": ["81"]}}]}]},
)
TRAFFIC_POLICIES = {"outlierDetection": {}}, {"loadBalancer": {"consistentHash": {"useSourceIp": True}}}
_ADMIN = {"name": "http-admin", "port": 81, "targetPort": 8081}


def of_service(name):
    return [{"group": "", "kind": "Service", "name": name}]


def add_ingress(draft):
    """Add a running ingress gateway in east, with a route to `shop/app`."""
    draft.pods(EAST, 1, "door", {GATEWAY_NAME: "door"}, kind=PLAIN, ports={"http-envoy-prom": 15090})
    draft.add(EAST, "Gateway", "door", {"gatewayClassName": "istio"})
    draft.add(EAST, "HTTPRoute", "door", {"parentRefs": [{"name": "door"}], "rules": TO_APP})


class Mesh:
    """What users have written, and what probes find. Most traits are equal in all clusters."""

    def __init__(self, seed):
        random = Random(seed)
        flat = random.choice([0, 0, 0.5, 1])
        self.peers = [
            Site(name, number, EAST.network if random.random() < flat else name, random.choice(["us", "eu"]))
            for number, name in enumerate(["west", "north"][: random.choice([1, 2, 2])], 2)
        ]
        self.sites = [EAST, *self.peers]
        states = [*[Health.GOOD] * 10, Health.RECOVERING, Health.FAILING]
        self.health = {site: random.choice(states) for site in self.peers}
        self.drained = {site: random.choice([*[0] * 10, 50, 100]) for site in self.peers}
        self.older = {site for site in self.peers if random.random() < 0.25}
        self.has_hop = random.random() < 0.15
        self.shop, self.lab = Draft("shop", 1), Draft("lab", 2)
        self.guarded = random.choice([[], [], [], self.sites, self.sites, self.sites, [EAST], self.peers])
        self.steering = self._steering(random)
        self._draw_service(random)
        self._draw_rules(random)
        self._draw_callers(random)
        for site in self.sites:
            self.lab.service(site, "try", BOUND)
            self.lab.pods(site)
            self.lab.waypoint(site)
        self.with_foreign_route = self._some(random, 0.15)
        for site in self.with_foreign_route:
            self.lab.add(site, "HTTPRoute", "old", {"parentRefs": of_service("try"), "rules": TO_APP})
        self._draw_surroundings(Random(f"surroundings {seed}"))

    @property
    def peers_can_refuse(self):
        """Whether each peer's gateway can refuse one waypoint of east, by docs/reference/waypoints.md."""
        return not self.older and not self.export_to and {*self.links.values()} == {PINNED}

    def ready(self, site):
        return [pod for pod in self.shop.selected(site, "app") if pod.ready]

    def _some(self, random, chance):
        """With this *chance*, return the clusters that have a trait: mostly all."""
        return [site for site in self.sites if random.random() < 0.9] if random.random() < chance else []

    def _steering(self, random):
        weights = [1, *(random.choice([0, 1, 9]) for _ in self.peers)]
        random.shuffle(weights)
        wishes = {
            "weights": ",".join(f"{site.name}={n}" for site, n in zip(self.sites, weights, strict=True)),
            "failover": random.choice(self.peers).name,
            "min_ready": "4",
        }
        return {name: value for name, value in wishes.items() if random.random() < 0.2}

    def _draw_service(self, random):
        labels, wishes = random.choice([BY_RULE, BY_RULE | GLOBAL]), notes(**self.steering)
        if distribution := random.choice([*[""] * 6, "Any", "PreferClose", "PreferNetwork", "PreferRegion"]):
            wishes["networking.istio.io/traffic-distribution"] = distribution
        if random.random() < 0.2:
            wishes |= notes(rollout_window="10m")
        with_admin = self._some(random, 0.25)
        for site in self.sites:
            audience = notes(export_to="east") if site != EAST and random.random() < 0.06 else {}
            self.shop.service(
                site, labels=labels | (BOUND if site in self.guarded else {}),
                ports=[HTTP, _ADMIN] if site in with_admin else [HTTP], annotations=wishes | audience,
            )  # fmt: skip
            self.shop.pods(site, random.choice([0, 1, 1, 4] if site == EAST else [0, 2, 3, 3, 6, 6]))
            if site in self.guarded:
                self.shop.waypoint(site)

    def _draw_rules(self, random):
        policy, traffic = random.choice(POLICIES), random.choice(TRAFFIC_POLICIES)
        for chance, kind, spec in (
            (0.6, "AuthorizationPolicy", policy | {"targetRefs": of_service("app")}),
            (0.3, "HTTPRoute", {"parentRefs": of_service("app"), "rules": TO_APP}),
            (0.15, "DestinationRule", {"host": "app", "trafficPolicy": traffic}),
        ):
            for site in self._some(random, chance):
                if site in self.guarded or kind == "DestinationRule":
                    self.shop.add(site, kind, "app", spec)

    def _draw_callers(self, random):
        self.has_client = random.random() < 0.7
        self.shop.pods(EAST, int(self.has_client), "client")
        if random.random() < 0.2:
            add_ingress(self.shop)
        if random.random() < 0.3:
            allowed = [site for site in self.peers if random.random() < 0.6]
            rules = [to_ranges(f"{site.gateway}/32", f"10.{site.number}.1.0/24") for site in allowed]
            pods = random.choice(["", "", "client", "waypoint"])
            self.shop.others[EAST].append(network_policy(pods, egress=[IN_CLUSTER, *rules]))
        for site in self._some(random, 0.08):
            self.shop.others[site].append(network_policy("app", ingress=[{"from": [{"podSelector": {}}]}]))

    def _draw_surroundings(self, random):
        """`links` says how each peer knows east, and `own_links` how east knows it."""
        self.links = {site: random.choice([*[PINNED] * 10, *LINK_KINDS]) for site in self.peers}
        self.own_links = {site: random.choice([*[PINNED] * 12, UNPINNED, THIRDS_CA]) for site in self.peers}
        self.with_importers = self._some(random, 0.1)
        self.export_to = random.choice([*[""] * 14, "none", "west"])
        self.has_gateway = self.has_hop or random.random() < 0.7
        own = self.shop.services[EAST]["app"]["metadata"]
        wishes = ANY if GLOBAL.items() <= own["labels"].items() and random.random() < 0.5 else {}
        wishes = wishes | (notes(export_to=self.export_to) if self.export_to else {})
        own["annotations"] = wishes | own.get("annotations", {})
        self.has_alias = random.random() < 0.2
        is_named = self.has_alias or GLOBAL.items() <= own["labels"].items()
        mixes = bool(self.steering) or ANY.items() <= own["annotations"].items()
        self.may_use_own_gateway = self.has_gateway and is_named and mixes and EAST not in self.guarded
        for site in self.sites if self.has_alias else ():
            self.shop.add(site, "ServiceExport", "app", {})
        for draft in (self.shop, self.lab):  # their Jobs do not run yet
            if random.random() < 0.3:
                rule = random.choice([IN_NAMESPACE, to_namespace("shop"), *[to_namespace(SYSTEM)] * 3])
                draft.others[EAST].append(network_policy("nightly", draft.name, egress=[rule]))
