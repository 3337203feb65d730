"""Random set-ups. In each, west owns a Service behind a waypoint, and east calls it.

The set-ups of a batch share a namespace, the mesh settings, and each cluster's waypoint and ingress.
"""

from random import Random
from typing import NamedTuple

from tests.conformance.denials.policies import ALIAS, ODD_PATHS, PLAIN_REQUESTS, Request, draw_policies
from tests.conformance.denials.surroundings import Surroundings
from tests.support.builders.drafts import ANY, BY_RULE, EAST, PLAIN, Draft, Site
from tests.support.builders.link_kinds import with_importers

BATCH = 15  # set-ups
FIRST_MIXED = 40  # the first batch with mixed global names. Earlier ones stay as they were recorded
WAYS = STRAIGHT, EQUAL, UNEQUAL = "straight", "equal waypoint", "unequal waypoint"
AUTHORIZER_PORT = 9000
_BOUND = {"istio.io/use-waypoint": "waypoint"}
_TO_WAYPOINT = {"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": "waypoint"}
_PROTOCOLS = ("http",) * 10 + ("plain", "plain", "tcp")
_HEADERS = {"requestId": {"disabled": True}}, {"xForwardedPort": {"enabled": True}}
_MESH = {
    "pathNormalization": [
        {"normalization": to} for to in ("NONE", "MERGE_SLASHES", "DECODE_AND_MERGE_SLASHES")
    ],
    "trustDomainAliases": [[ALIAS]],
    "defaultConfig": [{"proxyHeaders": each} for each in _HEADERS],
}
# Each as a filter of an HTTPRoute, and as fields of a VirtualService.
_REWRITES = [
    (
        {"urlRewrite": {"path": {"type": "ReplaceFullPath", "replaceFullPath": "/v2"}}},
        {"rewrite": {"uri": "/v2"}},
    ),
    ({"urlRewrite": {"hostname": "inner.example"}}, {"rewrite": {"authority": "inner.example"}}),
    ({"requestHeaderModifier": {"remove": ["x-role"]}}, {"headers": {"request": {"remove": ["x-role"]}}}),
]
_FILTERS = {
    "urlRewrite": "URLRewrite",
    "requestHeaderModifier": "RequestHeaderModifier",
    "requestMirror": "RequestMirror",
}


class Owner(Site):
    gateway = "198.51.101.1"


def owner_of(seed):
    """Every third batch has both clusters on one network."""
    return Owner("west", 2, "west-net" if seed % 3 else EAST.network, "us")


class Question(NamedTuple):
    host: str
    port: int
    by_ingress: bool
    request: Request
    via: str = ""  # OWN_GATEWAY, or a Service whose route leads to the host; west has neither


class Setup(Draft):
    """`traits` say in words what was drawn."""

    def __init__(self, chance, number, west, way, *, is_mixed):
        super().__init__("shop", number)
        self.app, self.backend = f"app-{number}", f"backend-{number}"
        self._chance, self._west, self._way = chance, west, way
        self.ports = chance.choice(((80,), (80,), (80, 9090)))
        self.global_host = f"{self.app}.{self.name}.mesh.internal"
        self.traits = {
            "unequal policies": chance.choice(("none", "none", "others")),
            "east has Pods": chance.random() < 0.25 or is_mixed,
            "east mixes": is_mixed,
            "route": chance.choice(("", "", "", "", "backend", "backend", "backend", "app", "mirror")),
            "route in": chance.choice(("both",) * 4 + ("east", "west")),
            "backend": chance.choice(("bare", "bare", "same policies", "own policies", "no waypoint")),
            "ingress": chance.choice(("", "", "uses waypoint", "skips waypoint")),
        }
        self.more_ways = []  # to port 80: a host, and a value of `Question.via`
        self.late = []  # those of west's objects of which east has not heard
        self._add_services()
        self._add_policies()
        if self.traits["route"]:
            self._add_route()
        if self.traits["ingress"]:
            self.add_ingress()

    def questions(self):
        """An ingress is itself the caller, and normalizes what it sends. So it gets no odd paths."""
        hosts = self.host(self.app), self.global_host
        ways = [(host, False, PLAIN_REQUESTS + ODD_PATHS) for host in hosts]
        ways += [(host, True, PLAIN_REQUESTS) for host in hosts if self.traits["ingress"]]
        ways += (
            [(self.host(self.backend), False, PLAIN_REQUESTS)] if self.traits["route"] == "backend" else []
        )
        return [
            Question(host, port, way, each)
            for host, way, sent in ways
            for port in self.ports
            for each in sent
        ] + [Question(host, 80, False, each, via) for host, via in self.more_ways for each in PLAIN_REQUESTS]

    def _add_services(self):
        chance, traits = self._chance, self.traits
        usual = {port: chance.choice(_PROTOCOLS) for port in self.ports}
        other = {port: chance.choice(("http", "plain", "tcp")) for port in self.ports}
        for site, protocols in ((self._west, usual), (EAST, other if chance.random() < 0.2 else usual)):
            ports = [
                {"name": f"{name}-{port}", "port": port, "targetPort": 8080}
                for port, name in protocols.items()
            ]
            bound = {} if site == EAST and self._way == STRAIGHT else _BOUND
            is_used = site != EAST or traits["ingress"] == "uses waypoint"
            of_app = {
                "solo.io/service-scope": "global",
                "istio.io/ingress-use-waypoint": str(is_used).lower(),
            }
            of_backend = {} if traits["backend"] == "no waypoint" else bound
            notes = ANY if site == EAST and traits["east mixes"] else None
            for name, labels in ((self.app, bound | of_app), (self.backend, of_backend)):
                self.service(
                    site, name, BY_RULE | labels, ports=ports, selector={"app": self.app}, annotations=notes
                )
            self.pods(site, 1, self.app, account="app", ready=site != EAST or traits["east has Pods"])

    def _references(self, *names):
        entries = [f"autogen.{self.name}.{name}" for name in names] if self._chance.random() < 0.9 else []
        return [
            *({"group": "", "kind": "Service", "name": name} for name in names),
            *({"group": "networking.istio.io", "kind": "ServiceEntry", "name": name} for name in entries),
        ]

    def _draw(self, *services):
        address = self.services[self._west][services[0]]["spec"]["clusterIP"]
        names = {"host": self.host(services[0]), "global": self.global_host, "address": address}
        targets = {"targetRefs": self._references(*services)}
        return [(kind, spec | targets) for kind, spec in draw_policies(self._chance, names)]

    def _add_policies(self):
        backend = self.traits["backend"]
        of_app = self._draw(self.app, self.backend) if backend == "same policies" else self._draw(self.app)
        of_app += self._draw(self.app) if self._chance.random() < 0.15 else []
        of_backend = self._draw(self.backend) if backend == "own policies" else []
        tokens = [each for each in of_app if each[0] == "RequestAuthentication"]
        others = tokens + self._draw(self.app) if self.traits["unequal policies"] == "others" else []
        in_east = {STRAIGHT: [], EQUAL: of_app, UNEQUAL: others}[self._way]
        for site, policies in ((self._west, of_app), (EAST, in_east)):
            for number, (kind, spec) in enumerate(policies + of_backend):
                self.add(site, kind, f"{self.app}-{number}", spec)

    def _add_route(self):
        chance, kind = self._chance, self.traits["route"]
        to = self.backend if kind == "backend" else self.app
        filters, fields = chance.choice(_REWRITES) if kind == "app" or chance.random() < 0.2 else ({}, {})
        if kind == "mirror":
            filters = {"requestMirror": {"backendRef": {"name": self.backend, "port": 80}}}
            fields = {"mirror": {"host": self.host(self.backend)}}
        if chance.random() < 0.5:
            rule = {"backendRefs": [{"name": to, "port": 80}]}
            rule["filters"] = [{"type": _FILTERS[name], name: value} for name, value in filters.items()]
            route = "HTTPRoute", self.app, {"parentRefs": self._references(self.app), "rules": [rule]}
        else:
            rule = {"route": [{"destination": {"host": self.host(to)}}]}
            spec = {"hosts": [self.host(self.app), self.global_host], "http": [rule | fields]}
            route = "VirtualService", self.app, spec
        for site in (EAST, self._west):
            if self.traits["route in"] in {"both", site.name}:
                self.add(site, *route)

    def add_ingress(self, **subset):
        hosts = [self.host(self.app), self.global_host]
        rules = [
            {
                "match": [{"authority": {"exact": host}, "headers": {"x-port": {"exact": str(port)}}}],
                "route": [{"destination": {"host": host, "port": {"number": port}, **subset}}],
            }
            for host in hosts
            for port in self.ports
        ]
        for site in (EAST, self._west):
            self.add(
                site,
                "VirtualService",
                f"{self.app}-public",
                {"hosts": hosts, "gateways": ["shop/ingress"], "http": rules},
            )


class Batch:
    """`mesh` has the mesh configuration of each cluster. The *way* changes only east's objects."""

    def __init__(self, seed, way=STRAIGHT):
        self.way = way
        chance, self.seed, self.west = Random(seed), seed, owner_of(seed)
        self.sites = EAST, self.west
        self.setups = [
            Setup(chance, number, self.west, way, is_mixed=seed >= FIRST_MIXED and number % 3 == 0)
            for number in range(1, BATCH + 1)
        ]
        self.around = Surroundings(seed, self.west, self.setups)
        self.edge = _edge(self.sites)
        of_west = _mesh(chance)
        self.mesh = {self.west: of_west, EAST: _mesh(chance) if chance.random() < 0.5 else of_west}
        if seed % 10 == 5:  # a policy for the whole waypoint often hides what the others do
            names = {"host": "*.cluster.local", "global": "*.internal", "address": "10.98.0.0/16"}
            sites = chance.choice((self.sites, [self.west]))
            for kind, spec in draw_policies(chance, names):
                for site in sites:
                    self.edge.add(site, kind, "all", spec | {"targetRefs": [_TO_WAYPOINT]})

    def trees(self, site):
        around = self.around
        base = (
            with_importers(site.base(), EAST.name) if around.has_importers and site != EAST else site.base()
        )
        drafts = self.edge, around.lab, around.guests, *self.setups
        return [*base, *(tree for each in drafts for tree in each.trees(site))]


def _mesh(chance):
    authorizer = {
        "service": "authorizer.shop.svc.cluster.local",
        "port": AUTHORIZER_PORT,
        "includeRequestHeadersInCheck": ["x-role"],
    }
    drawn = {name: chance.choice(values) for name, values in _MESH.items() if chance.random() < 0.4}
    return drawn | {"extensionProviders": [{"name": "authorizer", "envoyExtAuthzHttp": authorizer}]}


def _edge(sites):
    edge, labels = Draft("shop", 200), {"istio": "ingressgateway"}
    server = {"port": {"name": "http", "number": 8000, "protocol": "HTTP"}, "hosts": ["*"]}
    for site in sites:
        edge.waypoint(site)
        for name, port, own in (("ingress", 8000, labels), ("authorizer", AUTHORIZER_PORT, {})):
            edge.service(site, name, {}, ports=[{"name": "http", "port": port}], selector={"app": name})
            edge.pods(site, 1, name, own, kind=PLAIN)
        spec = {"selector": labels, "servers": [server]}
        edge.add(site, "Gateway", "ingress", spec, apiVersion="networking.istio.io/v1")
    return edge
