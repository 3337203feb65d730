"""The objects for the combinations of features.py, and the clusters that derive from them."""

from typing import NamedTuple

from peerd.model.changes import PortOverrideChange, ProbeChange
from peerd.model.kube.meta import ObjectKey
from peerd.model.mirror import PortOverride
from peerd.model.routing import Health, Probed, ProbedAddress
from peerd.model.subset_addresses import FIRST_SUBSET_PORT
from tests.support.builders.drafts import BY_RULE, EAST, NEAR, NORTH, WEST, Draft, Site, running_gateway
from tests.support.builders.kube_objects import GLOBAL, SYSTEM, kube_object
from tests.support.oracles.istiod_model.destination_rules import rule_for, subset_of
from tests.support.rigs.bare_istiod.callers import INGRESS, WAYPOINT, ZTUNNEL
from tests.support.rigs.clusters import put
from tests.support.rigs.drafted import Drafted
from tests.support.rigs.subsets import SubsetGateway

SOUTH, DEAD, DRAINED = (Site(name, n, name, "eu") for n, name in enumerate(("south", "dead", "drained"), 5))
PEERS = {site.name: site for site in (WEST, NORTH, NEAR, SOUTH, DEAD, DRAINED)}
VERSIONS = "v1", "v2", "v3"

_PODS = {None: "v1 v1", "none": "", "one": "v1", "a canary": "v1 v1 v1 v2", "three versions": "v1 v2 v3 " * 2}
_ROUTES = {None: {"": 100}, "v1": {"v1": 100}, "canary": {"v1": 80, "v2": 20}, "preview": {"": 100}}
_OUTLIERS = {"outlierDetection": {"consecutive5xxErrors": 5, "maxEjectionPercent": 100}}
_COOKIE = {"consistentHash": {"httpCookie": {"name": "session", "ttl": "60s"}}}
_LOCALITIES = {
    "off": {"enabled": False},
    "our zones": {"distribute": [{"from": "us/a/*", "to": {"us/a/*": 80, "us/b/*": 20}}]},
    "both regions": {"distribute": [{"from": "us/*", "to": {"us/*": 70, "eu/*": 30}}]},
    "next region": {"failover": [{"from": "us", "to": "eu"}]},
    "by network": {"failoverPriority": ["topology.istio.io/network"]},
}
_POLICIES = {
    "authorizer": {"action": "CUSTOM", "provider": {"name": "opa"}, "rules": [{}]},
    "deny": {"action": "DENY", "rules": [{"to": [{"operation": {"paths": ["/admin"]}}]}]},
}
_DEFAULTS = {
    "sticky namespace": {"loadBalancer": _COOKIE},
    "mesh detects outliers": _OUTLIERS,
    "their mesh has mutual TLS": {"tls": {"mode": "ISTIO_MUTUAL"}},
}


class Request(NamedTuple):
    """The proxy of east that chooses the endpoint, and the *subset* to which its route gives *percent*."""

    caller: str
    subset: str = ""
    percent: int = 100
    is_preview: bool = False


class Combination:
    """The Service `app` of one namespace, with these *features*."""

    def __init__(self, features, number):
        self.features, self.draft = features, Draft(f"team-{number}", number)
        self.draft.has_routes, self.is_ordinary = False, "name" not in features
        self.host = self.draft.host("app") if self.is_ordinary else f"app.{self.draft.name}.mesh.internal"
        self._name = "app" if self.is_ordinary else self.host  # as the rules spell it
        self.peers = [PEERS[to] for to in (features.get("peer", "west"), features.get("second peer")) if to]
        for site in (EAST, *self.peers):
            self._add_service(site)
            self._add_rule(site)
            self._add_default_rule(site)
            if self.has_waypoint(site):
                self._add_waypoint(site)
            if "ingress" in features:
                self._add_ingress(site)

    def has_waypoint(self, site):
        return self.features.get("waypoints") in {None, "only ours" if site == EAST else "only theirs"}

    def is_direct(self, site):
        return not (site.is_far or self.has_waypoint(site))

    def has_route(self, site):
        """Return whether a cluster's waypoint has a route to subsets."""
        return self.has_waypoint(site) and ("route" in self.features or "" not in self.route(site))

    def route(self, site, *, is_preview=False):
        """Return the per cent that a cluster's waypoint gives each subset. "" is the whole Service."""
        if is_preview:
            return {"v2": 100}
        if self.features.get("edit") == ("we add v2" if site == EAST else "they add v2"):
            return {"v1": 90, "v2": 10}
        return _ROUTES[self.features.get("route")]

    def requests(self):
        """Yield each kind of request that east makes. Those of its Pods come first."""
        ingress = self.features.get("ingress")
        if not self.has_waypoint(EAST):
            yield Request(ZTUNNEL)
        else:
            yield from (Request(WAYPOINT, *backend) for backend in self.route(EAST).items())
            if self.features.get("route") == "preview":
                yield Request(WAYPOINT, "v2", is_preview=True)
        if ingress and not (ingress == "uses the waypoint" and self.has_waypoint(EAST)):
            yield Request(INGRESS, "v1" if "v1" in ingress else "")

    def pods(self, site, subset=""):
        return [pod for pod in self.draft.selected(site, "app") if subset in {"", pod.labels["version"]}]

    def subset(self, name):
        """Return the labels and the traffic policy that east's istiod applies to a subset."""
        return subset_of(rule_for(self.draft.others[EAST], self.host), name, 80)

    def policy(self, request):
        return {} if request.caller == ZTUNNEL else self.subset(request.subset)[1]

    def _add_service(self, site):
        features, labels = self.features, dict(BY_RULE if self.is_ordinary else GLOBAL)
        notes = {
            f"peering.peerd.io/{name}": features[name].replace("PEER", self.peers[0].name)
            for name in ("weights", "failover", "min-ready", "spread-requests")
            if name in features and site == EAST
        }
        if "distribution" in features:
            notes["networking.istio.io/traffic-distribution"] = features["distribution"]
        if self.has_waypoint(site):
            labels["istio.io/use-waypoint"] = "waypoint"
        if features.get("ingress") == "uses the waypoint":
            labels["istio.io/ingress-use-waypoint"] = "true"
        self.draft.service(site, labels=labels, annotations=notes)
        for version in _PODS[features.get("our Pods" if site == EAST else "their Pods")].split():
            self.draft.pods(
                site,
                labels={"version": version},
                zone="a" if site == EAST else features.get("their zone", "b"),
            )

    def _add_rule(self, site):
        spec = self._traffic_policy("rule")
        if self.features.get("outliers") == "port":
            port = {"port": {"number": 80}} | spec.get("trafficPolicy", {}) | _OUTLIERS
            spec = {"trafficPolicy": {"portLevelSettings": [port]}}
        if kind := self.features.get("subsets"):
            labels = {"app": "app"} if kind == "repeat the selector" else {}
            spec["subsets"] = [{"name": name, "labels": labels | {"version": name}} for name in VERSIONS]
            if "subset" in self.features.values():
                spec["subsets"][0] |= self._traffic_policy("subset")
        if spec:
            self.draft.add(site, "DestinationRule", "app", {"host": self._name} | spec)

    def _traffic_policy(self, level):
        balancer = dict(_COOKIE) if self.features.get("sticky") == level else {}
        if "locality" in self.features and (balancer or level == "rule"):
            balancer["localityLbSetting"] = _LOCALITIES[self.features["locality"]]
        policy = {"loadBalancer": balancer} if balancer else {}
        policy |= _OUTLIERS if self.features.get("outliers") == level else {}
        return {"trafficPolicy": policy} if policy else {}

    def _add_default_rule(self, site):
        """A rule of the root namespace has a narrow wildcard, so that it spares the other combinations."""
        kind, draft = self.features.get("default rule"), self.draft
        if kind and not (site == EAST and kind.startswith("their")):
            spec = {"host": self.host.replace("app", "*"), "trafficPolicy": _DEFAULTS[kind]}
            namespace = SYSTEM if "mesh" in kind else draft.name
            draft.others[site].append(kube_object("DestinationRule", draft.name, namespace, spec=spec))

    def _add_waypoint(self, site):
        self.draft.waypoint(site)
        if policy := self.features.get("policy"):
            target = {"targetRefs": [{"group": "", "kind": "Service", "name": "app"}]}
            if not self.is_ordinary:
                entry = {"kind": "ServiceEntry", "name": f"autogen.{self.draft.name}.app"}
                target["targetRefs"].append({"group": "networking.istio.io"} | entry)
            self.draft.add(site, "AuthorizationPolicy", "app", target | _POLICIES[policy])
        http = [self._to(self.route(site))]
        if self.features.get("edit") == "they add a header" and site != EAST:
            http[0]["headers"] = {"request": {"set": {"x-team": "shop"}}}
        if self.features.get("route") == "preview":
            match = {"match": [{"headers": {"x-preview": {"exact": "yes"}}}]}
            http.insert(0, match | self._to(self.route(site, is_preview=True)))
        if http != [self._to(_ROUTES[None])]:
            self.draft.add(site, "VirtualService", "app", {"hosts": [self._name], "http": http})

    def _add_ingress(self, site):
        kind = self.features["ingress"]
        http = [self._to({"v1" if "v1" in kind else "": 100})]
        if "delegate" in kind:
            self.draft.add(site, "VirtualService", "team", {"http": http})
            http = [{"delegate": {"name": "team"}}]
        spec = {"hosts": [f"{self.draft.name}.example.com"], "gateways": ["public"], "http": http}
        self.draft.add(site, "VirtualService", "public", spec)

    def _to(self, weights):
        named = {subset: {"host": self._name} | ({"subset": subset} if subset else {}) for subset in weights}
        return {"route": [{"destination": named[to], "weight": weight} for to, weight in weights.items()]}


class CombinedMesh:
    """Like `RandomMesh`, with a Service for each combination of *drawn*. East calls from zone a."""

    zones, has_gateway = "a", True

    def __init__(self, drawn):
        self.combinations = [Combination(features, number) for number, features in enumerate(drawn)]
        self.drafts = [each.draft for each in self.combinations]
        self.peers = list(dict.fromkeys(site for each in self.combinations for site in each.peers))
        self.health, self.drained = {DEAD: Health.FAILING}, {DRAINED: 100}
        place = {"topology.kubernetes.io/region": EAST.region, "topology.kubernetes.io/zone": "a"}
        self.drafts[0].others[EAST] += [
            DRAINED.link(annotations={"solo.io/draining-weight": "100"}),
            *(kube_object("Node", f"east-{name}", labels=place) for name in "bc"),
        ]
        self.clusters = Drafted(self.peers, only_asked_names=True)
        self.east = self.clusters.east
        self.east.apply([PortOverrideChange(PortOverride(""))])
        self.east.apply(_probed(to.name, self.health.get(to, Health.GOOD), to.gateway) for to in self.peers)
        self.clusters.show(self.drafts)
        self.clusters.run_gateway()
        self.gateway = SubsetGateway(self.east)
        self.clusters.exchange()
        self.gateway.reserve()
        if "gateway" in drawn[0]:
            self._add_dead_replica()

    def _add_dead_replica(self):
        """Its node is lost, so its Pod still counts as ready."""
        *_, pod = running_gateway(address=(ip := "10.1.255.3"))
        pod["metadata"]["name"] = "lost"
        self.east.apply([put("Pod", pod), _probed("eastwest", Health.FAILING, ip, FIRST_SUBSET_PORT)])


def _probed(gateway, health, ip, *more_ports):
    probed = tuple(ProbedAddress(f"{ip}:{port}", health) for port in (15008, *more_ports))
    return ProbeChange(ObjectKey(SYSTEM, gateway), Probed(probed))
