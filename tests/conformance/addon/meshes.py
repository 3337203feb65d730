"""Meshes that use only what Istio and Kubernetes offer: random ones, and the shapes of common tools."""

from random import Random

from tests.support.builders.drafts import (
    AMBIENT,
    BY_RULE,
    EAST,
    NEAR,
    NORTH,
    OLD_SIDECAR,
    PLAIN,
    SIDECAR,
    WEST,
    Draft,
)
from tests.support.builders.kube_objects import HTTP
from tests.support.rigs.subsets import naming

PEERS = WEST, NORTH, NEAR
_BOUND = {"istio.io/use-waypoint": "waypoint"}
_ADMIN = {"name": "tcp-admin", "port": 81, "targetPort": 9090}
_BY_NAME = HTTP | {"targetPort": "http"}
_PORTS = (
    [HTTP], [HTTP], [_BY_NAME], [{"port": 80, "targetPort": 8080}], [HTTP, _ADMIN],
    [{"name": "api", "port": 80, "appProtocol": "grpc"}], [HTTP | {"targetPort": 3000}],
)  # fmt: skip
_SPECS = (
    *[{}] * 9, {"clusterIP": "None"}, {"publishNotReadyAddresses": True}, {"sessionAffinity": "ClientIP"},
    {"trafficDistribution": "PreferClose"}, {"trafficDistribution": "PreferClose"},
    {"internalTrafficPolicy": "Local"}, {"annotations": {"networking.istio.io/exportTo": "."}},
)  # fmt: skip
_SUBSETS = {
    "v1": {"version": "v1"},
    "cluster": {"topology.istio.io/cluster": "west"},
    "network": {"topology.istio.io/network": "north-net"},
    "region": {"topology.kubernetes.io/region": "us"},
}
_EJECT = {"outlierDetection": {"consecutive5xxErrors": 1}}
_BY_NETWORK = {"localityLbSetting": {"failoverPriority": ["topology.istio.io/network"]}}
_RULES = (
    {"subsets": [{"name": name, "labels": labels} for name, labels in _SUBSETS.items()]},
    {"trafficPolicy": _EJECT},
    {"trafficPolicy": _EJECT | {"loadBalancer": _BY_NETWORK}},
)


def drafts(seeds):
    made = []
    for tool in (argo_rollouts, argo_subsets, flagger, cloudnative_pg, knative, redis, hydra, dns):
        made.append(Draft(tool.__name__.replace("_", "-"), len(made)))
        for site in (EAST, *PEERS):
            tool(made[-1], site)
    for seed in seeds:
        made.append(Draft(f"seed-{seed}", len(made)))
        _fill(made[-1], Random(seed))
    made.append(Draft("rare", len(made)))
    _rare(made[-1])
    return made


def _rare(draft):
    """Chance seldom makes these: only other networks with PreferClose, and headless sidecars on ours."""
    for site in (EAST, WEST, NORTH):
        draft.service(site, trafficDistribution="PreferClose")
        draft.pods(site, int(site.is_far))
    for site in (EAST, NEAR):
        draft.service(site, "headless", clusterIP="None", selector={"app": "old"})
        draft.pods(site, 1, "old", kind=SIDECAR)


def _fill(draft, chance):
    """The clusters are mostly alike, and each trait may drift in one."""

    def drifting(usual, others):
        return chance.choice(others) if chance.random() < 0.12 else usual

    names = ["app", "twin"][: chance.choice((1, 1, 1, 2))]
    usual = {name: (chance.choice(_PORTS), chance.choice(_SPECS)) for name in names}
    selectors = {"app": {"app": "app"}, "twin": {"app": "app"} | chance.choice(({}, {"version": "v1"}))}
    has_waypoint, of_waypoint = chance.random() < 0.25, chance.choice(({}, BY_RULE))
    bound = _BOUND | chance.choice(({}, {}, {"istio.io/ingress-use-waypoint": "true"}))
    kinds = chance.choice((*[[AMBIENT]] * 9, [SIDECAR], [AMBIENT, AMBIENT, SIDECAR, OLD_SIDECAR, PLAIN]))
    for site in (EAST, *chance.sample(PEERS, chance.choice((1, 1, 2, 2, 3)))):
        is_bound, zones = drifting(has_waypoint, (True, False)), chance.choice(("a", "a", "b", "abc"))
        if is_bound:
            draft.waypoint(site, of_waypoint)
        for name, (ports, spec) in usual.items():
            labels = drifting(BY_RULE, (BY_RULE, {})) | (bound if is_bound else {})
            ports_here, selector = drifting(ports, _PORTS), drifting(selectors[name], (selectors["app"], {}))
            if chance.random() > 0.03:
                draft.service(site, name, labels, ports=ports_here, selector=selector, **spec)
        for _ in range(chance.choice((0, 1, 1, 2) if site == EAST else (0, 1, 1, 2, 2, 3, 4))):
            draft.pods(
                site, labels={"version": chance.choice(("v1", "v2"))}, account=drifting("app", (site.name,)),
                ready=drifting(True, (False,)), kind=chance.choice(kinds), zone=chance.choice(zones),
                ports={"http": drifting(8080, (8081,))},
            )  # fmt: skip
    if chance.random() < 0.25:
        draft.add(EAST, "DestinationRule", "app", {"host": "app", **(rule := chance.choice(_RULES))})
        if "subsets" in rule:
            draft.add(EAST, "VirtualService", "subsets", naming("app", rule["subsets"][:1]))


def _revision(site, role):
    """East has finished its rollout, and the peers are in the middle of theirs."""
    return {"rollouts-pod-template-hash": "new" if role == "canary" or site == EAST else "old"}


def argo_rollouts(draft, site):
    """The controller puts a ReplicaSet's hash into the selector of each Service, also for blue-green."""
    draft.service(site)
    for role, count in {"stable": 2, "canary": 1}.items():
        draft.service(site, role, selector={"app": "app"} | _revision(site, role))
        draft.pods(site, count, labels=_revision(site, role))


def argo_subsets(draft, site):
    """With one Service, it puts the hashes into subsets."""
    subsets = [{"name": role, "labels": _revision(site, role)} for role in ("stable", "canary")]
    draft.service(site)
    for subset in subsets:
        draft.pods(site, labels=subset["labels"])
    draft.add(site, "DestinationRule", "app", {"host": "app", "subsets": subsets})
    draft.add(site, "VirtualService", "subsets", naming("app", subsets))


def flagger(draft, site):
    """The apex and the primary have the same Pods. The canary has some only where an analysis runs."""
    for name, app in {"app": "app-primary", "app-primary": "app-primary", "app-canary": "app"}.items():
        draft.service(site, name, BY_RULE | _BOUND, ports=[_BY_NAME], selector={"app": app})
    draft.pods(site, 2, "app-primary", account="app")
    draft.pods(site, int(site == WEST))
    draft.waypoint(site)


def cloudnative_pg(draft, site):
    """Four Services select the same instances by role. Only west has a primary, and a replica is starting."""
    ports, role = [{"name": "postgres", "port": 5432, "targetPort": 5432}], "cnpg.io/instanceRole"
    for name, selector in {"rw": {role: "primary"}, "ro": {role: "replica"}, "r": {}, "any": {}}.items():
        spec = {"selector": {"app": "db"} | selector, "publishNotReadyAddresses": name == "any"}
        draft.service(site, f"db-{name}", ports=ports, **spec)
    draft.pods(site, int(site == WEST), "db", {role: "primary"})
    for is_ready in (True, False):
        draft.pods(site, 1, "db", {role: "replica"}, ready=is_ready)


def knative(draft, site):
    """Knative copies the endpoints of a revision's private Service to the public one. East is idle."""
    http = HTTP | {"targetPort": 8012}
    ports = [http, {"name": "http-autometric", "port": 9090, "targetPort": "http-autometric"}]
    draft.service(site, "app-00001-private", ports=ports)
    draft.service(site, "app-00001", ports=[http], selector={})
    draft.copied["app-00001"] = "app-00001-private"
    draft.pods(site, 0 if site == EAST else 2, ports={"http-autometric": 9090})


def redis(draft, site):
    """A chart for a StatefulSet: a headless Service that publishes all Pods, and local metrics."""
    ports = [{"name": "tcp-redis", "port": 6379, "targetPort": "redis"}]
    draft.service(site, "headless", ports=ports, clusterIP="None", publishNotReadyAddresses=True)
    draft.service(site, "metrics", None, ports=[{"name": "http-metrics", "port": 9121}])
    for role, is_ready in {"master": True, "replicas": site != WEST}.items():
        draft.service(site, role, ports=ports, selector={"app": "app", "component": role})
        draft.pods(site, labels={"component": role}, account=role, ready=is_ready, ports={"redis": 6379})


def hydra(draft, site):
    """A chart with a public and an admin Service, whose ports have one name."""
    ports = {"public": 4444, "admin": 4445}
    for name, port in ports.items():
        draft.service(site, name, ports=[{"name": "http", "port": port, "targetPort": name}])
    draft.pods(site, ports=ports)


def dns(draft, site):
    """A chart with one port number for UDP and TCP."""
    ports = [{"name": way.lower(), "port": 53, "targetPort": 1053, "protocol": way} for way in ("UDP", "TCP")]
    draft.service(site, ports=ports)
    draft.pods(site)
